import { downAll, keepMajority, keepOldest, type SplitBrainStrategy, staticQuorum } from '@troupe/core'
import { type SimulatedNode, scenario } from '@troupe/testkit'
import { agree, goneForGood, join, neverBothSides, wrongMembers } from '../shared/checks/members.ts'

/** `keepMajority` and `keepOldest` twice as often: they depend on the known members, which may differ between nodes. */
const STRATEGIES: readonly ((nodes: number) => SplitBrainStrategy)[] = [
  () => keepMajority(),
  () => keepMajority(),
  () => keepOldest(),
  () => keepOldest(),
  (nodes) => staticQuorum({ size: (nodes >> 1) + 1 }),
  () => downAll(),
]

const notChosen = (): { index: number | null } => ({ index: null })

/** Returns the strategy of this run. Its first node has drawn it. */
function strategyOf(node: SimulatedNode): SplitBrainStrategy {
  const chosen = node.outside(notChosen)
  chosen.index ??= node.random.below(STRATEGIES.length)
  return STRATEGIES[chosen.index]!(node.others.length + 1)
}

/**
 * Partitioned cluster: crashes, joins and slow links. Two sides never both continue, and all nodes agree after healing
 * (law 14).
 */
export const splitBrain = scenario({
  name: 'split-brain',
  nodes: { min: 3, max: 6 },
  durationMs: 15_000,
  convergeMs: 30_000,
  network: { minLatencyMs: 1, meanLatencyMs: 10 },
  // Slow links: nodes may know different members when the network is partitioned.
  faults: { kinds: ['partition', 'crash', 'clog'], meanGapMs: 700 },
  start: (node) => join(node, { splitBrain: strategyOf(node) }),
  invariant: wrongMembers,
  converged: agree,
  checkers: [goneForGood, neverBothSides],
})
