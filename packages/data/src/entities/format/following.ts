/** The long polls and roster reports of followers, between nodes. */
import type { Caller } from '@troupe/core'

/** An entity drops the followers of a node that has sent no report for this long. */
export const ROSTER_LEASE_MS = 20_000

/** The last answer that a follower has seen. */
export interface Cursor {
  /** The version of the entity. */
  readonly version: string
  /** A digest of the answer. */
  readonly digest: string | null
  /** Identifies the entity's rows, and changes with `ctx.forget`; null without rows. */
  readonly generation: string | null
  /** Whether the answer depends on the caller. */
  readonly isPersonal: boolean
}

/** A `Cursor` on the wire, which is opaque to clients. */
export type Seen = readonly [version: string, digest: string | null, generation: string | null, personal: string | null]

/** An answer that has changed. */
export interface Shown {
  readonly cursor: Cursor
  readonly answer: unknown
}

export type PackedShown = readonly [seen: Seen, answer: unknown]

/** Waits until the answer to a message differs from that at a cursor. */
export interface Poll {
  readonly key: string
  /** Null to wait until the entity has no state. */
  readonly name: string | null
  readonly payload: unknown
  /** Null on the first poll. */
  readonly cursor: Cursor | null
  readonly caller: Caller | null
}

export type ReceivedPoll = Poll & Addressed

/** The claim that a message is for. */
export interface Addressed {
  readonly shard: number
  readonly fence: number
}

export type PackedPoll = readonly [
  shard: number,
  fence: number,
  key: string,
  name: string | null,
  payload: unknown,
  seen: Seen | null,
  caller: Caller | null,
]

/** The changes to the followers that one node has of an entity. */
export interface RosterReport extends Addressed {
  readonly key: string
  readonly roster: string
  readonly changes: readonly RosterChange[]
}

export interface RosterChange {
  readonly id: string
  readonly isPresent: boolean
  readonly caller: Caller | null
}

/** A follower that has left has only its id. */
export type PackedReport = readonly [
  shard: number,
  fence: number,
  key: string,
  roster: string,
  changes: readonly (readonly [id: string, caller?: Caller | null])[],
]

/** The reply to a report: the number of the entity's followers in that roster, and in all. */
export interface RosterSizes {
  readonly own: number
  readonly all: number
}

export type PackedSizes = readonly [own: number, all: number]

const PERSONAL = 'personal'

export function packCursor({ version, digest, generation, isPersonal }: Cursor): Seen {
  return [version, digest, generation, isPersonal ? PERSONAL : null]
}

export function unpackCursor([version, digest, generation = null, personal]: Seen): Cursor {
  return { version, digest, generation, isPersonal: personal === PERSONAL }
}

export function packShown({ cursor, answer }: Shown): PackedShown {
  return [packCursor(cursor), answer]
}

export function unpackShown([seen, answer]: PackedShown): Shown {
  return { cursor: unpackCursor(seen), answer }
}

/** Leaves the cursor packed, because a client only sends it back. */
export function unpackForClient([seen, answer]: PackedShown): { readonly seen: Seen; readonly answer: unknown } {
  return { seen, answer }
}

export function packPoll({ shard, fence }: Addressed, { key, name, payload, cursor, caller }: Poll): PackedPoll {
  return [shard, fence, key, name, payload, cursor && packCursor(cursor), caller]
}

export function unpackPoll([shard, fence, key, name, payload, seen, caller]: PackedPoll): ReceivedPoll {
  const cursor = seen && unpackCursor(seen)
  return { shard, fence, key, name, payload, cursor, caller }
}

export function packReport({ shard, fence, key, roster, changes }: RosterReport): PackedReport {
  return [shard, fence, key, roster, changes.map(({ id, isPresent, caller }) => (isPresent ? [id, caller] : [id]))]
}

export function unpackReport([shard, fence, key, roster, packed]: PackedReport): RosterReport {
  const changes = packed.map(([id, caller]) => ({ id, isPresent: caller !== undefined, caller: caller ?? null }))
  return { shard, fence, key, roster, changes }
}

export function packSizes({ own, all }: RosterSizes): PackedSizes {
  return [own, all]
}

export function unpackSizes([own, all]: PackedSizes): RosterSizes {
  return { own, all }
}
