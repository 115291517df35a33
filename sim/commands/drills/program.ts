/** The parts that the programs of the drills share. */
import { type ActorSystem, actor, alwaysResume, type CreateSystemOptions } from '@troupe/core'
import type { DrillOptions, SimulatedNode } from '@troupe/testkit'
import { appearInConsole } from '../../../packages/console/src/index.ts'

export type { AnyEvent } from '../../../packages/testkit/src/drill/drill-options.ts'

/** The options of a node in production. A simulated node would otherwise encode its local messages too. */
const PRODUCTION = { stopOnSignals: true, messages: 'by-reference' } as const

/** A copy of the data takes two minutes, as one of 15 GB does at 1 Gbit/s. */
export const DATA = { values: 150, valueBytes: 100_000, bytesPerSecond: 125_000 } as const

/** A failed leader must have a successor after this time. Later requests no longer need the failed node. */
const FAILOVER_MS = 10_000

/** `mayFail` of a program whose requests all pass through one leader. */
export const untilFailover: NonNullable<DrillOptions<unknown>['mayFail']> = ({ afterMs }) => afterMs < FAILOVER_MS

/** Creates a system with the signals and the status that `startNode` gives it. */
export async function startSystem(node: SimulatedNode, options: Partial<CreateSystemOptions>): Promise<ActorSystem> {
  const system = await node.createSystem({ ...PRODUCTION, ...options })
  appearInConsole(system)
  return system
}

export function joinCluster(node: SimulatedNode, options: Partial<CreateSystemOptions> = {}): Promise<ActorSystem> {
  return startSystem(node, { seeds: node.others, membership: true, ...options })
}

/** Puts an actor with `maxInFlight` before a function, as docs/overload.md teaches. */
export function limited<I, O>(
  system: ActorSystem,
  maxInFlight: number,
  call: (input: I) => Promise<O>,
): (input: I) => Promise<O> {
  const handlers = { call: (input: unknown): Promise<unknown> => call(input as I) }
  const ref = system.spawn(
    actor('limited', () => handlers, { interleave: ['call'], maxInFlight, supervise: alwaysResume }),
  )
  return (input) => ref.ask('call', input) as Promise<O>
}

export function sleep(node: SimulatedNode, ms: number): Promise<void> {
  return new Promise((resolve) => node.runtime.scheduler.after(ms, resolve))
}

export function range(length: number): readonly number[] {
  return Array.from({ length }, (_, i) => i)
}

/** Counts the items that are not stored. It reads ten at a time. */
export async function countMissing<T>(items: readonly T[], isStored: (item: T) => Promise<boolean>): Promise<number> {
  let missing = 0
  const unread = items.values()
  const reader = async (): Promise<void> => {
    for (const item of unread) if (!(await isStored(item))) missing++
  }
  await Promise.all(range(10).map(reader))
  return missing
}
