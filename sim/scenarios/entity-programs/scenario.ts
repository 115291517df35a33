import { type Scenario, scenario } from '@troupe/testkit'
import { agree } from '../../shared/checks/members.ts'
import { SITE } from '../../shared/faults/network.ts'
import { Director, startNode, storageOf } from './director.ts'
import { drawProgram } from './generator.ts'
import { partsOf, printed, pruned } from './program.ts'

/** Draws a program and runs it. The scenarios of both stores start from this one. */
export const PROGRAMS: Scenario = scenario({
  name: 'entity-programs',
  nodes: { min: 1, max: 4 },
  // The program has its own faults, timed to its requests. It runs in `settle`.
  faults: false,
  durationMs: 1,
  convergeMs: 300_000,
  network: SITE,
  start: startNode,
  converged: agree,
  async settle(cluster) {
    const { world, nodes } = cluster
    const { size } = nodes
    const { hasEngine } = nodes.values().next().value!.outside(storageOf)
    const drawn = drawProgram(world.random.stream('program'), size, hasEngine)
    const program = pruned(drawn, new Set(cluster.shrinkable(partsOf(drawn))))
    const text = program.map((line) => `  ${printed(line, size)}`).join('\n')
    const complaints = await new Director(cluster, program).run()
    for (const { rule, detail, isPending } of new Map(complaints.map((each) => [each.rule, each])).values()) {
      const message = `${detail}\nin this program on ${size} nodes:\n${text}`
      world.violations.push({ kind: isPending ? 'liveness' : 'safety', name: rule, message, atMs: world.nowMs })
    }
  },
})
