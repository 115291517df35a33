/** A workload, the same for every runtime. Definitions follow the Savina suite. The sizes are ours. */
export interface Workload {
  readonly name: WorkloadName
  /** Name of one operation. */
  readonly unit: string
  /** Number of operations in one pass, which the actors must have counted at its end. */
  readonly operations: number
  readonly size: Size
}

/** Size of one pass. */
export interface Size {
  /** Number of actors of the main kind. */
  readonly actors: number
  /** Number of operations of each of them, or of the one that starts the work. */
  readonly each: number
}

export const WORKLOADS = ['pingpong', 'create', 'fanIn', 'ask', 'asks'] as const

export type WorkloadName = (typeof WORKLOADS)[number]

/** Number of asks in flight in `asks`. */
export const IN_FLIGHT = 1_000

/** @param quick a tenth of the work, to test the bench */
export function workload(name: WorkloadName, quick: boolean): Workload {
  const [actors, many, unit] = SIZES[name]
  const each = quick ? Math.ceil(many / 10) : many
  return { name, unit, operations: OPERATIONS[name]?.(actors, each) ?? actors * each, size: { actors, each } }
}

/** Actors, operations each, unit. A pass takes 3 to 30 ms in a bare loop and up to a second in the slowest peer. */
const SIZES: Record<WorkloadName, readonly [actors: number, each: number, unit: string]> = {
  pingpong: [2, 50_000, 'message'],
  create: [1, 40_000, 'actor'],
  fanIn: [100, 1_000, 'message'],
  ask: [1, 20_000, 'ask'],
  asks: [1, 50_000, 'ask'],
}

/** Number of operations where it is not actors times operations each. */
const OPERATIONS: Partial<Record<WorkloadName, (actors: number, each: number) => number>> = {
  // An item to the sink and a message to itself for each.
  fanIn: (actors, each) => 2 * actors * each,
}
