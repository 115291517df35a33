import { type Deferred, type Protocol, protocol, type Ref } from '@troupe/core'
import type { Configuration, ConfigurationChange } from './core/configuration.ts'
import type { RaftMessage, SnapshotId } from './core/message.ts'
import type { Entry } from './core/raft-log.ts'
import type { Stored } from './core/ready.ts'
import type { TermStart } from './core/term-starts.ts'
import type { SessionMachine } from './sessions.ts'
import type { VersionChange } from './state-version.ts'
import type { RaftStatus } from './status.ts'
import type { Part, PartResult } from './uploads.ts'
import type { GroupView } from './views.ts'

/**
 * The messages of a member. Members that do not lead forward requests to the leader. Without a leader, requests wait.
 */
export interface RaftGroup<O, R, Q, A> {
  /**
   * Applies an operation, once a majority has it on disk in the same position of the log. If the ask fails with the
   * outcome `unknown`, the operation may still be applied. {@link RaftClient} applies it once in any case.
   */
  write: (operation: O) => R
  /** Answers a question from a state that includes every operation acknowledged before. */
  read: (question: Q) => A
  /** The same, answered by this member: the leader only confirms how far its state must be. Spreads the work of questions. */
  followerRead: (question: Q) => A
  /**
   * Answers at once from the state of this member, without a leader too; after a start, once it has applied its own log. It may
   * lack any number of the latest operations.
   */
  staleRead: (question: Q) => A
  status: () => RaftStatus
  /** Changes the members, one change at a time. Returns when the leader has applied it. */
  change: (change: ConfigurationChange) => Configuration
  /** Transfers the leadership to another voter. Returns whether the transfer has begun. */
  transfer: (to: string) => boolean
  /**
   * Only with an arbiter: sets the members that the group is to have. Returns whether it consists of them, and all are up to date.
   */
  settle: (members: readonly string[]) => boolean

  /** Opens a session for a {@link RaftClient}. Returns its number. Repetitions of a request have the same name. */
  $open: (request: string) => number
  /** An operation of a session. It is applied once, however often it is sent. */
  $write: (request: SessionWrite<O>) => R
  /** A `read` in the order of a session's operations. */
  $read: (request: SessionRead<Q>) => A
  /** Answers from a state of this member that is at most 2 s old, and reaches the client's floor. Only members with a host have it. */
  $recent: (request: RecentRead<Q>) => RecentAnswer<A>
  /** A part of a large operation of a session. */
  $part: (request: SessionWrite<Part>) => PartResult
  /** Stores a snapshot of this member, and removes the entries before it from its storage. Returns false if that has failed. */
  $compact: () => boolean
  /** Changes the version of the state, if it is still `from`. */
  $version: (change: VersionChange) => void
  /** Tells a client whenever this member begins to lead, and at once if it leads now. */
  $follow: (client: Ref<LeaderListener>) => void

  // Between members
  /** Returns an entry that the leader has applied, behind all operations acknowledged before. */
  $readIndex: () => number
  /** Returns entries from `from` on, about 1 MiB, once this member has applied those up to `to`; null if `from` is compacted. */
  $entries: (range: EntryRange) => readonly Entry[] | null
  $id: () => Introduction
  /** Sent to a member whose storage, of that name, has replaced one that was lost. Earlier versions send no name. */
  $forgotten: (storage?: string) => void
  $step: (message: RaftMessage) => void
  /** Sent by a leader with an arbiter, when the view has changed. */
  $view: (view: GroupView) => void
  /** A piece of a snapshot. Returns when it is stored, which limits the pieces in transfer. */
  $piece: (piece: SnapshotPiece) => void
  /** A majority of the voters has applied the entries up to this index with other results than this member. */
  $outvoted: (index: number) => void
}

/** The messages of members to clients that follow the leader. */
export interface LeaderListener {
  $leads: (notice: LeaderNotice) => void
}

/** A member leads. */
export interface LeaderNotice {
  readonly term: number
  readonly member: MemberRef
  /** A client of 0.5.0 tests it before it sends `$read`. */
  readonly keepsOrder: true
}

/** 0 < from <= to. */
export interface EntryRange {
  readonly from: number
  readonly to: number
}

/** The identity of a member and of its group. */
export interface Introduction {
  readonly id: string
  /** The first voters of its group, in order. Empty until the member has been added. */
  readonly founders: readonly string[]
  /** Whether its storage was empty when it started. */
  readonly isNew: boolean
  /** The name of its storage. Missing if an earlier version has written that. */
  readonly storage?: string
  /** Its current term. Missing with an arbiter, whose terms need not be stored. */
  readonly term?: number
  /** The index of its last entry. Missing without `term`. */
  readonly lastIndex?: number
}

export interface SessionWrite<O> {
  readonly session: number
  /** Numbers the operations of the session, from 1. */
  readonly sequence: number
  /** The client has the results of all operations up to this one, so they can be dropped. */
  readonly answered: number
  readonly operation: O
  /** The sequence number of an unanswered operation that must be applied first; 0 or absent for none. */
  readonly after?: number
}

export interface SessionRead<Q> {
  readonly session: number
  /** As for a write. The session is ignored with 0. */
  readonly after: number
  readonly question: Q
}

export type WriteId = readonly [session: number, sequence: number]

/** The oldest state that a client may see. */
export interface ReadFloor {
  /** The entry of the latest state that it has read. */
  readonly index: number
  /** Its last answered write, unless `index` includes that. */
  readonly written: WriteId | null
}

export interface RecentRead<Q> extends ReadFloor {
  /** An unanswered write that must be applied first. */
  readonly after: WriteId | null
  readonly question: Q
}

export type RecentAnswer<A> = readonly [index: number, answer: A]

export interface SnapshotPiece {
  readonly from: string
  readonly term: number
  readonly snapshot: SnapshotId
  /** The leader's latest terms, including those after the snapshot. */
  readonly termStarts?: readonly TermStart[]
  /** Numbers the pieces, from 0. */
  readonly place: number
  readonly bytes: Uint8Array
  readonly isLast: boolean
}

export type AnyGroup = RaftGroup<unknown, unknown, unknown, unknown>
export type MemberRef = Ref<AnyGroup>

/** The messages of a member, including those that it sends to itself. */
export interface Inner extends AnyGroup {
  /** The core may have effects. They are handled behind all messages that are queued now. */
  $turn: () => void
  $tick: () => void
  /** Drops the uploads that their clients have abandoned. */
  $sweep: () => void
  $loaded: (loaded: Loaded) => void
  $members: (refs: readonly MemberRef[]) => void
  $meet: (ref: MemberRef) => void
  $met: (other: Introduction) => void
  /** Tries a change again. */
  $change: (change: AwaitedChange) => void
  /** The connection with another member was lost, or has been silent for an election time. */
  $lost: (other: MemberRef) => void
  /** A client has ended. */
  $left: (client: Ref<LeaderListener>) => void
}

/** A change that waits for new members to appear. */
export interface AwaitedChange {
  readonly change: ConfigurationChange
  readonly reply: Deferred<unknown>
  /** In ms of the system's clock. */
  readonly untilMs: number
}

/** The initial state of a member. */
export interface Loaded {
  readonly stored: Stored
  readonly machine: SessionMachine
  /** Size of the state in the latest snapshot. */
  readonly stateBytes: number
  /** Whether the storage was empty. */
  readonly isNew: boolean
}

/**
 * Names a group, and says what it understands. Members and clients need the same.
 *
 * ```ts
 * const Accounts = raftGroup<Transfer, Balance, string, number>('accounts')
 * ```
 * @param name differs from that of all other groups of the cluster
 */
export function raftGroup<O, R, Q, A>(name: string): Protocol<RaftGroup<O, R, Q, A>> {
  return protocol<RaftGroup<O, R, Q, A>>(`raft/${name}`)
}
