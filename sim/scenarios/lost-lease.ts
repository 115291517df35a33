import { keepLeaseHolder } from '@troupe/core'
import { type SimulatedCluster, type SimulatedNode, scenario } from '@troupe/testkit'
import { agree, goneForGood, join, notBothSidesFor, wrongMembers } from '../shared/checks/members.ts'
import { DistantLease } from '../shared/faults/distant-lease.ts'

/** Longer than the time between the moments at which two sides detect their partition. */
const TTL_MS = 3_000
/**
 * Longest time that both sides may continue, in ms. Their nodes may be refused the lease one after the other, or end
 * before that. Detecting it takes time, and then one and a half lease periods pass.
 */
const BOTH_SIDES_MS = 18_000
const SPLIT_MS = 1_500

const whole = (): { isSplit: boolean } => ({ isSplit: false })

/** Partitions the network once, until the faults end. */
function split({ nodes, network, nowMs }: SimulatedCluster): void {
  const first = [...nodes.values()][0]
  if (first === undefined || nowMs < SPLIT_MS) return
  const state = first.outside(whole)
  if (state.isSplit) return
  state.isSplit = true
  const count = first.others.length + 1
  const names = Array.from({ length: count }, (_, i) => `n${i + 1}`)
  const cut = 1 + first.random.below(count - 1)
  network.partition([names.slice(0, cut), names.slice(cut)])
}

/** Joins a node. One in three leaves after a side has got the lease. */
async function start(node: SimulatedNode): Promise<void> {
  const lease = new DistantLease(node, 8_000)
  const system = await join(node, { splitBrain: keepLeaseHolder({ lease, ttlMs: TTL_MS }) })
  if (node.incarnation > 1 || node.random.below(3) > 0) return
  node.runtime.scheduler.after(3_500 + node.random.below(6_000), async () => {
    if (system.stopped) return
    await system.stop()
    node.note('left', system.uid)
    node.exit('it has left')
  })
}

/**
 * Partitioned cluster with a lease: the winning side loses the lease, or the node that holds it. The two sides do not
 * both continue for long (law 14).
 */
export const lostLease = scenario({
  name: 'lost-lease',
  nodes: { min: 2, max: 4 },
  durationMs: 30_000,
  convergeMs: 40_000,
  network: { minLatencyMs: 1, meanLatencyMs: 10 },
  faults: { kinds: ['crash', 'upgrade'], versions: ['1', '2'], meanGapMs: 8_000 },
  start,
  invariant(cluster) {
    split(cluster)
    return wrongMembers(cluster)
  },
  converged: agree,
  checkers: [goneForGood, notBothSidesFor(BOTH_SIDES_MS)],
})
