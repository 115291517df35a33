import { setTimeout as sleep } from 'node:timers/promises'
import { type Bench, chosen, listOf, median, type Report, type RunOptions, rotated, spreadOf } from '../bench.ts'
import { type Bundle, bundle, COMMIT } from '../bundle.ts'
import type { Load } from '../replication/load.ts'
import { besideWorkerd, manyRows, throughHandler } from './over-http.ts'
import { Postgres, Variant, type VariantName } from './variant.ts'
import type { Request } from './work.ts'

/** Changes before the first round. It is a number and not a time, so the code is as well compiled on a busy machine. */
const WARM_UP = 50_000
/** The duration of one load in one round. */
const LOAD_MS = 1_500

/** Figures by name. A list holds several samples of one round. */
type Sample = Readonly<Record<string, number | readonly number[]>>

interface Measurement {
  /** The number of members with disks that it uses from another process; 0 if it starts its own processes. */
  readonly nodes: number
  /** Whether it has one round, and no warm-up: its figures hardly vary. */
  readonly isSteady?: boolean
  /** Whether it is also made with `spread: true`. */
  readonly comparesSpread?: boolean
  /** The figures that PostgreSQL has too, and their loads. */
  readonly postgres?: Readonly<Record<string, Omit<Load, 'forMs'>>>
  run(variant: Variant, quick: boolean): Promise<Sample>
}

/** In the order in which they run. Those without a cluster come first, so that no idle process disturbs them. */
const MEASUREMENTS: Readonly<Record<string, Measurement>> = {
  memory: {
    nodes: 0,
    isSteady: true,
    async run(variant, quick) {
      const count = quick ? 1_000 : 100_000
      const activate = (message: 'get' | 'add') =>
        variant.alone(() => variant.ask('alone', 'activate', { count, message }))
      const read = await activate('get')
      const saved = await activate('add')
      return {
        activatedSeconds: read.ms / 1_000,
        activatedCpuSeconds: read.cpuMs / 1_000,
        activatedMiB: read.rssBytes / 2 ** 20,
        idleBytes: read.bytesEach,
        idleSavedBytes: saved.bytesEach,
      }
    },
  },
  followers: {
    nodes: 0,
    isSteady: true,
    run: (variant, quick) =>
      variant.alone(async () => {
        const changeMs = (followers: number): Promise<number> =>
          variant.ask('alone', 'followed', { followers, changes: quick ? 1 : 4 })
        await changeMs(1)
        const one: number[] = []
        const fifty: number[] = []
        for (let i = 0; i < (quick ? 1 : 3); i++) {
          one.push(await changeMs(1))
          fifty.push(await changeMs(50))
        }
        return { followedBy1CpuMs: one, followedBy50CpuMs: fifty, followedBy50Vs1: median(fifty) / median(one) }
      }),
  },
  'idle-types': {
    nodes: 0,
    isSteady: true,
    async run(variant, quick) {
      const cpuOf = (idleMs: number): Promise<readonly [few: number, many: number]> =>
        variant.alone(async () => {
          // A quiescent shard polls once in 30 s.
          const work = { idleMs, forMs: quick ? 100 : 60_000 }
          const few = await variant.ask('alone', 'idle', { types: 3, ...work })
          return [few, await variant.ask('alone', 'idle', { types: 30, ...work })]
        })
      const [few, many] = await cpuOf(5_000)
      const [fewLoaded, manyLoaded] = await cpuOf(3_600_000)
      return {
        idle3CpuMsPerSecond: few,
        idle30CpuMsPerSecond: many,
        idle30Vs3: many / few,
        loaded30CpuMsPerSecond: manyLoaded,
        loaded30Vs3: manyLoaded / fewLoaded,
      }
    },
  },
  hops: { nodes: 0, isSteady: true, run: (variant) => variant.hops() },
  engine: {
    nodes: 0,
    isSteady: true,
    run: (variant, quick) => variant.engine(quick),
  },
  lone: {
    nodes: 1,
    postgres: {
      loneWritesPerSecond: { kind: 'increments', inFlight: 1 },
      loneReadsPerSecond: { kind: 'reads', inFlight: 1 },
    },
    async run(variant, quick) {
      const write = await load(variant, 'add', 1, quick)
      const read = await load(variant, 'get', 1, quick)
      return {
        loneWritesPerSecond: write.perSecond,
        loneWriteCpuUs: write.cpuUs,
        loneReadsPerSecond: read.perSecond,
        loneReadCpuUs: read.cpuUs,
      }
    },
  },
  saved: {
    nodes: 3,
    comparesSpread: true,
    postgres: {
      saved64PerSecond: { kind: 'increments', inFlight: 64 },
      savedPerSecond: { kind: 'increments', inFlight: 256 },
    },
    async run(variant, quick) {
      const few = await load(variant, 'add', 64, quick)
      const many = await load(variant, 'add', 256, quick)
      return {
        saved64PerSecond: few.perSecond,
        saved64CpuUs: few.cpuUs,
        saved64SyncsPer1000: 1_000 * few.syncs,
        savedPerSecond: many.perSecond,
        savedCpuUs: many.cpuUs,
        savedSyncsPer1000: 1_000 * many.syncs,
      }
    },
  },
  reads: {
    nodes: 3,
    postgres: { readsPerSecond: { kind: 'reads', inFlight: 256 } },
    async run(variant, quick) {
      const many = await load(variant, 'get', 256, quick)
      const single = async (what: Request): Promise<number> => (await load(variant, what, 1, quick)).perSecond
      const actor = await single('actor')
      const entity = await single('entity')
      const leased = await single('leased')
      return {
        readsPerSecond: many.perSecond,
        readCpuUs: many.cpuUs,
        singleReadsPerSecond: entity,
        readVsAsk: actor / entity,
        leasedReadVsAsk: actor / leased,
      }
    },
  },
  transfers: {
    nodes: 3,
    async run(variant, quick) {
      const saved = await load(variant, 'add', 256, quick)
      const { perSecond, cpuUs } = await load(variant, 'transfer', 256, quick)
      return { transfersPerSecond: perSecond, transferCpuUs: cpuUs, transfersVsSaved: perSecond / saved.perSecond }
    },
  },
  'first-write': {
    nodes: 3,
    async run(variant, quick) {
      const { firstMs, laterMs } = await variant.ask('client', 'firstWrites', { count: quick ? 5 : 50 })
      return { firstWriteMs: firstMs, laterWriteMs: laterMs }
    },
  },
  outage: {
    nodes: 3,
    async run(variant) {
      await variant.kill(await variant.ask('client', 'outage'))
      const outageMs = await variant.ask('client', 'outageOver')
      await variant.cluster()
      return { outageMs }
    },
  },
  // It is the last one, because it leaves the leaders spread.
  busy: {
    nodes: 3,
    async run(variant, quick) {
      // The first seconds give the cluster time to spread its leaders.
      if (!quick) await variant.ask('client', 'ask', { what: 'compute', forMs: 3_000, inFlight: 64 })
      const { perSecond, cpuUs } = await load(variant, 'compute', 64, quick)
      return { busyPerSecond: perSecond, busyCores: (perSecond * cpuUs) / 1e6 }
    },
  },
}

/** Measurements of this checkout that start their own processes, and return all their rounds. */
const OVER_HTTP: Readonly<Record<string, (options: RunOptions) => Promise<Partial<Record<Column, Sample>>>>> = {
  workerd: besideWorkerd,
  handler: throughHandler,
  rows: manyRows,
}
const NAMES = Object.keys({ ...OVER_HTTP, ...MEASUREMENTS })

/** Measures entities on three processes with disks, used from a fourth one, and many entities in one process. */
export const entities: Bench = {
  name: 'entities',
  about:
    'entities: memory, followers, lone requests, saved changes, reads, rows, workerd, the HTTP handler, transfers, a killed process, busy handlers; [--only=NAME,...] [--before=COMMIT]',
  rounds: 5,
  extra: { only: listOf(NAMES), before: COMMIT },
  async run(options: RunOptions): Promise<Report> {
    const { rounds, quick, extra } = options
    const bundles: Bundle[] = []
    const variants: Variant[] = []
    const samples: Recorded = new Map()
    let postgres: Postgres | null | undefined
    try {
      for (const name of ['now', 'spread', 'before'] as const) {
        if (name === 'before' && extra.before === undefined) continue
        const commit = name === 'before' ? extra.before : undefined
        const built = await bundle('entities/node-main.ts', commit)
        bundles.push(built)
        variants.push(new Variant(name, built.dir, commit))
      }
      for (const name of chosen(NAMES, extra.only)) {
        if (name in OVER_HTTP) {
          const columns = await OVER_HTTP[name]!(options)
          for (const [column, sample] of Object.entries(columns)) record(samples, column as Column, sample)
          continue
        }
        const { nodes, isSteady, comparesSpread, postgres: loads, run } = MEASUREMENTS[name]!
        if (loads !== undefined && postgres === undefined) postgres = await Postgres.start()
        const compared = variants.filter(({ name }) => name !== 'spread' || comparesSpread)
        for (const variant of variants)
          if (!compared.includes(variant)) await variant.kill()
          else if (nodes > 0) await variant.cluster(nodes)
        if (nodes > 0 && !quick) await warmUp(compared)
        // Round -1 warms up.
        for (let round = isSteady || quick ? 0 : -1; round < (isSteady ? 1 : rounds); round++) {
          for (const [figure, { kind, inFlight }] of Object.entries(loads ?? {})) {
            const perSecond = await postgres?.perSecond({ kind, inFlight, forMs: quick ? 50 : LOAD_MS })
            if (round >= 0 && perSecond !== undefined) record(samples, 'postgres', { [figure]: perSecond })
          }
          for (const variant of rotated(compared, round + 1)) {
            const sample = await run(variant, quick)
            if (round >= 0) record(samples, variant.name, sample)
          }
        }
      }
      return report(samples, variants)
    } finally {
      await Promise.all(variants.map((variant) => variant.kill()))
      await postgres?.stop()
      for (const built of bundles) built.remove()
    }
  },
}

/** The variants take turns here too: a process that is idle for long loses its compiled code. */
async function warmUp(variants: readonly Variant[]): Promise<void> {
  while (variants.some(({ warmUps }) => warmUps < WARM_UP))
    for (const variant of variants)
      variant.warmUps += await variant.ask('client', 'ask', { what: 'add', forMs: 1_000, inFlight: 256 })
}

/** Sends requests from the client. A transfer counts when it has arrived. @returns the rate, and the costs of one request */
async function load(
  variant: Variant,
  what: Request,
  inFlight: number,
  quick: boolean,
): Promise<{ readonly perSecond: number; readonly cpuUs: number; readonly syncs: number }> {
  const before = await variant.counters()
  const startMs = performance.now()
  const forMs = quick ? 50 : LOAD_MS
  const done = await variant.ask('client', 'ask', { what, forMs, inFlight })
  let after = await variant.counters()
  for (; what === 'transfer' && after.deposits - before.deposits < done; after = await variant.counters()) {
    if (performance.now() - startMs > 60_000) throw new Error(`transfers of "${variant.name}" were lost`)
    await sleep(10)
  }
  return {
    perSecond: (1_000 * done) / (performance.now() - startMs),
    cpuUs: (1_000 * (after.cpuMs - before.cpuMs)) / done,
    syncs: (after.syncs - before.syncs) / done,
  }
}

type Column = VariantName | 'postgres' | 'workerd'

/** The samples of each figure, by variant. */
type Recorded = Map<string, Partial<Record<Column, number[]>>>

function record(samples: Recorded, variant: Column, sample: Sample): void {
  for (const [figure, values] of Object.entries(sample)) {
    const known = samples.get(figure)
    samples.set(figure, { ...known, [variant]: (known?.[variant] ?? []).concat(values) })
  }
}

/** The figures of this checkout are at the top level of the JSON, those of the other variants under their names. */
function report(samples: Recorded, variants: readonly Variant[]): Report {
  const figuresOf = ({ name }: { readonly name: Column }): Readonly<Record<string, number>> =>
    Object.fromEntries(
      [...samples].flatMap(([figure, { [name]: values }]) => {
        if (values === undefined) return []
        if (figure !== 'outageMs') return [[figure, median(values)]]
        return Object.entries({ outageMedianMs: median(values), outageMostMs: Math.max(...values) })
      }),
    )
  const [now = {}, spread = {}, before] = variants.map(figuresOf)
  const postgres = figuresOf({ name: 'postgres' })
  const workerd = figuresOf({ name: 'workerd' })
  const spreads = Object.fromEntries(
    [...samples].flatMap(([figure, { now = [] }]) =>
      now.length > 1 ? [[figure === 'outageMs' ? 'outageMedianMs' : figure, spreadOf(now)]] : [],
    ),
  )
  const line = (head: string, cells: readonly string[]): string =>
    (head.padEnd(24) + cells.map((cell) => cell.padStart(15)).join('')).trimEnd()
  const lines = Object.entries(now).map(([figure, value]) => {
    const old = before?.[figure]
    const cells = [
      value,
      spreads[figure],
      spread[figure],
      postgres[figure],
      postgres[figure] === undefined ? undefined : value / postgres[figure],
      workerd[figure],
      old,
      old === undefined ? undefined : value / old,
    ]
    return line(
      figure,
      cells.map((cell) => cell?.toFixed(2) ?? ''),
    )
  })
  const heads = [
    'now',
    'its spread',
    'spread: true',
    'PostgreSQL',
    'now / that',
    'workerd',
    ...(before === undefined ? [] : ['before', 'now / before']),
  ]
  return { json: { ...now, spreads, spread, postgres, workerd, before }, text: [line('', heads), ...lines].join('\n') }
}
