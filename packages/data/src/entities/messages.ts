import { type Protocol, protocol, type Ref, ReplyError } from '@troupe/core'
import { textsOf } from '@troupe/core/internal'
import type { Span } from '../rows/operations.ts'
import type { Need } from './region/abilities.ts'
import type { Seen, Shown } from './region/followers.ts'

/** Messages between the nodes of the same entities. Nodes of the first release know the first four only. */
export interface Region {
  /** Answered with the outcome of the entity's turn, or refused with {@link MovedError}. */
  $request: (request: EntityRequest) => unknown
  /** Answered when the entity has another answer to a message, or with null after a while. */
  $follow: (request: FollowRequest) => Shown | null
  $claimed: (claim: Claim) => void
  /** Has the asker told which shards are claimed there. */
  $claims: (asker: Ref<Region>) => void
  /** Answered with those numbers of this node's requests that it may still repeat. */
  $pending: (numbers: readonly number[]) => readonly number[]
  /** Answered with the span around a position, if its outbox has no message for the entity at that path; otherwise with null. */
  $delivered: (request: readonly [shard: number, position: string, receiver: string]) => Span | null
  /** Whether the program of this node has what the entity of a key needs. */
  $canRun: (request: readonly [key: string, need: Need]) => boolean
  /** Has this node claim a shard that is assigned to another one. */
  $borrow: (shard: number) => void
  /** Whether this node has claimed a shard, or is claiming it. */
  $runs: (shard: number) => boolean
  $probe: (probe: Probe) => void
}

/** Follows the asks of pending handlers from entity to entity. It has found a cycle when it returns to the first one. */
export type Probe = readonly [key: string, paths: readonly string[], messages: readonly string[]]

/** A node runs the entities of a shard from now on. */
export interface Claim {
  readonly shard: number
  /** Higher than that of each earlier claim of the shard. */
  readonly fence: number
  readonly region: Ref<Region>
  /** Absent for a node of the first release, which knows neither ids nor durable messages. */
  readonly version?: 2
  /** Names the storage, whose fences mean nothing in another one. Absent in the first release. */
  readonly storage?: string
  /** Whether the shard is assigned to another node, whose program lacks something. */
  readonly isBorrowed?: boolean
}

/** An array, because there is one for each message. Nodes of the first release neither send nor read the last two fields. */
export type EntityRequest = readonly [
  shard: number,
  fence: number,
  /** The node that sends it. */
  client: string,
  /** Requests of a client to a shard are numbered in the order of their sending. After a gap they begin a new stream. */
  stream: number,
  place: number,
  /** Names the request among those of the client, also when it is sent again. */
  number: number,
  /** The client repeats no request to this key with a lower number. */
  answered: number,
  /** Whether it may have been handled before. */
  isRepeated: boolean,
  key: string,
  name: string,
  payload: unknown,
  /** Contexts of traces. Most requests have none. */
  trace?: Uint8Array | undefined,
  /** The client repeats no request at all with a lower number. */
  settled?: number,
  mode?: Mode,
]

/** Null for an ask, a string for an ask with that id, {@link TELL} for `ref.tell`, or the source of a message from an outbox. */
export type Mode = null | string | typeof TELL | Source

export const TELL = 1

/** The place of a message among all that an entity ever saves in its outbox. Compared field by field. */
export type Stamp = readonly [fence: number, shard: number, number: number]

/** The origin of a durable message. All messages of that span to the same receiver arrive in the order of their stamps. */
export type Source = readonly [
  type: string,
  /** Stamps begin again with each storage of the type: after a restart without a disk, say. */
  storage: string,
  from: string,
  to: string | null,
  /** The key of the sender. */
  key: string,
  stamp: Stamp,
  /** Whether an earlier claim has saved it, perhaps with another program. */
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
]

/** A router stops repeating a message without a deadline when its shard has been out of reach for so long. */
export const REPEATED_MS: number = 10 * 60_000
/** How long a receiver remembers such a message. */
export const REMEMBERED_MS: number = 15 * 60_000

/** The region does not run the entity, or lacks an earlier request. Nothing was done, or what was done is saved. */
export class MovedError extends Error {
  override readonly name: string = MOVED
}

export const MOVED = 'EntityMoved'

/** The parts of an `AskError` that say what became of a request. */
export interface AttemptFailure {
  readonly outcome: string
  readonly reason: string
  readonly cause?: Error | undefined
}

/** Whether a failure is the outcome of the entity, which always has a cause, or cannot pass. Otherwise it lies on the way. */
export function isFinal({ reason, cause }: AttemptFailure): boolean {
  if (cause === undefined) return reason === 'not-serializable'
  const name = cause instanceof ReplyError ? cause.causeName : textsOf(cause).name
  return reason === 'refused' ? name !== MOVED : name !== 'SystemStoppedError'
}

/** The path of an entity in errors, logs and traces. */
export function pathOf(type: string, key: string): string {
  return `/entities/${type}/${key}`
}

/** @returns null for a path that names no entity */
export function entityAt(path: string): { readonly type: string; readonly key: string } | null {
  const [, type, key] = /^\/entities\/([^/]+)\/(.*)$/s.exec(path) ?? []
  return type === undefined || key === undefined ? null : { type, key }
}

/** Regions register under this protocol too, but for those of the first release. */
export function updatedProtocol(type: string): Protocol<Region> {
  return protocol<Region>(`entities/${type}/2`)
}

export function regionProtocol(type: string): Protocol<Region> {
  return protocol<Region>(`entities/${type}`)
}
