import type { Actor, ActorSystem, Ref } from '@troupe/core'
import type { RaftMachine, RaftStorage, ViewStore } from '@troupe/strategies/consensus'
import type { Guarantee } from '@troupe/strategies/replication'
import type { RowAnswer, RowOperation, RowQuery, RowResult } from '../../rows/operations.ts'
import type { Partition, Terms } from '../../rows/partition.ts'
import type { RowsClient } from '../../shards/group-client.ts'

/** Options of one replica of a group. */
export interface CopyOptions<O, R, Q, A> {
  /** The name of the group, unique in the cluster. */
  readonly group: string
  /** The name of the replica, which is never reused within the group. */
  readonly id: string
  /** The initial members of the group. With `Majority` the first one is the initial leader. */
  readonly founders: readonly string[]
  readonly machine: () => RaftMachine<O, R, Q, A>
  /** Null to keep the state in memory. */
  readonly storage: RaftStorage | null
  /** Stored in the control group, for strategies that let it choose the leader and the members. */
  readonly views: ViewStore
  /** Called on this node when the group gets a new leader, or has none. */
  readonly onLeader?: (leader: string | null) => void
  /** Called on the leader when it and another replica have different results, and no majority decides. */
  readonly onDifference?: (replica: string) => void
  /** Resolves once the replica has the data of its group, and so counts. Absent: it has them. */
  readonly joined?: Promise<void>
}

/** How far the writes of a leading replica have come. The positions count in any unit that grows with each write. */
export interface ReplicationProgress {
  /** The position of its last acknowledged write. */
  readonly position: number
  /** The position up to which each other replica has them, by id. An unreachable replica may be absent. */
  readonly reached: Readonly<Record<string, number>>
}

/** Options of a replica of a shard. */
export type RowsCopyOptions = CopyOptions<RowOperation, RowResult, RowQuery, RowAnswer>

/** Decides how the replicas of a shard agree, and what an acknowledged write guarantees. */
export interface Replication {
  readonly name: string
  readonly guarantee: Guarantee
  /** The target number of replicas of each shard. */
  readonly copies: number
  /** Whether shards are never split or merged. Both need replicas that apply all operations in the same order. Default false. */
  readonly hasFixedShards?: boolean
  /** Whether `copies` can never change, because the replicas' decisions depend on that number. Default false. */
  readonly hasFixedCopies?: boolean
  /** Whether replicas validate each written value, so that updates must not share a write. Default false. */
  readonly validatesWrites?: boolean
  /** The number of live replicas that a shard needs to stay available. Default: a majority. */
  readonly neededCopies?: number
  /** Whether `settle` can take the votes of replicas, so that the others are a quorum. Default false. */
  readonly canDemote?: boolean
  /** An actor that runs one replica, and also accepts requests. */
  copy(options: RowsCopyOptions): Actor<RowsClient>
  /**
   * An actor that hands the stored writes of a removed replica to a live one, and then stops. The storage is deleted afterwards.
   * Absent if a removed replica has no writes of its own.
   */
  handOver?(options: RowsCopyOptions): Actor<object>
  /** Maps a replica's revision to the one that clients see, if replicas count independently. Absent: they are the same. */
  revisionOf?(replica: string, revision: number): number
  /** The name of the Raft group that stores a replica, if each replica has its own. Absent: the name of its group. */
  logOf?(group: string, replica: string): string
  /** An actor that reaches a group from any node. */
  client(group: string): Actor<RowsClient>
  /** The running replicas of a group, if each accepts writes independently. Absent if all apply one log. */
  writers?(system: ActorSystem, group: string): readonly Ref<RowsClient>[]
  /**
   * Reconfigures a group by one step towards the wanted replicas. New replicas get the state before old ones are removed.
   *
   * @param joining those of the wanted replicas that do not count yet
   * @param mayMove see `lead`
   * @param demoted the replicas that must not vote while the joining ones lack the data. See `canDemote`
   * @param resting the demoted replicas that stay in the group without a vote, although they are not wanted
   * @returns whether the group now has exactly these replicas, and the joining ones have the data
   */
  settle(
    system: ActorSystem,
    group: string,
    wanted: readonly string[],
    joining?: readonly string[],
    mayMove?: () => Promise<boolean>,
    demoted?: readonly string[],
    resting?: readonly string[],
  ): Promise<boolean>
  /** Whether a restarted replica has caught up, so that its group can tolerate another failure. Absent: always. */
  hasCaughtUp?(system: ActorSystem, group: string, replica: string): Promise<boolean>
  /**
   * Transfers leadership to a replica, if possible. Absent if the leader does not matter, or is chosen elsewhere.
   *
   * @param mayMove asked when nothing else keeps the leadership from moving. With false it stays until a later call
   */
  lead?(system: ActorSystem, group: string, replica: string, mayMove?: () => Promise<boolean>): Promise<void>
  /** The progress of the replica on this node; null unless it leads. Absent: no replica ever counts as lagging. */
  progress?(system: ActorSystem, group: string): Promise<ReplicationProgress | null>
  /**
   * Asks the leader on this node, which is about to stop, to give its writes and its leadership to one of the `heirs`. Absent if its
   * stop loses no acknowledged write.
   */
  stepDown?(system: ActorSystem, group: string, heirs: readonly string[]): Promise<void>
}

export function termsOf(partition: Partition, replicate: Replication): Terms {
  return { partition: partition.name, replicate: replicate.name, copies: replicate.copies }
}

/** Whether a node with the terms `own` may join. The number of replicas may differ, so that a rolling update can change it. */
export function areCompatible(terms: Terms, own: Terms, { hasFixedCopies = false }: Replication): boolean {
  const isSame = terms.partition === own.partition && terms.replicate === own.replicate
  return isSame && (!hasFixedCopies || terms.copies === own.copies)
}
