import { type SimulatedCluster, scenario } from '@troupe/testkit'
import { wrongMembers } from '../shared/checks/members.ts'
import { partitionByHearsay } from '../shared/faults/hearsay.ts'
import { splitBrain } from './split-brain.ts'

const DURATION_MS = 20_000

/**
 * Cluster partitioned by knowledge: only one side has heard that a member is up or down. Two sides never both continue
 * (law 14).
 */
export const splitByHearsay = scenario({
  ...splitBrain,
  name: 'split-by-hearsay',
  durationMs: DURATION_MS,
  faults: { kinds: ['crash', 'pause'], meanGapMs: 2_000 },
  invariant(cluster: SimulatedCluster) {
    partitionByHearsay(cluster, DURATION_MS)
    return wrongMembers(cluster)
  },
})
