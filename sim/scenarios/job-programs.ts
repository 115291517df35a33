import { scenario } from '@troupe/testkit'
import { SITE } from '../shared/faults/network.ts'
import { Director, PATIENT } from './job-programs/director.ts'
import { Mismatch } from './job-programs/model.ts'
import { drawProgram } from './job-programs/program.ts'
import { siteOf, startNode } from './job-programs/site.ts'

/** Generated programs for a queue on either store, with stops and crashes. Each run agrees with the table of a job's states. */
export const jobPrograms = scenario({
  name: 'job-programs',
  nodes: 1,
  // The program has its own faults. It runs in `settle`.
  faults: false,
  durationMs: 1,
  convergeMs: 600_000,
  network: SITE,
  start: startNode,
  async settle(cluster) {
    const { world, nodes } = cluster
    const site = nodes.values().next().value!.outside(siteOf)
    const program = cluster.shrinkable(drawProgram(world.random.stream('program')))
    const lines: string[] = []
    await cluster.operation('status', {}, async () => (await site.queue!.status(PATIENT)).counts)
    try {
      await new Director(world, site).run(program, ({ op, name }) => lines.push(`  ${lines.length + 1}: ${op} ${name}`))
    } catch (error) {
      if (!(error instanceof Mismatch)) throw error
      const message = `${error.message}\nwith ${JSON.stringify(site.terms)}, at the end of:\n${lines.join('\n')}`
      world.violations.push({ kind: 'safety', name: error.rule, message, atMs: world.nowMs })
    }
  },
})
