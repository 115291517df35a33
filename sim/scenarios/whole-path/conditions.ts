import type { SimulatedCluster, scenario } from '@troupe/testkit'
import { FAULT_KINDS } from '../../../packages/testkit/src/nemesis/fault-options.ts'
import { isLinked } from '../../shared/checks/link-notes.ts'
import { SITE } from '../../shared/faults/network.ts'
import { checkers } from './laws.ts'
import { type Site, siteOf } from './site.ts'
import { DURATION_MS, NODES } from './terms.ts'
import { planTroubles, rollingRestart } from './troubles.ts'

/** The nodes, faults, troubles and checkers of the scenarios in this folder. */
export const CONDITIONS: Omit<Parameters<typeof scenario>[0], 'name' | 'start'> = {
  nodes: NODES,
  clients: 2,
  thinkMs: 140,
  durationMs: DURATION_MS,
  convergeMs: 120_000,
  faults: { kinds: FAULT_KINDS, maxDown: 2, afterMs: 500, versions: ['2'] },
  procedures: { rollingRestart },
  network: SITE,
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
  checkers,
}

export function siteIn({ nodes }: SimulatedCluster): Site | null {
  const [node] = nodes.values()
  return node === undefined ? null : siteOf(node)
}
