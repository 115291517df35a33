import type { AskOptions } from '@troupe/core'

/** A keyspace as one node sees it. */
export interface KeyspaceStatus {
  /** False until the first shards exist. Requests wait until then. */
  readonly isReady: boolean
  /** The storage of the type on this node. Absent on a node that only uses the replicas of others, and in the total of a store. */
  readonly storage?: 'disk' | 'memory' | 'engine'
  /** The number of shards. */
  readonly shards: number
  /**
   * The number of replicas that the shards and the shard map lack, because nodes are lost, unreachable, stalled, starting, lagging
   * or copying. A replica counts once it has the data. A cluster with fewer nodes than `copies` needs one replica on each node.
   *
   * If a lost or stopped node cannot be replaced, its replicas stay missing until you add a node, or `drain` or `remove` the lost
   * node.
   */
  readonly missing: number
  /**
   * The names of the nodes that a rolling update has not yet given this keyspace, while it needs them for its first shards or for
   * more replicas. Those replicas do not count as `missing`. Nodes that confirm the new keyspace record it in their data folders.
   * If the node that created the keyspace is offline, other updated nodes become ready, but their requests wait for that node.
   */
  readonly waitingFor: readonly string[]
  /**
   * The number of replicas of shards and of the shard map that are moving to another node. With `MultiWriter` it includes removed
   * local replicas that still hand over writes.
   */
  readonly moving: number
  /**
   * The moves, splits and merges that have taken more than 10 s, with their phase and last error. A failing move is also logged
   * after 30 s.
   */
  readonly moves: readonly SlowMove[]
  /**
   * The number of shards without a quorum on live nodes: a majority, or as many replicas as the strategy needs. Requests to them
   * wait until enough nodes are back. A shard that has had no leader for 10 s counts too, whatever the cause.
   *
   * `PrimaryBackup` needs `acks` + 1 replicas. `Synchronous`, `Asynchronous` and `MultiWriter` need one replica.
   */
  readonly withoutMajority: number
  /** The number of shards that would lose their quorum with one more node. */
  readonly atRisk: number
  /** The number of shards whose data is complete on at most one online node. The loss of that node may lose acknowledged writes. */
  readonly unreplicated: number
  /** The zones that the nodes have named, in alphabetical order. */
  readonly zones: readonly ZoneStatus[]
  readonly nodes: readonly NodeStatus[]
}

/** The release of a cluster: the lowest one that all its data nodes must run. */
export interface ReleaseStatus {
  /** Such as `0.3`. The store refuses the nodes of earlier releases. */
  readonly name: string
  /** Whether a node may still return to an earlier release than the one that it runs. */
  readonly canRollBack: boolean
  /** That release, such as `0.4`. It is later than `name` if it has added no format. Absent unless `canRollBack`. */
  readonly rollbackTo?: string
  /** The names of the nodes that hold the release back: they run the earlier one, have `keepRelease`, or are offline or starting. */
  readonly waitingFor: readonly string[]
}

export interface ZoneStatus {
  readonly name: string
  /**
   * The number of shards that would have no quorum if all nodes of this zone failed now. All shards count if the other live nodes
   * are no majority, because a cluster stops without one.
   */
  readonly atRisk: number
}

export interface NodeStatus {
  /** The id to pass to `drain`. */
  readonly id: string
  /** The uid of its system, as in `system.members`; null while it is offline. */
  readonly uid: string | null
  /** The name of its system; null while it is offline. */
  readonly name: string | null
  /** The last known name, also while it is offline; null if the shard map does not have it. */
  readonly lastName: string | null
  /** Its last known zone; null if it has named none, or holds no replicas. */
  readonly zone: string | null
  /** Whether it is online and can hold replicas. */
  readonly holdsCopies: boolean
  /** The number of shard replicas. */
  readonly copies: number
  /** The number of those that have lacked writes of their leader for 5 s. They count as `missing`. */
  readonly lagging: number
  readonly isDraining: boolean
  /**
   * The reason why its replicas fail, or why it has none, such as a full disk. Null if it is healthy.
   *
   * If another process has locked the node's data folder, the node can use the keyspace, but stores no replicas until the lock is
   * released.
   *
   * A slow disk is reported until 10 s after its last slow write. During that time, the node serves watches only for shards that
   * it leads. A slow commit is still acknowledged if it completes within the request's timeout. After a 5 s stall, the node gives
   * up leadership of the shard map and, with `Majority`, of its idle shards.
   */
  readonly problem: string | null
  /** Absent unless it is online, and its data folder has files that a repair has set aside. */
  readonly setAside?: SetAsideStatus
}

/** The files that the repairs of a node have kept, because they may be the only copy of some writes. */
export interface SetAsideStatus {
  /** Whether some have acknowledged writes that the cluster has lost. They then stay until `store.clearLoss`. */
  readonly isLoss: boolean
  /** The reason for the first loss, or else for the first repair. */
  readonly cause: string
}

/** A change of a shard that has taken more than 10 s. */
export interface SlowMove {
  readonly keyspace: string
  /** The number of the shard; 0 for the shard map. */
  readonly shard: number
  /** `adding`: a new replica receives the rows. `removing`: a replica leaves. `transferring`: rows go to another shard. */
  readonly phase: 'adding' | 'removing' | 'transferring'
  /** The time since the controller first saw this phase. */
  readonly elapsedMs: number
  /** The latest failure, or the nodes that the move waits for; null if it is only slow. */
  readonly error: string | null
}

/** The operations on the storage of a keyspace or an entity type. */
export interface Operations {
  status(options: AskOptions): Promise<KeyspaceStatus>
  drain(node: string, options: AskOptions): Promise<void>
  undrain(node: string, options: AskOptions): Promise<void>
}

/** @param groups the statuses of the replica groups. Only this release reads one whose version is above 1 */
export function releaseBeside(release: ReleaseStatus, groups: readonly { readonly version?: number }[]): ReleaseStatus {
  if (groups.every(({ version = 1 }) => version === 1)) return release
  return { name: release.name, canRollBack: false, waitingFor: release.waitingFor }
}
