import { Synchronous } from '@troupe/strategies/replication'
import type { Scenario } from '@troupe/testkit'
import { replicatedList } from '../shared/workloads/replicated-list.ts'

/**
 * Replicated list with a primary that waits for both backups: pauses, partitions and broken links. No acknowledged
 * write is lost.
 */
export const synchronous: Scenario = replicatedList('synchronous', new Synchronous(), (viewSize) => viewSize)
