import { linearizable, type SimulatedCluster, scenario } from '@troupe/testkit'
import { agree } from '../shared/checks/members.ts'
import { withTrueStatus } from '../shared/checks/true-status.ts'
import { BAD_LINKS, SITE } from '../shared/faults/network.ts'
import { DURATION_MS, siteOf, startNode, useFiles } from './files/application.ts'
import { auditFiles } from './files/laws.ts'
import { pairModel } from './files/model.ts'
import { planTroubles } from './files/troubles.ts'

const SETTLE_MS = 600_000
const planned = new WeakSet<SimulatedCluster>()

const faultyFiles = scenario({
  name: 'files',
  nodes: { min: 3, max: 5 },
  clients: 1,
  durationMs: DURATION_MS,
  convergeMs: 60_000,
  thinkMs: 1_500,
  faults: {
    kinds: [
      'crash',
      'stop',
      'pause',
      'partition',
      'clog',
      'reset',
      'clock',
      'slow',
      'slow-disk',
      'stalled-disk',
      'disk-errors',
      ...BAD_LINKS,
    ],
    meanGapMs: 6_000,
    afterMs: 5_000,
  },
  network: SITE,
  start: startNode,
  client: useFiles,
  invariant(cluster) {
    const [node] = cluster.nodes.values()
    if (node === undefined) return null
    const site = node.outside(siteOf)
    if (!planned.has(cluster)) planTroubles(cluster, site)
    planned.add(cluster)
    return site.bug
  },
  converged: agree,
  settle: auditFiles,
  checkers: [linearizable(pairModel)],
})

/**
 * The file system: the usual faults, a lost node, full disks, corrupt and missing blocks, slow links and restores. A read returns one
 * whole write, no acknowledged file is lost, the replicas are rebuilt, and the status is true.
 */
export const files = withTrueStatus(faultyFiles, SETTLE_MS)
