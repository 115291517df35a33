import { Synchronous } from '@troupe/strategies/replication'
import { storeScenario } from '../shared/checks/true-status.ts'
import { ROWS_ON_DISKS, startDesk } from '../shared/workloads/keyspace-desk.ts'

/**
 * Keyspace with two copies that both confirm each write: crashes, partitions and disk errors. Each key is linearizable.
 */
export const keyspaceSynchronous = storeScenario({
  ...ROWS_ON_DISKS,
  name: 'keyspace-synchronous',
  start: (node) => startDesk(node, node.disk, new Synchronous()),
})
