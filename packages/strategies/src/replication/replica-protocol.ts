import { type Protocol, protocol, type Ref } from '@troupe/core'
import type { LogEntry, Position } from './replication-log.ts'
import type { Group, Standing } from './standing.ts'

/** The messages of a replica. `O` is an operation, `R` its result, `Q` a query, `A` its answer. */
export interface Replica<O, R, Q = never, A = unknown> {
  /** Orders, replicates and applies an operation. Backups reject it with NOT_PRIMARY. */
  write: (operation: O) => R
  /** Returns a snapshot of the state. The primary has every acknowledged write, a backup those that it has received. */
  read: () => unknown
  /** Answers with the state machine's `query`, from the same state as `read`. Only the answer is sent. */
  query: (query: Q) => A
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

export interface Appended {
  /** False if `previous` is not the position of this replica. Then nothing was appended. */
  readonly fits: boolean
  readonly position: Position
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
}

export const Replica: Protocol<Replica<unknown, unknown>> = protocol<Replica<unknown, unknown>>('replica')

/** The messages of a replica, including those that it sends to itself. */
export interface ReplicaInner extends Replica<unknown, unknown, unknown> {
  $answered: (answer: {
    readonly epoch: number
    readonly index: number
    readonly appended: Appended | null
    readonly newerEpoch: boolean
  }) => void
  $retry: (backup: { readonly epoch: number; readonly index: number }) => void
  $overdue: (sequence: number) => void
}
