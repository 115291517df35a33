import { hash32 } from '../../host/random.ts'
import type { Member } from '../../system/members.ts'
import {
  CONDEMNED,
  DOWN,
  isElector,
  isNominated,
  isOlder,
  isVacant,
  JOINING,
  type MemberRecord,
  memberOf,
  REMOVED,
  UNREACHABLE,
  UP,
} from './member.ts'

/** How many removed members are remembered by uid, so that old gossip does not bring them back. */
const MAX_REMOVED = 10_000

/** Numbers of members that are not down. */
interface Counts {
  all: number
  joining: number
  unreachable: number
  nominated: number
  condemned: number
  /** Members of the electorate that are unreachable. */
  unreachableElectors: number
}

/** The records of all members, this node included. */
export class MemberList {
  readonly #records = new Map<string, MemberRecord>()
  /** In the order of their removal. */
  readonly #removed = new Set<string>()
  /** Uids of the {@link isVacant} records. */
  readonly #vacant = new Set<string>()
  readonly #parts = new PartDigests()
  // Counts and digests change with each record, because each step of the membership reads them.
  readonly #counts: Counts = {
    all: 0,
    joining: 0,
    unreachable: 0,
    nominated: 0,
    condemned: 0,
    unreachableElectors: 0,
  }
  #digest = 0
  #electorateDigest = 0
  /** Uids of the electorate, the oldest first; null when it has changed since the last read. */
  #order: readonly string[] | null = null

  get counts(): Readonly<Counts> {
    return this.#counts
  }

  /** The same on two nodes that have the same electorate, with the same members condemned. */
  get electorateDigest(): number {
    return this.#electorateDigest >>> 0
  }

  /** The same on two nodes that know the same about all members that are not down. */
  get digest(): number {
    return this.#digest >>> 0
  }

  /** Digests of the {@link PartDigests}, as one text. */
  get partDigests(): string {
    return this.#parts.text
  }

  /** The records in which this node differs from one with these {@link partDigests}; all records for an empty text. */
  differing(partDigests: string): MemberRecord[] {
    const isDiffering = this.#parts.differing(partDigests)
    return this.listed().filter(({ info }) => isDiffering(info.uid))
  }

  get(uid: string): MemberRecord | undefined {
    return this.#records.get(uid)
  }

  /** The member as users see it; undefined when it was removed. */
  member(uid: string): Member | undefined {
    const record = this.#records.get(uid)
    return record === undefined || record.state === REMOVED ? undefined : memberOf(record)
  }

  put(record: MemberRecord): void {
    const { uid } = record.info
    const before = this.#records.get(uid)
    if (before !== undefined) this.#count(before, -1)
    this.#count(record, 1)
    this.#records.set(uid, record)
    if (before === undefined || !isSameElector(before, record)) this.#order = null
    if (isVacant(record)) this.#vacant.add(uid)
    else this.#vacant.delete(uid)
    if (record.state === REMOVED) this.#limitRemoved(uid)
  }

  /** The members that have ended by themselves, and whose votes still count. */
  vacant(): MemberRecord[] {
    return Array.from(this.#vacant, (uid) => this.#records.get(uid)!)
  }

  /** All records except those of removed members. */
  listed(): MemberRecord[] {
    return [...this.#records.values()].filter(({ state }) => state !== REMOVED)
  }

  /** All members except the removed, as users see them, the oldest first. */
  members(): Member[] {
    return this.listed()
      .map(memberOf)
      .sort((a, b) => (isOlder(a, b) ? -1 : 1))
  }

  /** Members that count for decisions or are nominated to, the oldest first. */
  electorate(): MemberRecord[] {
    return this.#electorateOrder.map((uid) => this.#records.get(uid)!)
  }

  /** The oldest member that is up; without one, the oldest nominated. */
  oldest(): MemberRecord | undefined {
    let nominated: MemberRecord | undefined
    for (const uid of this.#electorateOrder) {
      const record = this.#records.get(uid)!
      if (record.state === UP) return record
      if (nominated === undefined && record.state === JOINING) nominated = record
    }
    return nominated
  }

  unreachable(): MemberRecord[] {
    return [...this.#records.values()].filter(({ state, opinion }) => state < DOWN && opinion === UNREACHABLE)
  }

  get #electorateOrder(): readonly string[] {
    this.#order ??= [...this.#records.values()]
      .filter(isElector)
      .sort((a, b) => a.upNumber - b.upNumber || (a.info.uid < b.info.uid ? -1 : 1))
      .map(({ info }) => info.uid)
    return this.#order
  }

  #count(record: MemberRecord, by: 1 | -1): void {
    if (record.state >= DOWN) return
    const counts = this.#counts
    const hash = hashOf(record)
    this.#digest ^= hash
    this.#parts.toggle(record.info.uid, hash)
    counts.all += by
    if (record.state === JOINING) counts.joining += by
    if (record.opinion === UNREACHABLE) counts.unreachable += by
    if (!isElector(record)) return
    const isCondemned = record.state === CONDEMNED
    this.#electorateDigest ^= hash32(isCondemned ? `${record.info.uid} condemned` : record.info.uid)
    if (isCondemned) counts.condemned += by
    if (isNominated(record)) counts.nominated += by
    if (record.opinion === UNREACHABLE) counts.unreachableElectors += by
  }

  #limitRemoved(uid: string): void {
    this.#removed.add(uid)
    if (this.#removed.size <= MAX_REMOVED) return
    for (const oldest of this.#removed) {
      this.#removed.delete(oldest)
      this.#records.delete(oldest)
      this.#vacant.delete(oldest)
      return
    }
  }
}

function isSameElector(a: MemberRecord, b: MemberRecord): boolean {
  return isElector(a) === isElector(b) && a.upNumber === b.upNumber
}

function hashOf({ info, state, upNumber, incarnation, opinion }: MemberRecord): number {
  return hash32(`${info.uid} ${state} ${upNumber} ${incarnation} ${opinion}`)
}

/** A thousand members make eight per part, and the digests of all parts fit into one text of a message. */
const PARTS = 128
const DIGITS = 8

/** Digests of parts of the member list. Two nodes that differ send each other the differing parts only. */
export class PartDigests {
  readonly #digests = new Uint32Array(PARTS)

  /** Adds a record of `uid` with this hash, or removes the same record. */
  toggle(uid: string, hash: number): void {
    this.#digests[partOf(uid)]! ^= hash
  }

  /** All digests as one text. */
  get text(): string {
    return Array.from(this.#digests, (digest) => digest.toString(16).padStart(DIGITS, '0')).join('')
  }

  /** @returns whether the part of `uid` differs from that in `other`, a {@link text}; always true for any other text */
  differing(other: string): (uid: string) => boolean {
    if (other.length !== PARTS * DIGITS) return () => true
    const { text } = this
    return (uid) => {
      const at = partOf(uid) * DIGITS
      return !other.startsWith(text.slice(at, at + DIGITS), at)
    }
  }
}

function partOf(uid: string): number {
  return hash32(uid) % PARTS
}
