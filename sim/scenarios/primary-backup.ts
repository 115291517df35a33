import { PrimaryBackup } from '@troupe/strategies/replication'
import type { Scenario } from '@troupe/testkit'
import { replicatedList } from '../shared/workloads/replicated-list.ts'

/**
 * Replica group with a primary that waits for one of two backups: pauses, partitions and broken links. No
 * acknowledged write is lost, and the list is linearizable.
 */
export const primaryBackup: Scenario = replicatedList('primary-backup', { strategy: new PrimaryBackup() })
