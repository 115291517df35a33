import type { Chooser } from '../chooser.ts'
import type { Request } from '../requests/request.ts'
import type { SlowStart } from '../resilience/slow-start.ts'
import { HashBalancing } from '../strategies/hash-balancing.ts'
import { tiesKeys } from '../strategy.ts'
import type { Affinity } from './affinity.ts'
import type { Member } from './member.ts'
import type { TargetSet } from './target-set.ts'

/**
 * Selects the target of a request. A request that a key ties to its owner goes only there. For any other, the strategy picks among the
 * available targets, except those that have already had the request, and those with a reduced share after an outage.
 */
export class Selection {
  readonly #targets: TargetSet
  readonly #chooser: Chooser<Member>
  readonly #slowStart: SlowStart | null
  readonly #affinity: Affinity | null
  /** Places the keys for which the affinity has no room. */
  readonly #overflow = new HashBalancing()
  /** The number of requests in the present round, of which the first ones may go to all targets. */
  #turn = 0
  /** The available targets with a reduced share, the smallest first. */
  #slow: readonly Member[] = []
  #slowOf: readonly Member[] = []
  /**
   * The lists without the first of these, without the first two, and so on. They are kept, because strategies compare
   * lists by identity.
   */
  #without: (readonly Member[])[] = []

  constructor(targets: TargetSet, chooser: Chooser<Member>, slowStart: SlowStart | null, affinity: Affinity | null) {
    this.#targets = targets
    this.#chooser = chooser
    this.#slowStart = slowStart
    this.#affinity = affinity
  }

  /**
   * Returns the target that has a key: by affinity, or by a strategy that ties keys. It depends on the live targets, and not on their state.
   *
   * @returns null if any target will do
   * @throws {StrategyFailedError}
   */
  ownerOf(key: string | undefined, nowMs: number): Member | null {
    if (key === undefined) return null
    const homeId = this.#affinity?.homeOf(key, nowMs)
    const home = homeId === undefined ? undefined : this.#targets.get(homeId)
    if (home !== undefined) return home
    const { all } = this.#targets
    if (tiesKeys(this.#chooser.strategy)) return this.#chooser.pick(all, key, nowMs) ?? null
    return this.#affinity?.overflows(nowMs) === true ? (this.#overflow.pick(all, key) ?? null) : null
  }

  /** Call it when the request's `owner` is up to date. @returns undefined when the request has to wait */
  next(request: Request, nowMs: number): Member | undefined {
    const { key, owner } = request
    const target = owner === null ? this.#any(request, nowMs) : this.#own(owner, key, nowMs)
    if (target !== undefined && key !== undefined && this.#affinity !== null) {
      this.#affinity.settle(key, target.id, nowMs)
      request.owner = target
    }
    return target
  }

  #own(owner: Member, key: string | undefined, nowMs: number): Member | undefined {
    if (!this.#targets.takesOwn(owner, nowMs)) return undefined
    // With affinity the strategy picks it nevertheless, because it may count what it sends.
    if (!tiesKeys(this.#chooser.strategy)) this.#chooser.pick([owner], key, nowMs)
    return owner
  }

  #any(request: Request, nowMs: number): Member | undefined {
    const available = this.#targets.available(nowMs)
    if (available.length === 0) return undefined
    const handlers = request.unhandledBy.length > 0 ? this.mayHandle(request, nowMs) : []
    if (handlers.length > 0) {
      const free = handlers.filter((member) => available.includes(member))
      return free.length === 0 ? undefined : this.#another(request, free, nowMs)
    }
    return request.tried.length > 0 ? this.#another(request, available, nowMs) : this.#pick(available, request, nowMs)
  }

  /** The targets in service that may have the handler for a request. A full one is worth the wait. */
  mayHandle({ name, unhandledBy }: Request, nowMs: number): readonly Member[] {
    const available = new Set(this.#targets.available(nowMs))
    return this.#targets.all
      .filter((member) => available.has(member) || ['up', 'full'].includes(member.standing(nowMs)))
      .filter((member) => !member.missing.has(name, nowMs) && !unhandledBy.includes(member))
  }

  /** Returns a target that has not had the request, or the same one if no other is available. */
  #another({ key, tried }: Request, available: readonly Member[], nowMs: number): Member | undefined {
    const others = available.filter((member) => !tried.includes(member))
    return this.#chooser.pick(others.length === 0 ? available : others, key, nowMs)
  }

  #pick(available: readonly Member[], request: Request, nowMs: number): Member | undefined {
    const { key, reply } = request
    if (key !== undefined && this.#chooser.strategy.byKey === true) return this.#chooser.pick(available, key, nowMs)
    const target = this.#chooser.pick(this.#takingPart(available, request, nowMs), key, nowMs)
    if (reply !== null || target?.missing.mayLoseTells(nowMs) !== true) return target
    const others = available.filter(({ missing }) => !missing.mayLoseTells(nowMs))
    // If most targets lack a handler, its message is new, and the few updated ones must not get all tells.
    return 2 * others.length < available.length ? target : this.#chooser.pick(others, key, nowMs)
  }

  #takingPart(available: readonly Member[], request: Request, nowMs: number): readonly Member[] {
    if (this.#slowStart === null) return available
    if (available !== this.#slowOf) this.#findSlow(this.#slowStart, available, nowMs)
    if (this.#slow.length === 0) return available
    const out = this.#countHidden(this.#slowStart, available, request, nowMs)
    // If all targets have a reduced share, use all of them.
    if (out === 0 || out === available.length) return available
    this.#without[out] ??= available.filter((member) => !this.#slow.slice(0, out).includes(member))
    return this.#without[out]
  }

  /**
   * Counts the first of the slow targets that cannot get this request. A target is not hidden while it has less than its share of the
   * busiest target's asks, because the request might queue there. No target is hidden from a tell, because no answer would show that queue.
   */
  #countHidden(start: SlowStart, available: readonly Member[], { reply }: Request, nowMs: number): number {
    const threshold = this.#nextThreshold(available.length)
    let maxLoad: number | undefined
    for (const [hidden, member] of this.#slow.entries()) {
      const share = start.share(nowMs - member.backSinceMs)
      if (share > threshold) return hidden
      maxLoad ??= available.reduce((max, each) => Math.max(max, loadOf(each)), 0)
      if (reply === null || loadOf(member) < share * maxLoad) return hidden
    }
    return this.#slow.length
  }

  #findSlow(start: SlowStart, available: readonly Member[], nowMs: number): void {
    this.#slowOf = available
    this.#slow = available
      .filter(({ backSinceMs }) => start.share(nowMs - backSinceMs) < 1)
      .sort((a, b) => b.backSinceMs - a.backSinceMs)
    this.#without = []
  }

  /** Returns a number from 0 to below 1. The request may go to targets whose share is larger. */
  #nextThreshold(targets: number): number {
    // In long runs and not at random, because a round-robin strategy loses its position with each new list.
    const round = 10 * targets
    this.#turn = (this.#turn + 1) % round
    return this.#turn / round
  }
}

function loadOf({ openAsks, weight }: Member): number {
  return openAsks / weight
}
