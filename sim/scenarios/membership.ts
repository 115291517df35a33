import { scenario } from '@troupe/testkit'
import { agree, goneForGood, join, noFalseDowns, wrongMembers } from '../shared/checks/members.ts'

/**
 * Membership without partitions: crashes, pauses and broken links. No healthy member is declared down, and in the end
 * all nodes see the same members.
 */
export const membership = scenario({
  name: 'membership',
  nodes: { min: 3, max: 5 },
  durationMs: 15_000,
  convergeMs: 15_000,
  // No random resets: a link that breaks again and again is a reason to declare a member down.
  network: { minLatencyMs: 1, meanLatencyMs: 10 },
  faults: { kinds: ['crash', 'pause', 'reset', 'slow', 'clock'] },
  start: (node) => join(node),
  invariant: wrongMembers,
  converged: agree,
  checkers: [goneForGood, noFalseDowns],
})
