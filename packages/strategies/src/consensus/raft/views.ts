import type { Context } from '@troupe/core'
import { is, requireOptions } from '@troupe/core/internal/kernel'
import { patiently, tellAhead } from '@troupe/core/internal/network'
import { logRetry } from '@troupe/core/internal/operations'
import { type Configuration, committedBy, type QuorumSizes } from './core/configuration.ts'
import type { RaftCore } from './core/raft-core.ts'
import type { EntryId } from './core/raft-log.ts'
import type { Inner } from './group.ts'
import type { Peers } from './peers.ts'
import type { RaftStatus } from './status.ts'
import { isStalled } from './writes.ts'

/** The leader and the voters of a group, as its arbiter knows them. Plain data that is replaced as a whole. */
export interface GroupView {
  /** Grows by one with each change. */
  readonly version: number
  /** The last term that was given to a leader. */
  readonly term: number
  /** Null before the first one. */
  readonly leader: string | null
  /** Every committed entry is on at least `writes` of them. */
  readonly voters: readonly string[]
  readonly writes: number
  /** The term of the leader that has changed the voters last. Enough of them have an entry of it. */
  readonly since: number
  /** The members that the group is to have. Some may still lack entries, or be down, and are no voters then. */
  readonly wanted: readonly string[]
}

/** Keeps the views of groups, outside of them: another Raft group, for example. Calls may reject, and are then repeated. */
export interface ViewStore {
  /** @returns null before the first view */
  read(): Promise<GroupView | null>
  /** Stores a view if its `version` follows that of the present one, or is 1 for the first. @returns the valid view */
  replace(view: GroupView): Promise<GroupView>
}

/**
 * Lets a group work without a majority of its members. It then depends on the arbiter whenever the leader or the voters change,
 * and on nobody else.
 */
export interface ArbiterOptions {
  readonly views: ViewStore
  /**
   * The number of other members that must have an entry before it is committed. `all`: all voters; one that does not answer is no
   * voter for long. 0: a new leader may lack committed entries. A member that has them then fails, and has to be replaced.
   */
  readonly acks: number | 'all'
}

/** @returns what is wrong, or null */
export function isArbiter(value: unknown): string | null {
  try {
    const isAcks = (acks: unknown): string | null => (acks === 'all' ? null : is.integer(0)(acks))
    requireOptions('arbiter', value as ArbiterOptions, { views: is.object, acks: isAcks })
    return null
  } catch {
    return '{ views, acks }, where acks is a number of members or "all"'
  }
}

/** How the leader has found a member at its last check. */
interface Checked {
  readonly isSilent: boolean
  readonly isCurrent: boolean
}

/** Far longer than an answer takes on a fast link. */
const POLL_MS = 200
/** A voter without a leader asks the arbiter again after this time. */
const RETRY_MS = 100
/** Others can only wait for a leader. */
const IDLE_MS = 1_000
/** So often a member waits for others before it stands for election. After that they probably cannot be reached. */
const PATIENCE = 5

/**
 * The part of a member that finds leaders and voters with the help of an arbiter.
 *
 * - A member that misses its leader asks the others how far they are. The most recent one gets a new term from the arbiter, and
 *   asks for the votes of the last voters. The arbiter gives each term away once.
 * - The leader watches all members. It drops voters that are silent, and adds members that have caught up. Until the arbiter has
 *   confirmed that, commits need enough of the old voters and of the new ones.
 *
 * So a committed entry is always on `writes` of the confirmed voters, and `voters - writes + 1` votes find it.
 *
 * @see Lamport, Malkhi & Zhou 2009, "Vertical Paxos and Primary-Backup Replication"
 * @see Lin, Yang, Zhang & Zhou 2008, "PacificA: Replication in Log-Based Distributed Storage Systems"
 */
export class Views {
  readonly #ctx: Context<Inner>
  readonly #core: RaftCore
  readonly #peers: Peers
  readonly #arbiter: ArbiterOptions
  readonly #checkMs: number
  readonly #wake: () => void
  /** Valid before the arbiter has one. Null for a member that joined later. */
  readonly #first: GroupView | null
  /** The last view that is known here. */
  #view: GroupView | null = null
  /** Whether the leader counts this member among the voters. */
  #isVoter = false
  /** The members that are wanted by the last request; null if that is in the view. */
  #wanted: readonly string[] | null = null
  /** The view that this leader wants to have confirmed. Until then commits follow the rules of both. */
  #next: GroupView | null = null
  /** Whether the arbiter may have confirmed it already. It must not change then. */
  #isSent = false
  #isBusy = false
  #restUntilMs = 0
  /** How often this member has waited for others. */
  #deferred = 0
  #members = new Map<string, Checked>()
  /** Members that have the present view. */
  #told = new Set<string>()
  /** When the leader has checked the members last, and what was so then. */
  #last = { atMs: 0, round: 0, commit: 0 }
  /** An entry by which the leader times the storages: when it was appended, and how long the own one took; Infinity until it is done. */
  #timed = { index: 0, sinceMs: 0, ownMs: Infinity }
  /** A member without this entry has a stalled storage. */
  #overdue = 0

  /** @param founders the first voters @param checkMs a member that does not answer for this time is silent */
  constructor(
    ctx: Context<Inner>,
    core: RaftCore,
    peers: Peers,
    arbiter: ArbiterOptions,
    founders: readonly string[],
    checkMs: number,
    wake: () => void,
  ) {
    this.#ctx = ctx
    this.#core = core
    this.#peers = peers
    this.#arbiter = arbiter
    this.#checkMs = checkMs
    this.#wake = wake
    const writes = this.#writesFor(founders.length, founders.length)
    const first = { version: 0, term: 1, leader: null, since: 1, voters: founders, writes, wanted: founders }
    this.#first = founders.length === 0 ? null : first
  }

  get waitsForAll(): boolean {
    return this.#arbiter.acks === 'all'
  }

  /** Call it after each turn. */
  look(nowMs: number): void {
    const { role, leader } = this.#core
    if (leader === null) this.#isVoter = false
    else this.#deferred = 0
    if (this.#isBusy) return
    if (role === 'leader') this.#tend(nowMs)
    else if (role === 'follower' && leader === null && nowMs >= this.#restUntilMs) this.#run(() => this.#stand())
  }

  /** Whether the state here is recent: the leader was heard a moment ago, and counts on this member. */
  isRecent(nowMs: number): boolean {
    return this.#core.role === 'leader' || (this.#isVoter && this.#core.hasJustHeardLeader(nowMs))
  }

  /** The leader has sent its view. */
  follow(view: GroupView): void {
    if (view.term !== this.#core.term || this.#core.role === 'leader') return
    this.#isVoter = view.voters.includes(this.#core.id)
  }

  /** Sets the members that the group is to have. @returns whether it consists of them, and all are up to date */
  settle(wanted: readonly string[]): boolean {
    const view = this.#view
    if (view === null || this.#core.role !== 'leader') return false
    this.#wanted = isSameSet(wanted, view.wanted) ? null : wanted
    this.#wake()
    return (
      this.#wanted === null &&
      this.#next === null &&
      isSameSet(view.voters, wanted) &&
      view.voters.every((id) => this.#isFit(id))
    )
  }

  #run(work: () => Promise<void>): void {
    this.#isBusy = true
    work()
      .catch((error) => logRetry(this.#ctx, error, { what: 'the arbiter is not responding', isExpected: true }))
      .finally(() => {
        this.#isBusy = false
        if (!this.#ctx.signal.aborted) this.#wake()
      })
  }

  // Without a leader

  async #stand(): Promise<void> {
    const { id, log } = this.#core
    this.#rest(RETRY_MS)
    const view = (await this.#arbiter.views.read()) ?? this.#first
    // The leader sends a member that is no voter what it lacks. One without entries of that term has lost its storage.
    const mayLead = view?.voters.includes(id) === true && (log.last.term >= view.since || this.#arbiter.acks === 0)
    if (view === null || !mayLead) return this.#rest(IDLE_MS)
    const answers = await this.#poll(view.voters)
    if (!this.#isWaiting) return
    // Others still hear a leader. It drops this member, or is heard here again.
    if (!this.#core.isHeir && answers.some(({ leader }) => leader !== null && leader !== id)) return
    const votes = answers.filter(({ log: other }) => !isLater(other.last, log.last)).length + 1
    if (votes < this.#votesOf(view)) return
    // A more recent member goes first, and the first leader waits for all founders: those that are silent would be no voters.
    const isEarly = votes <= answers.length || (view.leader === null && votes < view.voters.length)
    // A leader that was appointed a moment ago may not have reached this member yet. Its writes would be lost without any failure.
    const isUnheard =
      this.#arbiter.acks === 0 && view.leader !== null && view.leader !== id && view.term > log.last.term
    if ((isEarly || isUnheard) && ++this.#deferred < PATIENCE) return
    this.#deferred = 0
    const term = Math.max(view.term, this.#core.term, ...answers.map((answer) => answer.term)) + 1
    const claimed = { ...view, version: view.version + 1, term, leader: id }
    const valid = await this.#arbiter.views.replace(claimed)
    if (!isSame(valid, claimed) || !this.#isWaiting) return
    this.#begin(valid, answers)
    this.#core.claim(term, this.#configurationOf(valid, null), this.#ctx.clock.now())
  }

  #rest(ms: number): void {
    this.#restUntilMs = this.#ctx.clock.now() + ms
    this.#ctx.after(ms, '$turn')
  }

  /** This member may be about to lead. Voters that have not answered are silent already. */
  #begin(view: GroupView, answers: readonly RaftStatus[]): void {
    this.#view = view
    this.#wanted = null
    this.#next = null
    this.#isSent = false
    this.#told.clear()
    this.#last = { atMs: this.#ctx.clock.now(), round: 0, commit: this.#core.log.committed }
    this.#timed = { index: 0, sinceMs: this.#last.atMs, ownMs: 0 }
    this.#overdue = 0
    const checked = (member: string): Checked => {
      const isActive = answers.some((answer) => answer.id === member)
      return { isSilent: !isActive, isCurrent: isActive }
    }
    this.#members = new Map(view.voters.map((member) => [member, checked(member)]))
  }

  get #isWaiting(): boolean {
    return !this.#ctx.signal.aborted && this.#core.role === 'follower' && this.#core.leader === null
  }

  async #poll(voters: readonly string[]): Promise<readonly RaftStatus[]> {
    const refs = voters.flatMap((voter) => this.#peers.get(voter) ?? [])
    const asks = refs.map((ref) => patiently(ref, POLL_MS, (options) => ref.ask('status', undefined, options)))
    const answers = await Promise.all(asks.map((answer) => answer.catch(() => null)))
    return answers.filter((answer) => answer !== null)
  }

  // As the leader

  #tend(nowMs: number): void {
    const view = this.#view!
    if (nowMs - this.#last.atMs >= this.#checkMs + 2 * this.#lagMs) {
      this.#check(nowMs, view)
      // It may be needed to bring new members up to date. But others may have a new leader.
      if (this.#next === null && !this.#hasQuorum) return void this.#run(() => this.#confirm())
    }
    const next = this.#isSent ? this.#next! : this.#nextOf(view)
    if (this.#next === null ? next !== view : !isEqual(next, this.#next)) {
      this.#next = next === view ? null : next
      this.#core.configure(this.#configurationOf(next, next === view ? null : view))
      this.#wake()
    }
    if (next === view) return void this.#transfer(view)
    // The voters of the next view need all that may be committed already. That is certain only up to an entry of this term.
    const { log, term, leadership } = this.#core
    const held = committedBy(this.#configurationOf(next, null), (id) => leadership?.progress.get(id)?.match ?? 0)
    if (held >= log.committed && log.termAt(held) === term) this.#run(() => this.#propose(next))
  }

  /** The lag of the most distant member, which may be a learner. */
  get #lagMs(): number {
    let most = 0
    for (const member of this.#core.leadership!.progress.keys()) most = Math.max(most, this.#peers.lagMs(member))
    return most
  }

  async #propose(next: GroupView): Promise<void> {
    const { term } = this.#core
    this.#isSent = true
    const valid = await this.#arbiter.views.replace(next).catch((error) => {
      logRetry(this.#ctx, error, { what: 'the arbiter is not responding', isExpected: true })
      return null
    })
    if (this.#ctx.signal.aborted || this.#core.role !== 'leader' || this.#core.term !== term) return
    // Others may have a new leader by now. A leader without enough voters had better tell its followers.
    if (valid === null) return this.#hasQuorum ? undefined : this.#unconfirmed()
    if (valid.term !== term) return this.#core.abdicate(this.#ctx.clock.now())
    const old = this.#view!
    this.#view = valid
    this.#next = null
    this.#isSent = false
    if (this.#wanted !== null && isSameSet(this.#wanted, valid.wanted)) this.#wanted = null
    this.#core.configure(this.#configurationOf(valid, null))
    this.#told.clear()
    for (const member of new Set([...old.voters, ...valid.wanted])) this.#tell(member, valid)
  }

  /** Gives up the lead unless the arbiter confirms it. */
  async #confirm(): Promise<void> {
    const { term } = this.#core
    const valid = await this.#arbiter.views.read().catch(() => undefined)
    const isLeader = !this.#ctx.signal.aborted && this.#core.role === 'leader' && this.#core.term === term
    if (!isLeader) return
    if (valid === undefined) this.#unconfirmed()
    else if (valid?.term !== term) this.#core.abdicate(this.#ctx.clock.now())
  }

  /**
   * The arbiter does not answer, and too few voters are current. If all lagging voters still follow this leader, their links are only slow,
   * and another leader would lack acknowledged entries. The voters that are behind then stop answering reads.
   */
  #unconfirmed(): void {
    const view = this.#view!
    const behind = view.voters.filter((id) => !this.#isFit(id))
    const isFollowed = behind.every((id) => this.#members.get(id)?.isSilent === false)
    if (this.#arbiter.acks !== 0 || !isFollowed) return void this.#core.abdicate(this.#ctx.clock.now())
    const without = { ...view, voters: view.voters.filter((id) => !behind.includes(id)) }
    for (const id of behind) {
      const ref = this.#peers.get(id)
      if (ref !== undefined && !tellAhead(ref, '$view', without)) ref.tell('$view', without)
      this.#told.delete(id)
    }
  }

  get #hasQuorum(): boolean {
    const { voters, writes } = this.#view!
    const active = voters.filter((id) => this.#isFit(id)).length
    return this.#arbiter.acks === 0 ? active === voters.length : active >= writes
  }

  #tell(member: string, view: GroupView): void {
    if (this.#peers.get(member)?.tell('$view', view) === true) this.#told.add(member)
  }

  /** A round of heartbeats that began before the last check has to be answered by now. */
  #check(nowMs: number, view: GroupView): void {
    const { id, log, leadership } = this.#core
    const before = this.#members
    this.#members = new Map()
    this.#timeStorages(nowMs)
    const { round, atMs } = this.#last
    const needed = Math.max(this.#last.commit, this.#overdue)
    for (const [member, progress] of leadership!.progress) {
      if (member === id) continue
      // Its answers may wait behind large messages.
      const isDelayed = this.#peers.carriedMs(member) > atMs && before.get(member)?.isSilent === false
      const isSilent = progress.round < Math.max(1, round) && !isDelayed
      this.#members.set(member, { isSilent, isCurrent: !isSilent && progress.match >= needed })
      // A member that was silent may have missed the view.
      if (isSilent) this.#told.delete(member)
      else if (!this.#told.has(member) && (this.#isFit(member) || !view.voters.includes(member)))
        this.#tell(member, view)
    }
    this.#last = { atMs: nowMs, round: leadership!.round, commit: log.committed }
  }

  /** A member with a stalled storage answers heartbeats. If commits wait for it, the commit index does not show that it is behind. */
  #timeStorages(nowMs: number): void {
    const { log } = this.#core
    const timed = this.#timed
    const waitedMs = nowMs - timed.sinceMs
    if (log.persisted >= timed.index) timed.ownMs = Math.min(timed.ownMs, waitedMs)
    if (isStalled(waitedMs - this.#transitMs(timed.sinceMs), timed.ownMs)) this.#overdue = timed.index
    else if (log.committed < timed.index) return
    this.#timed = { index: log.lastIndex, sinceMs: nowMs, ownMs: Infinity }
  }

  /** How much of the time since then an entry and its acknowledgement may have spent on a link. */
  #transitMs(sinceMs: number): number {
    let carriedMs = sinceMs
    for (const member of this.#core.leadership!.progress.keys())
      carriedMs = Math.max(carriedMs, this.#peers.carriedMs(member))
    return carriedMs - sinceMs + 2 * this.#lagMs
  }

  /** Whether a member may stay a voter, or become one. */
  #isFit(id: string): boolean {
    return id === this.#core.id || this.#members.get(id)?.isCurrent === true
  }

  #nextOf(view: GroupView): GroupView {
    const { id } = this.#core
    const wanted = this.#wanted ?? view.wanted
    const able = [...new Set([...view.voters, ...wanted])].filter((one) => this.#isFit(one))
    // Members that are not wanted go when the others have everything.
    const isComplete = wanted.every((one) => able.includes(one))
    const staying = isComplete ? able.filter((one) => one === id || wanted.includes(one)) : able
    const writes = this.#writesFor(staying.length, wanted.length, view.writes)
    // Too few are left: their entries are on voters that are silent.
    const isEnough = staying.length >= writes
    const next = isEnough ? { voters: staying, writes } : { voters: view.voters, writes: view.writes }
    const changed = { ...view, ...next, wanted }
    return isEqual(changed, view) ? view : { ...changed, version: view.version + 1, since: view.term }
  }

  /** Lets another member lead if this one is to go. */
  #transfer({ voters, wanted }: GroupView): void {
    const { id, leadership } = this.#core
    if (wanted.includes(id)) return
    const matchOf = (one: string): number => leadership!.progress.get(one)?.match ?? 0
    const [heir] = voters
      .filter((one) => wanted.includes(one) && this.#isFit(one))
      .sort((a, b) => matchOf(b) - matchOf(a))
    if (heir === undefined || leadership!.isTransferring) return
    // Without a turn, the request would leave with the next heartbeat, which makes the heir follow again.
    if (this.#core.transfer(heir, this.#ctx.clock.now())) this.#wake()
  }

  // Quorums

  /** @param least what was needed before: it falls only with the number of wanted members */
  #writesFor(voters: number, wanted: number, least = 0): number {
    const { acks } = this.#arbiter
    return acks === 'all' ? voters : Math.min(acks + 1, wanted, Math.max(least, voters))
  }

  #votesOf({ voters, writes }: GroupView): number {
    return this.#arbiter.acks === 0 ? 1 : voters.length - writes + 1
  }

  /** @param previous the view that is confirmed; null if it is this one */
  #configurationOf(view: GroupView, previous: GroupView | null): Configuration {
    const voters = [...view.voters].sort()
    const outgoing = previous === null ? [] : [...previous.voters].sort()
    const learners = view.wanted.filter((id) => !voters.includes(id) && !outgoing.includes(id)).sort()
    const quorum: QuorumSizes = {
      writes: view.writes,
      votes: this.#votesOf(view),
      outgoingWrites: previous?.writes ?? 0,
    }
    return { voters, outgoing, learners, nextLearners: [], leavesItself: false, quorum }
  }
}

function isSame(a: GroupView, b: GroupView): boolean {
  return a.version === b.version && a.term === b.term && a.leader === b.leader
}

/** Whether two views have the same members in the same roles. */
function isEqual(a: GroupView, b: GroupView): boolean {
  return isSameSet(a.voters, b.voters) && isSameSet(a.wanted, b.wanted) && a.writes === b.writes
}

function isSameSet(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((one) => b.includes(one))
}

function isLater(a: EntryId, b: EntryId): boolean {
  return a.term > b.term || (a.term === b.term && a.index > b.index)
}
