import { scenario } from '@troupe/testkit'
import { goneForGood } from '../shared/checks/members.ts'
import { faultyEngine, withIdleLinks } from '../shared/faults/engine.ts'
import { enter } from '../shared/workloads/singletons.ts'
import { singleton } from './singleton.ts'

/** The scenario `singleton` with members from an engine, which fails for one node or for all, also for longer than a lease (law 16). */
export const singletonEngine = scenario({
  ...singleton,
  name: 'singleton-engine',
  nodes: { min: 2, max: 5 },
  durationMs: 25_000,
  start(node) {
    const { membership } = faultyEngine(node, 12_000, 9_000)
    return enter(
      node,
      { failsOneIn: 40, maxRestarts: 1_000, workMs: 0 },
      { seeds: [], membership: withIdleLinks(membership) },
    )
  },
  checkers: [...singleton.checkers!, goneForGood],
})
