import { type DrillOptions, type DrillReport, drill } from '@troupe/testkit'
import { runStages } from '../../../packages/testkit/src/drill/drill.ts'
import { EVENTS, NEEDS } from '../../../packages/testkit/src/drill/drill-options.ts'
import { restartAs, type Stage, stagesOf } from '../../../packages/testkit/src/drill/events.ts'
import { CONNECTIONS } from './database.ts'
import type { AnyEvent } from './program.ts'
import { actors } from './programs/actors.ts'
import { balanced, balancedBySettings } from './programs/balanced.ts'
import { cached, expiring } from './programs/cached.ts'
import {
  entitiesInMemory,
  entitiesOnDisks,
  entitiesOnEngine,
  entitiesOpenedLate,
  joinWithDisk,
  joinWithEngine,
} from './programs/entities.ts'
import { files } from './programs/files.ts'
import { pool } from './programs/pool.ts'
import { replicas } from './programs/replicas.ts'
import { workOnDisks, workOnEngine } from './programs/work.ts'
import { catalog } from './releases/catalog.ts'
import { type Changes, drawChanges, type Part } from './releases/changes.ts'
import { group, growingGroup } from './releases/groups.ts'
import { SERVICE_PARTS, service } from './releases/service.ts'
import { REPAIRED_VERSION, SHOP_PARTS, shop } from './releases/shop.ts'
import { types } from './releases/types.ts'

/** One program in one event. */
export interface Cell {
  readonly program: string
  readonly event: AnyEvent
  /** Creates the program with a fresh database and ledger. It sends no cheap requests in an overload, whose answers would hide a collapse. */
  readonly create: (event: AnyEvent, changes: Changes) => DrillOptions<unknown>
  /** The parts that its next release changes. */
  readonly parts: readonly Part[]
}

const ROLLBACKS: readonly AnyEvent[] = ['rollback', 'surge-rollback', 'canary']
/** For a program with one release. Other events show what `rollback` and `canary` would, but none overlaps stops as `surge-rollback` does. */
const UNCHANGED = without(EVENTS, 'rollback', 'canary')
const WITHOUT_DISK = without(UNCHANGED, 'full-disk')

export const CELLS: readonly Cell[] = [
  ...cellsOf('actors', actors, WITHOUT_DISK),
  ...cellsOf('pool', pool, WITHOUT_DISK),
  ...cellsOf('balancer', () => balanced(), WITHOUT_DISK),
  // It differs from `balancer` only when the number of seeds changes.
  ...cellsOf('settings', balancedBySettings, ['surge-update', 'scale', 'surge-rollback', 'full-restart']),
  ...cellsOf('service', (_, changes) => service(changes), ROLLBACKS, SERVICE_PARTS),
  ...cellsOf('cache', cached, WITHOUT_DISK),
  ...cellsOf('catalog', (_, changes) => catalog(changes), ROLLBACKS, ['field']),
  // Its load needs all owners to be warm, so it cannot lose a node.
  ...cellsOf('expiring', () => expiring(), ['slow-database']),
  ...cellsOf('limited', () => expiring({ maxLoadsInFlight: CONNECTIONS }), ['slow-database']),
  // Its state is in memory.
  ...cellsOf('replicas', replicas, without(WITHOUT_DISK, 'full-restart')),
  ...cellsOf('group', () => group({}), [...ROLLBACKS, 'full-restart']),
  ...cellsOf('group-rule', (_, changes) => group(changes), ROLLBACKS, ['rule']),
  ...cellsOf('group-copies', growingGroup, ['rollback']),
  ...cellsOf('files', files, UNCHANGED),
  // These run first: they are the costliest, and `maxInFlight` in the others slows the promises of its process.
  ...cellsOf('types', (_, changes) => types(joinWithDisk, changes), ROLLBACKS, ['type']),
  ...cellsOf('engine-types', (_, changes) => types(joinWithEngine, changes), ROLLBACKS, ['type']),
  ...cellsOf('shop', (_, changes) => shop(joinWithDisk, changes), ROLLBACKS, SHOP_PARTS),
  ...cellsOf('engine-shop', (_, changes) => shop(joinWithEngine, changes), ROLLBACKS, SHOP_PARTS),
  ...cellsOf('hasty', (_, changes) => shop(joinWithDisk, changes, true), ['rollback'], ['message', 'job']),
  ...cellsOf('engine-hasty', (_, changes) => shop(joinWithEngine, changes, true), ['rollback'], ['message', 'job']),
  ...cellsOf('one-node', (event) => ({ ...entitiesOnDisks(event), nodes: 1 }), ['surge-update', 'full-restart']),
  ...cellsOf('two-nodes', (event) => ({ ...entitiesOnDisks(event), nodes: 2 }), ['rolling-restart', 'surge-rollback']),
  ...cellsOf('memory', entitiesInMemory, ['surge-rollback']),
  ...cellsOf('late', entitiesOpenedLate, ['replace-machines']),
  ...cellsOf('entities', entitiesOnDisks, UNCHANGED),
  ...cellsOf('engine', entitiesOnEngine, WITHOUT_DISK),
  ...cellsOf('work', workOnDisks, UNCHANGED),
  ...cellsOf('engine-work', workOnEngine, WITHOUT_DISK),
]

export function nameOf({ program, event }: Cell): string {
  return `${program} ${event}`
}

export function changesOf({ parts }: Cell, seed: number | string): Changes {
  return drawChanges(parts, seed)
}

export function drillCell(cell: Cell, seed: number | string): Promise<DrillReport> {
  const { program, event, create } = cell
  const options = { ...create(event, changesOf(cell, seed)), seed }
  return program.endsWith('hasty') ? runStages(hastyStages(event), options) : drill(event, options)
}

/** The work of a hasty release may wait. A last update brings all handlers, and its audit of all requests excuses nothing. */
export function hastyStages(event: AnyEvent): readonly Stage[] {
  const stages = stagesOf(event).map((stage) => ({ ...stage, missesOf: withoutWaitingWork }))
  return [...stages, { script: restartAs(REPAIRED_VERSION) }]
}

/** Unfinished work counts as waiting only while the status names missing handlers, and no other fault. */
function withoutWaitingWork(overBudget: DrillReport['overBudget']): DrillReport['overBudget'] {
  const { lost: _unfinished, operator, ...others } = overBudget
  const onlyWaits = operator?.split('; ').every((problem) => problem.startsWith('handler-missing:')) === true
  return onlyWaits ? others : overBudget
}

/** The events that the gate runs for the costly programs. Their other cells mostly repeat what a cheaper program shows. */
const GATE_EVENTS: Readonly<Record<string, readonly AnyEvent[]>> = {
  pool: ['overload', 'batch'],
  replicas: ['rolling-restart', 'crash'],
  group: ['rollback'],
  'group-rule': ['rollback'],
  files: ['rolling-restart', 'full-disk'],
  shop: ['rollback'],
  'engine-shop': [],
  hasty: [],
  'two-nodes': ['rolling-restart'],
  memory: [],
  late: [],
  settings: ['surge-update'],
  types: ['canary'],
  'engine-types': ['rollback'],
  catalog: ['rollback'],
  service: ['surge-rollback'],
  entities: ['rolling-restart', 'rush', 'crash', 'full-disk'],
  engine: ['rolling-restart', 'crash', 'slow-database', 'overload'],
  work: ['rolling-restart', 'crash'],
  'engine-work': ['scale'],
}

export function isForRelease({ program, event }: Cell): boolean {
  return GATE_EVENTS[program]?.includes(event) === false
}

/** Leaves out the events for which the program has no option, such as a slow database without a database. */
function cellsOf(
  program: string,
  create: Cell['create'],
  events: readonly AnyEvent[],
  parts: readonly Part[] = [],
): readonly Cell[] {
  const applies = (event: AnyEvent): boolean => NEEDS[event] === undefined || NEEDS[event] in create(event, {})
  return events.filter(applies).map((event) => ({ program, event, create, parts }))
}

function without(events: readonly AnyEvent[], ...omitted: readonly AnyEvent[]): readonly AnyEvent[] {
  return events.filter((event) => !omitted.includes(event))
}
