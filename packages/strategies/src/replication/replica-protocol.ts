import { type Protocol, protocol, type Ref } from '@troupe/core'
import type { LogEntry, Position } from './replication-log.ts'
import type { Group, Standing } from './standing.ts'
import type { ValuePart } from './value-parts.ts'

/** The messages of a replica. `O` is an operation, `R` its result. */
export interface Replica<O, R> {
  /** Orders, replicates and applies an operation. Backups reject it with NOT_PRIMARY. */
  write: (operation: O) => R
  /** Returns a snapshot of the state. The primary has every acknowledged write, a backup those that it has received. */
  read: () => unknown
  /**
   * Adopts a greater epoch, and rejects messages of earlier ones from then on. Returns the position of this replica.
   */
  $fence: (epoch: number) => ReplicaStatus
  /** Makes this replica the primary of the epoch that it has adopted last. It works once for each epoch. */
  $lead: (view: View) => void
  /** Sent by the primary: the entries after `previous`, in order. Returns the new position of this replica. */
  $append: (request: Append) => Appended
  /** Sent by the primary: the whole state up to `position`. */
  $install: (request: Install) => Appended
  $status: () => ReplicaStatus
}

/** The messages of a replica whose state machine has a method `query`. `Q` is a query, `A` its answer. */
export interface QueryableReplica<O, R, Q, A> extends Replica<O, R> {
  /** Answers with the state machine's `query`, from the same state as `read`. Only the answer is sent. */
  query: (query: Q) => A
}

export interface View {
  readonly epoch: number
  readonly backups: readonly Ref<Replica<never, unknown>>[]
  /** Absent if `appoint` runs on 0.2.0. */
  readonly group?: Group
}

export interface Append {
  readonly epoch: number
  readonly previous: Position
  readonly entries: readonly LogEntry[]
  /** Only in a probe, which has no entries, and whose `previous` is the end of the primary's log. */
  readonly group?: Group
  /** The group's current floor. */
  readonly floor?: Position
}

export interface Install {
  readonly epoch: number
  readonly position: Position
  readonly snapshot: unknown
}

/** A part of an {@link Install}, or of an {@link Append} that is too large for one message. */
export interface Part {
  readonly epoch: number
  readonly transfer: number
  readonly index: number
  readonly count: number
  readonly content: ValuePart
}

export interface Appended {
  /** False if `previous` is not the position of this replica. Then nothing was appended. */
  readonly fits: boolean
  readonly position: Position
  /** In the answer to a probe: the parts that it has of an unfinished transfer, or null. Absent on 0.2.0, which takes no parts. */
  readonly received?: { readonly transfer: number; readonly count: number } | null
}

export interface ReplicaStatus {
  readonly role: 'primary' | 'backup'
  readonly epoch: number
  /** The position of the last entry in its log. */
  readonly position: Position
  /** The last entry that the state machine has applied. */
  readonly applied: number
  /** For `appoint`. Absent until the replica has joined a group. */
  readonly standing?: Standing
  /** For `appoint`: no epoch up to this one has had a primary. Absent unless the group's first appointment has failed. */
  readonly vacantUpTo?: number
  /** Only from a primary, in the order of the appointment. */
  readonly backups?: readonly BackupStatus[]
}

/** A backup, as its primary sees it. */
export interface BackupStatus {
  /** The id of its ref. */
  readonly id: string
  readonly state: 'following' | 'catching-up' | 'lost'
  /** The number of operations that it has not confirmed. */
  readonly behind: number
  /** Why it is lost. */
  readonly problem?: string
}

export const Replica: Protocol<Replica<unknown, unknown>> = protocol<Replica<unknown, unknown>>('replica')

/** The messages of a replica, including `$vacant`, `$part` and those that it sends to itself. */
export interface ReplicaInner extends QueryableReplica<unknown, unknown, unknown, unknown> {
  /** Sent by an `appoint` that has failed: no epoch up to this one has had a primary. */
  $vacant: (epoch: number) => void
  $part: (part: Part) => Appended
  $answered: (answer: Answer) => void
  $tick: (backup: BackupKey) => void
  $ended: (backup: BackupKey) => void
  $flush: (epoch: number) => void
  $encode: (epoch: number) => void
  $overdue: (sequence: number) => void
}

/** Identifies a backup in the messages that a primary sends to itself. */
export interface BackupKey {
  readonly epoch: number
  readonly index: number
}

/** The result of a message to a backup. */
export interface Answer extends BackupKey {
  readonly attempt: number
  /** The size of the message. */
  readonly bytes: number
  readonly result: Appended | Failure
}

export interface Failure {
  /** `unsendable`: the data cannot be encoded, or the backup fails on it. `stale`: the backup has a newer epoch. */
  readonly kind: 'unreachable' | 'unsendable' | 'slow' | 'stale'
  readonly reason: string
  /** The ask has timed out, or was aborted. */
  readonly hasExpired?: boolean
}
