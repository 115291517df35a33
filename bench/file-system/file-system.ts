import { fork } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { copyFile, mkdtemp, open, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { raftGroup } from '@troupe/strategies/consensus'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { hostProtocol } from '../../packages/data/src/embedded/host/protocol.ts'
import { groupName } from '../../packages/data/src/shards/shard-map.ts'
import { GatewayClient } from '../../packages/files/src/gateway/gateway-client.ts'
import type { Manifest } from '../../packages/files/src/model/manifest.ts'
import { fileKey, folderKey, newFolder } from '../../packages/files/src/names/rows.ts'
import type { Cluster } from '../../packages/files/src/nodes/cluster.ts'
import { type Bench, median, type Report, type RunOptions } from '../bench.ts'
import { answerOf, killAll } from '../replication/processes.ts'
import { cpuMsOf } from './usage.ts'

const MIB = 2 ** 20
const NODES = 5
const COPIES = 3
/** Rows that are written at once. */
const BATCH = 1_000
const LISTED = 100

/** By figure, one of each round. */
interface Times {
  readonly copiesMs: number[]
  readonly upMs: number[]
  /** CPU time of the gateway and the storage nodes. */
  readonly upCpuMs: number[]
  readonly serverMs: number[]
  readonly downMs: number[]
  readonly listingMs: number[]
  readonly listingCpuMs: number[]
  readonly restartMs: number[]
  /** CPU time of the process that was restarted. */
  readonly restartCpuMs: number[]
}

/** The cluster of `npm run serve`, beside plain copies and a plain server of files. */
export const fileSystem: Bench = {
  name: 'file-system',
  about: 'packages/files: a large file up and down beside plain copies, a long folder, a restart with many names',
  rounds: 3,
  extra: { mib: /^[1-9]\d*$/, names: /^\d+$/ },
  async run({ rounds, quick, extra }: RunOptions): Promise<Report> {
    const mib = Number(extra.mib ?? (quick ? 4 : 256))
    const names = Number(extra.names ?? (quick ? 1_000 : 100_000))
    const folder = await mkdtemp(join(tmpdir(), 'troupe-bench-file-system-'))
    const here = (file: string): string => fileURLToPath(new URL(file, import.meta.url))
    const nodes = here('../../packages/cli/src/demo/')
    const programs = await bundlePrograms([
      ...['process-cluster.ts', 'node-process.ts'].map((file) => join(nodes, file)),
      here('file-server.ts'),
    ])
    const server = fork(programs.path('file-server.ts'), [folder], { execArgv: [] })
    const { startProcessCluster }: typeof import('../../packages/cli/src/demo/process-cluster.ts') = await import(
      programs.path('process-cluster.ts')
    )
    let cluster: Cluster | null = null
    try {
      const port = await answerOf<number>(server)
      cluster = await startProcessCluster({ folder: join(folder, 'cluster'), size: NODES, port: 0, log: false })
      const times: Times = {
        copiesMs: [],
        upMs: [],
        upCpuMs: [],
        serverMs: [],
        downMs: [],
        listingMs: [],
        listingCpuMs: [],
        restartMs: [],
        restartCpuMs: [],
      }
      for (let round = 0; round < rounds; round++) await transfers(cluster, folder, port, mib, round, times)
      if (names > 0) {
        await store(cluster, names)
        const cpuMs = cpuMsIn(cluster)
        for (let round = 0; round < LISTED; round++) times.listingMs.push(await listing(cluster, names))
        times.listingCpuMs.push((cpuMsIn(cluster) - cpuMs) / LISTED)
        for (let round = 0; round < rounds; round++) {
          const holders = (await cluster.files.keyspace.status()).nodes.filter(({ copies }) => copies > 0)
          const node = holders[round % holders.length]!.name!
          times.restartMs.push(await restart(cluster, node))
          times.restartCpuMs.push(cpuMsIn(cluster, [node]))
        }
      }
      return report(times, mib)
    } finally {
      await cluster?.stop()
      await killAll([server])
      programs.remove()
      await rm(folder, { recursive: true, force: true, maxRetries: 5 })
    }
  },
}

/** Each round has bytes of its own: the cluster stores the same ones only once. */
async function transfers(
  cluster: Cluster,
  folder: string,
  port: number,
  mib: number,
  round: number,
  times: Times,
): Promise<void> {
  const file = join(folder, `file-${round}`)
  await writeFile(file, randomBytes(mib * MIB))
  const client = new GatewayClient(cluster.url)
  const copies = async (): Promise<void> => {
    for (let copy = 0; copy < COPIES; copy++) {
      await copyFile(file, `${file}.${copy}`)
      const handle = await open(`${file}.${copy}`, 'r+')
      await handle.sync()
      await handle.close()
    }
  }
  const up = async (): Promise<void> => {
    const cpuMs = cpuMsIn(cluster)
    await client.put(`file-${round}`, createReadStream(file), mib * MIB)
    times.upCpuMs.push(cpuMsIn(cluster) - cpuMs)
  }
  // Another one begins each time.
  if (round % 2 === 0) times.copiesMs.push(await took(copies))
  times.upMs.push(await took(up))
  if (round % 2 === 1) times.copiesMs.push(await took(copies))
  times.serverMs.push(await took(() => drain(`http://127.0.0.1:${port}/file-${round}`, mib)))
  times.downMs.push(await took(() => drain(`${cluster.url}/file-${round}`, mib)))
  client.close()
  for (const path of [file, ...[0, 1, 2].map((copy) => `${file}.${copy}`)]) await rm(path)
}

async function drain(url: string, mib: number): Promise<void> {
  const { body } = await fetch(url)
  let length = 0
  for await (const chunk of body!) length += chunk.length
  if (length !== mib * MIB) throw new Error(`${url} has ${length} bytes`)
}

/** Puts many names into one folder, in large steps. They all stand for one file. */
async function store({ files, observer }: Cluster, count: number): Promise<void> {
  const names = files.keyspace
  async function* content(): AsyncGenerator<Uint8Array> {
    yield Buffer.from('content')
  }
  const { name, revision, properties, ...manifest } = await files.put('one', content(), 'text/plain')
  const folder = newFolder(observer)
  await names.put(folderKey('root', 'many'), { ...folder, isLasting: true })
  for (let first = 0; first < count; first += BATCH) {
    const rows = Array.from({ length: Math.min(BATCH, count - first) }, (_, i) => ({
      key: fileKey(folder.id, nameOf(first + i)),
      value: manifest satisfies Manifest,
    }))
    await names.batch(rows, { timeoutMs: 60_000 })
  }
}

function nameOf(number: number): string {
  return `file ${String(number).padStart(8, '0')}`
}

/** Lists entries from somewhere in the folder on. */
function listing({ url }: Cluster, count: number): Promise<number> {
  const after = nameOf(Math.floor(Math.random() * (count - LISTED - 1)))
  return took(async () => {
    const response = await fetch(`${url}/many/?json&limit=${LISTED}&after=${encodeURIComponent(after)}`)
    const { entries } = (await response.json()) as { entries: readonly unknown[] }
    if (entries.length !== LISTED) throw new Error(`${entries.length} entries after ${after}`)
  })
}

/** Kills a storage node, and starts it again. @returns the time until it is a member, and has applied all changes of the names */
async function restart(cluster: Cluster, node: string): Promise<number> {
  const { observer } = cluster
  const { map } = await observer.findAll(hostProtocol('files'))[0]!.ask('$introduce', null)
  const group = raftGroup(groupName('files', map!, map!.shards[0]!.number))
  const isComplete = async (): Promise<boolean> => {
    const copies = await Promise.all(observer.findAll(group).map((copy) => copy.ask('status').catch(() => null)))
    const commit = Math.max(...copies.map((copy) => copy?.commit ?? 0))
    return copies.filter((copy) => copy?.applied === commit).length === COPIES
  }
  await cluster.kill(node)
  return took(async () => {
    await cluster.restart(node)
    while (!(await isComplete())) await sleep(10)
  })
}

async function took(work: () => Promise<void>): Promise<number> {
  const startMs = performance.now()
  await work()
  return performance.now() - startMs
}

/** CPU time of the processes of the cluster so far. NaN where the system does not say. */
function cpuMsIn(cluster: Cluster, parts: readonly string[] = ['gateway', ...cluster.nodes]): number {
  return cpuMsOf(parts.map((part) => Number(cluster.describe(part).replace('process ', ''))))
}

function report(times: Times, mib: number): Report {
  const ratios = (of: readonly number[], over: readonly number[]): number => median(of.map((ms, i) => ms / over[i]!))
  const json = {
    upVsCopies: ratios(times.upMs, times.copiesMs),
    upSeconds: median(times.upMs) / 1_000,
    upCpuMsPerMiB: median(times.upCpuMs) / mib,
    downVsServer: ratios(times.downMs, times.serverMs),
    downSeconds: median(times.downMs) / 1_000,
    ...(times.listingMs.length > 0 && {
      listingMs: median(times.listingMs),
      listingMostMs: Math.max(...times.listingMs),
      listingCpuMs: median(times.listingCpuMs),
      restartSeconds: median(times.restartMs) / 1_000,
      restartCpuSeconds: median(times.restartCpuMs) / 1_000,
    }),
  }
  const lines = Object.entries(json).map(([name, value]) => `${name.padEnd(16)}${value.toFixed(2).padStart(10)}`)
  return { json, text: lines.join('\n') }
}
