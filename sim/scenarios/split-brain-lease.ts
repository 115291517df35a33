import { keepLeaseHolder } from '@troupe/core'
import { scenario } from '@troupe/testkit'
import { agree, goneForGood, join, neverBothSides, wrongMembers } from '../shared/checks/members.ts'
import { DistantLease } from '../shared/faults/distant-lease.ts'

/**
 * Partitioned cluster with a lease outside of it: the lease is slow, and unreachable at times. At most one side
 * continues (law 14).
 */
export const splitBrainLease = scenario({
  name: 'split-brain-lease',
  nodes: { min: 2, max: 6 },
  durationMs: 15_000,
  convergeMs: 30_000,
  network: { minLatencyMs: 1, meanLatencyMs: 10 },
  faults: { kinds: ['partition'], meanGapMs: 2_000 },
  start: (node) => join(node, { splitBrain: keepLeaseHolder({ lease: new DistantLease(node), ttlMs: 1_500 }) }),
  invariant: wrongMembers,
  converged: agree,
  checkers: [goneForGood, neverBothSides],
})
