import { type Scenario, scenario } from '@troupe/testkit'
import { callList } from './whole-path/callers.ts'
import { CONDITIONS, siteIn } from './whole-path/conditions.ts'
import { startService } from './whole-path/service.ts'
import { siteOf } from './whole-path/site.ts'
import { NODES } from './whole-path/terms.ts'

/**
 * A replicated actor with generated handlers, alarms, an output and request ids: the faults and troubles of `whole-path`, without its
 * caches. Each answer equals that of one plain object, each alarm fires once, and subscribers learn of each value or of a gap.
 */
export const replicatedActors: Scenario = scenario({
  ...CONDITIONS,
  name: 'replicated-actors',
  start: (node) => startService(node, siteOf(node, { groupCode: 'actor' })),
  client: callList,
  async settle(cluster) {
    // The shrinker tries fewer nodes.
    if (cluster.nodes.size === NODES.length) await siteIn(cluster)!.list.audit(cluster)
  },
})
