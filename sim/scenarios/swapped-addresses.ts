import { type SimulatedCluster, type SimulatedNode, scenario } from '@troupe/testkit'
import { agree, goneForGood, join, noFalseDowns, wrongMembers } from '../shared/checks/members.ts'
import { resolving, swapAddresses } from '../shared/faults/addresses.ts'

const DURATION_MS = 15_000
const SWAP_MS = 3_000

const plan = (): { isMade: boolean } => ({ isMade: false })

/** Plans one swap after the other, at the first call in which a node runs. */
function planSwaps(cluster: SimulatedCluster): void {
  const { world } = cluster
  const state = [...cluster.nodes.values()][0]?.outside(plan)
  if (state === undefined || state.isMade) return
  state.isMade = true
  const random = world.random.stream('swaps')
  for (let atMs = world.nowMs; atMs + SWAP_MS < DURATION_MS; atMs += SWAP_MS + 1)
    world.at(atMs, () => void world.at(world.nowMs + SWAP_MS, swapAddresses(world, random)))
}

/**
 * Members crash and restart, while the resolver of one node at a time leads to the wrong processes, that node included. No healthy
 * member is declared down, and in the end all nodes see the same members.
 */
export const swappedAddresses = scenario({
  name: 'swapped-addresses',
  nodes: { min: 3, max: 5 },
  durationMs: DURATION_MS,
  convergeMs: 15_000,
  network: { minLatencyMs: 1, meanLatencyMs: 10 },
  faults: { kinds: ['crash'] },
  start: (node: SimulatedNode) => join(node, {}, { transport: resolving(node) }),
  invariant(cluster) {
    planSwaps(cluster)
    return wrongMembers(cluster)
  },
  converged: agree,
  checkers: [goneForGood, noFalseDowns],
})
