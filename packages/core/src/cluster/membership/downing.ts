import { CONTESTED_LIVES } from '../split-brain/lease-keeper.ts'
import type { SplitDecision } from '../split-brain/split-brain.ts'
import { Agreement } from './agreement.ts'
import type { ClusterView, SelfDownReason } from './cluster-view.ts'
import { PAGE_RECORDS, SIDE_STOPS, toWire } from './gossip.ts'
import { CONDEMNED, DOWN, isNominated, JOINING, LEAVING, type MemberRecord, UNREACHABLE, UP } from './member.ts'
import type { Votes } from './votes.ts'

/**
 * The oldest members of a side decide for it. In a small cluster each member decides; in a large one that would need
 * messages from all to all.
 */
const DECIDERS = 8

/**
 * Decides which side of a partition continues, and which members are down.
 *
 * 1. {@link #consider}: the view has not changed for `stableAfterMs`, no member is suspected, and all members of this side
 *    have answered since the beginning of that time, and once more at its end. Probes find unreachable members one after the
 *    other, so without these answers some would still count for this side.
 * 2. {@link #decide}: the split-brain strategy says which side continues. If it needs a lease, the oldest member of the side
 *    claims it.
 * 3. {@link #condemn}: on the side that continues the unreachable members are condemned. The members of the other side stop
 *    themselves ({@link #stopSide}).
 * 4. {@link #execute}: the condemned are down once this whole side has confirmed it. Otherwise members that are partitioned
 *    from this side just then could take them back.
 */
export class Downing {
  readonly #view: ClusterView
  readonly #votes: Votes
  readonly #agreement: Agreement
  readonly #succession: LeaseSuccession
  /** When {@link #consider} is to be called. */
  #nextMs: number
  /** The version of the view that was considered last. */
  #considered = -1
  /** The version of the view for which members of this side have to answer, and since when answers count. */
  #asked = -1
  #askedSinceMs = 0
  /** The version of the view for which the strategy has decided. */
  #decided = -1
  /** Whether another member of this side has stopped, because the strategy decided against the side. */
  #isOutvoted = false
  /** The member that claims the lease for this side; null without a decision that needs one. */
  #claimant: MemberRecord | null = null

  constructor(view: ClusterView, votes: Votes, nowMs: number) {
    this.#view = view
    this.#votes = votes
    this.#agreement = new Agreement(view)
    this.#succession = new LeaseSuccession(view)
    this.#nextMs = nowMs
  }

  /** When {@link pass} is to be called. */
  get nextMs(): number {
    return Math.min(this.#agreement.nextMs, this.#mayDecide ? this.#nextMs : Number.POSITIVE_INFINITY)
  }

  // Inputs

  /** `uid` knows the electorate of this digest. */
  answered(uid: string, digest: number): void {
    this.#agreement.answered(uid, digest)
  }

  /** Uid of the member that claims the lease for this side; null without one. */
  get claimant(): string | null {
    return this.#claimant?.info.uid ?? null
  }

  /** The claim of this node was granted, or was refused for as long as it tried. */
  claimed(isGranted: boolean, nowMs: number): void {
    const isOpen = this.#decided === this.#view.version || this.#succession.isUnderWay
    if (this.claimant !== this.#view.uid || !isOpen) return
    const electorate = this.#view.members.electorate()
    if (isGranted) {
      this.#succession.taken(nowMs)
      this.#condemn(electorate, nowMs)
    } else this.#stopSide(electorate, 'lease-refused', nowMs)
    this.#claimant = null
  }

  /** This node had the lease for its side, and cannot keep it. */
  lostLease(nowMs: number): void {
    this.#stopSide(this.#view.members.electorate(), 'lease-lost', nowMs)
  }

  /** Another member has decided that this side stops. */
  sideStops(): void {
    this.#isOutvoted = true
  }

  pass(nowMs: number): void {
    const view = this.#view
    this.#followVerdict(nowMs)
    if (view.isOver) return
    this.#followClaim(nowMs)
    if (view.isOver) return
    this.#succeed(nowMs)
    if (this.#mayDecide && (this.#nextMs <= nowMs || this.#considered !== view.version)) this.#consider(nowMs)
    if (!view.isOver) this.#execute(nowMs)
  }

  // When to decide

  /** While a member is suspected, its side is not known. */
  get #mayDecide(): boolean {
    return this.#decided !== this.#view.version && this.#isSplit && this.#view.detector.suspectCount === 0
  }

  get #isSplit(): boolean {
    const { unreachable, condemned } = this.#view.members.counts
    return unreachable + condemned > 0
  }

  /** Whether this node is joining and not nominated: it does not count for any side. */
  get #isNewcomer(): boolean {
    const { state, upNumber } = this.#view.own
    return state === JOINING && upNumber === 0
  }

  #consider(nowMs: number): void {
    const { uid, members, effects, settings, stableSinceMs, version } = this.#view
    const { probePeriodMs, stableAfterMs } = settings
    // A newcomer decides about itself only, after those who decide for all.
    const dueMs = stableSinceMs + stableAfterMs * (this.#isNewcomer ? 2 : 1)
    this.#nextMs = nowMs + probePeriodMs
    this.#considered = version
    const electorate = members.electorate()
    const side = sideOf(electorate)
    if (side.findIndex(({ info }) => info.uid === uid) >= DECIDERS) return
    if (dueMs > nowMs) {
      this.#nextMs = Math.min(this.#nextMs, dueMs)
      // Perhaps only this node has missed their answer to the suspicion.
      for (const { info } of members.unreachable()) effects.send('ping', info.uid)
      for (const { info } of side) {
        if (info.uid === uid || this.#view.isHeardSince(info.uid)) continue
        effects.send('ping', info.uid)
        // It may know of a nominated member that it is up.
        if (members.counts.nominated > 0) effects.send('sync', info.uid, members.digest)
      }
      return
    }
    if (this.#isNewcomer) {
      this.#decided = version
      // Members that could admit it may be gone, so it has to start again.
      if (electorate.some(isUnreachable)) this.#view.stopSelf('not-admitted', nowMs)
      return
    }
    if (this.#asked !== version) {
      this.#asked = version
      // Older messages say nothing about a partition that has just begun.
      this.#askedSinceMs = nowMs - 2 * probePeriodMs
    }
    const silent = side.filter(({ info }) => info.uid !== uid && this.#view.heardMs(info.uid) <= this.#askedSinceMs)
    if (silent.length === 0) this.#decide(electorate, nowMs)
    else for (const { info } of silent) effects.send('ping', info.uid)
  }

  // Which side continues

  /** Follows the first member of this side that stops, without another wait for a stable view. */
  #followVerdict(nowMs: number): void {
    if (!this.#isOutvoted) return
    if (!this.#isSplit) this.#isOutvoted = false
    else if (!this.#isNewcomer) {
      const electorate = this.#view.members.electorate()
      if (this.#decisions(electorate).some(isStop)) this.#stopSide(electorate, 'partition', nowMs)
    }
  }

  #decide(electorate: readonly MemberRecord[], nowMs: number): void {
    this.#decided = this.#view.version
    const decisions = this.#decisions(electorate)
    if (decisions.every((decision) => decision === CONTINUE)) return void this.#condemn(electorate, nowMs)
    if (decisions.some(isStop)) return void this.#stopSide(electorate, 'partition', nowMs)
    this.#claim(electorate)
  }

  /**
   * Decisions for each case that this side cannot exclude: the nominated may be up or not on the other side, and the
   * condemned down or not. This side continues only if it may in all cases.
   */
  #decisions(electorate: readonly MemberRecord[]): readonly SplitDecision[] {
    let cases: (readonly MemberRecord[])[] = [electorate]
    // All of a kind at once is enough: each of them changes the counts of a strategy in the same direction.
    for (const isOfKind of KINDS_IN_DOUBT) {
      if (!electorate.some(isOfKind)) continue
      const without = cases.map((counted) => counted.filter((record) => !isOfKind(record)))
      cases = [...cases, ...without]
    }
    return cases.map((counted) => this.#votes.decide(counted))
  }

  // Decisions

  #condemn(electorate: readonly MemberRecord[], nowMs: number): void {
    for (const record of electorate) {
      if (isUnreachable(record)) this.#view.change({ ...record, state: CONDEMNED }, nowMs)
    }
  }

  /** Condemned and unreachable members are down once this side has confirmed it, and nothing has changed since the decision. */
  #execute(nowMs: number): void {
    const { members, uid, version } = this.#view
    if (this.#decided !== version || !this.#isSplit || this.#isNewcomer || this.#claimant !== null)
      return void this.#agreement.rest()
    const electorate = members.electorate()
    const condemned = electorate.filter(({ state }) => state === CONDEMNED)
    const others = sideOf(electorate).filter(({ info }) => info.uid !== uid)
    if (condemned.length > 0 && !this.#agreement.isReached(others, condemned, nowMs)) return
    this.#agreement.rest()
    const over = [...condemned, ...members.unreachable().filter(({ state }) => state !== CONDEMNED)]
    for (const record of over) this.#view.change({ ...record, state: DOWN, opinion: UNREACHABLE }, nowMs)
    this.#votes.giveUp(members.vacant(), nowMs)
  }

  /**
   * This side stops. Members that decide themselves hear that this one has, and do so as soon as their views agree. The others
   * are told to stop; so are all if only this node knows the reason, because it had or claimed the lease.
   */
  #stopSide(electorate: readonly MemberRecord[], reason: SelfDownReason, nowMs: number): void {
    const { uid, own, effects, members } = this.#view
    const side = electorate.filter((record) => !isUnreachable(record))
    const isForEach = reason === 'partition' && side.length <= DECIDERS
    for (const record of side) {
      const over = isForEach ? own : record
      const missed = isForEach ? members.unreachable().slice(0, PAGE_RECORDS - 1) : []
      const records = [{ ...over, state: DOWN }, ...missed].map(toWire)
      if (record.info.uid !== uid) effects.send('news', record.info.uid, 0, isForEach ? SIDE_STOPS : '', records)
    }
    this.#view.stopSelf(reason, nowMs)
  }

  // The lease

  /** One member claims the lease for its side. The others do what follows from its result. */
  #claim(electorate: readonly MemberRecord[]): void {
    const side = sideOf(electorate)
    this.#claimant = side.find(({ state }) => state === UP) ?? side[0] ?? null
    if (this.claimant === this.#view.uid) this.#view.effects.claim()
  }

  /** Ends a claim when the view has changed: the decision that needed it is void. */
  #followClaim(nowMs: number): void {
    const claimant = this.#claimant
    const { members, effects, uid, version } = this.#view
    if (claimant === null || this.#decided === version) return
    if (this.#succession.isUnderWay) {
      // Changes on this side do not matter. If each one began the claim again, it would never be refused.
      this.#decided = version
      return
    }
    this.#claimant = null
    if (claimant.info.uid === uid) return void effects.unclaim()
    // A claimant that is down was refused, and its whole side with it. One that was leaving is down for another reason.
    const state = members.get(claimant.info.uid)?.state ?? DOWN
    if (claimant.state < LEAVING && state >= DOWN) this.#view.stopSelf('lease-refused', nowMs)
  }

  /** The owner of the lease has ended, and this node has to take it. */
  #succeed(nowMs: number): void {
    const side = (): readonly MemberRecord[] => sideOf(this.#view.members.electorate())
    const next = this.#succession.next(side, this.#claimant !== null, nowMs)
    if (next === null) return
    this.#decided = this.#view.version
    this.#claimant = next
    this.#view.effects.claim()
  }
}

const CONTINUE: SplitDecision = 'down-unreachable'

function isStop(decision: SplitDecision): boolean {
  return decision !== CONTINUE && decision !== 'take-lease'
}

const KINDS_IN_DOUBT: readonly ((record: MemberRecord) => boolean)[] = [
  (record) => isNominated(record) && isUnreachable(record),
  (record) => isNominated(record) && !isUnreachable(record),
  (record) => record.state === CONDEMNED && isUnreachable(record),
  (record) => record.state === CONDEMNED && !isUnreachable(record),
]

function isUnreachable({ opinion }: MemberRecord): boolean {
  return opinion === UNREACHABLE
}

/** The members that decide with this node. The condemned do not. */
function sideOf(electorate: readonly MemberRecord[]): readonly MemberRecord[] {
  return electorate.filter((record) => !isUnreachable(record) && record.state !== CONDEMNED)
}

/**
 * The owner of the lease on this side, as long as another side may still want it. When the owner ends, the next oldest member
 * has to take the lease or stop its side. Otherwise the other side could take it, and both would continue.
 */
class LeaseSuccession {
  readonly #view: ClusterView
  /** How long another side may want the lease; 0 for a strategy without one. */
  readonly #contestedMs: number
  #owner = ''
  /** False while this node still tries to take it. */
  #isTaken = true
  /** Until when another side may want it. */
  #untilMs = Number.NEGATIVE_INFINITY

  constructor(view: ClusterView) {
    this.#view = view
    this.#contestedMs = CONTESTED_LIVES * (view.settings.splitBrain.lease?.ttlMs ?? 0)
  }

  /** Whether this node tries to take the lease after its owner, and all members are reachable. */
  get isUnderWay(): boolean {
    return !this.#isTaken && this.#isWhole
  }

  /** This node has the lease. */
  taken(nowMs: number): void {
    this.#begin(this.#view.uid, true, nowMs)
  }

  /**
   * @param side its members, the oldest first
   * @param isClaimed whether a member claims the lease already
   * @returns the record of this node if it has to take the lease now, else null
   */
  next(side: () => readonly MemberRecord[], isClaimed: boolean, nowMs: number): MemberRecord | null {
    if (this.#contestedMs === 0) return null
    // Each member of this side hears of the condemned before any is down, also one that has not decided itself.
    const isSplit = this.#view.members.counts.condemned > 0
    if (!isSplit && (isClaimed || !this.#isWhole || !this.#isOwnerMissing(nowMs))) return null
    const oldest = side().find(({ state }) => state === UP)
    if (oldest === undefined) return null
    const isNext = !isSplit && oldest.info.uid === this.#view.uid
    this.#begin(oldest.info.uid, !isNext, nowMs)
    return isNext ? oldest : null
  }

  get #isWhole(): boolean {
    const { unreachable, condemned } = this.#view.members.counts
    return unreachable + condemned === 0
  }

  #isOwnerMissing(nowMs: number): boolean {
    const isThere = (this.#view.members.get(this.#owner)?.state ?? DOWN) < DOWN
    return nowMs < this.#untilMs && !(this.#isTaken && isThere)
  }

  #begin(owner: string, isTaken: boolean, nowMs: number): void {
    this.#owner = owner
    this.#isTaken = isTaken
    this.#untilMs = nowMs + this.#contestedMs
  }
}
