import { Voting } from '@troupe/data'
import { storeScenario } from '../shared/checks/true-status.ts'
import { ROWS_ON_DISKS, startDesk } from '../shared/workloads/keyspace-desk.ts'

/** Keyspace with copies that vote on each write: crashes, partitions and disk errors. Each key is linearizable. */
export const keyspaceVoting = storeScenario({
  ...ROWS_ON_DISKS,
  name: 'keyspace-voting',
  start: (node) => startDesk(node, node.disk, new Voting({ validate: () => true })),
})
