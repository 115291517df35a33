import type { Random } from '../../host/random.ts'
import type { MemberEvent, MemberEventType } from '../../system/members.ts'
import type { ClusterView } from './cluster-view.ts'
import { type Gossip, type GossipKind, PAGE_RECORDS, toWire, type WireRecord } from './gossip.ts'
import { ALIVE, CONDEMNED, type MemberRecord, memberOf } from './member.ts'
import type { MemberList } from './member-list.ts'

// How records reach all members: each message carries some along, and members compare their lists from time to time.

/** Output of the membership. `claim` tries to take the lease of the cluster, `unclaim` ends that attempt. */
export type MembershipEffect =
  | { readonly type: 'send'; readonly to: string; readonly message: Gossip }
  | { readonly type: 'event'; readonly event: MemberEvent }
  | { readonly type: 'claim' }
  | { readonly type: 'unclaim' }

/** Maximum of records in a message, unless it was sent for more. */
const RECORDS_ALONG = 8

/** Collects the effects of one turn, and adds rumours to each message. */
export class Effects {
  /** Members whose records changed lately. */
  readonly rumours: Rumours = new Rumours()
  readonly #self: string
  readonly #members: MemberList
  #effects: MembershipEffect[] = []

  constructor(self: string, members: MemberList) {
    this.#self = self
    this.#members = members
  }

  /** All effects since the last call. */
  take(): MembershipEffect[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  emit(type: MemberEventType, record: MemberRecord): void {
    this.#effects.push({ type: 'event', event: { type, member: memberOf(record) } })
  }

  claim(): void {
    this.#effects.push({ type: 'claim' })
  }

  unclaim(): void {
    this.#effects.push({ type: 'unclaim' })
  }

  /** @param records what the message is sent for; rumours take the rest of the space */
  send(kind: GossipKind, to: string, number = 0, about = '', records: WireRecord[] = []): void {
    const included = new Set(records.map(([uid]) => uid))
    const add = (uid: string): void => {
      const record = this.#members.get(uid)
      if (record === undefined || included.has(uid)) return
      included.add(uid)
      records.push(toWire(record))
    }
    // A suspect gets the opinion on itself first, so that it can contradict.
    const target = this.#members.get(to)
    const isSuspect = target !== undefined && (target.opinion !== ALIVE || target.state === CONDEMNED)
    if (isSuspect && records.length < PAGE_RECORDS) add(to)
    for (const uid of this.rumours.take(RECORDS_ALONG - records.length, this.#members.counts.all)) add(uid)
    this.#push(to, kind, number, about, records)
  }

  /** Sends all `records`: the last page with a message of `kind`, those before as news. */
  sendAll(kind: GossipKind, to: string, number: number, records: readonly MemberRecord[]): void {
    let at = 0
    for (; at + PAGE_RECORDS < records.length; at += PAGE_RECORDS) {
      this.#push(to, 'news', 0, '', records.slice(at, at + PAGE_RECORDS).map(toWire))
    }
    this.#push(to, kind, number, '', records.slice(at).map(toWire))
  }

  /**
   * Sends the records in which this node differs from another one.
   *
   * @param partDigests those of the other node; an empty text sends everything
   * @param digest goes with the last page: the digest of this node, or 0 when no answer is expected
   */
  sendPages(to: string, partDigests: string, digest: number): void {
    const records = this.#members.differing(partDigests).map(toWire)
    for (let at = 0; at < records.length; at += PAGE_RECORDS) {
      const isLast = at + PAGE_RECORDS >= records.length
      const ours = isLast && digest !== 0 && partDigests !== '' ? this.#members.partDigests : ''
      this.#push(to, 'page', isLast ? digest : 0, ours, records.slice(at, at + PAGE_RECORDS))
    }
  }

  #push(to: string, kind: GossipKind, number: number, about: string, records: readonly WireRecord[]): void {
    this.#effects.push({ type: 'send', to, message: { kind, from: this.#self, number, about, records } })
  }
}

/** A rumour is sent this many times the logarithm of the number of members: then nearly all have it. */
const TIMES_LOG = 2

/** Uids of members whose records go along with the next messages: the least sent first. */
export class Rumours {
  /** `#waiting[n]` has the uids that were sent n times since their last change, the oldest first. */
  readonly #waiting: Set<string>[] = [new Set()]
  /** Per uid, how often it was sent. */
  readonly #sent = new Map<string, number>()

  get size(): number {
    return this.#sent.size
  }

  /** The record of `uid` has changed: the count starts again. */
  add(uid: string): void {
    this.delete(uid)
    this.#put(uid, 0)
  }

  delete(uid: string): void {
    const times = this.#sent.get(uid)
    if (times === undefined) return
    this.#waiting[times]!.delete(uid)
    this.#sent.delete(uid)
  }

  /**
   * Takes the uids for one message, and counts them as sent.
   *
   * @param max how many at most
   * @param members how many members there are
   */
  take(max: number, members: number): string[] {
    const taken: string[] = []
    if (this.#sent.size === 0) return taken
    const limit = TIMES_LOG * bitLength(members)
    for (const waiting of this.#waiting) {
      for (const uid of waiting) {
        if (taken.length >= max) break
        taken.push(uid)
      }
    }
    for (const uid of taken) {
      const times = this.#sent.get(uid)! + 1
      this.delete(uid)
      if (times < limit) this.#put(uid, times)
    }
    return taken
  }

  #put(uid: string, times: number): void {
    while (this.#waiting.length <= times) this.#waiting.push(new Set())
    this.#waiting[times]!.add(uid)
    this.#sent.set(uid, times)
  }
}

/** Compares the member list with that of other nodes: periodically, and sooner after a difference was noticed. */
export class Syncing {
  readonly #view: ClusterView
  #nextMs: number
  #lastMs: number
  /** Uid of the node to compare with next; empty for a random one. */
  #partner = ''

  constructor(view: ClusterView, random: Random, nowMs: number) {
    const { syncPeriodMs } = view.settings
    this.#view = view
    this.#lastMs = nowMs - syncPeriodMs
    this.#nextMs = nowMs + random.below(Math.ceil(syncPeriodMs))
  }

  /** When {@link pass} is to be called. */
  get nextMs(): number {
    return this.#nextMs
  }

  pass(nowMs: number): void {
    const { effects, members, detector, settings } = this.#view
    // Many records travel faster in pages.
    if (effects.rumours.size > PAGE_RECORDS) this.#hasten(nowMs)
    if (this.#nextMs > nowMs) return
    this.#lastMs = nowMs
    this.#nextMs = nowMs + settings.syncPeriodMs
    const partners = this.#partner === '' ? detector.order.some(1) : [this.#partner]
    this.#partner = ''
    for (const uid of partners) effects.send('sync', uid, members.digest)
  }

  /** `uid` has another electorate: compares sooner, at most once per probe period. */
  disagreed(uid: string, nowMs: number): void {
    // In a large cluster many nodes might ask the same one, so a random one is asked.
    if (this.#fitsOnePage) this.#partner = uid
    this.#hasten(nowMs)
  }

  /** Answers a `sync`, a `compare` or a `page`. */
  answer({ kind, from, number, about }: Gossip): void {
    const { effects, members } = this.#view
    const { digest } = members
    if (number === digest) return
    // A list that fits into one message is sent without comparing its parts.
    if (kind === 'sync' && !this.#fitsOnePage) effects.send('compare', from, digest, members.partDigests)
    else if (kind === 'sync') effects.sendPages(from, '', digest)
    else if (kind === 'compare') effects.sendPages(from, about, digest)
    // The last page has the digest of its sender. If this node still differs, it answers once.
    else if (kind === 'page' && number !== 0) effects.sendPages(from, about, 0)
  }

  get #fitsOnePage(): boolean {
    return this.#view.members.counts.all <= PAGE_RECORDS
  }

  #hasten(nowMs: number): void {
    const soonMs = Math.max(nowMs, this.#lastMs + this.#view.settings.probePeriodMs)
    this.#nextMs = Math.min(this.#nextMs, soonMs)
  }
}

/** The number of bits of a count: a logarithm in integers, 1 for 1. */
export function bitLength(count: number): number {
  return 32 - Math.clz32(Math.max(1, count))
}
