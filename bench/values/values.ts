import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ProcessCluster, startProcesses } from '@troupe/server'
import { commandRunner } from '@troupe/test-tools/commands'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import type { Bench, Report, RunOptions } from '../bench.ts'
import { bundle } from '../bundle.ts'
import type { Commands, Kind } from './node-main.ts'

/** The median, the 99th percentile and the maximum, in ms. */
type Latencies = readonly [median: number, p99: number, max: number]

export interface Figures {
  readonly store: string
  readonly kind: Kind
  /** The median duration of a large write. */
  readonly writeMs: number
  /** Requests for other keys, without large writes and beside them. */
  readonly idle: Latencies
  readonly busy: Latencies
  /** The number of those requests beside large writes. */
  readonly requests: number
  readonly elections: number
}

/** Measures how long other keys wait while one of three processes writes values of 15 MiB. */
export const values: Bench = {
  name: 'values',
  about: 'latency of other keys while values of 15 MiB are written; [--store=embedded|postgres]',
  rounds: 10,
  extra: { store: /^(embedded|postgres)$/ },
  async run({ rounds, quick, extra }: RunOptions): Promise<Report> {
    const stores =
      extra.store === undefined ? ['embedded', ...(noPostgres === null ? ['postgres'] : [])] : [extra.store]
    const node = await bundle('values/node-main.ts')
    try {
      const all: Figures[] = []
      for (const store of stores) all.push(...(await measure(join(node.dir, 'node-main.js'), store, rounds, quick)))
      const lines = [HEADS, ...all.map(rowOf)]
      return {
        json: { figures: all },
        text: lines.map((row) => row.map((cell) => cell.padStart(10)).join('')).join('\n'),
      }
    } finally {
      node.remove()
    }
  },
}

const run = commandRunner<Commands>()

const HEADS = ['', '', 'write ms', 'idle p50', 'p99', 'max', 'busy p50', 'p99', 'max', 'elections']

function rowOf({ store, kind, writeMs, idle, busy, elections }: Figures): readonly string[] {
  return [store, kind, ...[writeMs, ...idle, ...busy].map((ms) => ms.toFixed(1)), String(elections)]
}

async function measure(program: string, store: string, rounds: number, quick: boolean): Promise<Figures[]> {
  const server = store === 'postgres' ? await PostgresServer.start() : null
  let cluster: ProcessCluster | null = null
  try {
    cluster = await startProcesses(program, 3, { args: server === null ? [] : [server.url], execArgv: [] })
    return await measureOn(cluster, store, rounds, quick)
  } finally {
    await cluster?.stop()
    await server?.stop()
  }
}

async function measureOn(
  { processes: nodes }: ProcessCluster,
  store: string,
  rounds: number,
  quick: boolean,
): Promise<Figures[]> {
  /** All nodes send small requests during `work`. */
  const probed = async <T>(kind: Kind, work: () => Promise<T>) => {
    await Promise.all(nodes.map((node) => run(node, 'probe', kind)))
    const result = await work()
    const reports = await Promise.all(nodes.map((node) => run(node, 'report')))
    const elections = reports.reduce((sum, report) => sum + report.elections, 0)
    return { result, latenciesMs: reports.flatMap(({ latenciesMs }) => latenciesMs), elections }
  }
  const figures: Figures[] = []
  for (const kind of quick ? (['keyspace'] as const) : (['keyspace', 'entities'] as const)) {
    // The first pass lets the shards settle.
    await probed(kind, () => sleep(5_000))
    const idle = await probed(kind, () => sleep(quick ? 200 : 3_000))
    const busy = await probed(kind, () => run(nodes[1]!, 'write', kind, quick ? 1 : rounds))
    figures.push({
      store,
      kind,
      writeMs: latenciesOf(busy.result)[0],
      idle: latenciesOf(idle.latenciesMs),
      busy: latenciesOf(busy.latenciesMs),
      requests: busy.latenciesMs.length,
      elections: busy.elections,
    })
  }
  return figures
}

function latenciesOf(allMs: readonly number[]): Latencies {
  const sorted = allMs.toSorted((a, b) => a - b)
  return [sorted[sorted.length >> 1]!, sorted[Math.floor(0.99 * sorted.length)]!, sorted.at(-1)!]
}
