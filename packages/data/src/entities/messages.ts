import { type Protocol, protocol, type Ref } from '@troupe/core'
import type { Partition } from '../partition/partition.ts'
import { evenStarts, hashOf } from '../partition/partition.ts'
import { ordered } from '../rows/table.ts'
import type { Seen, Shown } from './region/followers.ts'

/** Messages between the nodes of the same entities. */
export interface Region {
  /** Answered with the answer of the entity, or refused with {@link MovedError}. */
  $request: (request: EntityRequest) => unknown
  /** Answered when the entity has another answer to a message, or with null after a while. */
  $follow: (request: FollowRequest) => Shown | null
  $claimed: (claim: Claim) => void
  /** Has the asker told which shards are claimed there. */
  $claims: (asker: Ref<Region>) => void
}

/** A node runs the entities of a shard from now on. */
export interface Claim {
  readonly shard: number
  /** Higher than that of each earlier claim of the shard. */
  readonly fence: number
  readonly region: Ref<Region>
}

/** An array, because there is one for each message. */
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
  /** The client has the answers of all requests before this one. */
  answered: number,
  /** Whether it may have been done before. */
  isRepeated: boolean,
  key: string,
  name: string,
  payload: unknown,
  /** Contexts of traces. Most requests have none. */
  trace?: Uint8Array,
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

/** The region does not run the entity, or lacks an earlier request. Nothing was done, or what was done is saved. */
export class MovedError extends Error {
  override readonly name: string = MOVED
}

export const MOVED = 'EntityMoved'

/** The path of an entity in errors and traces. */
export function pathOf(name: string, key: string): string {
  return `/entities/${name}/${key}`
}

export function regionProtocol(name: string): Protocol<Region> {
  return protocol<Region>(`entities/${name}`)
}

/** The prefixes of the keys of rows. */
const STATE = 'e'
export const ALARM = 'a'
const EVENT = 'v'

/** All rows of an entity lie together. */
export const byEntity: Partition = {
  name: 'entities',
  isOrdered: false,
  positionOf: (row) => positionOf(keyOf(row)),
  starts: evenStarts,
}

function keyOf(row: string): string {
  if (row.startsWith(EVENT)) return row.slice(2, -4)
  return row.slice(row.startsWith(ALARM) ? 5 : 1)
}

export function positionOf(key: string): string {
  return hashOf(key)
}

export function rowOf(key: string): string {
  return STATE + key
}

/** Its place among the alarms is that of the time. */
export function alarmRow(atMs: number, key: string): string {
  return ALARM + ordered(atMs) + key
}

/** The events of an entity lie in a row: the length of the key keeps those of other keys apart. */
export function eventRow(key: string, number: number): string {
  return EVENT + String.fromCharCode(key.length) + key + ordered(number)
}
