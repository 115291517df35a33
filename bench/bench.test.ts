// [slow] [release] [real time]
import { spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { brotliCompressSync } from 'node:zlib'
import { createSystem, type Random } from '@troupe/core'
import { type BalancingStrategy, LeastConnections, LeastLoaded } from '@troupe/strategies/balancing'
import { anyOf } from '@troupe/test-tools/any-of'
import { noPostgres } from '@troupe/test-tools/postgres-server'
import { isSlow, slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { passes } from './actors/sample.ts'
import type { Figure } from './actors/summary.ts'
import { WORKLOADS, workload } from './actors/workloads.ts'
import { runActors } from './balance/actors.ts'
import { runFarm } from './balance/farm.ts'
import { type AnchoredTrace, readAnchors, traceOf } from './cache/anchors.ts'
import { misses, type Replayed } from './cache/replay.ts'
import { replayCommand } from './cache/replay-command.ts'
import type { Trace } from './cache/trace.ts'
import { main } from './command.ts'
import { promisesMade } from './counting.ts'
import type { Figure as RemoteFigure } from './remote/figures.ts'
import { WORKLOADS as REMOTE_WORKLOADS } from './remote/workloads.ts'
import { CountingActor, tellAll } from './tally.ts'

interface Output {
  readonly status: number | null
  readonly out: string
  readonly err: string
}

/** Runs a bench in this process. Use it for benches that measure in other processes, or not at all. */
async function called(...args: readonly string[]): Promise<Output> {
  const printed = { out: '', err: '' }
  const out = {
    log: (text: string) => (printed.out += `${text}\n`),
    error: (text: string) => (printed.err += `${text}\n`),
  }
  return { status: await main(args, out), ...printed }
}

/** Runs a bench in a process of its own, for benches that measure there. Tests that measure run one at a time. */
function bench(...args: readonly string[]): Promise<Output> {
  const root = fileURLToPath(new URL('..', import.meta.url))
  const child = spawn(process.execPath, ['scripts/run.mjs', 'bench/main.ts', ...args], { cwd: root })
  const output = { out: '', err: '' }
  child.stdout.on('data', (chunk) => (output.out += chunk))
  child.stderr.on('data', (chunk) => (output.err += chunk))
  return new Promise((resolve) => child.once('close', (status) => resolve({ status, ...output })))
}

test.serial('a tell to a synchronous handler creates no promise', async (t) => {
  const system = await createSystem({ name: 'counted', log: false })
  const actor = new CountingActor()
  const ref = system.spawn(actor.definition)

  // Waiting for the end creates a few promises.
  const promises = await promisesMade(() => tellAll(ref, actor, 10_000, 10_000))

  t.true(promises < 100, `${promises} promises`)
  await system.stop()
})

slowTest(
  'a tell to a synchronous handler creates no promise and less than 8 bytes; --json prints one object',
  async (t) => {
    const { status, out, err } = await bench('tell', '--quick', '--rounds=1', '--json')

    t.is(status, 0, err)
    const result = JSON.parse(out)
    t.like(result, { bench: 'tell', rounds: 1, unit: 'ns', node: process.version })
    t.deepEqual(result.rows.map(({ name }: { name: string }) => name).slice(0, 3), ['bare loop', 'tell', 'ask'])
    for (const row of result.rows) t.true(row.median > 0 && row.min <= row.median && row.median <= row.max, row.name)
    t.is(Number(result.counted.promisesPerTell.toFixed(3)), 0)
    t.true(result.counted.bytesPerTell < 8, `${result.counted.bytesPerTell} bytes`)
  },
)

slowTest('a hello world prints its first line within 1 s', async (t) => {
  await anyOf(t, 1_000, async () => {
    const { status, out, err } = await called('hello', '--rounds=1', '--json')

    t.is(status, 0, err)
    const [node, ...hellos] = JSON.parse(out).rows as { name: string; min: number }[]
    t.true(hellos.length > 0)
    // The time is scaled down if node alone takes longer than 60 ms, because other tests run at the same time.
    return Math.max(...hellos.map(({ min }) => min)) / Math.max(1, node!.min / 60)
  })
})

test('the client for web pages loads no module of Node, ws or rxjs, and at most 38,300 bytes of gzip', async (t) => {
  const { status, out, err } = await called('bundle', '--json')

  t.is(status, 0, err)
  const { gzipBytes, inputs } = JSON.parse(out) as { gzipBytes: number; inputs: string[] }
  t.true(gzipBytes > 10_000 && gzipBytes <= 38_300, `${gzipBytes} bytes`)
  t.true(inputs.some((path) => path.endsWith('transport-ws/src/browser.ts')))
  t.deepEqual(
    inputs.filter((path) => /^node:|node_modules\/(ws|rxjs)\//.test(path)),
    [],
  )
})

slowTest('the bench of messages compares Troupe with a bare loop', async (t) => {
  const { status, out, err } = await called('actors', '--quick', '--rounds=1', '--runtimes=troupe,bare', '--json')

  t.is(status, 0, err)
  const { workloads, idle, summary } = JSON.parse(out)
  t.deepEqual(Object.keys(workloads), [...WORKLOADS])
  for (const name of WORKLOADS) {
    t.deepEqual(Object.keys(workloads[name]), ['troupe', 'bare'])
    for (const { opsPerCpuSecond } of Object.values<Figure>(workloads[name])) t.true(opsPerCpuSecond > 0, name)
  }
  t.true(idle.troupe.bytes > 0)
  t.true(summary.worstVsBare > 0 && summary.worstVsBare <= summary.vsBare)
  t.true(WORKLOADS.includes(summary.worstVsBareWorkload))
  t.like(summary, { vsErlang: null, vsBestPeer: null })
})

slowTest('the bench compares the packages with those of another commit', async (t) => {
  const only = ['--only=pingpong', '--runtimes=troupe']
  const { status, out, err } = await called('actors', '--quick', '--rounds=1', '--before=HEAD', ...only, '--json')

  t.is(status, 0, err)
  const { workloads, summary } = JSON.parse(out)
  t.deepEqual(Object.keys(workloads.pingpong), ['before', 'troupe'])
  const { troupe, before } = workloads.pingpong
  // A geometric mean of one ratio may differ from it in the last digit.
  t.true(Math.abs(summary.vsBefore / (troupe.opsPerCpuSecond / before.opsPerCpuSecond) - 1) < 1e-9)
  await t.throwsAsync(called('actors', '--quick', '--before=no-such-commit'), { message: /^--before=no-such-commit: / })
})

slowTest('the bench of remoting compares two processes with bare sockets', async (t) => {
  const { status, out, err } = await called(
    'remote',
    '--quick',
    '--rounds=1',
    '--runtimes=troupe,raw,ceiling',
    '--json',
  )

  t.is(status, 0, err)
  const { workloads, summary } = JSON.parse(out)
  t.deepEqual(Object.keys(workloads), [...REMOTE_WORKLOADS, 'idle'])
  for (const name of REMOTE_WORKLOADS) {
    t.deepEqual(Object.keys(workloads[name]), ['troupe', 'raw', 'ceiling'])
    for (const figure of Object.values<RemoteFigure>(workloads[name])) {
      t.true(figure.perSecond > 0 && figure.perCpuSecond > 0 && Number(figure.bytesPerMessage) > 0, name)
    }
  }
  t.true(workloads.ask.troupe.p50Micros > 0 && workloads.ask.troupe.p50Micros <= workloads.ask.troupe.p99Micros)
  t.true(workloads.idle.troupe.bytes > 0)
  t.true(summary.tellVsCeiling > 0 && summary.askVsRaw > 0)
  t.is(summary.vsErlang, null)
})

test('a bench fails if a message is lost', async (t) => {
  const pingpong = workload('pingpong', true)

  const { operations } = await passes(() => pingpong.operations, pingpong, 0)
  t.is(operations, pingpong.operations)

  const error = await t.throwsAsync(passes(() => pingpong.operations - 1, pingpong, 0))
  t.is(error.message, 'pingpong: 9999 of 10000 operations were counted')
})

slowTest('scale counts the answers of a simulated cluster against its nodes and its load', async (t) => {
  const { status, out, err } = await called('scale', '--quick', '--json')

  t.is(status, 0, err)
  const [atCapacity, atHalf] = JSON.parse(out).points.map(({ figures }: { figures: object }) => figures)
  t.like([atCapacity, atHalf], [{ ideal: 10 }, { ideal: 5, times: 0.5 }])
  t.true(atCapacity.answers >= 8 && atCapacity.answers <= 10.5, out)
  t.true(Math.abs(atHalf.answers - 5) <= 0.5, out)
})

slowTest('a short soak leaks nothing', async (t) => {
  const { status, out, err } = await called('soak', '--quick', '--json')

  t.is(status, 0, err)
  const { operations, grownBytes, toleranceBytes } = JSON.parse(out)
  t.true(operations > 0)
  t.true(grownBytes <= toleranceBytes)
})

slowTest(
  '99 % of requests of many callers take less than 53, 90 and 100 ms with the default balancer, within the variation of seeds',
  (t) => {
    for (const [callers, slowNodes, barMs] of [
      [1, 0, 53],
      [20, 0, 90],
      [20, 4, 100],
    ] as const) {
      const requests = times(50_000, 200_000)
      const farm = { callers, slowNodes, requests, seed: 1, linkMs: 0.1 }
      const { latenciesMs, probes, turnedDown } = runFarm(farm, () => new LeastLoaded())

      const p99Ms = latenciesMs[0.99 * requests]!
      t.true(p99Ms < barMs * 1.05, `${p99Ms} ms with ${callers} callers and ${slowNodes} slow nodes`)
      t.true(probes + turnedDown < 0.5, 'additional round trips per request')
    }
  },
)

slowTest('real actors over links with a slow node gain as much by reported load as the model predicts', async (t) => {
  const farm = { callers: 5, nodes: 5, slowNodes: 1, requests: 10_000, seed: 1, linkMs: 0.1 }
  const p99Ms = async (strategyOf: (random: Random) => BalancingStrategy): Promise<number> => {
    const latenciesMs = await runActors(farm, strategyOf)
    return latenciesMs[Math.floor(0.99 * latenciesMs.length)]!
  }
  const informed = await p99Ms(() => new LeastLoaded())
  const alone = await p99Ms(() => new LeastConnections())

  t.true(informed < 0.7 * alone, `${informed} and ${alone} ms`)
})

test('an unknown bench or option prints the list with status 2', async (t) => {
  const [wrong, odd, foreign, none] = await Promise.all([
    called('nope'),
    called('tell', '--fast'),
    called('tell', '--minutes=1'),
    called(),
  ])

  for (const { err } of [wrong, odd, foreign, none]) t.regex(err, /usage: npm run bench[\s\S]* tell [\s\S]* hello /)
  t.regex(wrong.err, /there is no bench called nope/)
  t.regex(odd.err, /unknown option --fast/)
  t.deepEqual(
    [wrong, odd, foreign, none].map(({ status }) => status),
    [2, 2, 2, 0],
  )
})

slowTest('the bench of connections compares idle and new connections with bare sockets', async (t) => {
  const { status, out, err } = await called('connections', '--quick', '--json')

  t.is(status, 0, err)
  const { idle, ours, bare, timesBare } = JSON.parse(out)
  t.is(idle.count, 50)
  t.true(ours.allMs > 0 && bare.allMs > 0 && timesBare > 0)
})

slowTest('the bench of failover writes after the kill of a primary [real time]', async (t) => {
  const { status, out, err } = await called('failover', '--quick', '--rounds=1', '--json')

  t.is(status, 0, err)
  t.regex(out, /majority: ms/)
})

slowTest('the bench of replicas measures a lost backup and a distant one [real time]', async (t) => {
  const { status, out, err } = await called('replicas', '--quick', '--rounds=1', '--json')

  t.is(status, 0, err)
  const { lostVsHealthy, distantMedianMs } = JSON.parse(out)
  t.true(lostVsHealthy > 0)
  t.true(distantMedianMs >= 75)
})

slowTest('the bench of a replicated state compares two sizes', async (t) => {
  const { status, out, err } = await called('state', '--quick', '--rounds=1', '--json')

  t.is(status, 0, err)
  t.true(JSON.parse(out)['rotate: large over small'] > 0)
})

slowTest('the bench of the path reads the orders that it has written', async (t) => {
  const { status, out, err } = await called(
    'path',
    '--quick',
    '--rounds=1',
    '--peers=none',
    '--only=read64dates,costly',
    '--json',
  )

  t.is(status, 0, err)
  const figures = JSON.parse(out)
  t.true(figures['read64dates: CPU µs'] > 0)
  for (const setup of ['actor', 'backups', 'colocated'])
    t.true(figures[`read64dates: CPU time of ${setup}, of troupe`] > 0)
  t.true(figures['costly: rate of three replicas with reads from backups, of one'] > 2)
})

slowTest('the bench of replication compares a Raft group with etcd, or says that there is none', async (t) => {
  const { status, out, err } = await called('replication', '--quick', '--rounds=1', '--json')

  t.is(status, 0, err)
  const { workloads, summary, notes } = JSON.parse(out)
  const hasEtcd = notes.length === 0
  if (!hasEtcd) t.deepEqual(notes, ['etcd is skipped: there is no etcd on the path'])
  for (const kind of ['writes', 'reads']) {
    for (const inFlight of [1, 16, 64, 256]) {
      t.deepEqual(Object.keys(workloads[kind][inFlight]), hasEtcd ? ['raft', 'etcd'] : ['raft'])
      t.true(workloads[kind][inFlight].raft.perSecond > 0)
      t.is(summary.vsEtcd[kind][inFlight] > 0, hasEtcd)
    }
  }
})

slowTest(
  'the bench of the keyspace compares it with etcd, Redis and PostgreSQL, where they are installed',
  async (t) => {
    const { status, out, err } = await called(
      'keyspace',
      '--only=cluster,hot,million',
      '--quick',
      '--rounds=1',
      '--json',
    )

    t.is(status, 0, err)
    const { workloads, summary, notes, hot, million } = JSON.parse(out)
    t.true(workloads.writes[64].keyspace.perSecond > 0)
    t.is(hot.vsPostgres > 0, !notes.some((note: string) => note.startsWith('postgres')))
    t.true(million['idle.restartCpuMs'].now > 0)
    t.is(summary.writesVsRedis > 0, !notes.some((note: string) => note.startsWith('redis')))
    t.is(summary.readsVsEtcd > 0, !notes.some((note: string) => note.startsWith('etcd')))
  },
)

slowTest('the bench of entities measures the chosen figures, also with spread: false', async (t) => {
  const only = '--only=workerd,handler,rows,followers,hops,saved,transfers'
  const { status, out, err } = await called('entities', '--quick', '--rounds=1', only, '--json')

  t.is(status, 0, err)
  const { spread, laterWriteHops, readsPerSecond, ...figures } = JSON.parse(out)
  for (const name of 'readOverHttpPerSecond fetchVsBare pageManyVsFew followedBy50Vs1 savedCpuUs transfersVsSaved'.split(
    ' ',
  ))
    t.true(figures[name] > 0, name)
  t.true(spread.savedSyncsPer1000 > 0)
  t.deepEqual([laterWriteHops, readsPerSecond], [4, undefined])
})

slowTest('the bench of types compares a node with many types to a node with one', async (t) => {
  const { status, out, err } = await called('types', '--quick', '--rounds=1', '--only=mix', '--json')

  t.is(status, 0, err)
  const { changesSyncsVsOne, mixRateVsOne } = JSON.parse(out).now
  t.true(changesSyncsVsOne > 0 && mixRateVsOne > 0, out)
})

slowTest('the bench of workflows measures runs and jobs, also behind a backlog', async (t) => {
  const { status, out, err } = await called('workflows', '--quick', '--rounds=1', '--only=troupe,waiting', '--json')

  t.is(status, 0, err)
  const { troupeRunsPerSecond, waitingVsNone, waitingIdleCpuMs, jobsVsBullMq } = JSON.parse(out)
  t.deepEqual(
    [troupeRunsPerSecond > 0, waitingVsNone > 0, waitingIdleCpuMs >= 0, jobsVsBullMq],
    [true, true, true, undefined],
  )
})

const FAILOVERS =
  "on PostgreSQL a graceful stop fails no request, and a killed node's entities answer within the lease and 1 s"
if (noPostgres !== null) test.skip(`${FAILOVERS} [${noPostgres}]`, () => {})
else
  slowTest(FAILOVERS, async (t) => {
    const { status, out, err } = await called('entities', '--quick', '--rounds=1', '--only=engine', '--json')

    t.is(status, 0, err)
    const { engineStopFailed, engineKillFailed, engineKillWaitMs, engineLeaseMs } = JSON.parse(out)
    t.deepEqual([engineStopFailed, engineKillFailed], [0, 0])
    t.true(engineKillWaitMs < engineLeaseMs + 1_000, `${engineKillWaitMs} ms`)
  })

slowTest('the bench of the file system measures transfers, listings and a restart', async (t) => {
  const { status, out, err } = await called('file-system', '--quick', '--rounds=1', '--json')

  t.is(status, 0, err)
  const { upVsCopies, downVsServer, listingMs, restartSeconds } = JSON.parse(out)
  for (const figure of [upVsCopies, downVsServer, listingMs, restartSeconds]) t.true(figure > 0)
})

slowTest('the bench of file costs measures small and large files [real time]', async (t) => {
  const { status, out, err } = await called('file-costs', '--only=troupe', '--quick', '--rounds=1', '--json')

  t.is(status, 0, err)
  for (const work of ['small file', 'MiB up', 'MiB down']) t.true(JSON.parse(out)[`troupe ${work}, CPU ms`] > 0)
})

slowTest('the bench of maintenance compares two clusters [real time]', async (t) => {
  const { status, out, err } = await called('file-maintenance', '--quick', '--json')

  t.is(status, 0, err)
  t.true(JSON.parse(out).ratio > 0)
})

const home = process.env.TROUPE_TRACES
test('payloads compares each operation of each place with its plain way', async (t) => {
  const { status, out, err } = await bench('payloads', '--quick', '--rounds=1', '--only=nested,bytes', '--json')

  t.is(status, 0, err)
  t.is(JSON.parse(out).cells.filter(({ ratio }) => ratio >= 0).length, 2 * 20)
})

/** Traces of the quick suite. All traces take minutes. */
const QUICK = ['lirs-multi1', 'lirs-cpp', 'lirs-cs', 'lirs-ps']

/** Policies with their published names, and the tolerated difference in points of the miss ratio. */
const COMPARED: readonly [Replayed, string, points: number][] = [
  ['min', 'belady', 0],
  ['fifo', 'fifo', 0],
  ['lru', 'lru', 0],
  ['sieve', 'sieve', 0],
  ['s3-fifo', 's3fifo', 0.5],
  ['arc', 'arc', 0.5],
  ['w-tinylfu', 'caffeine-wtinylfu', 0],
]

if (home === undefined || home === '') {
  test.skip('miss rates on real traces equal the published ones [TROUPE_TRACES is not set]', () => {})
} else {
  const anchors = readAnchors(home)
  // A test for each size: one for all would take minutes, and the runner would report it as hanging.
  for (const name of isSlow ? Object.keys(anchors.traces) : QUICK) {
    for (const entries of Object.keys(anchors.traces[name]!.sizes)) {
      test.serial(`miss rates of ${name} with ${entries} entries equal the published ones`, (t) => {
        compare(anchors.traces[name]!, traceOf(anchors, name, home), Number(entries))
        t.pass()
      })
    }
  }
}

function compare({ requests, sizes }: AnchoredTrace, trace: Trace, entries: number): void {
  const known = sizes[entries]!
  for (const [policy, theirs, points] of COMPARED) {
    const missed = misses(policy, trace, entries)
    if (Math.abs(missed - known[theirs]!) > (requests * points) / 100)
      throw new Error(`${policy} misses ${missed}, not ${known[theirs]}`)
  }
  const missed = misses('default', trace, entries)
  if (missed > known.lru! + requests / 100) throw new Error(`the default misses ${missed}, LRU ${known.lru}`)
}

test('cache:replay reads a trace, packed or not, and prints the miss rate', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-trace-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const bytes = Buffer.alloc(4 * 6)
  for (const [i, key] of [7, 4_000_000_000, 7, 1, 4_000_000_000, 7].entries()) bytes.writeUInt32LE(key, 4 * i)
  writeFileSync(join(folder, 'plain'), bytes)
  writeFileSync(join(folder, 'packed.br'), brotliCompressSync(bytes))
  writeFileSync(join(folder, 'torn'), bytes.subarray(0, 5))

  t.deepEqual(replayed('--policy', 'lru', '--capacity', '2', join(folder, 'plain')), [
    0,
    'requests 6 misses 5 ratio 83.33%',
  ])
  t.deepEqual(replayed('--policy=min', '--capacity=2', join(folder, 'packed.br')), [
    0,
    'requests 6 misses 4 ratio 66.67%',
  ])
  t.is(replayed('--policy', 'default', '--capacity', '3', join(folder, 'plain'))[1], 'requests 6 misses 3 ratio 50.00%')
  t.is(replayed('--capacity', '2', join(folder, 'torn'))[0], 1)
  t.is(replayed('--capacity', '2', join(folder, 'none'))[0], 1)
  t.regex(replayed('--policy', 'nope', '--capacity', '2', 'x')[1], /no policy called nope[\s\S]*s3-fifo/)
  t.is(replayed('--policy', 'lru', 'x')[0], 2)
})

test('package.json has the command cache:replay', (t) => {
  const { scripts } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'))
  t.regex(scripts['cache:replay'], /replay-main\.ts/)
})

function replayed(...args: readonly string[]): [status: number, printed: string] {
  const lines: string[] = []
  const status = replayCommand(args, { log: (line) => lines.push(line), error: (line) => lines.push(line) })
  return [status, lines.join('\n')]
}
