import { type Scenario, type SimulatedCluster, scenario } from '@troupe/testkit'
import { call } from './whole-path/callers.ts'
import { CONDITIONS, siteIn } from './whole-path/conditions.ts'
import { KEYS } from './whole-path/database.ts'
import { drill } from './whole-path/drills.ts'
import { STALE_MS } from './whole-path/laws.ts'
import { read, startNode } from './whole-path/service.ts'
import { NODES } from './whole-path/terms.ts'

/**
 * Callers, balancers, nodes, caches and replicas in front of a database and a Redis: all faults, stalls, empty restarts, changes
 * of owners, failing servers and large states. No old value replaces or outlives a newer one, and nothing acknowledged is lost.
 */
export const wholePath: Scenario = scenario({
  ...CONDITIONS,
  name: 'whole-path',
  start: startNode,
  client: call,
  settle: audit,
})

async function audit(cluster: SimulatedCluster): Promise<void> {
  const site = siteIn(cluster)!
  const nodes = [...cluster.nodes.values()]
  // The shrinker tries fewer nodes, but the owners and replicas are configured for all of them.
  if (nodes.length < NODES.length) return
  const random = cluster.world.random.stream('audit')
  const healedAtMs = cluster.nowMs
  // Old values must end with traffic, and without it.
  if (random.below(2) === 0) void Promise.allSettled(nodes.map((node) => read(node, site, KEYS)))
  await cluster.sleep(STALE_MS + site.terms.lendMs + 1)
  // A node's first read may repair an owner for the others, so the nodes take turns.
  for (const node of nodes) await read(node, site, KEYS)
  await Promise.all([...site.fronts.values()].map((front) => front.ask('flush', undefined, { timeoutMs: 30_000 })))
  site.ledger.audit(site.database.rows, nodes, healedAtMs)
  const isGroupWhole = await site.list.audit(cluster)
  await drill({ cluster, site, random }, isGroupWhole)
}
