import type { Random } from '../../host/random.ts'
import type { MemberInfo } from '../../system/members.ts'
import { bitLength, Effects } from './dissemination.ts'
import { FailureDetector, SMALL_CLUSTER } from './failure-detector.ts'
import {
  ALIVE,
  CONDEMNED,
  DOWN,
  isNominated,
  isSameRecord,
  JOINING,
  LEAVING,
  type MemberRecord,
  merge,
  REMOVED,
  SUSPECT,
  UNREACHABLE,
  UP,
} from './member.ts'
import { MemberList } from './member-list.ts'
import type { MembershipSettings } from './options.ts'

/**
 * Why this node is down. Each reason is one call of {@link ClusterView.stopSelf}.
 *
 * - `partition`: the split-brain strategy decided against this side
 * - `lease-refused`: the strategy needs a lease, and this side did not get it
 * - `lease-lost`: this node had the lease, and can keep it no longer
 * - `declared-down`: other members have decided it
 * - `refused`: another member refuses it as down
 * - `gave-up-member`: it had given up a node that turned out to be an up member
 * - `not-admitted`: members became unreachable while it was joining
 */
export type SelfDownReason =
  'partition' | 'lease-refused' | 'lease-lost' | 'declared-down' | 'refused' | 'gave-up-member' | 'not-admitted'

const UNKNOWN: Pick<MemberRecord, 'state' | 'opinion' | 'upNumber'> = { state: REMOVED, opinion: ALIVE, upNumber: 0 }

/**
 * A node's view of the cluster. The parts of the membership share it. Each change of a record goes through {@link change},
 * which causes events, rumours and timeouts.
 */
export class ClusterView {
  readonly settings: MembershipSettings
  readonly members: MemberList = new MemberList()
  readonly effects: Effects
  readonly detector: FailureDetector
  readonly uid: string
  /** When each member was heard last. */
  readonly #heardMs = new Map<string, number>()
  /** When each member was down that is not removed yet, in this order. */
  readonly #downMs = new Map<string, number>()
  /** Until when messages may have waited while this node was stalled. */
  #unsureUntilMs = Number.NEGATIVE_INFINITY
  #stableSinceMs: number
  /** When {@link version} changed last. */
  #changedMs: number
  #version = 0
  #downReason: SelfDownReason | null = null

  constructor(self: MemberInfo, settings: MembershipSettings, random: Random, nowMs: number) {
    this.uid = self.uid
    this.settings = settings
    this.effects = new Effects(self.uid, this.members)
    this.detector = new FailureDetector(settings, random, nowMs)
    this.#stableSinceMs = nowMs
    this.#changedMs = nowMs
    this.members.put({ info: self, state: JOINING, upNumber: 0, incarnation: 0, opinion: ALIVE })
    this.effects.rumours.add(self.uid)
  }

  /** The record of this node. */
  get own(): MemberRecord {
    return this.members.get(this.uid)!
  }

  /** Whether this node is down: it takes no part any more. */
  get isOver(): boolean {
    return this.own.state >= DOWN
  }

  /** Null while this node is not down. */
  get downReason(): SelfDownReason | null {
    return this.#downReason
  }

  /** Grows with each change that matters to a split decision: the state of a member, or whether it is reachable. */
  get version(): number {
    return this.#version
  }

  /**
   * When {@link version} changed last, or the last member of this side was heard for the first time after that. Where this node
   * was cut off, that member may reach those that this node has lost.
   */
  get stableSinceMs(): number {
    return this.#stableSinceMs
  }

  /** Whether that member was heard after the last change of {@link version}. */
  isHeardSince(uid: string): boolean {
    return this.heardMs(uid) >= this.#changedMs
  }

  /** When {@link passRemovals} is to be called. */
  get nextMs(): number {
    for (const downMs of this.#downMs.values()) return downMs + this.settings.removeAfterMs
    return Number.POSITIVE_INFINITY
  }

  /** When that member was heard last, also if it is down by now. */
  heardMs(uid: string): number {
    return this.#heardMs.get(uid) ?? Number.NEGATIVE_INFINITY
  }

  /** When this node learned that `uid` is down. */
  downMs(uid: string): number {
    return this.#downMs.get(uid) ?? Number.NEGATIVE_INFINITY
  }

  // Observations of this node

  /** That member has sent something at `atMs`. */
  heard(uid: string, atMs: number): void {
    const { state, opinion, upNumber } = this.members.get(uid) ?? UNKNOWN
    if (state === REMOVED || atMs < this.#unsureUntilMs || atMs <= this.heardMs(uid)) return
    const isOfSide = upNumber > 0 && state < CONDEMNED && opinion !== UNREACHABLE
    if (isOfSide && !this.isHeardSince(uid)) this.#stableSinceMs = Math.max(this.#stableSinceMs, atMs)
    this.#heardMs.set(uid, atMs)
  }

  /** A probe has failed. */
  suspect(uid: string, nowMs: number): void {
    const record = this.members.get(uid)
    if (record !== undefined && record.opinion === ALIVE) this.change({ ...record, opinion: SUSPECT }, nowMs)
  }

  /** Suspects that did not contradict in time are unreachable. */
  passSuspects(nowMs: number): void {
    for (const uid of this.detector.expired(nowMs)) {
      this.change({ ...this.members.get(uid)!, opinion: UNREACHABLE }, nowMs)
    }
  }

  /** It said goodbye, so it was leaving. Not counted for one that was never up. */
  left(uid: string, nowMs: number): void {
    const record = this.members.get(uid)
    if (record !== undefined && record.state >= UP)
      this.change({ ...record, state: Math.max(record.state, LEAVING) }, nowMs)
  }

  /** That run is over. Its vote is vacant: see {@link Votes}. */
  end(uid: string, nowMs: number): void {
    const record = this.members.get(uid)
    if (record !== undefined && record.state < DOWN) this.change({ ...record, state: DOWN, opinion: ALIVE }, nowMs)
  }

  /** This node is down. Tells some members, so that they need not find out. */
  stopSelf(reason: SelfDownReason, nowMs: number): void {
    this.#downReason ??= reason
    this.end(this.uid, nowMs)
    for (const uid of this.detector.order.some(bitLength(this.members.counts.all))) this.effects.send('news', uid)
  }

  /** Removes members that have been down for long. */
  passRemovals(nowMs: number): void {
    for (const [uid, downMs] of this.#downMs) {
      if (downMs + this.settings.removeAfterMs > nowMs) return
      this.change({ ...this.members.get(uid)!, state: REMOVED }, nowMs)
    }
  }

  /** This node was stalled for `lateMs`: messages that came meanwhile are still unread. */
  stalled(lateMs: number, nowMs: number): void {
    const { probePeriodMs, stableAfterMs } = this.settings
    this.detector.stalled(lateMs, nowMs)
    this.#unsureUntilMs = nowMs + probePeriodMs
    this.#stableSinceMs = Math.max(this.#stableSinceMs + lateMs, nowMs + probePeriodMs - stableAfterMs)
  }

  // Reports of other nodes

  /**
   * Another node sent this record.
   *
   * @param isRumour whether to spread it further. Records of a comparison are not: other nodes compare their lists, too
   */
  learn(theirs: MemberRecord, isRumour: boolean, nowMs: number): void {
    const { uid } = theirs.info
    const ours = this.members.get(uid)
    if (ours === undefined) return void this.#add(theirs, isRumour, nowMs)
    if (isSameRecord(ours, theirs)) return
    if (ours.state >= DOWN && theirs.state < DOWN) {
      // The sender does not know yet that it is down.
      this.effects.rumours.add(uid)
      return
    }
    if (uid === this.uid) return void this.#learnOfSelf(theirs, nowMs)
    this.change(merge(ours, theirs), nowMs, isRumour || theirs.opinion !== ALIVE || theirs.state >= DOWN)
  }

  #learnOfSelf(theirs: MemberRecord, nowMs: number): void {
    const { own } = this
    // Also when the decision is not confirmed by all: others may already rely on it.
    if (theirs.state >= CONDEMNED) return void this.stopSelf('declared-down', nowMs)
    const { state, upNumber } = merge(own, { ...theirs, state: Math.min(theirs.state, UP) })
    const isAccused = theirs.opinion !== ALIVE && theirs.incarnation >= own.incarnation
    if (isAccused) this.detector.accused()
    // This node has contradicted already, and the sender has not heard it.
    else if (theirs.opinion !== ALIVE) this.effects.rumours.add(this.uid)
    const incarnation = isAccused ? theirs.incarnation + 1 : own.incarnation
    this.change({ ...own, state, upNumber, incarnation }, nowMs)
  }

  #add(record: MemberRecord, isRumour: boolean, nowMs: number): void {
    const { uid } = record.info
    this.members.put(record)
    if (record.state === REMOVED) return
    if (isRumour) this.effects.rumours.add(uid)
    if (record.state < DOWN) this.effects.emit('member-joined', record)
    this.#follow({ ...record, state: JOINING, upNumber: 0, opinion: ALIVE }, record, nowMs)
    if (this.members.get(uid)!.state < DOWN) this.detector.order.add(uid)
  }

  // Changes, and what follows from them

  change(record: MemberRecord, nowMs: number, isRumour = true): void {
    const { uid } = record.info
    const before = this.members.get(uid)!
    if (isSameRecord(before, record)) return
    this.members.put(record)
    if (isRumour) this.effects.rumours.add(uid)
    // A waiting rumour would spread the older record.
    else this.effects.rumours.delete(uid)
    this.#follow(before, record, nowMs)
  }

  #follow(before: MemberRecord, after: MemberRecord, nowMs: number): void {
    const { state, opinion } = after
    if (before.state < UP && (state === UP || state === LEAVING)) this.effects.emit('member-up', after)
    if (before.state < LEAVING && state === LEAVING) this.effects.emit('member-leaving', after)
    if (before.state < DOWN && state >= DOWN) this.#isDown(after, nowMs)
    if (before.state !== REMOVED && state === REMOVED) {
      this.#downMs.delete(after.info.uid)
      this.#heardMs.delete(after.info.uid)
      this.effects.emit('member-removed', after)
    }
    if (state < DOWN && before.opinion !== opinion) this.#opinionChanged(after, nowMs)
    const hasReachChanged = state < DOWN && (before.opinion === UNREACHABLE) !== (opinion === UNREACHABLE)
    // A condemned member still counts until all have confirmed that it is down.
    const hasStateChanged = before.state !== state && state !== CONDEMNED
    if (hasStateChanged || hasReachChanged || isNominated(before) !== isNominated(after)) {
      this.#stableSinceMs = nowMs
      this.#changedMs = nowMs
      this.#version++
    }
  }

  #isDown(record: MemberRecord, nowMs: number): void {
    const { uid } = record.info
    this.detector.clear(uid)
    this.detector.order.delete(uid)
    this.#downMs.set(uid, nowMs)
    this.effects.emit('member-down', record)
  }

  #opinionChanged(record: MemberRecord, nowMs: number): void {
    const { uid } = record.info
    if (record.opinion === SUSPECT) {
      const { all } = this.members.counts
      this.detector.suspect(uid, all, nowMs)
      // The ping tells the suspect, which can contradict at once. In a large cluster rumours do that.
      if (all <= SMALL_CLUSTER && uid !== this.uid) this.effects.send('ping', uid)
      return void this.effects.emit('member-suspected', record)
    }
    this.detector.clear(uid)
    // Also for a leaving member: it may have stopped, or be on the other side of a partition, where it counts.
    this.effects.emit(record.opinion === ALIVE ? 'member-reachable' : 'member-unreachable', record)
  }
}
