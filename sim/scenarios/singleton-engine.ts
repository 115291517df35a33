import { type EngineFault, memoryEngine } from '@troupe/data'
import { scenario } from '@troupe/testkit'
import { goneForGood } from '../checks/members.ts'
import { enter } from '../workloads/singletons.ts'
import { singleton } from './singleton.ts'

const FAULTS: readonly EngineFault[] = ['outage', 'lost-answers', 'delay']

/** The scenario `singleton` with members from an engine, which fails for one node or for all, also for longer than a lease (law 16). */
export const singletonEngine = scenario({
  ...singleton,
  name: 'singleton-engine',
  nodes: { min: 2, max: 5 },
  durationMs: 25_000,
  start(node) {
    const engine = node.outside(memoryEngine)
    const { random, name, runtime } = node
    // A crash of the node would never end its fault, so the next start does.
    node.outside(endsOf).get(name)?.()
    if (node.incarnation === 1)
      runtime.scheduler.after(random.below(12_000), () => {
        const end = engine.inject(FAULTS[random.below(FAULTS.length)]!, random.below(3) === 0 ? undefined : name)
        node.outside(endsOf).set(name, end)
        runtime.scheduler.after(random.below(9_000), end)
      })
    return enter(node, { failsOneIn: 40, maxRestarts: 1_000, workMs: 0 }, { seeds: [], membership: engine.membership })
  },
  checkers: [...singleton.checkers!, goneForGood],
})

/** Ends the fault that a node has started, by its name. */
const endsOf = (): Map<string, () => void> => new Map()
