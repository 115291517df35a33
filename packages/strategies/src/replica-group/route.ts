import type { Ref } from '@troupe/core'
import type { RecentReads } from '../consensus/raft/recent-reads.ts'
import type { HostMessages } from './roster.ts'
import type { ReplicaGroupStatus } from './status.ts'

/** The state of a host that requests and probes depend on. */
export interface Route {
  /** The history that takes requests; null while they must wait. */
  readonly history: string | null
  /** Why requests are refused. */
  readonly conflict: string | null
  /** Why writes are refused: too many disks are full. */
  readonly fullDisks: string | null
  /** The host on the primary's node. */
  readonly primary: Ref<HostMessages> | null
  /** Reads the replica on this node; null unless that runs. */
  readonly local: RecentReads | null
  readonly status: ReplicaGroupStatus
}
