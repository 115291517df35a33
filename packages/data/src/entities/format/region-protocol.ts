import { type Caller, type Protocol, protocol, type Ref, ReplyError } from '@troupe/core'
import { textsOf } from '@troupe/core/internal'
import type { Span } from '../../rows/operations.ts'
import type { Seen, Shown } from '../activation/followers.ts'
import type { Need } from '../shard/lending.ts'

/** The messages between the nodes of one entity type. Nodes of the first release support only the first four. */
export interface Region {
  /** Returns the outcome of the entity's turn, or rejects with {@link MovedError}. */
  $request: (request: EntityRequest) => unknown
  /** A long poll. Returns when the entity's answer to a message changes, or null after a while. */
  $follow: (request: FollowRequest) => Shown | null
  $claimed: (claim: Claim) => void
  /** Makes the receiver send its claims to the caller. */
  $claims: (asker: Ref<Region>) => void
  /** Returns those of the request numbers that this node may still retry. */
  $pending: (numbers: readonly number[]) => readonly number[]
  /** Returns the span around a position if its outbox has no message for the entity at that path, and otherwise null. */
  $delivered: (request: readonly [shard: number, position: string, receiver: string]) => Span | null
  /** Whether the program of this node has what the entity of a key needs. */
  $canRun: (request: readonly [key: string, need: Need]) => boolean
  /** Makes this node claim a shard that is assigned to another node. */
  $borrow: (shard: number) => void
  /** Whether this node has claimed a shard, or is claiming it. */
  $runs: (shard: number) => boolean
  /** @returns false if this node does not run the entity */
  $acquit: (acquittal: Acquittal) => boolean
  $probe: (probe: Probe) => void
  /** Returns the number of the entity's followers in that roster, and in all. */
  $roster: (report: RosterReport) => readonly [own: number, all: number]
}

/**
 * A deadlock probe. It follows the asks of pending handlers from entity to entity, and has found a cycle when it returns to the
 * first.
 */
export type Probe = readonly [key: string, paths: readonly string[], messages: readonly string[]]

/** Announces that a node now runs the entities of a shard. */
export interface Claim {
  readonly shard: number
  /** The fencing token, which exceeds those of all earlier claims of the shard. */
  readonly fence: number
  readonly region: Ref<Region>
  /** Absent for a node of the first release, which supports no request ids, durable messages or callers. */
  readonly version?: 2
  /** Identifies the storage, because fencing tokens of different storages are not comparable. Absent in the first release. */
  readonly storage?: string
  /** Whether the shard is assigned to another node, whose program cannot run some of its entities. */
  readonly isBorrowed?: boolean
}

/**
 * An array, which is compact, because every message needs one. Nodes of the first release neither send nor read the last three
 * fields.
 */
export type EntityRequest = readonly [
  shard: number,
  fence: number,
  /** The sending node. */
  client: string,
  /** A client's requests to a shard are numbered in sending order. After a gap the client starts a new stream. */
  stream: number,
  place: number,
  /** Identifies the request among the client's requests, also across retries. */
  number: number,
  /** The client retries no request to this key with a lower number. */
  answered: number,
  /** Whether it may have been handled before. */
  isRepeated: boolean,
  key: string,
  name: string,
  payload: unknown,
  /** The trace context, which most messages lack. */
  trace?: Uint8Array | undefined,
  /** The client retries no request at all with a lower number. */
  settled?: number,
  mode?: Mode,
  caller?: Caller | null,
]

/** Null for an ask, a string for an ask with that id, {@link TELL} for `ref.tell`, or the source of a message from an outbox. */
export type Mode = null | string | typeof TELL | Source

export const TELL = 1

/** The position of a message among all that an entity ever saves in its outbox. Compared field by field. */
export type Stamp = readonly [fence: number, shard: number, number: number]

/** The origin of a durable message. All messages of that span to the same receiver arrive in the order of their stamps. */
export type Source = readonly [
  type: string,
  /** Stamps restart with each new storage of the type, for example after a restart without a disk. */
  storage: string,
  from: string,
  to: string | null,
  /** The key of the sender. */
  key: string,
  stamp: Stamp,
  /** Whether an earlier claim saved the message, perhaps with another program. */
  isInherited: boolean,
]

export type FollowRequest = readonly [
  shard: number,
  fence: number,
  key: string,
  /** Null to wait until the entity has no state. */
  name: string | null,
  payload: unknown,
  seen: Seen | null,
  /** Absent in a poll from a node of the first release. */
  caller?: Caller | null,
]

/** The changes to the followers that one node has of an entity. A follower that has left has only its id. */
export type RosterReport = readonly [
  shard: number,
  fence: number,
  key: string,
  roster: string,
  changes: readonly (readonly [id: string, caller: Caller | null] | readonly [id: string])[],
]

/** A job or message that the previous owner of its entity has survived, with its crashes before that attempt. */
export type Survivor = readonly [slot: string, count: number, alone: number]

export type Acquittal = readonly [key: string, survivors: readonly Survivor[], wasBlocked: boolean]

/** A router stops retrying a message without a deadline when its shard has been unreachable for this long. */
export const REPEATED_MS: number = 10 * 60_000
/** How long a receiver remembers such a message. */
export const REMEMBERED_MS: number = 15 * 60_000

/** The region does not run the entity, or has missed an earlier request. The request had no effect, or its effect is saved. */
export class MovedError extends Error {
  override readonly name: string = MOVED
}

export const MOVED = 'EntityMoved'

/** The parts of an `AskError` that describe the fate of a request. */
export interface AttemptFailure {
  readonly outcome: string
  readonly reason: string
  readonly cause?: Error | undefined
}

/** Whether a failure is permanent, or is the entity's own outcome, which always has a cause. Any other failure happened in transit. */
export function isFinal({ reason, cause }: AttemptFailure): boolean {
  if (cause === undefined) return reason === 'not-serializable'
  const name = cause instanceof ReplyError ? cause.causeName : textsOf(cause).name
  return reason === 'refused' ? name !== MOVED : name !== 'SystemStoppedError'
}

/** The path of an entity in errors, logs and traces. */
export function pathOf(type: string, key: string): string {
  return `/entities/${type}/${key}`
}

/** @returns null if the path is not an entity's */
export function entityAt(path: string): { readonly type: string; readonly key: string } | null {
  const [, type, key] = /^\/entities\/([^/]+)\/(.*)$/s.exec(path) ?? []
  return type === undefined || key === undefined ? null : { type, key }
}

/** Regions also register under this protocol, except those of the first release. */
export function updatedProtocol(type: string): Protocol<Region> {
  return protocol<Region>(`entities/${type}/2`)
}

export function regionProtocol(type: string): Protocol<Region> {
  return protocol<Region>(`entities/${type}`)
}
