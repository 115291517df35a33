import type { Member } from '../../system/members.ts'
import type { SplitDecision } from '../split-brain/split-brain.ts'
import { Agreement } from './agreement.ts'
import type { ClusterView } from './cluster-view.ts'
import { SMALL_CLUSTER } from './failure-detector.ts'
import { type Gossip, PAGE_RECORDS, toWire } from './gossip.ts'
import {
  ALIVE,
  CONDEMNED,
  isNominated,
  JOINING,
  type MemberRecord,
  memberOf,
  SUSPECT,
  UNREACHABLE,
  UP,
} from './member.ts'
import { workersAmong } from './stake.ts'

/**
 * Counts votes, and keeps their number while members are restarted.
 *
 * The members last agreed upon have one vote each. If the vote of a restarted member were gone until all have agreed on its
 * new run, one lost member could be half of the rest. So three rules hold:
 *
 * 1. A member that ends by itself leaves its vote vacant. A vacant vote counts against each side.
 * 2. A new run at the same address gets the vacant vote at once. That needs no agreement: the number of votes stays the
 *    same, and a process is on one side only. Other new nodes add votes, so they wait for {@link Promotion}.
 * 3. A vacant vote is given up by agreement only: of all members, or of the side that continues.
 *
 * A new run does not know what the last one has confirmed. So it gets the vote only if a member of this side has heard the last
 * run less than `stableAfterMs` ago: too lately for it to have decided against this side. Rule 3 waits until that time is over.
 *
 * Akka does without the first two rules: there a restarted node joins as a new member once the old one is down. Raft keeps
 * the vote of a restarted member, too, and needs a disk for what it has promised.
 *
 * @see Ongaro & Ousterhout 2014, "In Search of an Understandable Consensus Algorithm", §5.2 and §6
 */
export class Votes {
  readonly #view: ClusterView
  readonly #agreement: Agreement

  constructor(view: ClusterView) {
    this.#view = view
    this.#agreement = new Agreement(view)
  }

  /** `uid` knows the electorate of this digest. */
  answered(uid: string, digest: number): void {
    this.#agreement.answered(uid, digest)
  }

  /**
   * Tells a new node when this one has heard the members, so that it can grant votes, too. In a large cluster enough others can.
   */
  tellHeard(uid: string, nowMs: number): void {
    const { members, effects, own } = this.#view
    if (own.upNumber === 0 || members.counts.all > SMALL_CLUSTER) return
    const others = [...members.electorate(), ...members.vacant()].filter((record) => this.#isHeard(record, nowMs))
    const told = [own, ...others].slice(0, PAGE_RECORDS)
    const ages = told.map((record) => (record === own ? 0 : Math.ceil(nowMs - this.#view.heardMs(record.info.uid))))
    effects.send('heard', uid, 0, ages.join(' '), told.map(toWire))
  }

  /** Another node has heard these members so many ms ago. */
  learnHeard({ about, records }: Gossip, nowMs: number): void {
    for (const [i, text] of about.split(' ').entries()) {
      const age = Number(text)
      const uid = records[i]?.[0]
      if (uid !== undefined && age >= 0) this.#view.heard(uid, nowMs - age)
    }
  }

  /**
   * The decision of the split-brain strategy if these members count.
   *
   * @param returning members that have ended, and count as reachable
   */
  decide(counted: readonly MemberRecord[], returning: readonly MemberRecord[] = []): SplitDecision {
    const isAway = ({ opinion }: MemberRecord): boolean => opinion === UNREACHABLE
    const unreachable = counted.filter(isAway)
    if (unreachable.length === 0) return 'down-unreachable'
    const taken = new Set([...counted, ...returning].map(({ info }) => info.address))
    const vacant = this.#vacant().filter(({ info }) => !taken.has(info.address))
    return this.#view.settings.splitBrain.decide({
      self: memberOf(this.#view.own),
      reachable: [...counted.filter((record) => !isAway(record)).map(asCounted), ...returning.map(asReturned)],
      unreachable: [...unreachable.map(asCounted), ...vacant.map(asVacant)],
      workers: workersAmong([...counted, ...returning, ...vacant]),
    })
  }

  /**
   * Nodes at new addresses get vacant votes too, the oldest first, once all members have agreed that they are up. So the number
   * of votes stays the same where restarted nodes have new addresses. Until then no new run gets a reserved vote.
   */
  reserve(nominated: readonly MemberRecord[], nowMs: number): void {
    const vacant = new Map(this.#vacant().map((record) => [record.info.address, record]))
    const count = nominated.filter(({ info }) => !vacant.delete(info.address)).length
    const free = [...vacant.values()].filter(({ opinion }) => opinion === ALIVE)
    for (const record of free.slice(0, count)) this.#view.change({ ...record, opinion: SUSPECT }, nowMs)
  }

  /** See {@link reserve}. */
  reserved(): readonly MemberRecord[] {
    return this.#view.members.vacant().filter(({ opinion }) => opinion === SUSPECT)
  }

  /** This side continues without these vacant votes. */
  giveUp(vacant: readonly MemberRecord[], nowMs: number): void {
    for (const record of vacant) this.#view.change({ ...record, opinion: UNREACHABLE }, nowMs)
  }

  pass(nowMs: number): void {
    const { members, uid } = this.#view
    const { joining, unreachable, condemned } = members.counts
    const isWhole = unreachable + condemned === 0
    if (joining > 0) this.#grant(nowMs)
    const expired = isWhole && members.oldest()?.info.uid === uid ? this.#expired(nowMs) : []
    if (expired.length === 0) return void this.#agreement.rest()
    const others = members.electorate().filter(({ info }) => info.uid !== uid)
    if (!this.#agreement.isReached(others, [], nowMs)) return
    this.#agreement.rest()
    this.giveUp(expired, nowMs)
  }

  /** One vacant vote for each address: that of the run heard last. */
  #vacant(): readonly MemberRecord[] {
    const last = new Map<string, MemberRecord>()
    for (const record of this.#view.members.vacant()) {
      const { address } = record.info
      const other = last.get(address)
      if (other === undefined || this.#view.heardMs(other.info.uid) < this.#view.heardMs(record.info.uid))
        last.set(address, record)
    }
    return [...last.values()]
  }

  /** Vacant votes that no new run can get any more. */
  #expired(nowMs: number): readonly MemberRecord[] {
    const { members, settings } = this.#view
    const untilMs = nowMs - settings.stableAfterMs - settings.probePeriodMs
    return members.vacant().filter(({ info }) => this.#view.downMs(info.uid) <= untilMs)
  }

  /** Whether it was heard too lately to have decided against this side. */
  #isHeard({ info }: MemberRecord, nowMs: number): boolean {
    return nowMs - this.#view.heardMs(info.uid) < this.#view.settings.stableAfterMs
  }

  /** New runs of members are up, and have their votes. */
  #grant(nowMs: number): void {
    const { members } = this.#view
    const vacant = this.#vacant().filter((record) => record.opinion === ALIVE && this.#isHeard(record, nowMs))
    if (vacant.length === 0) return
    const electorate = members.electorate()
    const taken = new Set(electorate.filter(({ state }) => state >= UP).map(({ info }) => info.address))
    const free = new Map(
      vacant.filter(({ info }) => !taken.has(info.address)).map((record) => [record.info.address, record]),
    )
    const joining = members.listed().filter(({ state, opinion }) => state === JOINING && opinion !== UNREACHABLE)
    const runs = joining.filter(({ info }) => free.delete(info.address))
    if (runs.length === 0) return
    // On a side that stops in any case, new runs would put that off.
    const decision = this.decide(
      electorate.filter(({ state }) => state >= UP),
      [...free.values(), ...runs],
    )
    if (decision !== 'down-unreachable' && decision !== 'take-lease') return
    let last = members.listed().reduce((max, { upNumber }) => Math.max(max, upNumber), 0)
    for (const record of runs) this.#view.change({ ...record, state: UP, upNumber: record.upNumber || ++last }, nowMs)
  }
}

/** A member as strategies see it: one in doubt as if it were up. */
function asCounted(record: MemberRecord): Member {
  return memberOf(isNominated(record) || record.state === CONDEMNED ? { ...record, state: UP } : record)
}

/** A vacant vote as strategies see it: of the youngest member, since the next run will be that. */
function asVacant(record: MemberRecord): Member {
  return memberOf({ ...record, upNumber: Number.MAX_SAFE_INTEGER })
}

function asReturned(record: MemberRecord): Member {
  return memberOf({ ...record, state: UP, opinion: ALIVE, upNumber: Number.MAX_SAFE_INTEGER })
}
