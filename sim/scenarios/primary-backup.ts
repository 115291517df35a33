import { PrimaryBackup } from '@troupe/strategies/replication'
import type { Scenario } from '@troupe/testkit'
import { replicatedList } from '../shared/workloads/replicated-list.ts'

/**
 * Replicated list with a primary that waits for one of two backups: pauses, partitions and broken links. No
 * acknowledged write is lost.
 */
export const primaryBackup: Scenario = replicatedList('primary-backup', new PrimaryBackup(), () => 2)
