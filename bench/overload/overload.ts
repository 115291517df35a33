import { loadavg } from 'node:os'
import { join } from 'node:path'
import { startProcesses } from '@troupe/server'
import { commandRunner } from '@troupe/test-tools/commands'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { type Bench, chosen, listOf, type Report, type RunOptions } from '../bench.ts'
import { bundle } from '../bundle.ts'
import { type Figures, LOADS, type Outcomes } from './measure.ts'
import type { Commands } from './node-main.ts'
import { NAMES, type Name, SHAPES } from './shapes.ts'

interface Row extends Figures {
  readonly name: Name
}

/** Longer than three attempts with the default timeout, so one window fills every queue. */
const WINDOW_MS = 20_000
const QUICK_WINDOW_MS = 2_000
const MAX_RECOVERY_MS = 10_000

/** Overloads common shapes of programs, each on a cluster of its own. */
export const overload: Bench = {
  name: 'overload',
  about: 'answers of real processes at 2 and 5 times their capacity; [--only=actor,pool]',
  rounds: 1,
  extra: { only: listOf(NAMES) },
  async run({ quick, extra }: RunOptions): Promise<Report> {
    const rows = await runShapes(chosen(NAMES, extra.only), quick ? QUICK_WINDOW_MS : WINDOW_MS)
    const missed = quick ? [] : rows.filter(missesTarget).map(({ name }) => name)
    const loadAverage = loadavg()[0]!
    return {
      json: { rows, loadAverage },
      text: [tableOf(rows), '', ...rows.flatMap(otherFailuresOf), `load average ${loadAverage.toFixed(1)}`].join('\n'),
      ...(missed.length > 0 && { failed: `missed a target: ${missed.join(', ')}` }),
    }
  },
}

/** Starts the clusters in turn, because a start needs CPU time. Then measures them concurrently. */
async function runShapes(names: readonly Name[], windowMs: number): Promise<readonly Row[]> {
  if (names.includes('pool') && noPostgres !== null) throw new Error(`the shape "pool" ${noPostgres}`)
  // Each cluster adds a listener for `exit`.
  process.setMaxListeners(process.getMaxListeners() + names.length)
  const program = await bundle('overload/node-main.ts')
  const clusters: { stop(): Promise<unknown> }[] = []
  let server: PostgresServer | null = null
  try {
    if (names.includes('pool')) server = await PostgresServer.start()
    const measurements: (() => Promise<Row>)[] = []
    for (const name of names) {
      const args = server === null ? [name] : [name, server.url]
      const main = join(program.dir, 'node-main.js')
      const cluster = await startProcesses(main, SHAPES[name].nodes, { args, execArgv: [], log: false })
      clusters.push(cluster)
      const front = await cluster.add('front')
      measurements.push(async () => {
        const figures = await commandRunner<Commands>()(front, 'measure', windowMs)
        if (cluster.crashes.length > 0) throw cluster.crashes[0]
        return { name, ...figures }
      })
    }
    return await Promise.all(measurements.map((measure) => measure()))
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.stop()))
    await server?.stop()
    program.remove()
  }
}

function missesTarget({ name, capacity, peaks, recoveryMs }: Row): boolean {
  if (recoveryMs === null || recoveryMs > MAX_RECOVERY_MS) return true
  return peaks.some(({ perSecond }) => perSecond < SHAPES[name].target * capacity)
}

function tableOf(rows: readonly Row[]): string {
  const line = (name: string, cells: readonly string[]): string =>
    name.padEnd(8) + cells.map((cell) => cell.padStart(13)).join('')
  const byLoad = (head: string): string[] => LOADS.map((times) => `${head} ${times}×`)
  const lines = rows.map(({ name, capacity, peaks, recoveryMs }) =>
    line(name, [
      capacity.toFixed(1),
      ...peaks.map(({ perSecond }) => (perSecond / capacity).toFixed(2)),
      ...peaks.map(refusedShareOf),
      recoveryMs === null ? 'never' : `${(recoveryMs / 1_000).toFixed(1)} s`,
    ]),
  )
  return [line('', ['capacity/s', ...byLoad('answers'), ...byLoad('refused'), 'normal after']), ...lines].join('\n')
}

function refusedShareOf({ failures }: Outcomes): string {
  const total = Object.values(failures).reduce((sum, count) => sum + count, 0)
  return total === 0 ? '-' : ((failures.refused ?? 0) / total).toFixed(2)
}

function otherFailuresOf({ name, peaks }: Row): readonly string[] {
  return peaks.flatMap(({ failures }, i) =>
    Object.entries(failures)
      .filter(([reason]) => reason !== 'refused')
      .map(([reason, count]) => `${name} at ${LOADS[i]}×: ${count} failed with ${reason}`),
  )
}
