import { type Scenario, scenario } from '@troupe/testkit'
import { Director, startNode } from './director.ts'
import { compareWithTwin } from './functions/comparison.ts'

export function programsOn(name: string, hasEngine: boolean): Scenario {
  return scenario({
    name,
    nodes: 1,
    // The program has its own faults. It runs in `settle`.
    faults: false,
    durationMs: 1,
    convergeMs: 1_800_000,
    start: (node) => startNode(node, hasEngine),
    async settle(cluster) {
      await compareWithTwin(cluster)
      if (cluster.world.violations.length === 0) await new Director(cluster).run()
    },
  })
}
