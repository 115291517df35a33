import {
  type Bench,
  chosen,
  listOf,
  type Report,
  type RunOptions,
  ratiosOf,
  rotated,
  type Samples,
  samplesReport,
} from '../bench.ts'
import { bundle, COMMIT } from '../bundle.ts'
import { install } from '../workflows/peers.ts'
import { COLOCATED, ROLES } from './contestant.ts'
import { costlyReads } from './costly-reads.ts'
import { Deployment, FOLDER, type Sample } from './deployment.ts'
import type { Load, Program } from './process-main.ts'

const PEERS = ['moleculer', 'floor', 'grpc'] as const
/** Further ways to run Troupe. */
const SETUPS = ['actor', 'backups', 'awaiting', 'awaitingBackups', 'colocated'] as const
/** The version of the figures in the manual. */
const MOLECULER = { moleculer: '0.15.2' }
const ROUND_MS = 500

const LOADS: Readonly<Record<string, Load>> = {
  write64: { request: 'write', hasDates: false, inFlight: 64 },
  read64: { request: 'read', hasDates: false, inFlight: 64 },
  write1: { request: 'write', hasDates: false, inFlight: 1 },
  read1: { request: 'read', hasDates: false, inFlight: 1 },
  write64dates: { request: 'write', hasDates: true, inFlight: 64 },
  read64dates: { request: 'read', hasDates: true, inFlight: 64 },
  write1dates: { request: 'write', hasDates: true, inFlight: 1 },
  read1dates: { request: 'read', hasDates: true, inFlight: 1 },
}

const ROWS = [...Object.keys(LOADS), 'costly', 'counts']
/** The loads of the row `counts`. */
const COUNTED = ['write64', 'read64', 'write1', 'read1']

const HOPS: Readonly<Record<string, { readonly roles: readonly string[]; readonly load: Load }>> = {
  date: { roles: ['echo', 'caller'], load: LOADS.read64dates! },
  lone: { roles: ['echo', 'caller'], load: LOADS.read1! },
  http: { roles: ['echo', 'gateway', 'load'], load: LOADS.read64! },
  entity: { roles: ['entity'], load: LOADS.write1! },
}

interface Column {
  readonly name: string
  readonly deployment: Deployment
  /** Replaces the load of the row. */
  readonly load?: Load
}

export const path: Bench = {
  name: 'path',
  about:
    'orders through a cache, a balancer, two nodes, a primary and two backups, beside Moleculer, gRPC-js and the floor',
  rounds: 5,
  extra: { only: listOf(ROWS), setups: listOf([...SETUPS, 'none']), peers: listOf([...PEERS, 'none']), before: COMMIT },
  async run(options: RunOptions): Promise<Report> {
    const rows = chosen(ROWS, options.extra.only)
    const loads = rows.filter((row) => row in LOADS)
    const counted = rows.includes('counts') ? COUNTED : []
    const measured = loads.length + counted.length > 0 ? await measurePath(loads, counted, options) : {}
    const simulated = rows.includes('costly') ? await costlyReads(options.quick) : {}
    return samplesReport({ ...measured, ...simulated })
  },
}

export const hops: Bench = {
  name: 'hops',
  about:
    'the CPU time of a remote ask with dates, a lone ask, an HTTP request to a remote actor, and a change of a large entity',
  rounds: 11,
  extra: { only: listOf(Object.keys(HOPS)), before: COMMIT },
  async run(options: RunOptions): Promise<Report> {
    const samples = {}
    for (const row of chosen(Object.keys(HOPS), options.extra.only)) {
      const { roles, load } = HOPS[row]!
      await deployed('hops', [], roles, options, async (columns) => {
        const control = { ...columns[0]!, name: 'without dates', load: { ...load, hasDates: false } }
        Object.assign(samples, await compare(row, load, load.hasDates ? [...columns, control] : columns, options))
      })
    }
    return samplesReport(samples)
  },
}

async function measurePath(rows: readonly string[], counted: readonly string[], options: RunOptions): Promise<Samples> {
  const peers = chosen(PEERS, options.extra.peers)
  const problem = peers.includes('moleculer') ? install(MOLECULER, FOLDER) : null
  if (problem !== null) throw new Error(`Moleculer ${problem}; leave it out with --peers=grpc`)
  const samples = {}
  await deployed('troupe', [...chosen(SETUPS, options.extra.setups), ...peers], ROLES, options, async (columns) => {
    let filled: Load | undefined
    for (const row of rows) {
      const load = LOADS[row]!
      if (load.hasDates !== filled?.hasDates) for (const { deployment } of columns) await deployment.fill(load)
      // The first row also warms up the code that all rows share.
      if (filled === undefined && !options.quick) for (const { deployment } of columns) await deployment.warmUp(load)
      filled = load
      Object.assign(samples, await compare(row, load, columns, options))
    }
    if (counted.length > 0) for (const column of columns) Object.assign(samples, await count(counted, column, options))
  })
  return samples
}

/** Counts for each request. The calls come last, because counting them switches the optimizer off. */
async function count(rows: readonly string[], { name, deployment }: Column, { quick }: RunOptions): Promise<Samples> {
  const samples: Record<string, number[]> = {}
  await deployment.fill(LOADS.write64!)
  for (const what of ['counts', 'calls'] as const)
    for (const row of rows) {
      const load = LOADS[row]!
      if (what === 'counts' && load.inFlight > 1 && !quick) await deployment.warmUp(load)
      for (const [figure, value] of Object.entries(await deployment.count(what, load, quick ? 50 : ROUND_MS)))
        if (value > 0) samples[`${row}, ${name}: ${figure}`] = [value]
    }
  return Object.fromEntries(Object.entries(samples).sort(([a], [b]) => a.localeCompare(b)))
}

/** Runs `use` while Troupe, the other programs and the commit of `--before` are up. */
async function deployed(
  own: Program,
  others: readonly Program[],
  roles: readonly string[],
  { extra }: RunOptions,
  use: (columns: readonly Column[]) => Promise<void>,
): Promise<void> {
  const code = await bundle('path/process-main.ts')
  const plans: { name: string; program: Program; code: typeof code }[] = [
    { name: 'troupe', program: own, code },
    ...others.map((name) => ({ name, program: name, code })),
  ]
  if (extra.before !== undefined) {
    const earlier = await bundle('path/process-main.ts', extra.before)
    plans.push({ name: 'before', program: own, code: earlier })
    for (const setup of others.filter(isSetup)) plans.push({ name: `${setup} before`, program: setup, code: earlier })
  }
  const columns = plans.map((plan) => ({ ...plan, deployment: new Deployment() }))
  try {
    for (const { deployment, code, program } of columns)
      await deployment.start(code, program, program === 'colocated' ? [...COLOCATED, 'caller'] : roles)
    await use(columns)
  } finally {
    await Promise.all(columns.map(({ deployment }) => deployment.stop()))
    for (const { code } of plans) code.remove()
  }
}

function isSetup(name: string): boolean {
  return SETUPS.some((setup) => setup === name)
}

/** Measures the columns in turns, and divides the first by each peer. A further setup is divided by the first, by each peer, and by itself before. */
async function compare(
  row: string,
  load: Load,
  columns: readonly Column[],
  { rounds, quick }: RunOptions,
): Promise<Samples> {
  const samples = new Map(columns.map((column): [Column, Sample[]] => [column, []]))
  if (!quick) for (const column of columns) await column.deployment.warmUp(column.load ?? load)
  for (let round = 0; round < rounds; round++)
    for (const column of rotated(columns, round))
      samples.get(column)!.push(await column.deployment.measure(column.load ?? load, quick ? 50 : ROUND_MS))
  const of = (column: Column, figure: keyof Sample): number[] => samples.get(column)!.map((sample) => sample[figure])
  const own = columns[0]!
  const figures = { [`${row}: CPU µs`]: of(own, 'cpuUs'), [`${row}: per second`]: of(own, 'perSecond') }
  const setups = columns.filter(({ name }) => isSetup(name))
  const earlier = (setup: Column): Column[] => columns.filter(({ name }) => name === `${setup.name} before`)
  const peers = columns.slice(1).filter((column) => ![...setups, ...setups.flatMap(earlier)].includes(column))
  for (const other of peers) {
    figures[`${row}: CPU time, of ${other.name}`] = ratiosOf(of(own, 'cpuUs'), of(other, 'cpuUs'))
    figures[`${row}: rate, of ${other.name}`] = ratiosOf(of(own, 'perSecond'), of(other, 'perSecond'))
  }
  for (const setup of setups)
    for (const other of [own, ...peers, ...earlier(setup)])
      figures[`${row}: CPU time of ${setup.name}, of ${other.name}`] = ratiosOf(of(setup, 'cpuUs'), of(other, 'cpuUs'))
  return figures
}
