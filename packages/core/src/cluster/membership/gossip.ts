import { type MemberRecord, REMOVED, UNREACHABLE } from './member.ts'

/** A message between members. */
export interface Gossip {
  readonly kind: GossipKind
  /** Uid of the sender. */
  readonly from: string
  /** Number of a ping and its ack; the digest of a sync, a call or its answer. */
  readonly number: number
  /** Uid of the member to probe; digests of parts; times; a reason; empty otherwise. */
  readonly about: string
  readonly records: readonly WireRecord[]
}

/**
 * - `ping`: answer with an `ack`
 * - `ack`: answers the ping of that number
 * - `probe`: ping `about` on behalf of the sender, and forward the ack
 * - `sync`: a digest of the sender's member list; answer if yours differs
 * - `compare`: digests of the parts of that list; answer with the records of the parts that differ
 * - `page`: records of the sender. The last page has the digest of the list, and digests of its parts if those were compared
 * - `news`: records. `about` is {@link SIDE_STOPS} if the sender has stopped because its side of a partition does
 * - `call`: these members are nominated or condemned; answer with the digest of your electorate
 * - `present`: answers a call
 * - `heard`: `about` says how many ms ago the sender has heard each of these members
 */
export type GossipKind = 'ping' | 'ack' | 'probe' | 'sync' | 'page' | 'news' | 'call' | 'present' | 'compare' | 'heard'

const KINDS: ReadonlySet<unknown> = new Set<GossipKind>([
  'ping',
  'ack',
  'probe',
  'sync',
  'page',
  'news',
  'call',
  'present',
  'compare',
  'heard',
])

/** A {@link MemberRecord} as it travels. */
export type WireRecord = readonly [
  uid: string,
  state: number,
  opinion: number,
  incarnation: number,
  upNumber: number,
  name: string,
  address: string,
  roles: readonly string[],
  appVersion: string,
]

/** See `news` in {@link GossipKind}. */
export const SIDE_STOPS = 'side stops'

/** Maximum of records in one message: the size of a page. */
export const PAGE_RECORDS = 64
/** Maximum length of a name, address, role or version from another node, in characters. */
const MAX_TEXT = 1024
const MAX_ROLES = 64
/** A higher incarnation could not be raised any more, so its opinion could never be contradicted. */
const MAX_INCARNATION = 2 ** 48

export function toWire({ info, state, opinion, incarnation, upNumber }: MemberRecord): WireRecord {
  return [info.uid, state, opinion, incarnation, upNumber, info.name, info.address, info.roles, info.appVersion]
}

/** @returns null for anything that is not a valid record */
export function fromWire(wire: unknown): MemberRecord | null {
  if (!Array.isArray(wire) || wire.length !== 9) return null
  const [uid, state, opinion, incarnation, upNumber, name, address, roles, appVersion] = wire as unknown[]
  if (!isText(uid) || uid === '' || !isText(name) || !isText(address) || !isText(appVersion)) return null
  if (!isCount(state, REMOVED) || !isCount(opinion, UNREACHABLE)) return null
  if (!isCount(incarnation, MAX_INCARNATION) || !isCount(upNumber)) return null
  if (!Array.isArray(roles) || roles.length > MAX_ROLES || !roles.every(isText)) return null
  return { info: { uid, name, address, roles: roles as string[], appVersion }, state, opinion, incarnation, upNumber }
}

/** Whether a value from another node has the form of gossip. {@link fromWire} checks its records. */
export function isGossip(value: unknown): value is Gossip {
  if (typeof value !== 'object' || value === null) return false
  const { kind, from, number, about, records } = value as Partial<Record<keyof Gossip, unknown>>
  return (
    KINDS.has(kind) &&
    isText(from) &&
    isCount(number) &&
    isText(about) &&
    Array.isArray(records) &&
    records.length <= PAGE_RECORDS
  )
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value.length <= MAX_TEXT
}

function isCount(value: unknown, max: number = Number.MAX_SAFE_INTEGER): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0 && (value as number) <= max
}
