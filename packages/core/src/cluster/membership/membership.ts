import type { Random } from '../../host/random.ts'
import type { Member, MemberInfo } from '../../system/members.ts'
import { Agreement } from './agreement.ts'
import { ClusterView, type SelfDownReason } from './cluster-view.ts'
import { bitLength, type MembershipEffect, Syncing } from './dissemination.ts'
import { Downing } from './downing.ts'
import { fromWire, type Gossip, PAGE_RECORDS, SIDE_STOPS, toWire, type WireRecord } from './gossip.ts'
import { ALIVE, DOWN, isNominated, JOINING, LEAVING, type MemberRecord, UNREACHABLE, UP } from './member.ts'
import { bootstrapSize, type MembershipSettings } from './options.ts'
import { majorityOf, mayHoldData, OwnStake, type Quorum, type Stake, stakeOf } from './stake.ts'
import { Votes } from './votes.ts'

/**
 * The membership of a cluster as one node sees it. A pure state machine: time is an argument, random numbers are injected,
 * and each input returns its effects.
 *
 * | decision | place |
 * | --- | --- |
 * | a member is suspected or unreachable | {@link FailureDetector} |
 * | a side of a partition continues, and the other members are down | {@link Downing} |
 * | a member is down because it said goodbye or was replaced | {@link ended} |
 * | this node itself is down | the calls of {@link ClusterView.stopSelf}, each with a {@link SelfDownReason} |
 * | a joining member is up; a new cluster begins | {@link Promotion} |
 * | a restarted member is up at once; which votes count | {@link Votes} |
 *
 * Unreachable members are probed like all others, so a partition can heal.
 */
export class Membership {
  readonly #view: ClusterView
  readonly #votes: Votes
  readonly #stake: OwnStake
  readonly #downing: Downing
  readonly #promotion: Promotion
  readonly #syncing: Syncing
  /** When the last input came. */
  #lastMs: number
  /** This node is about to stop. */
  #isLeaving = false

  /**
   * @param isAlone whether there are no other nodes to wait for
   * @param quorum set if this node rejoins: see {@link quorumToRejoin}
   */
  constructor(
    self: MemberInfo,
    settings: MembershipSettings,
    random: Random,
    nowMs: number,
    isAlone: boolean,
    quorum: Quorum | null = null,
  ) {
    this.#view = new ClusterView(self, settings, random, nowMs)
    this.#votes = new Votes(this.#view)
    this.#stake = new OwnStake(this.#view)
    this.#downing = new Downing(this.#view, this.#votes, nowMs)
    this.#promotion = new Promotion(this.#view, this.#votes, isAlone ? nowMs : nowMs + settings.aloneAfterMs, quorum)
    this.#syncing = new Syncing(this.#view, random, nowMs)
    this.#lastMs = nowMs
  }

  /** This node as a member. */
  get self(): Member {
    return this.#view.members.member(this.#view.uid)!
  }

  /** All members except the removed, the oldest first. */
  get members(): readonly Member[] {
    return this.#view.members.members()
  }

  /** Undefined for a node that is not known, or was removed. */
  member(uid: string): Member | undefined {
    return this.#view.members.member(uid)
  }

  /** The uids of the members that have declared this stake. */
  withStake(stake: Stake): ReadonlySet<string> {
    const records = this.#view.members.listed().filter((record) => stakeOf(record) === stake)
    return new Set(records.map(({ info }) => info.uid))
  }

  /** Whether this node is down. Then it ignores all inputs. */
  get isOver(): boolean {
    return this.#view.isOver
  }

  /** Why this node is down; null while it is not. */
  get downReason(): SelfDownReason | null {
    return this.#view.downReason
  }

  /** The condition under which this node may create a cluster after it is down. Its old cluster may run on the other side. */
  get quorumToRejoin(): Quorum {
    const { quorum } = this.#promotion
    return quorum !== null && this.#view.own.upNumber === 0
      ? quorum
      : majorityOf(this.#voters, this.#view.settings.minMembers)
  }

  /** Whether most of the members that hold data are on this side. */
  get isWithData(): boolean {
    const holders = this.#voters.filter(mayHoldData)
    return 2 * holders.filter(({ opinion }) => opinion === UNREACHABLE).length < holders.length
  }

  get #voters(): readonly MemberRecord[] {
    const { members } = this.#view
    return [...members.electorate(), ...members.vacant()]
  }

  /** Whether the membership decides when `uid` is down: it is a member, and neither it nor this node is down. */
  judges(uid: string): boolean {
    const record = this.#view.members.get(uid)
    return record !== undefined && record.state < DOWN && !this.isOver
  }

  /** Whether `uid` is or was a member. Only the last 10,000 removed members are remembered. */
  knows(uid: string): boolean {
    return this.#view.members.get(uid) !== undefined
  }

  /** A number that two nodes share when they know the same. */
  get digest(): number {
    return this.#view.members.digest
  }

  /** When {@link tick} is to be called. */
  get nextMs(): number {
    if (this.isOver) return Number.POSITIVE_INFINITY
    return Math.min(
      this.#syncing.nextMs,
      this.#view.detector.nextMs,
      this.#view.nextMs,
      this.#downing.nextMs,
      this.#promotion.nextMs,
      this.#stake.nextMs,
      // Also when nothing is due: a late tick shows that this node was stalled.
      this.#lastMs + this.#view.settings.probeTimeoutMs,
    )
  }

  // Inputs

  /** Time has passed. */
  tick(nowMs: number): MembershipEffect[] {
    return this.#turn(nowMs, () => {})
  }

  /**
   * A message of another member. It counts before timeouts do: it may have waited while this node was stalled.
   *
   * @param postpone returns true for a record that the caller gives to {@link learn} later
   */
  receive(gossip: Gossip, nowMs: number, postpone?: (record: MemberRecord) => boolean): MembershipEffect[] {
    return this.#turn(nowMs, () => {
      const { members, effects, detector } = this.#view
      detector.heard(nowMs)
      this.#hear(gossip.from, nowMs)
      // Before the next check: another member may already have said that the sender is down.
      if (gossip.kind === 'news' && gossip.about === SIDE_STOPS) this.#downing.sideStops()
      const sender = members.get(gossip.from)
      if (sender !== undefined && sender.state >= DOWN) {
        return effects.send('news', gossip.from, 0, '', [toWire(sender)])
      }
      for (const wire of gossip.records) {
        const record = fromWire(wire)
        if (record === null || this.#isHearsay(record, gossip.from) || postpone?.(record) === true) continue
        this.#view.learn(record, gossip.kind !== 'page', nowMs)
      }
      this.#answer(gossip, nowMs)
    })
  }

  /** A record that was postponed in {@link receive}. */
  learn(record: MemberRecord, nowMs: number): MembershipEffect[] {
    return this.#turn(nowMs, () => this.#view.learn(record, true, nowMs))
  }

  /**
   * Nodes that rejoin one after the other would keep telling each other of members that are long gone, and none of them would be
   * admitted. So such a node learns of an unreachable member only from a node that is up.
   */
  #isHearsay({ info, opinion }: MemberRecord, from: string): boolean {
    const { members, own } = this.#view
    if (this.#promotion.quorum === null || own.upNumber > 0 || opinion !== UNREACHABLE) return false
    return members.get(info.uid) === undefined && (members.get(from)?.upNumber ?? 0) === 0
  }

  /** There is a connection to `uid`, for the first time or again. */
  connected(uid: string, nowMs: number): MembershipEffect[] {
    return this.#turn(nowMs, () => {
      const { members, effects, own } = this.#view
      effects.send('sync', uid, members.digest, '', [toWire(own), ...this.#recordOf(uid)])
      if ((members.get(uid)?.state ?? JOINING) === JOINING) this.#votes.tellHeard(uid, nowMs)
    })
  }

  /**
   * That run is over: it said goodbye, or another run has started at its address.
   *
   * @param saidGoodbye then it was leaving, even if this node has not heard that yet
   */
  ended(uid: string, nowMs: number, saidGoodbye = false): MembershipEffect[] {
    return this.#turn(nowMs, () => {
      if (uid === this.#view.uid) return
      // A claimant that stops without leaving was refused the lease.
      if (saidGoodbye && uid !== this.#downing.claimant) this.#view.left(uid, nowMs)
      this.#view.end(uid, nowMs)
    })
  }

  /**
   * This node gave up that run before it heard that it is a member, and can never talk to it again. If the member is up by
   * now, this node has missed that: then this node is down, as it cannot decide alone that the other one is.
   */
  givenUp(uid: string, nowMs: number): MembershipEffect[] {
    return this.#turn(nowMs, () => {
      const state = this.#view.members.get(uid)?.state ?? DOWN
      if (state > JOINING && state < DOWN) this.#view.stopSelf('gave-up-member', nowMs)
      else this.#view.end(uid, nowMs)
    })
  }

  /** `uid` refuses this node as down. So it is, unless `uid` is down itself. */
  refusedBy(uid: string, nowMs: number): MembershipEffect[] {
    return this.#turn(nowMs, () => {
      // An unknown node counts, too: it may have forgotten this one since.
      const state = this.#view.members.get(uid)?.state ?? JOINING
      if (state < DOWN) this.#view.stopSelf('refused', nowMs)
    })
  }

  /** Says whether this node may begin a cluster, where the addresses found decide that and not uids. */
  mayFound(may: boolean, nowMs: number): MembershipEffect[] {
    return this.#turn(nowMs, () => this.#promotion.mayFound(may))
  }

  /** The effect `claim` has a result: the lease was granted, or refused for as long as it was tried. */
  claimed(isGranted: boolean, nowMs: number): MembershipEffect[] {
    return this.#turn(nowMs, () => this.#downing.claimed(isGranted, nowMs))
  }

  /**
   * Another node has the lease that this node had, or may have it soon. So the other side continues.
   *
   * @param wasStalled whether this node was, so that it is on no side
   */
  lostLease(wasStalled: boolean, nowMs: number): MembershipEffect[] {
    return this.#turn(nowMs, () => {
      if (wasStalled) this.#view.stopSelf('lease-lost', nowMs)
      else this.#downing.lostLease(nowMs)
    })
  }

  /** The stake of this node has risen. */
  declare(stake: Stake, nowMs: number): MembershipEffect[] {
    return this.#turn(nowMs, () => {
      this.#stake.wanted = stake
    })
  }

  /** This node is about to stop. */
  leave(nowMs: number): MembershipEffect[] {
    return this.#turn(nowMs, () => {
      const { members, effects, detector } = this.#view
      this.#isLeaving = true
      this.#markLeaving(nowMs)
      for (const uid of detector.order.some(3 * bitLength(members.counts.all))) effects.send('news', uid)
    })
  }

  // The turn

  #turn(nowMs: number, input: () => void): MembershipEffect[] {
    if (this.isOver) return []
    const lateMs = nowMs - this.nextMs
    if (lateMs >= this.#view.settings.probeTimeoutMs) this.#view.stalled(lateMs, nowMs)
    this.#lastMs = nowMs
    input()
    if (!this.isOver) this.#pass(nowMs)
    if (this.#isLeaving) this.#markLeaving(nowMs)
    return this.#view.effects.take()
  }

  /** A member that was never up does not leave: leaving members count, and another side might not know it. */
  #markLeaving(nowMs: number): void {
    const { own } = this.#view
    if (own.state === UP) this.#view.change({ ...own, state: LEAVING }, nowMs)
  }

  /** Does what is due. */
  #pass(nowMs: number): void {
    this.#stake.pass(nowMs)
    this.#detect(nowMs)
    this.#downing.pass(nowMs)
    this.#view.passRemovals(nowMs)
    if (this.isOver) return
    this.#votes.pass(nowMs)
    this.#promotion.pass(nowMs)
    this.#syncing.pass(nowMs)
  }

  #detect(nowMs: number): void {
    const { members, effects, detector } = this.#view
    const isHelper = (uid: string): boolean => members.get(uid)?.opinion === ALIVE
    for (const step of detector.pass(nowMs, isHelper)) {
      if (step.type === 'missed') this.#view.suspect(step.uid, nowMs)
      // A helper may not know the member that it is to probe.
      else effects.send(step.type, step.to, step.number, step.about, this.#recordOf(step.about))
    }
    this.#view.passSuspects(nowMs)
  }

  /** A node that is not nominated yet is on no side, so it does not matter whom it hears. */
  #hear(uid: string, nowMs: number): void {
    if (this.#view.own.upNumber > 0) this.#view.heard(uid, nowMs)
  }

  #recordOf(uid: string): WireRecord[] {
    const record = this.#view.members.get(uid)
    return record === undefined ? [] : [toWire(record)]
  }

  #answer(gossip: Gossip, nowMs: number): void {
    const { kind, from, number, about } = gossip
    const { members, effects, detector } = this.#view
    switch (kind) {
      case 'ping':
        return void effects.send('ack', from, number)
      case 'ack': {
        const probed = detector.probed(number)
        if (probed !== null) this.#hear(probed, nowMs)
        const relay = detector.acked(number, nowMs)
        if (relay !== null) effects.send('ack', relay.to, relay.number)
        return
      }
      case 'probe':
        if (this.judges(about)) effects.send('ping', about, detector.relay(from, number, nowMs))
        return
      case 'sync':
      case 'compare':
      case 'page':
        return void this.#syncing.answer(gossip)
      case 'call':
        effects.send('present', from, members.electorateDigest)
        break
      case 'present':
        this.#promotion.answered(from, number)
        this.#downing.answered(from, number)
        this.#votes.answered(from, number)
        this.#stake.answered(from, number)
        break
      case 'heard':
        return void this.#votes.learnHeard(gossip, nowMs)
      case 'news':
        return
    }
    // The electorates of a call and its answer differ: the lists do, too.
    if (number !== members.electorateDigest) this.#syncing.disagreed(from, nowMs)
  }
}

/**
 * Decides when joining members are up. The oldest member nominates them. They are up once the whole electorate, with the
 * nominated, has confirmed that it knows the same list. So no member counts on one side of a partition without being known
 * on the other.
 */
class Promotion {
  /** A further condition for a new cluster; null unless this node rejoins. */
  readonly quorum: Quorum | null
  readonly #view: ClusterView
  readonly #votes: Votes
  readonly #agreement: Agreement
  /** Until when this node waits for others before it begins a cluster of its own. */
  readonly #aloneUntilMs: number
  /** Whether this node may begin a cluster; null where the lowest uid begins it. */
  #mayFound: boolean | null = null

  constructor(view: ClusterView, votes: Votes, aloneUntilMs: number, quorum: Quorum | null) {
    this.quorum = quorum
    this.#view = view
    this.#votes = votes
    this.#aloneUntilMs = aloneUntilMs
    this.#agreement = new Agreement(view)
  }

  /** When {@link pass} is to be called. */
  get nextMs(): number {
    if (this.#view.own.state !== JOINING) return this.#agreement.nextMs
    return Math.min(this.#agreement.nextMs, Math.max(this.#aloneUntilMs, this.#view.detector.periodStartMs))
  }

  /** `uid` knows the electorate of this digest. */
  answered(uid: string, digest: number): void {
    this.#agreement.answered(uid, digest)
  }

  /** Says whether this node may begin a cluster, where the addresses found decide that. */
  mayFound(may: boolean): void {
    this.#mayFound = may
  }

  pass(nowMs: number): void {
    const { members, uid } = this.#view
    if (!this.#isDue(nowMs)) return void this.#agreement.rest()
    const electorate = members.electorate()
    const nominated = electorate.filter(isNominated)
    const others = electorate.filter(({ info }) => info.uid !== uid)
    const reserved = this.#votes.reserved()
    if (!this.#agreement.isReached(others, [...nominated, ...reserved], nowMs)) return
    this.#agreement.rest()
    this.#votes.giveUp(reserved, nowMs)
    for (const record of nominated) this.#view.change({ ...record, state: UP }, nowMs)
  }

  /** Whether there are nominated members, and this node has to promote them. Nominates them if it may. */
  #isDue(nowMs: number): boolean {
    const { members, uid, settings } = this.#view
    const { joining, nominated, condemned, unreachableElectors } = members.counts
    // While a member is unreachable, the other side of a partition might promote other ones.
    if (joining === 0 || unreachableElectors + condemned > 0) return false
    const oldest = members.oldest()
    if (oldest !== undefined && oldest.info.uid !== uid) return false
    if (nominated > 0) return true
    const candidates = members.listed().filter(({ state, opinion }) => state === JOINING && opinion === ALIVE)
    if (candidates.length === 0) return false
    if (oldest === undefined && (!this.#isFounder(candidates, nowMs) || candidates.length < bootstrapSize(settings)))
      return false
    this.#nominate(candidates, oldest === undefined, nowMs)
    return true
  }

  /** Whether this node begins a cluster with the `candidates`. */
  #isFounder(candidates: readonly MemberRecord[], nowMs: number): boolean {
    if (this.quorum?.(candidates) === false) return false
    if (this.#mayFound !== null) return this.#mayFound
    // The seeds of a node that rejoins may all be gone.
    if (this.quorum === null && this.#view.settings.lacksSeeds?.(candidates.map(({ info }) => info.uid))) return false
    const mayHearMore = candidates.length === 1 || this.#view.settings.awaitsSeeds?.() === true
    if (mayHearMore && nowMs < this.#aloneUntilMs) return false
    return candidates.reduce((a, b) => (b.info.uid < a.info.uid ? b : a)).info.uid === this.#view.uid
  }

  #nominate(candidates: readonly MemberRecord[], isFounding: boolean, nowMs: number): void {
    const { members, uid, settings } = this.#view
    const electorate = members.electorate()
    let last = electorate.reduce((max, { upNumber }) => Math.max(max, upNumber), 0)
    // A node that begins a cluster is its first member.
    const isBefore = (a: MemberRecord, b: MemberRecord): boolean =>
      a.info.uid === uid || (b.info.uid !== uid && a.info.uid < b.info.uid)
    const order = [...candidates].sort((a, b) => (isBefore(a, b) ? -1 : 1))
    // The cluster may double each time, so n nodes are up after log n agreements.
    const max = Math.max(PAGE_RECORDS, electorate.length, isFounding ? bootstrapSize(settings) : 0)
    const nominated = order.slice(0, max)
    for (const record of nominated) this.#view.change({ ...record, upNumber: ++last }, nowMs)
    this.#votes.reserve(nominated, nowMs)
  }
}
