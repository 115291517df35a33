import type { Configuration } from './configuration.ts'
import type { Entry, EntryId } from './raft-log.ts'
import type { TermStart } from './term-starts.ts'

/** Messages between members of a group: plain data, with the term of the sender. */
export type RaftMessage =
  AppendRequest | AppendReply | Heartbeat | HeartbeatReply | VoteRequest | VoteReply | InstallRequest | TimeoutNow

interface Addressed {
  readonly from: string
  readonly to: string
  readonly term: number
}

/** Sent by the leader: entries that follow `previous`. */
export interface AppendRequest extends Addressed {
  readonly kind: 'append'
  readonly previous: EntryId
  readonly entries: readonly Entry[]
  readonly commit: number
  /** The leader's latest terms. The host adds them to probes. */
  readonly termStarts?: readonly TermStart[]
}

export interface AppendReply extends Addressed {
  readonly kind: 'append-reply'
  /** The last entry that equals the leader's and is on disk; when refused, the index of the request's `previous`. */
  readonly index: number
  /** Null when the entries were accepted. Otherwise the last place where the logs may agree. */
  readonly hint: EntryId | null
}

/** Sent by the leader while it is active. Every entry up to `commit` is committed, and the receiver has it. */
interface Heartbeat extends Addressed {
  readonly kind: 'heartbeat'
  readonly commit: number
  /** Number of the round. A reply proves that the sender led when the round began. */
  readonly round: number
  /** The group is idle: the receiver may quiesce if it has no entry after `commit`. */
  readonly mayRest?: boolean
}

export interface HeartbeatReply extends Addressed {
  readonly kind: 'heartbeat-reply'
  /** 0 from a member that asks for heartbeats. */
  readonly round: number
  /** The sender waits for no heartbeats until it has another message. */
  readonly rests?: boolean
  /** The sender asks for an append, which settles its `Doubt`. */
  readonly doubts?: boolean
}

export interface VoteRequest extends Addressed {
  readonly kind: 'vote'
  /** Whether it only asks if the vote would be granted. */
  readonly isPre: boolean
  /** The candidate's last entry. */
  readonly last: EntryId
  /** Whether the leader asked for this election. Voters then grant it although they have a leader. */
  readonly isTransfer: boolean
}

export interface VoteReply extends Addressed {
  readonly kind: 'vote-reply'
  readonly isPre: boolean
  /** As in the request: the vote is for a log that ends there. */
  readonly last: EntryId
  /**
   * The last entry that the voter knows to be committed. The candidate learns from it that voters were removed: until then
   * these count, and refuse for ever if their logs are longer.
   */
  readonly committed: EntryId
  readonly isGranted: boolean
  /**
   * The sender votes for the candidate, but may have lost entries up to this term. `isGranted` is false then.
   */
  readonly doubtedTerm?: number
}

/** Sent by the leader: the state at `snapshot` replaces the log. The host transfers the state and calls `snapshotEnded`. */
export interface InstallRequest extends Addressed {
  readonly kind: 'install'
  readonly snapshot: SnapshotId
}

/** Sent by the leader: the receiver has to begin an election at once. */
interface TimeoutNow extends Addressed {
  readonly kind: 'timeout-now'
}

/** The last entry in a snapshot, and the configuration at that entry. */
export interface SnapshotId extends EntryId {
  readonly configuration: Configuration
  /** Names the storage that it is in, which keeps its name for good. Earlier versions gave it none. */
  readonly storage?: string
  /** The latest terms up to this entry. */
  readonly termStarts?: readonly TermStart[]
}
