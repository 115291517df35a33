import type { DrillEvent, DrillOptions } from '@troupe/testkit'
import { EVENTS as ALL_EVENTS, isDeployment, NEEDS } from '../../packages/testkit/src/drill/drill-options.ts'
import { CONNECTIONS } from './database.ts'
import { actors } from './programs/actors.ts'
import { balanced, balancedBySettings } from './programs/balanced.ts'
import { cached, expiring } from './programs/cached.ts'
import { entitiesOnDisks, entitiesOnEngine } from './programs/entities.ts'
import { files } from './programs/files.ts'
import { pool } from './programs/pool.ts'
import { replicas } from './programs/replicas.ts'
import { workOnDisks, workOnEngine } from './programs/work.ts'

/** One program in one event. */
export interface Cell {
  readonly program: string
  readonly event: DrillEvent
  /** Creates the program with a fresh database and ledger. It sends no cheap requests in an overload, whose answers would hide a collapse. */
  readonly create: (event: DrillEvent) => DrillOptions<unknown>
}

const EVENTS = ALL_EVENTS.filter((event): event is DrillEvent => !isDeployment(event))
const WITHOUT_DISK = EVENTS.filter((event) => event !== 'full-disk')

export const CELLS: readonly Cell[] = [
  ...cellsOf('actors', actors, WITHOUT_DISK),
  ...cellsOf('pool', pool, WITHOUT_DISK),
  ...cellsOf('balancer', () => balanced(), WITHOUT_DISK),
  // It differs from `balancer` only when the number of seeds changes.
  ...cellsOf('settings', balancedBySettings, ['surge-update', 'scale']),
  ...cellsOf('cache', cached, WITHOUT_DISK),
  // Its load needs all owners to be warm, so it cannot lose a node.
  ...cellsOf('expiring', () => expiring(), ['slow-database']),
  ...cellsOf('limited', () => expiring({ maxLoadsInFlight: CONNECTIONS }), ['slow-database']),
  ...cellsOf('replicas', replicas, WITHOUT_DISK),
  ...cellsOf('files', files, EVENTS),
  // These run first: they are the costliest, and `maxInFlight` in the others slows the promises of its process.
  ...cellsOf('entities', entitiesOnDisks, EVENTS),
  ...cellsOf('engine', entitiesOnEngine, WITHOUT_DISK),
  ...cellsOf('work', workOnDisks, EVENTS),
  ...cellsOf('engine-work', workOnEngine, WITHOUT_DISK),
]

/** These take long, and mostly repeat what another cell shows. */
export function isForRelease({ program, event }: Cell): boolean {
  const copiesAll = event === 'surge-update' || event === 'scale'
  if (program === 'files') return copiesAll
  if (program === 'work') return event === 'replace-machines' || event === 'overload'
  if (program === 'engine-work') return event !== 'scale'
  return program === 'pool' && event !== 'overload' && event !== 'batch'
}

/** Leaves out the events for which the program has no option, such as a slow database without a database. */
function cellsOf(program: string, create: Cell['create'], events: readonly DrillEvent[]): readonly Cell[] {
  const applies = (event: DrillEvent): boolean => NEEDS[event] === undefined || NEEDS[event] in create(event)
  return events.filter(applies).map((event) => ({ program, event, create }))
}
