import type { Actor, ActorSystem, Ref } from '@troupe/core'
import type { RaftMachine, RaftStorage, ViewStore } from '@troupe/strategies/consensus'
import type { Guarantee } from '@troupe/strategies/replication'
import type { RowAnswer, RowOperation, RowQuestion, RowResult } from '../rows/operations.ts'

/** The messages that reach a replicated state, from any node. Requests are repeated until their time is over. */
export interface GroupClient<O, R, Q, A> {
  /** Applies an operation once. */
  write: (operation: O) => R
  /** Answers as current as the guarantee of the strategy says. */
  read: (question: Q) => A
  /** Answers from any copy, at once. */
  staleRead: (question: Q) => A
}

/** Options of one copy of a group. */
export interface CopyOptions<O, R, Q, A> {
  /** The name of the group, unique in the cluster. */
  readonly group: string
  /** The name of the copy, unique for good within the group. */
  readonly id: string
  /** The copies that the group began with. With `consensus` the first one is its first leader. */
  readonly founders: readonly string[]
  readonly machine: () => RaftMachine<O, R, Q, A>
  /** Null to keep the state in memory. */
  readonly storage: RaftStorage | null
  /** Kept by the control group, for strategies that have it decide who leads and who takes part. */
  readonly views: ViewStore
  /** Called on this node when the group has another leader, or none. */
  readonly onLeader?: (leader: string | null) => void
}

/** The messages of a shard. */
export type RowsClient = GroupClient<RowOperation, RowResult, RowQuestion, RowAnswer>
/** Options of a copy of a shard. */
export type RowsCopyOptions = CopyOptions<RowOperation, RowResult, RowQuestion, RowAnswer>

/** Decides how the copies of a shard agree, and what an acknowledged write is worth. */
export interface Replication {
  readonly name: string
  readonly guarantee: Guarantee
  /** The number of copies that each shard is to have. */
  readonly copies: number
  /** Whether shards are never split or merged: that needs copies that apply all operations in one order. Default false. */
  readonly hasFixedShards?: boolean
  /** Whether `copies` can never change, because its replicas decide by that number. Default false. */
  readonly hasFixedCopies?: boolean
  /** Whether replicas validate each written value, so that updates must not share a write. Default false. */
  readonly validatesWrites?: boolean
  /** The number of present copies with which a shard goes on. Default: a majority. */
  readonly neededCopies?: number
  /** An actor that holds one copy, and takes requests as well. */
  copy(options: RowsCopyOptions): Actor<RowsClient>
  /**
   * An actor that gives the stored writes of a removed copy to a present one, and then ends. The storage is deleted after that. Absent
   * where a removed copy has no writes of its own.
   */
  handOver?(options: RowsCopyOptions): Actor<object>
  /** The revision that clients see for one of the rows of a copy, where the copies count apart. Absent: the same. */
  revisionOf?(copy: string, revision: number): number
  /** An actor that reaches a group from any node. */
  client(group: string): Actor<RowsClient>
  /** The running replicas of a group, if each one takes writes by itself. Absent where all apply one log. */
  writers?(system: ActorSystem, group: string): readonly Ref<RowsClient>[]
  /**
   * Brings a group one step nearer to the wanted copies. New ones get the state before others go.
   *
   * @returns whether exactly these take part now, and all are up to date
   */
  settle(system: ActorSystem, group: string, wanted: readonly string[]): Promise<boolean>
  /** Whether a copy that has restarted has what it missed, so that its group can spare another one. Absent: always. */
  hasCaughtUp?(system: ActorSystem, group: string, copy: string): Promise<boolean>
  /** Has a copy lead its group, if it can. Absent where that makes no difference, or others decide. */
  lead?(system: ActorSystem, group: string, copy: string): Promise<void>
}
