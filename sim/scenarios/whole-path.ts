import { type Scenario, type SimulatedCluster, scenario } from '@troupe/testkit'
import { FAULT_KINDS } from '../../packages/testkit/src/nemesis/fault-options.ts'
import { isLinked } from '../shared/checks/link-notes.ts'
import { SITE } from '../shared/faults/network.ts'
import { call } from './whole-path/callers.ts'
import { KEYS } from './whole-path/database.ts'
import { drill } from './whole-path/drills.ts'
import { checkers, STALE_MS } from './whole-path/laws.ts'
import { read, startNode } from './whole-path/service.ts'
import { type Site, siteOf } from './whole-path/site.ts'
import { DURATION_MS, NODES } from './whole-path/terms.ts'
import { planTroubles, rollingRestart } from './whole-path/troubles.ts'

/**
 * Callers, balancers, nodes, caches and replicas in front of a database and a Redis: all faults, stalls, empty restarts, changes
 * of owners, failing servers and large states. No old value replaces or outlives a newer one, and nothing acknowledged is lost.
 */
export const wholePath: Scenario = scenario({
  name: 'whole-path',
  nodes: NODES,
  clients: 2,
  thinkMs: 140,
  durationMs: DURATION_MS,
  convergeMs: 120_000,
  faults: { kinds: FAULT_KINDS, maxDown: 2, afterMs: 500, versions: ['2'] },
  procedures: { rollingRestart },
  network: SITE,
  start: startNode,
  client: call,
  leader: (cluster) => siteIn(cluster)?.list.primary ?? null,
  invariant(cluster) {
    const site = siteIn(cluster)
    site?.ledger.running(cluster.nodes.values())
    site?.list.observe(cluster.nodes.keys())
    if (site?.troubles === null && cluster.nodes.size === NODES.length) planTroubles(cluster, site)
    return null
  },
  async converged(cluster) {
    const site = siteIn(cluster)!
    site.isHealing = true
    // A node that was paused begins its stop only now.
    await cluster.sleep(10)
    const isStopping = [...cluster.nodes.values()].some((node) => site.stopping.has(node))
    return !site.troubles && !isStopping && isLinked(cluster)
  },
  settle: audit,
  checkers,
})

function siteIn({ nodes }: SimulatedCluster): Site | null {
  const [node] = nodes.values()
  return node === undefined ? null : siteOf(node)
}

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
