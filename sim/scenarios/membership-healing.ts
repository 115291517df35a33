import { scenario } from '@troupe/testkit'
import { agree, goneForGood, join, wrongMembers } from '../shared/checks/members.ts'

/**
 * Membership after partitions: crashes, pauses and broken links. All nodes see the same members within 20 s, and no
 * removed one returns.
 */
export const membershipHealing = scenario({
  name: 'membership-healing',
  nodes: { min: 2, max: 5 },
  durationMs: 15_000,
  convergeMs: 20_000,
  faults: { kinds: ['crash', 'pause', 'partition', 'clog', 'reset'] },
  start: (node) => join(node),
  invariant: wrongMembers,
  converged: agree,
  checkers: [goneForGood],
})
