import type { ChildProcess } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from '@troupe/test-tools/free-port'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import {
  type Bench,
  chosen,
  listOf,
  median,
  type RunOptions,
  ratiosOf,
  rotated,
  type Samples,
  samplesReport,
} from '../bench.ts'
import { type Bundle, bundle, COMMIT } from '../bundle.ts'
import { answerOf, killAll, start } from '../replication/processes.ts'
import { PEERS, type PeerName, startPeer } from './peers.ts'
import { IN_FLIGHT, type Works } from './work.ts'

/** The name of each load in the figures. */
const LOADS = { workflows: 'Runs', jobs: 'Jobs', loneWorkflows: 'LoneRuns', loneJobs: 'LoneJobs' } as const
type Load = keyof typeof LOADS

/** The loads of each column. */
const COLUMNS = {
  troupe: ['workflows', 'jobs', 'loneWorkflows', 'loneJobs'],
  postgres: ['workflows', 'jobs', 'loneWorkflows', 'loneJobs'],
  three: ['workflows', 'jobs'],
  sleeping: ['workflows'],
  waiting: ['jobs'],
  blocked: [],
  long: [],
  troupeBefore: ['workflows', 'jobs'],
  threeBefore: ['workflows', 'jobs'],
  sleepingBefore: ['workflows'],
  waitingBefore: ['jobs'],
  longBefore: [],
  dbos: ['workflows', 'loneWorkflows'],
  restate: ['workflows', 'loneWorkflows'],
  bullmq: ['jobs', 'loneJobs'],
  graphile: ['jobs', 'loneJobs'],
} as const satisfies Record<string, readonly Load[]>
type Column = keyof typeof COLUMNS

/** `--before` repeats each of these columns with the packages of another commit. */
const BEFORE: Readonly<Partial<Record<Column, Column>>> = {
  troupe: 'troupeBefore',
  three: 'threeBefore',
  sleeping: 'sleepingBefore',
  waiting: 'waitingBefore',
  long: 'longBefore',
}
const isBefore = (name: Column): boolean => Object.values(BEFORE).includes(name)
const NAMES = (Object.keys(COLUMNS) as Column[]).filter((name) => !isBefore(name))

/** The rate of one column divided by that of another, and its target. */
const RATIOS: readonly (readonly [figure: string, load: Load, of: Column, to: Column, least: number])[] = [
  ['workflowsVsDbos', 'workflows', 'troupe', 'dbos', 5],
  ['workflowsVsRestate', 'workflows', 'troupe', 'restate', 3],
  ['loneRunsVsDbos', 'loneWorkflows', 'troupe', 'dbos', 1],
  ['loneRunsVsRestate', 'loneWorkflows', 'troupe', 'restate', 1],
  ['postgresRunsVsDbos', 'workflows', 'postgres', 'dbos', 1],
  ['threeNodesVsDbos', 'workflows', 'three', 'dbos', 1],
  ['threeNodesVsRestate', 'workflows', 'three', 'restate', 1],
  ['sleepingVsNone', 'workflows', 'sleeping', 'troupe', 0.8],
  ['jobsVsBullMq', 'jobs', 'troupe', 'bullmq', 2],
  ['loneJobsVsBullMq', 'loneJobs', 'troupe', 'bullmq', 1],
  ['postgresJobsVsGraphile', 'jobs', 'postgres', 'graphile', 1],
  ['postgresLoneJobsVsGraphile', 'loneJobs', 'postgres', 'graphile', 1],
  ['waitingVsNone', 'jobs', 'waiting', 'troupe', 0.8],
  ['troupeRunsVsBefore', 'workflows', 'troupe', 'troupeBefore', 0.9],
  ['troupeJobsVsBefore', 'jobs', 'troupe', 'troupeBefore', 0.9],
  ['threeRunsVsBefore', 'workflows', 'three', 'threeBefore', 0.9],
  ['threeJobsVsBefore', 'jobs', 'three', 'threeBefore', 0.9],
  ['sleepingRunsVsBefore', 'workflows', 'sleeping', 'sleepingBefore', 0.9],
  ['waitingJobsVsBefore', 'jobs', 'waiting', 'waitingBefore', 0.9],
]

const SAMPLE_MS = 3_000
/** The steps of a short and a long run. A history also needs room for the signals that wake it. */
const WOKEN_STEPS = [100, 9_900] as const
const WARM_UPS = 3
/** Entities leave the memory after a minute, and V8 then shrinks its heap. */
const QUIET_MS = 90_000
const IDLE_WINDOWS = 7
const IDLE_WINDOW_MS = 10_000

export const workflows: Bench = {
  name: 'workflows',
  about:
    'workflows and queues beside DBOS, Restate, BullMQ and Graphile Worker, also with many that sleep, wait or are blocked; [--only=NAME,...] [--before=COMMIT]',
  rounds: 5,
  extra: { only: listOf(NAMES), before: COMMIT },
  async run(options) {
    const { only, before: commit } = options.extra
    const before = commit === undefined ? null : await bundle('workflows/node-main.ts', commit)
    const [nodes, peers] = await Promise.all([bundle('workflows/node-main.ts'), bundle('workflows/peer-main.ts')])
    const contest = new Contest({ nodes, before, peers }, options)
    try {
      const names = [...chosen(NAMES, only)]
      if (before !== null) names.push(...names.flatMap((name) => BEFORE[name] ?? []))
      const idle = await contest.measureIdle(names)
      for (const name of names) await contest.start(name)
      const { rates, ratios, missed } = await contest.measureRates()
      const others = { ...(await contest.countQueries()), ...(await contest.measureWakes()) }
      return {
        ...samplesReport({ ...rates, ...ratios, ...idle, ...others }),
        ...(missed.length > 0 && !options.quick && { failed: missed.join('\n') }),
      }
    } finally {
      await contest.stop()
      for (const built of [nodes, before, peers]) built?.remove()
    }
  },
}

function isLone(load: Load): boolean {
  return load.startsWith('lone')
}

/** The programs of the columns. */
interface Bundles {
  readonly nodes: Bundle
  /** Null without `--before`. */
  readonly before: Bundle | null
  readonly peers: Bundle
}

/** The processes of all columns. */
class Contest {
  readonly #bundles: Bundles
  readonly #options: RunOptions
  /** The process that sends the load of each column. */
  readonly #columns = new Map<Column, ChildProcess>()
  readonly #children: ChildProcess[] = []
  readonly #stops: (() => Promise<void>)[] = []

  constructor(bundles: Bundles, options: RunOptions) {
    this.#bundles = bundles
    this.#options = options
  }

  /** Starts a column, unless it runs. */
  async start(name: Column): Promise<void> {
    if (this.#columns.has(name)) return
    if (PEERS.includes(name as PeerName)) return this.#startPeer(name as PeerName)
    if (name === 'postgres') return this.#startOnPostgres()
    const { quick } = this.#options
    const { dir } = isBefore(name) ? this.#bundles.before! : this.#bundles.nodes
    const ports = name.startsWith('three') ? [await freePort(), await freePort(), await freePort()] : [null]
    const nodes = await Promise.all(
      ports.map((port, i) => {
        const folder = join(dir, `${name}-${i}`)
        mkdirSync(folder)
        const cluster = port === null ? [] : [String(port), ...ports.map((seed) => `ws://127.0.0.1:${seed}`)]
        return this.#fork(join(dir, 'node-main.js'), folder, ...cluster)
      }),
    )
    this.#columns.set(name, nodes[0]!)
    await this.#ask(name, 'settle', nodes.length)
    if (name.startsWith('sleeping')) await this.#ask(name, 'sleep', quick ? 100 : 100_000)
    if (name.startsWith('waiting')) await this.#ask(name, 'fill', quick ? 1_000 : 1_000_000)
    if (name === 'blocked') await this.#ask(name, 'block', quick ? 100 : 10_000)
  }

  async #startOnPostgres(): Promise<void> {
    if (noPostgres !== null) return console.error(`postgres is skipped: it ${noPostgres}`)
    const server = await PostgresServer.start()
    this.#stops.push(() => server.stop())
    this.#columns.set('postgres', await this.#fork(join(this.#bundles.nodes.dir, 'node-main.js'), server.url))
  }

  async #startPeer(name: PeerName): Promise<void> {
    const server = await startPeer(name, join(this.#bundles.nodes.dir, name))
    if (typeof server === 'string') return console.error(`${name} is skipped: it ${server}`)
    this.#stops.push(server.stop)
    // Restate's SDK logs each invocation.
    process.env.RESTATE_LOGGING = 'ERROR'
    this.#columns.set(name, await this.#fork(join(this.#bundles.peers.dir, 'peer-main.js'), ...server.args))
  }

  async #fork(program: string, ...args: readonly string[]): Promise<ChildProcess> {
    const child = await start(program, ...args)
    this.#children.push(child)
    return child
  }

  #ask<K extends keyof Works>(name: Column, kind: K, argument: number): ReturnType<Works[K]> {
    const child = this.#columns.get(name)!
    const answer = answerOf(child)
    child.send([kind, argument])
    return answer as ReturnType<Works[K]>
  }

  /** Measures the single nodes at the same time, before the other columns start. */
  async measureIdle(chosen: readonly Column[]): Promise<Samples> {
    const { quick } = this.#options
    const names = chosen.filter((name) => /^(troupe|sleeping|waiting|blocked)/.test(name))
    if (names.every((name) => name.startsWith('troupe'))) return {}
    for (const name of names) await this.start(name)
    await sleep(quick ? 0 : QUIET_MS)
    const figures = names.map(async (name) => {
      const windows = []
      for (let i = 0; i < IDLE_WINDOWS; i++) windows.push(await this.#ask(name, 'idle', quick ? 20 : IDLE_WINDOW_MS))
      return [
        [`${name}IdleCpuMs`, windows.map(({ cpuMs }) => cpuMs)],
        [`${name}MiB`, [windows.at(-1)!.rssBytes / 2 ** 20]],
      ] as const
    })
    return Object.fromEntries((await Promise.all(figures)).flat())
  }

  async measureRates(): Promise<{ rates: Samples; ratios: Samples; missed: string[] }> {
    const { rounds, quick } = this.#options
    const rows = [...this.#columns.keys()].flatMap((name) =>
      (COLUMNS[name] as readonly Load[]).map((load) => ({
        name,
        load,
        count: quick || isLone(load) ? IN_FLIGHT : 8 * IN_FLIGHT,
        rates: [] as number[],
      })),
    )
    for (let round = quick ? 0 : -WARM_UPS; round < rounds; round++)
      for (const row of rotated(rows, round + WARM_UPS)) {
        const rate = (1_000 * row.count) / (await this.#ask(row.name, row.load, row.count))
        if (round >= 0) row.rates.push(rate)
        if (quick) continue
        // All samples of a load take about the same time.
        row.count = Math.ceil(isLone(row.load) ? rate : Math.max(4 * IN_FLIGHT, (rate * SAMPLE_MS) / 1_000))
      }
    const rates = rows.map(({ name, load, rates }) => [`${name}${LOADS[load]}PerSecond`, rates])
    const ratios: Record<string, number[]> = {}
    const missed: string[] = []
    for (const [figure, load, of, to, least] of RATIOS) {
      const [own, other] = [of, to].map((name) => rows.find((row) => row.name === name && row.load === load)?.rates)
      if (own === undefined || other === undefined) continue
      ratios[figure] = ratiosOf(own, other)
      const ratio = median(ratios[figure])
      if (ratio < least) missed.push(`${figure} is ${ratio.toFixed(2)}, and should be at least ${least}`)
    }
    return { rates: Object.fromEntries(rates), ratios, missed }
  }

  /** The round trips to PostgreSQL for a run and for a job, when nothing else is in flight. */
  async countQueries(): Promise<Samples> {
    if (!this.#columns.has('postgres')) return {}
    const count = this.#options.quick ? 10 : 400
    const queriesOf = async (load: Load): Promise<number> => {
      const before = await this.#ask('postgres', 'queries', 0)
      await this.#ask('postgres', load, count)
      return ((await this.#ask('postgres', 'queries', 0)) - before) / count
    }
    return { queriesPerRun: [await queriesOf('loneWorkflows')], queriesPerJob: [await queriesOf('loneJobs')] }
  }

  async measureWakes(): Promise<Samples> {
    if (!this.#columns.has('long')) return {}
    const { rounds, quick } = this.#options
    const [few, many] = quick ? [10, 100] : WOKEN_STEPS
    const samples: { readonly shortMs: number; readonly longMs: number; readonly beforeMs: number }[] = []
    const hasBefore = this.#columns.has('longBefore')
    for (let round = quick ? 0 : -1; round < rounds; round++) {
      const sample = {
        shortMs: await this.#ask('long', 'wake', few),
        longMs: await this.#ask('long', 'wake', many),
        beforeMs: hasBefore ? await this.#ask('longBefore', 'wake', many) : Number.NaN,
      }
      if (round >= 0) samples.push(sample)
    }
    return {
      shortWakeMs: samples.map(({ shortMs }) => shortMs),
      longWakeMs: samples.map(({ longMs }) => longMs),
      longWakeVsShort: samples.map(({ shortMs, longMs }) => longMs / shortMs),
      ...(hasBefore && { longWakeVsBefore: samples.map(({ longMs, beforeMs }) => longMs / beforeMs) }),
    }
  }

  async stop(): Promise<void> {
    await killAll(this.#children)
    for (const stop of this.#stops) await stop()
  }
}
