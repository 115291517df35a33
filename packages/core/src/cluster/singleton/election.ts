import { power } from '../../host/power.ts'
import type { Clock } from '../../host/runtime.ts'
import type { Context } from '../../kernel/actor/context.ts'
import type { Member } from '../../system/members.ts'
import type { Peers, SingletonManager } from './messages.ts'
import type { Participants } from './participants.ts'

/** After so many rounds without all votes, the log has a warning. */
const WARN_AFTER = 40

/** Collects the votes of all other candidates for this node. Without them it hosts no singleton. */
export class Campaign {
  readonly #context: Context<SingletonManager>
  readonly #singleton: string
  readonly #node: { readonly uid: string }
  readonly #peers: Peers

  constructor(context: Context<SingletonManager>, singleton: string, node: { readonly uid: string }, peers: Peers) {
    this.#context = context
    this.#singleton = singleton
    this.#node = node
    this.#peers = peers
  }

  /**
   * Asks for missing votes.
   *
   * @param again whether to ask nodes again that have been asked: a message may be lost
   * @returns the tenure that all have agreed to; null until then
   */
  collect(again: boolean): number | null {
    const { candidates, election, managers, status } = this.#peers
    const isNew = election.candidacy === null
    const { tenure, granted } = election.stand(this.#context.clock)
    const missing = this.#missing(granted)
    if (missing.length === 0) return tenure
    if (!isNew && !again) return null
    for (const member of missing) {
      candidates.participants.ask(member)
      managers.get(member.uid)?.tell('claim', { ...status, tenure })
    }
    return null
  }

  /** Another round has passed. */
  tick(): void {
    const { candidacy } = this.#peers.election
    if (candidacy === null || ++candidacy.rounds !== WARN_AFTER) return
    const names = this.#missing(candidacy.granted).map(({ name }) => name)
    this.#context.log.warn(
      `singleton "${this.#singleton}" is waiting for ${names.join(', ')}; check that these nodes are healthy`,
    )
  }

  /** This node has won, or is not to host the singleton. */
  end(): void {
    this.#peers.election.candidacy = null
  }

  #missing(granted: ReadonlySet<string>): readonly Member[] {
    return this.#peers.candidates.all.filter(({ uid }) => uid !== this.#node.uid && !granted.has(uid))
  }
}

/** The claim of this node to a tenure. */
export interface Candidacy {
  readonly tenure: number
  /** Uids of nodes that agree. */
  readonly granted: Set<string>
  /** How often the other nodes have been asked again. */
  rounds: number
}

/** Decides which tenure may begin: what this node claims, and what it grants to others. */
export class Election {
  /** The latest tenure that has begun, as far as this node knows. */
  known = 0
  candidacy: Candidacy | null = null
  /** How often a resource has refused the token of this node as too old. */
  refusals = 0
  /** A tenure that others have granted already, and that a claim has to exceed. */
  #floor = 0
  /** The last tenure that this node has granted, and to whom. */
  #granted = { uid: '', tenure: 0 }

  heard(tenure: number): void {
    this.known = Math.max(this.known, tenure)
  }

  /**
   * Answers the claim of another node.
   *
   * @param isChosen whether that node is to host the singleton, and this one does not
   */
  vote(uid: string, tenure: number, isChosen: boolean): { readonly granted: boolean; readonly above: number } {
    const { uid: last, tenure: above } = this.#granted
    // The same vote is given again, as the first one may be lost.
    const isAbove = tenure > this.known && (tenure > above || (tenure === above && uid === last))
    const granted = isAbove && isChosen
    if (granted) {
      this.#granted = { uid, tenure }
      this.candidacy = null
    }
    return { granted, above: isAbove ? 0 : Math.max(this.known, above) }
  }

  /** Counts a vote on the claim of this node. */
  count(uid: string, granted: boolean, above: number): void {
    if (this.candidacy === null) return
    if (granted) this.candidacy.granted.add(uid)
    else if (above >= this.candidacy.tenure) {
      // The next claim has to exceed the tenure that was granted there.
      this.#floor = above
      this.candidacy = null
    }
  }

  /** Claims a tenure above all known ones, unless there is a claim already. */
  stand(clock: Clock): Candidacy {
    const above = Math.max(this.known, this.#granted.tenure, this.#floor)
    this.candidacy ??= { tenure: nextTenure(above, clock, this.refusals), granted: new Set(), rounds: 0 }
    return this.candidacy
  }
}

/** Decides which member is to start the singleton, as far as this node knows: the oldest participant that is up and has not given up. */
export class Candidates {
  /** Whether this node is about to stop. */
  isLeaving = false
  readonly participants: Participants
  readonly #node: { readonly uid: string; readonly members: readonly Member[] }
  readonly #role: string | null
  /** The uids of the other members that have given up. */
  readonly #gaveUp = new Set<string>()
  /** Whether this node has given up. That outlasts its uid. */
  hasGivenUp = false
  /** This node never hosts it again, also when no other member is left. */
  #isOver = false

  /** @param role of the members that may host it; null for all */
  constructor(
    node: { readonly uid: string; readonly members: readonly Member[] },
    role: string | null,
    participants: Participants,
  ) {
    this.participants = participants
    this.#node = node
    this.#role = role
  }

  /** All members that may host it and are not down, the oldest first. */
  get all(): readonly Member[] {
    return this.#node.members.filter((member) => member.state !== 'down' && this.#mayHost(member))
  }

  /** Members that are up and have not given up. */
  get willing(): readonly Member[] {
    return this.#node.members.filter((member) => this.#isWilling(member))
  }

  /** The member that is to host it. If all have given up, the oldest tries again. */
  get chosen(): Member | undefined {
    const { members } = this.#node
    return members.find((member) => this.#isWilling(member)) ?? members.find((member) => this.#isStaying(member))
  }

  #isWilling(member: Member): boolean {
    const hasGivenUp = member.uid === this.#node.uid ? this.hasGivenUp : this.#gaveUp.has(member.uid)
    return this.#isStaying(member) && !hasGivenUp
  }

  #isStaying(member: Member): boolean {
    return member.state === 'up' && this.#mayHost(member) && !(this.isLeaving && member.uid === this.#node.uid)
  }

  #mayHost({ uid, roles }: Member): boolean {
    return (this.#role === null || roles.includes(this.#role)) && !this.participants.isAbsent(uid)
  }

  /** Whether this node is to host it. */
  get isChosen(): boolean {
    return !this.#isOver && this.chosen?.uid === this.#node.uid && !this.isSelfDown
  }

  /** Whether this node may continue to host it, also if an older member is chosen. */
  get mayKeep(): boolean {
    return this.isChosen || (!this.isSelfDown && this.willing.some(({ uid }) => uid === this.#node.uid))
  }

  /** Whether another member would host it if this node gave up. */
  get hasOther(): boolean {
    return this.willing.some(({ uid }) => uid !== this.#node.uid)
  }

  /** Whether this node is down, or may be because its lease in a member table has run out. Then another one may host it already. */
  get isSelfDown(): boolean {
    const { uid, members } = this.#node
    const self = members.find((member) => member.uid === uid)
    // A node that rejoins may still run the singleton of the member that it was.
    return self === undefined || self.state === 'down' || self.state === 'joining' || !self.reachable
  }

  /** Whether `uid` is a member that is not down. */
  isThere(uid: string): boolean {
    return this.#node.members.some((member) => member.uid === uid && member.state !== 'down')
  }

  /** Uids of the members that have given up. */
  get gaveUp(): string[] {
    const others = [...this.#gaveUp].filter((uid) => this.isThere(uid))
    return this.hasGivenUp ? [...others, this.#node.uid] : others
  }

  /** @param mayTryAgain the singleton could not start here, and may try again when no other member is left */
  giveUp(mayTryAgain: boolean): void {
    this.hasGivenUp = true
    this.#isOver = !mayTryAgain
  }

  /** Learns from another node which ones have given up. */
  heard(gaveUp: readonly string[]): void {
    for (const uid of gaveUp) if (uid !== this.#node.uid && this.isThere(uid)) this.#gaveUp.add(uid)
  }
}

// Fencing tokens

/** Tokens per tenure. More restarts use those of the next ms, which has passed long before. */
const PER_TENURE = 1024
/** Above this a token would not be a safe integer. */
const MAX_TENURE = Number.MAX_SAFE_INTEGER / PER_TENURE - 1
/** Ten years: otherwise a resource that refuses everything would use up all numbers. */
const MAX_AHEAD_MS = 10 * 365 * 24 * 3_600_000

/**
 * The number of a new tenure. It is above all known ones and at least the wall clock in ms. So tokens grow also after a restart
 * of the whole cluster.
 *
 * @param refusals how often a resource had seen a later token. A clock may have been hours ahead before, so each refusal
 *   makes the step 16 times as long
 */
export function nextTenure(known: number, clock: Clock, refusals = 0): number {
  const wallMs = Math.floor(clock.wall())
  const next = Math.max(known + 1, wallMs)
  return refusals === 0 ? next : Math.max(next, Math.min(next + power(16, refusals), wallMs + MAX_AHEAD_MS))
}

/**
 * The fencing token of one incarnation. Tokens of a later tenure are above all of an earlier one.
 *
 * @param restarts how many incarnations the tenure had before
 */
export function fenceOf(tenure: number, restarts: number): number {
  return tenure * PER_TENURE + restarts
}

/** Whether a resource has refused a token as too old, as `Fence` of `@troupe/strategies/failover` does. */
export function isRefusal(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  const { code, causeCode } = error as { readonly code?: unknown; readonly causeCode?: unknown }
  return code === 'STALE_EPOCH' || causeCode === 'STALE_EPOCH' || isRefusal(error.cause)
}

/** Whether a value from another node can be a tenure. */
export function isTenure(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0 && (value as number) <= MAX_TENURE
}
