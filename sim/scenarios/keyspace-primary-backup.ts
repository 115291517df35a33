import { PrimaryBackup } from '@troupe/strategies/replication'
import { storeScenario } from '../shared/checks/true-status.ts'
import { ROWS_ON_DISKS, startDesk } from '../shared/workloads/keyspace-desk.ts'

/**
 * Keyspace with a primary that waits for one of two backups: crashes, partitions and disk errors. Each key is
 * linearizable.
 */
export const keyspacePrimaryBackup = storeScenario({
  ...ROWS_ON_DISKS,
  name: 'keyspace-primary-backup',
  start: (node) => startDesk(node, node.disk, new PrimaryBackup()),
})
