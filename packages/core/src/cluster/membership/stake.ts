import { Agreement } from './agreement.ts'
import type { ClusterView } from './cluster-view.ts'
import { bitLength } from './dissemination.ts'
import { DOWN, type MemberRecord, UNREACHABLE } from './member.ts'

/*
 * A member's stake in the data of its cluster. A program opens its store after the node has joined, so the stake must be able to
 * change. It is the high part of the member's incarnation: only the member raises that.
 */

/** Only this node sees its own record before it has declared a stake. */
const UNDECLARED = 0
/** The member has no store. */
export const PLAIN = 1
/** The member uses the store, but holds none of its data. */
export const WORKER = 2
/** The member was a worker, and is about to become a holder: see {@link OwnStake}. */
const RISING = 3
/** The member holds replicas, or runs entities. */
export const HOLDER = 4

export type Stake = typeof UNDECLARED | typeof PLAIN | typeof WORKER | typeof RISING | typeof HOLDER

/** The stake that a node declares. */
export function stakeFor({ hasStore, holdsData }: { readonly hasStore: boolean; readonly holdsData: boolean }): Stake {
  if (holdsData) return HOLDER
  return hasStore ? WORKER : PLAIN
}

const INCARNATIONS_PER_STAKE = 2 ** 28

export function stakeOf({ incarnation }: MemberRecord): number {
  return Math.floor(incarnation / INCARNATIONS_PER_STAKE)
}

/** Whether the member holds data, or may do so. */
export function mayHoldData(record: MemberRecord): boolean {
  return stakeOf(record) >= RISING
}

/**
 * The uids of the members whose votes do not count. A side of a partition that has not heard of a worker counts it against itself, so
 * this needs no agreement.
 */
export function workersAmong(records: readonly MemberRecord[]): ReadonlySet<string> {
  const isHere = ({ state, opinion }: MemberRecord): boolean => state < DOWN && opinion !== UNREACHABLE
  const workers = records.filter(
    (record) => stakeOf(record) === WORKER || (stakeOf(record) === RISING && isHere(record)),
  )
  return new Set(workers.map(({ info }) => info.uid))
}

/**
 * Raises the stake in the record of this node.
 *
 * A worker that gains its vote as a partition begins would count on its own side only, and both sides could win. So it is `RISING`
 * until all members have confirmed that. A rising member counts against the other side, but not yet for its own.
 */
export class OwnStake {
  wanted: Stake = UNDECLARED
  readonly #view: ClusterView
  readonly #agreement: Agreement

  constructor(view: ClusterView) {
    this.#view = view
    this.#agreement = new Agreement(view)
  }

  /** When {@link pass} is to be called. */
  get nextMs(): number {
    return this.#agreement.nextMs
  }

  /** `uid` knows the electorate of this digest, and the records of the call. */
  answered(uid: string, digest: number): void {
    this.#agreement.answered(uid, digest)
  }

  pass(nowMs: number): void {
    const view = this.#view
    if (stakeOf(view.own) >= this.wanted) return
    if (stakeOf(view.own) === WORKER && view.own.upNumber > 0) this.#raise(RISING, nowMs)
    if (stakeOf(view.own) === RISING) {
      const others = view.members.electorate().filter(({ info }) => info.uid !== view.uid)
      if (!this.#agreement.isReached(others, [view.own], nowMs)) return
      this.#agreement.rest()
    }
    this.#raise(this.wanted, nowMs)
    for (const uid of view.detector.order.some(3 * bitLength(view.members.counts.all))) view.effects.send('news', uid)
  }

  #raise(stake: Stake, nowMs: number): void {
    this.#view.change({ ...this.#view.own, incarnation: stake * INCARNATIONS_PER_STAKE }, nowMs)
  }
}

/** Decides whether these joining members may create a cluster. */
export type Quorum = (candidates: readonly MemberRecord[]) => boolean

/** Requires as many members as a majority of `voters`. Only members with data count, if there were any. */
export function majorityOf(voters: readonly MemberRecord[], minMembers: number): Quorum {
  const isCounted = voters.some(mayHoldData) ? mayHoldData : (): boolean => true
  // A restarted member may be listed beside its earlier run.
  const all = new Set(voters.filter(isCounted).map(({ info }) => info.address || info.uid)).size
  const majority = (all >> 1) + 1
  // A program that sets `minMembers` has said how many nodes may create a cluster, however many there once were.
  const needed = minMembers > 1 ? Math.min(majority, minMembers) : majority
  return (candidates) => candidates.filter(isCounted).length >= needed
}
