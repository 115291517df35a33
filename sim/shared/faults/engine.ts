import type { Clock, TableMembershipOptions } from '@troupe/core'
import { type EngineFault, type MemoryEngine, memoryEngine } from '@troupe/data'
import type { SimulatedNode } from '@troupe/testkit'

const FAULTS: readonly EngineFault[] = ['outage', 'lost-answers', 'delay']

/** Links close after a short pause, so that closing and dialling meet the other faults. */
export function withIdleLinks(membership: TableMembershipOptions): TableMembershipOptions {
  return { ...membership, idleLinkMs: 100 }
}

/** Ends the fault that a node has started, by its name. */
const endsOf = (): Map<string, () => void> => new Map()

/**
 * The engine of a run. The first start of each node injects one fault, for that node or for all.
 *
 * @param withinMs the latest start of the fault @param mostMs its maximum duration @param create creates the engine
 */
export function faultyEngine(
  node: SimulatedNode,
  withinMs: number,
  mostMs: number,
  create: (clock: Clock) => MemoryEngine = memoryEngine,
): MemoryEngine {
  const engine = node.outside(create)
  const { random, name, runtime } = node
  // A crash of the node would never end its fault, so the next start does.
  node.outside(endsOf).get(name)?.()
  if (node.incarnation === 1)
    runtime.scheduler.after(random.below(withinMs), () => {
      const end = engine.inject(FAULTS[random.below(FAULTS.length)]!, random.below(3) === 0 ? undefined : name)
      node.outside(endsOf).set(name, end)
      runtime.scheduler.after(random.below(mostMs), end)
    })
  return engine
}
