// [slow] [release] [real time]
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { noPostgres } from '@troupe/test-tools/postgres-server'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { type HistoryEvent, parseRepro, type Violation, writeHistory } from '@troupe/testkit'
import test, { type ExecutionContext } from 'ava'
import { exitStatus } from '../../../packages/cli/src/simulation/printer.ts'
import { WorkerErrors } from '../../../packages/cli/src/simulation/worker-errors.ts'
import { simFrom } from '../../shared/called-from.ts'
import { check } from '../check/command.ts'
import { fuzz } from '../fuzz/command.ts'
import { oracle } from '../oracle/command.ts'
import { parseScript } from '../oracle/raft-scripts/script.ts'
import { main } from './command.ts'

const root = fileURLToPath(new URL('../../..', import.meta.url))
const forgetful = join(root, 'sim/commands/simulate/fixtures/forgetful.ts')
const LAST = /^\d+ seeds, \d+ simulated seconds, \d+ events, \d+ violations, \d+\.\d sim-s\/s$/

interface Output {
  readonly status: number
  readonly out: string
  readonly err: string
}

/** Runs `npm run sim -- ARGS` in this process. Its workers are processes of their own. */
function sim(...args: readonly string[]): Promise<Output> {
  return called(args, false)
}

async function called(args: readonly string[], isTerminal: boolean): Promise<Output> {
  const printed = { out: '', err: '' }
  const status = await main(args, {
    out: (line) => {
      printed.out += `${line}\n`
    },
    err: (text) => {
      printed.err += text
    },
    isTerminal,
  })
  return { status, ...printed }
}

function folder(t: { teardown(undo: () => void): void }): string {
  const path = mkdtempSync(join(tmpdir(), 'troupe-sim-'))
  t.teardown(() => rmSync(path, { recursive: true, force: true }))
  return path
}

const lastLine = (text: string): string => text.trimEnd().split('\n').at(-1)!

test('sim without arguments lists the scenarios with their descriptions', async (t) => {
  const { status, out } = await sim()

  t.is(status, 0)
  t.regex(out, /^usage: npm run sim/)
  t.regex(out, /\n {2}counter +Counter on one node, in memory: .+\.\n/)
})

slowTest('sim gives the same run for a seed in a new process and in a worker thread', async (t) => {
  const { status, out } = await sim('determinism', forgetful, '--seeds', '2', '--jobs', '2')

  t.is(status, 0)
  t.regex(out, /2 seeds of .*forgetful.* from 0: 2 different hashes\n/)
  for (const place of ['again in the same process', 'in a fresh process', 'in a worker thread']) {
    t.true(out.includes(`${place}: 2 of 2 the same`), out)
  }
})

test('sim rejects unknown names and options with status 2, a suggestion and its usage', async (t) => {
  const refused = async (message: string, ...args: readonly string[]): Promise<void> => {
    const { status, out, err } = await sim(...args)
    t.deepEqual([status, out], [2, ''])
    t.true(err.startsWith(message), err)
    t.regex(err, /usage: npm run sim/)
  }
  await refused('unknown scenario countr; did you mean counter?', 'countr')
  await refused('unknown option --sedes; did you mean --seeds?', 'counter', '--sedes', '3')
  await refused('--seeds must be a positive integer, not 0', 'counter', '--seeds', '0')
  await refused('--mode must be explore or fifo, not lifo', 'counter', '--mode=lifo')
  await refused('file not found: ./nowhere.ts', './nowhere.ts')
  await refused('one scenario at a time', 'counter', 'counter')
  await refused('replay takes one file', 'replay')
  await refused('unknown scenario mine; known: active-passive, ', 'mine')
  const broken = join(folder(t), 'repro.json')
  writeFileSync(broken, '{"format":1,"scenario":"counter"}')
  await refused(`${broken}: not a valid repro.json: seed must be a string, got nothing`, 'replay', broken)
})

slowTest('sim rejects a file that cannot be built, or exports no scenario, with the reason', async (t) => {
  const file = join(folder(t), 'empty.ts')

  writeFileSync(file, 'export const other = 1')
  const { status, err } = await sim(file, '--jobs', '1')
  t.is(status, 2)
  t.regex(err, /the file exports no scenario; add: export const empty = scenario\(\{ \.\.\. \}\)/)

  writeFileSync(file, 'export const = 1')
  t.regex((await sim(file)).err, /cannot be built: /)

  writeFileSync(
    file,
    `import { scenario } from '@troupe/testkit'\nscenario({ name: 'x', start() {}, duration: 5 } as never)`,
  )
  const wrong = await sim(file, '--jobs', '1')
  t.is(wrong.status, 2)
  t.regex(
    wrong.err,
    /the scenario cannot be loaded: UnknownOptionError: .*did you mean "durationMs"\?\n +at .*empty\.ts:2/,
  )
})

slowTest('sim fails with status 6 if no operation was answered, and says why', async (t) => {
  const file = join(folder(t), 'broken.ts')
  writeFileSync(
    file,
    `import { actor, protocol } from '@troupe/core'
    import { scenario } from '@troupe/testkit'
    const Door = protocol<{ knock: () => string }>('door')
    export const broken = scenario({
      name: 'broken',
      nodes: 2,
      durationMs: 2_000,
      faults: false,
      clients: 1,
      async start(node) {
        const system = await node.createSystem()
        system.register(Door, system.spawn(actor(Door, () => ({ knock: () => { throw new Error('typo') } }))))
      },
      async client(client) {
        const found = await client.system.find(Door)
        await client.operation('knock', {}, () => found.ask('knock'))
      },
    })`,
  )

  const { status, out } = await sim(file, '--seeds', '2', '--jobs', '1')

  t.is(status, 6)
  t.regex(out, /^failed: 0 of 2 seeds passed, 12 unanswered$/m)
  t.regex(
    out,
    /^note: none of the \d+ client operations was answered, so nothing was tested; the first ended with: .*typo/m,
  )
  t.regex(out, /^note: the scenario can only detect crashes: add checkers/m)
  t.regex(out, /^note: no two nodes were ever connected: .*seeds: node\.others/m)
  t.regex(lastLine(out), LAST)
})

test('sim saves a violation to a file whose replay is the same run', async (t) => {
  const path = folder(t)
  const file = join(path, 'wrong.ts')
  writeFileSync(
    file,
    `import { scenario } from '@troupe/testkit'
    export const wrong = scenario({
      name: 'wrong',
      nodes: 1,
      durationMs: 100,
      faults: false,
      start: async (node) => void (await node.createSystem()),
      invariant: () => 'bad',
    })`,
  )

  const { status, out } = await sim(file, '--seeds', '1', '--jobs', '1', '--out', path)
  const [, again] = /^again: npm run sim -- replay (\S+)$/m.exec(out)!
  const replayed = await sim('replay', again!)

  t.deepEqual([status, replayed.status], [1, 1], out)
  t.regex(out, /^\nseed 0: safety violation invariant\n/)
  t.is(lastLine(replayed.out), 'the same run, by its hash')
})

slowTest('sim finds, reduces, replays and draws the loss of an acknowledged write', async (t) => {
  const out = folder(t)

  const { status, out: text } = await sim(forgetful, '--seeds', '40', '--out', out, '--jobs', '2')

  t.is(status, 1, text)
  t.regex(text, /^\nseed \d+: safety violation linearizable register\n/)
  t.regex(lastLine(text), LAST)
  const [, again] = /^again: npm run sim -- replay (\S+)$/m.exec(text)!
  const path = resolve(process.env.INIT_CWD ?? process.cwd(), again!)
  const repro = parseRepro(readFileSync(path, 'utf8'))
  t.true(repro.nemesis.length <= 10 && repro.nemesis.some(({ op }) => op === 'crash'), JSON.stringify(repro.nemesis))
  t.true(text.includes(' crash n1\n'))
  const beside = (name: string): string => readFileSync(path.replace('repro.json', name), 'utf8')
  t.regex(beside('history.jsonl'), /^\{.*"f":"write".*\}$/m)
  t.regex(beside('space-time.html'), /^<!doctype html>/)

  const html = join(out, 'again', 'diagram.html')
  const replayed = await sim('replay', again!, '--html', html)
  t.is(replayed.status, 1, replayed.err)
  t.is(lastLine(replayed.out), 'the same run, by its hash')
  t.true(text.includes(replayed.out.split('\n\n')[0]!), 'the same timeline')
  t.is(readFileSync(html, 'utf8'), beside('space-time.html'))

  writeFileSync(path, JSON.stringify({ ...repro, file: '../away.ts' }))
  t.regex(
    (await sim('replay', join(path, '..'))).err,
    /file not found: \.\.\/away\.ts; the field "file" must be the path of the scenario/,
  )

  writeFileSync(path, JSON.stringify({ ...repro, nemesis: [] }))
  const healed = await sim('replay', again!)
  t.is(healed.status, 0)
  t.regex(lastLine(healed.out), /^another run.* no longer shows safety violation linearizable register$/)
})

test('sim ends with the status of the kind of violation, the lowest if there are several', (t) => {
  const status = (...kinds: readonly Violation['kind'][]): number =>
    exitStatus(kinds.map((kind) => ({ kind, name: 'x', message: '', atMs: 0 })))

  t.deepEqual(
    [status(), status('safety'), status('liveness'), status('crash'), status('nondeterminism')],
    [0, 1, 3, 4, 5],
  )
  t.is(status('nondeterminism', 'liveness', 'crash'), 3)
})

slowTest('sim reports histories that a checker could not decide, with the reason', async (t) => {
  const file = join(folder(t), 'open.ts')
  writeFileSync(
    file,
    `import { scenario } from '@troupe/testkit'
    const checker = { name: 'judge', check: () => ({ verdict: 'unknown', message: 'too long' }) }
    export const open = scenario({ name: 'open', nodes: 1, durationMs: 10, start: () => {}, checkers: [checker] })`,
  )

  const { status, out } = await sim(file, '--seeds', '3', '--jobs', '1')

  t.is(status, 0)
  t.regex(out, /^note: a checker could not decide: judge: too long\n/m)
})

slowTest('sim accepts any text as seed, prints one object for --json, and a progress bar on terminals', async (t) => {
  const args = ['counter', '--seeds=3', '--from=d6ea1e4', '--jobs=1', '--json', '--mode', 'fifo']
  const { status, out, err } = await called(args, true)

  t.is(status, 0, out)
  t.like(JSON.parse(out), { scenario: 'counter', mode: 'fifo', from: 'd6ea1e4', seeds: 3, violations: 0, failures: [] })
  t.regex(err, /\r\S+█+░+ 1 of 3 seeds, 0 violations, \d+\.\d sim-s\/s/)
})

slowTest('sim reports a run that exits its process as a crash, and continues with other seeds', async (t) => {
  const file = join(folder(t), 'exiting.ts')
  writeFileSync(
    file,
    `import { scenario } from '@troupe/testkit'
    export const exiting = scenario({
      name: 'exiting',
      durationMs: 100,
      start: async (node) => void (await node.createSystem()),
      invariant: (cluster) => (cluster.world.random.below(2) === 0 ? process.reallyExit(9) : null),
    })`,
  )

  const { status, out } = await sim(file, '--seeds', '4', '--jobs', '1')

  t.is(status, 4)
  t.regex(
    out,
    /crash violation process-lost\nthe worker process exited with status 9\nagain: npm run sim -- \S+exiting\.ts --from \d --seeds 1\n/,
  )
  t.regex(lastLine(out), LAST)
})

slowTest('sim finds and reduces a loop that fills the memory', async (t) => {
  const dir = folder(t)
  const file = join(dir, 'filling.ts')
  writeFileSync(
    file,
    `import { actor } from '@troupe/core'
    import { scenario } from '@troupe/testkit'
    const greedy = actor('greedy', () => ({
      take: () => {
        const rows = []
        for (;;) rows.push(new Array(10_000).fill(0.5))
      },
    }))
    export const filling = scenario({
      name: 'filling',
      durationMs: 2_000,
      async start(node) {
        const ref = (await node.createSystem()).spawn(greedy, { name: 'one' })
        if (node.incarnation > 1) ref.tell('take')
      },
    })`,
  )
  const { NODE_OPTIONS: before } = process.env
  t.teardown(() => {
    if (before === undefined) delete process.env.NODE_OPTIONS
    else process.env.NODE_OPTIONS = before
  })
  // The heap is full within 10 s, the limit of a turn.
  process.env.NODE_OPTIONS = '--max-old-space-size=1000'

  const { status, out } = await sim(file, '--seeds', '10', '--jobs', '1', '--shrink', '200', '--out', dir)

  t.is(status, 4)
  t.regex(out, /crash violation livelock\n.*last active: \/user\/one with "take"[\s\S]*shrunk to: .* 1 faults/)
})

slowTest('sim blames the loop that has ended a process, and not an earlier slow turn', async (t) => {
  const dir = folder(t)
  const file = join(dir, 'slow.ts')
  writeFileSync(
    file,
    `import { scenario } from '@troupe/testkit'
    // A run traps this function, unless it was captured before.
    const { threadCpuUsage } = process
    function compute(ms) {
      const endUs = threadCpuUsage().user + ms * 1_000
      while (threadCpuUsage().user < endUs) for (let i = 0; i < 100_000; i++);
    }
    export const slow = scenario({
      name: 'slow',
      nodes: 1,
      durationMs: 5_000,
      faults: { kinds: [] },
      async start(node) {
        const system = await node.createSystem()
        system.after(100, () => compute(250))
        system.after(2_000, () => {
          compute(2_000)
          process.reallyExit(9)
        })
      },
    })`,
  )

  const { out } = await sim(file, '--seeds', '1', '--shrink', '0', '--out', dir, '--json')

  const [violation] = JSON.parse(out).failures
  t.is(violation.name, 'livelock')
  t.true(violation.atMs >= 2_000, `at ${violation.atMs} ms`)
})

slowTest('sim reports a nondeterministic run as that, and does not claim to have reduced it', async (t) => {
  const dir = folder(t)
  const file = join(dir, 'shared.ts')
  writeFileSync(
    file,
    `import { scenario } from '@troupe/testkit'
    let runs = 0
    export const shared = scenario({
      name: 'shared',
      nodes: 1,
      durationMs: 100,
      faults: false,
      start: (node) => node.note('run', ++runs),
    })`,
  )

  const { status, out } = await sim(file, '--seeds', '1', '--jobs', '1', '--out', dir)
  const replayed = await sim('replay', join(dir, 'shared-0'))

  t.deepEqual([status, replayed.status], [5, 5])
  t.regex(out, /not shrunk, because the run is not deterministic: [\s\S]* VIOLATION nondeterminism trace: /)
  t.is(
    lastLine(replayed.out),
    'another run, by its hash: every replay differs, and this nondeterminism is the violation',
  )
})

slowTest('sim reports no violation of later seeds after it has aborted a loop', async (t) => {
  const dir = folder(t)
  const file = join(dir, 'busy.ts')
  writeFileSync(
    file,
    `import { scenario } from '@troupe/testkit'
    let isBusy = false
    export const busy = scenario({
      name: 'busy',
      nodes: 1,
      durationMs: 100,
      faults: false,
      start: (node) => {
        if (isBusy) throw new Error('left behind')
        isBusy = true
        try {
          if (node.random.below(4) === 0) for (;;);
        } finally {
          isBusy = false
        }
      },
    })`,
  )

  // The loop is in seed 4.
  const { out } = await sim(file, '--from', '3', '--seeds', '10', '--jobs', '1', '--shrink', '0', '--out', dir)

  t.regex(out, /seed 4: crash violation livelock/)
  t.regex(lastLine(out), /^4 seeds, .* 1 violations/)
})

slowTest('sim prints its results so far after Ctrl-C', async (t) => {
  const args = ['scripts/run.mjs', 'sim/commands/simulate/main.ts', 'counter', '--seeds', '100000', '--jobs', '1']
  const child = spawn(process.execPath, args, { cwd: root })
  const output = { out: '', err: '' }
  child.stdout.on('data', (chunk) => (output.out += chunk))
  child.stderr.on('data', (chunk) => {
    output.err += chunk
    if (output.err.includes('100000 seeds from 0')) child.kill('SIGINT')
  })

  const status = await new Promise((resolve) => child.once('close', resolve))

  t.is(status, 130, output.err)
  t.regex(output.out, /^interrupted$/m)
  t.regex(lastLine(output.out), LAST)
})

slowTest('sim ends at a second Ctrl-C if a worker hangs, and leaves no worker or bundle behind', async (t) => {
  const file = join(folder(t), 'hanging.ts')
  writeFileSync(
    file,
    `import { scenario } from '@troupe/testkit'
    export const hanging = scenario({
      name: 'hanging',
      start: () => {
        console.log('pid', process.pid, import.meta.url)
        for (;;);
      },
    })`,
  )
  const child = spawn(process.execPath, ['scripts/run.mjs', 'sim/commands/simulate/main.ts', file, '--jobs', '1'], {
    cwd: root,
  })
  let err = ''
  let interrupting: NodeJS.Timeout | undefined
  child.stderr.on('data', (chunk) => {
    err += chunk
    // Two signals may arrive as one while the process is busy, so repeat them.
    if (err.includes('pid ')) interrupting ??= setInterval(() => child.kill('SIGINT'), 700)
  })

  const status = await new Promise((resolve) => child.once('exit', resolve))
  clearInterval(interrupting)

  t.is(status, 130, err)
  const [, pid, bundle] = /pid (\d+) (file:\S+)/.exec(err)!
  while (isRunning(Number(pid))) await new Promise((resolve) => setTimeout(resolve, 20))
  t.false(existsSync(fileURLToPath(bundle!)))
})

/** Returns false for a zombie too: a process that has ended, but whose parent has not read its status. */
function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'))
  } catch {
    return false
  }
}

slowTest('sim reports a throwing checker as a violation, and an unwritable page as a wrong use', async (t) => {
  const path = folder(t)
  const repro = { format: 1, scenario: 'counter', seed: '1', nodes: 1, clients: 0, operations: 0, mode: 'fifo' }
  const rest = { nemesis: [], messageFaults: [], violation: { kind: 'safety', name: 'x' }, hash: '0'.repeat(16) }
  const file = join(path, 'repro.json')

  writeFileSync(
    join(path, 'broken.ts'),
    `import { scenario } from '@troupe/testkit'
    const checker = { name: 'checker', check: () => { throw new Error('the checker has a bug') } }
    export const broken = scenario({ name: 'broken', start: () => {}, checkers: [checker] })`,
  )
  writeFileSync(file, JSON.stringify({ ...repro, ...rest, file: 'broken.ts', durationMs: 1 }))
  const failed = await sim('replay', file)
  t.is(failed.status, 4, failed.err)
  t.regex(failed.out, /the checker has a bug/)

  writeFileSync(file, JSON.stringify({ ...repro, ...rest, durationMs: 1 }))
  const unwritten = await sim('replay', file, '--html', join(file, 'page.html'))
  t.is(unwritten.status, 2)
  t.regex(unwritten.err, /page\.html cannot be written: /)
})

test('sim prints a replay command that names the project if npm would not find it', (t) => {
  for (const inside of [root, join(root, 'sim'), join(root, '..x')]) t.is(simFrom(inside), 'npm run sim --')
  for (const outside of [join(root, '..'), `${root.slice(0, -1)}-of-mine`, '/'])
    t.regex(simFrom(outside), /^npm --prefix \S+ run sim --$/)
})

slowTest('sim prints the message of a process whose heap is full, without the dump', async (t) => {
  const fill = `console.error('one'); console.error('two'); const rows = []; for (;;) rows.push(new Array(10_000).fill(0.5))`
  const child = spawn(process.execPath, ['--max-old-space-size=20', '-e', fill], {
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  let printed = ''
  const errors = new WorkerErrors(child.stderr, (text) => {
    printed += text
  })

  await once(child, 'close')

  t.is(printed, 'one\ntwo\n')
  t.true(errors.isHeapFull)
})

const GOOD: readonly HistoryEvent[] = [...write('a', 1), ...read('b', 1)]
const BAD: readonly HistoryEvent[] = [...write('a', 1), ...read('c', 1), ...write('a', 2), ...read('b', 1)]

test('check prints ok for a legal history, with status 0', (t) => {
  t.deepEqual(checked(t, writeHistory(GOOD), '--model', 'register'), { status: 0, out: 'ok\n', err: '' })
})

test('check draws the conflict of an illegal history, with status 1', (t) => {
  const { status, out } = checked(t, writeHistory(BAD), '--model=register')

  t.is(status, 1)
  t.is(
    out,
    `illegal

not a linearizable register: no order explains 3 of the 4 operations

a  write 1    |--|
a  write 2          |--|
b  read -> 1              |--|

3 of 4 operations; time goes to the right, ? is an outcome that nobody knows
`,
  )
})

slowTest('chaos ends with all nodes answering, and with a linearizable history', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-history-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'history.jsonl')
  const program = fileURLToPath(new URL('../../real/chaos/main.ts', import.meta.url))
  const run = fileURLToPath(new URL('../../../scripts/run.mjs', import.meta.url))

  const { stdout } = await promisify(execFile)(process.execPath, [run, program, '--seconds', '15', '--history', file])

  t.regex(stdout, /^[1-9]\d* operations were acknowledged/m)
  const out: string[] = []
  const status = check([file, '--model', 'kv'], { log: (text) => out.push(text), error: (text) => out.push(text) }, '/')
  t.is(status, 0, out.join('\n'))
})

for (const [store, flags] of [
  ['disks', []],
  ['PostgreSQL', ['--postgres']],
] as const) {
  const title = `three real servers on ${store} outlive a blocked job, a burst and a pause, with exact sums [real time]`
  const missing = flags.length > 0 ? noPostgres : null
  if (missing !== null) test.skip(`${title} [${missing}]`, () => {})
  else
    slowTest(title, async (t) => {
      const program = fileURLToPath(new URL('../../real/bad-day/main.ts', import.meta.url))
      const run = fileURLToPath(new URL('../../../scripts/run.mjs', import.meta.url))

      const { stdout } = await promisify(execFile)(process.execPath, [run, program, '--seconds', '25', ...flags])

      t.regex(stdout, /^the sums of [1-9]\d* deposits are exact$/m)
    })
}

test('check prints unknown if the search takes too long, with status 2', (t) => {
  const { status, out } = checked(t, writeHistory(BAD), '--model', 'register', '--max-steps=3')

  t.is(status, 2)
  t.is(out, 'unknown\n\nthe check was not decided after 3 steps\n')
})

test('check accepts other checkers than linearizability by name', (t) => {
  const add: HistoryEvent[] = [...write('a', 1), ...read('b', [1]), ...read('b', [])]

  const { status, out } = checked(t, writeHistory(add), '--checker', 'sessions')

  t.is(status, 1)
  t.regex(out, /^illegal\n\nmonotonic reads: process b read 1, but its later read did not return that value\n/)
})

test('check splits keys from values of Jepsen if its option says so', (t) => {
  const lines = [
    '#jepsen.history.Op{:index 0, :time 7, :type :invoke, :process 0, :f :write, :value [3 1]}',
    '#jepsen.history.Op{:index 1, :time 8, :type :info, :process :nemesis, :f :start, :value #{"n1" "n2"}}',
    '#jepsen.history.Op{:index 2, :time 9, :type :ok, :process 0, :f :write, :value [3 1]}',
    '#jepsen.history.Op{:index 3, :time 10, :type :invoke, :process 1, :f :read, :value [4 nil]}',
    '#jepsen.history.Op{:index 4, :time 11, :type :ok, :process 1, :f :read, :value [4 nil]}',
  ].join('\n')
  t.is(checked(t, lines, '--model', 'register').status, 1)
  t.is(checked(t, lines, '--model', 'register', '--independent').out, 'ok\n')

  const other = checked(t, lines.replaceAll('[4 nil]', '[3 nil]'), '--model', 'register', '--independent')
  t.regex(other.out, /on key "3"[\s\S]*read -> null/)
  const { status, err } = checked(t, writeHistory(GOOD), '--model', 'register', '--independent')
  t.deepEqual([status, err], [3, 'event 0: with --independent, each value must be [key, value], not 1\n'])
})

test('check needs no model for formats of a single object', (t) => {
  const log = 'INFO  jepsen.util - 1 :invoke :read nil\nINFO  jepsen.util - 1 :ok :read 5\n'
  const edn = '{:process 1, :type :invoke, :f :get, :key "a"}\n{:process 1, :type :ok, :f :get, :key "a", :value ""}\n'

  t.is(checked(t, log).status, 1)
  t.is(checked(t, edn).status, 0)
})

test('check rejects a file without operations, which may have another format', (t) => {
  const csv = 'process,type\n1,invoke\n'

  for (const { status, err } of [checked(t, '', '--model', 'register'), checked(t, csv, '--format', 'jepsen-log')]) {
    t.is(status, 3)
    t.regex(err, /contains no operations in the format/)
  }
})

const misused: readonly (readonly [args: readonly string[], message: RegExp])[] = [
  [[], /^specify what to check, with --model or --checker\n\nusage: /],
  [['--model', 'tree'], /^unknown model tree; known: register, kv, .*\n\nusage: /],
  [['--checker', 'toString'], /^unknown checker toString; known: sessions, /],
  [['--model', 'registr'], /^unknown model registr; did you mean register\?\n/],
  [['--model', 'set', '--checker', 'sessions'], /^specify --model or --checker, not both\n/],
  [['--format', 'xml'], /^unknown format xml; /],
  [['--modell', 'set'], /^Unknown option '--modell'/],
  [['--model', 'set', '--max-steps', '0'], /^--max-steps must be a positive integer, not 0\n/],
  [['--model', 'set', 'another'], /^name one file to check\n/],
  [['--model', 'register', '--format', 'edn'], /^line 1: process 'a'|^line 1: /],
]
for (const [args, message] of misused) {
  test(`check ends with status 3 if its arguments are wrong: ${args.join(' ')}`, (t) => {
    const { status, err, out } = checked(t, writeHistory(GOOD), ...args)

    t.is(status, 3)
    t.regex(err, message)
    t.is(out, '')
  })
}

test('check rejects a file over the maximum length of a string without reading it', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-check-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'large.jsonl'), '')
  truncateSync(join(folder, 'large.jsonl'), 2 ** 31)
  const errors: unknown[] = []

  const out = { log: t.fail, error: (line: unknown) => errors.push(line) }
  t.is(check(['large.jsonl', '--model', 'register'], out, folder), 3)
  t.regex(String(errors), /large\.jsonl is 2048 MiB, but the limit is \d+ MiB/)
})

test('check ends with status 3 if the file is missing or no history', (t) => {
  const err: string[] = []
  const out = { log: () => t.fail(), error: (text: string) => void err.push(text) }

  t.is(check(['/no/such/file', '--model', 'register'], out, '.'), 3)
  t.regex(err[0]!, /ENOENT/)
  t.deepEqual(checked(t, '{"process": 1}', '--model', 'register'), {
    status: 3,
    out: '',
    err: 'line 1: "type" is missing\n',
  })
  const deep = `{"process":1,"type":"invoke","f":"write","value":${'['.repeat(20_000)}${']'.repeat(20_000)}}`
  t.is(checked(t, deep, '--model', 'register').status, 3)
  t.regex(checked(t, 'a,b', '--model', 'register').err, /cannot detect the format of .*; specify it with --format/)
})

function checked(t: ExecutionContext, text: string, ...args: readonly string[]) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-check-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'history')
  writeFileSync(file, text)
  const printed = { out: '', err: '' }
  const out = {
    log: (line: string) => (printed.out += `${line}\n`),
    error: (line: string) => (printed.err += `${line}\n`),
  }
  // Called from the folder of the file.
  const status = check(['history', ...args], out, folder)
  return { status, ...printed }
}

function write(process: string, value: number): HistoryEvent[] {
  return [
    { process, type: 'invoke', f: 'write', value },
    { process, type: 'ok', f: 'write' },
  ]
}

function read(process: string, value: unknown): HistoryEvent[] {
  return [
    { process, type: 'invoke', f: 'read' },
    { process, type: 'ok', f: 'read', value },
  ]
}

slowTest('malformed frames close hundreds of links, and harm nothing else (law 18)', async (t) => {
  const frames = times(2_000, 50_000)
  const { status, out } = await fuzzed('--frames', String(frames), '--from', 'test')

  t.is(status, 0, out)
  const [, closed, peakMiB] = / frames, 0 crashes, (\d+) links closed, peak memory (\d+) MiB$/.exec(out) ?? []
  t.true(out.startsWith(`${frames} frames`), out)
  t.true(Number(closed) > frames / 50, out)
  t.true(Number(peakMiB) > 0, out)
})

test('fuzz prints its usage if its arguments are wrong', async (t) => {
  for (const args of [['--frames'], ['--frames', '0'], ['--frames', 'many'], ['--frame', '7'], ['7']]) {
    const { status, out, err } = await fuzzed(...args)
    t.is(status, 2)
    t.is(out, '')
    t.regex(err, /^usage: npm run fuzz/)
  }
})

async function fuzzed(...args: readonly string[]): Promise<{ status: number; out: string; err: string }> {
  const out: string[] = []
  const err: string[] = []
  const printer = { out: (line: string) => out.push(line), err: (text: string) => err.push(text), isTerminal: true }
  const status = await fuzz(args, printer)
  return { status, out: out.join('\n'), err: err.join('') }
}

const home = process.env.TROUPE_ORACLES

if (home === undefined || home === '') {
  test.skip('our checker agrees with every stated verdict on histories of other projects [TROUPE_ORACLES is not set]', () => {})
} else {
  test('our checker agrees with every stated verdict on histories of other projects', (t) => {
    const { status, out } = asked('linearizability')

    t.is(status, 0, out)
    const [, same, all] = /^(\d+) of (\d+) verdicts agree\n$/.exec(out) ?? []
    t.true(same === all && Number(all) > 0, out)
  })
}

const READ = (answer: string): string =>
  `INFO  jepsen.util - 1\t:invoke\t:read\tnil\nINFO  jepsen.util - 1\t:ok\t:read\t${answer}\n`
const GET = (answer: string): string =>
  `{:process 1, :type :invoke, :f :get, :key "a", :value nil}\n{:process 1, :type :ok, :f :get, :key "a", :value "${answer}"}\n`
const README = `
\`\`\`json
{ "linearizable": [1, 3], "not_linearizable": [2] }
\`\`\`
| file | keys | linearizable |
|---|---|---|
| first.txt | 1 | yes |
| second.txt | 1 | no |
`

test('oracle reads verdicts from the README beside the data, or else from file names', (t) => {
  const { status, out } = asked(
    'linearizability',
    oracleFolder(t, { kv: { 'c-ok.txt': GET(''), 'c-bad.txt': GET('x') } }),
  )

  t.is(out, '7 of 7 verdicts agree\n')
  t.is(status, 0)
})

test('oracle prints a line for each different verdict, and for each missing or invalid file', (t) => {
  const data = oracleFolder(t, {
    jepsen: { 'etcd_001.log': READ('5'), 'etcd_002.log': READ('nil') },
    kv: { 'first.txt': '{', 'z-ok.txt': GET('x') },
  })
  rmSync(join(data, 'jepsen', 'etcd_003.log'))

  const { status, out } = asked('linearizability', data)

  t.is(status, 1)
  t.deepEqual(out.split('\n'), [
    'jepsen/etcd_001.log: stated ok, found illegal: not a linearizable register: no order explains 1 of the 1 operations',
    'jepsen/etcd_002.log: stated illegal, found ok',
    'jepsen/etcd_003.log: stated ok, found no history: there is no such file',
    'kv/first.txt: stated ok, found no history: line 1: invalid EDN: { is not closed; the file may be truncated',
    'kv/z-ok.txt: stated ok, found illegal: not a linearizable kv: no order explains 1 of the 1 operations on key "a"',
    '1 of 6 verdicts agree',
    '',
  ])
})

test('oracle fails for an empty folder', (t) => {
  const data = mkdtempSync(join(tmpdir(), 'troupe-oracle-'))
  t.teardown(() => rmSync(data, { recursive: true }))

  t.deepEqual(asked('linearizability', data), { status: 1, out: '0 of 0 verdicts agree\n', err: '' })
})

test('oracle prints its usage with status 2 if its arguments are wrong', (t) => {
  for (const args of [[], ['delphi'], ['linearizability', '/no/such/folder'], ['linearizability', '.', '.']]) {
    const { status, err } = asked(...args)
    t.is(status, 2)
    t.regex(err, /\n\nusage: npm run oracle -- NAME \[DIR\]/)
  }
  const silent = { log: () => t.fail(), error: (text: string) => t.regex(text, /set TROUPE_ORACLES/) }
  t.is(oracle(['linearizability'], silent, undefined, '.'), 2)
})

function asked(...args: readonly string[]) {
  const printed = { out: '', err: '' }
  const status = oracle(
    args,
    {
      log: (line: string) => (printed.out += `${line}\n`),
      error: (line: string) => (printed.err += `${line}\n`),
    },
    home,
    '.',
  )
  return { status, ...printed }
}

/** Writes a folder in the layout of the oracle. All verdicts are as stated, except those of the given files. */
function oracleFolder(
  t: ExecutionContext,
  files: { readonly [folder: string]: Readonly<Record<string, string>> },
): string {
  const root = mkdtempSync(join(tmpdir(), 'troupe-oracle-'))
  t.teardown(() => rmSync(root, { recursive: true }))
  const all: Record<string, string> = {
    'README.md': README,
    'jepsen/etcd_001.log': READ('nil'),
    'jepsen/etcd_002.log': READ('5'),
    'jepsen/etcd_003.log': READ('nil'),
    'kv/first.txt': GET(''),
    'kv/second.txt': GET('x'),
  }
  for (const [name, some] of Object.entries(files)) {
    for (const [file, text] of Object.entries(some)) all[`${name}/${file}`] = text
  }
  for (const name of ['jepsen', 'kv']) mkdirSync(join(root, name))
  for (const [file, text] of Object.entries(all)) writeFileSync(join(root, file), text)
  return root
}

if (home === undefined || home === '') {
  test.skip('our Raft behaves as other implementations in their test scripts [TROUPE_ORACLES is not set]', () => {})
} else {
  test('our Raft behaves as other implementations in their test scripts', (t) => {
    const { status, out } = askedRaft(undefined)

    t.is(status, 0, out)
    t.regex(out, /^interaction\/\S+: L2, \d+ blocks$/m)
  })
}

const ALONE = `
# One member elects itself.
log-level none
----
ok

add-nodes 1 voters=(1) index=5
----
ok

campaign 1
----
ok

stabilize
----
ok

log-level debug
----
ok

propose 1 apple
----
ok

process-ready 1
----
INFO what others tell their log does not count
Ready MustSync=true:
Entries:
1/7 EntryNormal "apple"

raft-state
----
1: StateLeader (Voter) Term:1 Lead:1
`

test('a script agrees in effects (L2), in the state of members (L1), or not at all (L0)', (t) => {
  const { status, out } = askedRaft(
    raftFolder(t, {
      'a.txt': ALONE,
      'b.txt': ALONE.replace('"apple"', '"pear"'),
      'c.txt': ALONE.replace('Lead:1\n', 'Lead:2\n'),
    }),
  )

  t.is(status, 1)
  t.deepEqual(out.split('\n'), [
    'interaction/a.txt: L2, 8 blocks',
    'interaction/b.txt: L1; line 27, process-ready, line 3 of the output: stated "1/7 EntryNormal "pear"", found "1/7 EntryNormal "apple""',
    'interaction/c.txt: L0; line 34, raft-state, line 1 of the output: stated "1: StateLeader (Voter) Term:1 Lead:2", found "1: StateLeader (Voter) Term:1 Lead:1"',
    '1 of 3 verdicts agree',
    '',
  ])
})

test('the parser of scripts reads commands, arguments, options, input, and output with empty lines', (t) => {
  const [first, second, ...more] = parseScript(
    '# no\nget 1 of=(a, b) x=y\nin\n----\nout\n\nput\n----\n----\n\nz\n----\n----\n',
  )

  t.deepEqual(first, {
    line: 2,
    command: 'get',
    words: ['1'],
    options: new Map([
      ['of', ['a', 'b']],
      ['x', ['y']],
    ]),
    input: ['in'],
    expected: 'out',
  })
  t.is(second!.expected, '\nz')
  t.deepEqual(more, [])
})

function askedRaft(folder: string | undefined) {
  const printed = { out: '', err: '' }
  const status = oracle(
    folder === undefined ? ['raft'] : ['raft', folder],
    {
      log: (line: string) => (printed.out += `${line}\n`),
      error: (line: string) => (printed.err += `${line}\n`),
    },
    home,
    '.',
  )
  return { status, ...printed }
}

function raftFolder(t: ExecutionContext, scripts: Readonly<Record<string, string>>): string {
  const root = mkdtempSync(join(tmpdir(), 'troupe-oracle-'))
  t.teardown(() => rmSync(root, { recursive: true }))
  mkdirSync(join(root, 'interaction'))
  for (const [file, text] of Object.entries(scripts)) writeFileSync(join(root, 'interaction', file), text)
  return root
}
