import { AskError, relayed } from '@troupe/core'
import { backoffMs } from '@troupe/core/internal'
import type { CacheWrite } from '../../cache-protocol.ts'
import { NoCachesError } from '../../errors.ts'
import { StopTimers } from '../../stop-timers.ts'
import { DRIFT, type Invalidation, isUnanswered, POLL_MS } from '../messages.ts'
import { Offers } from './offers.ts'
import { type Change, OpenChanges } from './open-changes.ts'
import type { Owner, ReaderContext } from './owner.ts'
import type { Owners } from './owners.ts'

/** How long a change without a caller looks for an owner, and the longest wait for a greeting, in ms. */
const PATIENCE_MS = 5_000
/** The part of a stop that open changes may take. */
const STOP_PART = 0.9

/**
 * Sends changes to the owners of keys. The next owner takes the change of an unreachable one, which is told when it is back.
 */
export class Changes {
  readonly open: OpenChanges
  readonly #ctx: ReaderContext
  readonly #owners: Owners
  readonly #timers: StopTimers
  readonly #offers: Offers

  constructor(ctx: ReaderContext, owners: Owners) {
    this.#ctx = ctx
    this.#owners = owners
    this.open = new OpenChanges(ctx.clock)
    this.#timers = new StopTimers(ctx, { stopping: (leftMs) => this.#finish(leftMs) })
    this.#offers = new Offers(ctx, owners, this.open, this.#timers)
  }

  /** Sets or deletes one key. @param write null to delete it */
  one(key: string, write: CacheWrite<unknown> | null): Promise<void> {
    return this.open.ofKey(key, write, this.#deadline(), async (change) => {
      const tried = new Set<Owner>()
      const attempt = (timeoutMs: number): Promise<Owner | null> => this.#offerInTurn(key, change, tried, timeoutMs)
      const taker = await this.#repeat(change, attempt, () => this.#owners.candidates(key)).catch((error) => {
        // The source has changed before a delete, even if the delete fails.
        if (write === null) for (const owner of tried) owner.catchUp({ keys: [key] })
        throw error
      })
      for (const owner of tried) if (owner !== taker) owner.catchUp({ keys: [key] })
      if (tried.size === 1) return
      await this.#untilNothingIsLent(taker)
      // An owner that was restarted since may have loaded the old value before the change.
      const [present] = this.#owners.candidates(key)
      if (present !== undefined && !tried.has(present)) await this.#inform(present, { keys: [key] }, change)
    })
  }

  /** Invalidates tags, or everything, at all owners. */
  all(invalidation: Invalidation): Promise<void> {
    return this.open.wide(invalidation, this.#deadline(), async (change) => {
      const findAll = async (): Promise<Owner | null> =>
        this.#owners.lacksOwner(null) ? null : (this.#owners.all[0] ?? null)
      if (this.#owners.lacksOwner(null)) await this.#repeat(change, findAll, () => this.#owners.all)
      const { all, former, mayFailOver } = this.#owners
      const reached = new Set<Owner>()
      const offer = async (owner: Owner, timeoutMs: number): Promise<void> => {
        // If the invalidation has to wait, the backlog keeps it before later requests.
        if (!owner.isCurrent || owner.isOut) {
          owner.catchUp(invalidation)
          if (this.#avoids(owner, all) || !(await owner.greet(timeoutMs))) return
        }
        if ((await this.#offers.invalidate(owner, invalidation, change, all)) === 'taken') reached.add(owner)
      }
      const offerToAll = async (timeoutMs: number): Promise<Owner | null> => {
        const offers = all.filter((owner) => !reached.has(owner)).map((owner) => offer(owner, timeoutMs))
        if (all.every(({ isCurrent, isOut }) => isCurrent || isOut)) change.release()
        await Promise.all(offers)
        change.release()
        return mayFailOver || reached.size === all.length ? ([...reached][0] ?? null) : null
      }
      for (const owner of former) owner.catchUp(invalidation)
      const taker = await this.#repeat(change, offerToAll, () => all.filter((owner) => !reached.has(owner)))
      if (reached.size === all.length) return
      // These owners tell the others, even if this reader stops first.
      await Promise.all(
        [...reached].map((owner) => this.#offers.invalidate(owner, invalidation, change, [...reached], true)),
      )
      await this.#untilNothingIsLent(taker)
      const added = this.#owners.all.filter((owner) => !all.includes(owner))
      await Promise.all(added.map((owner) => this.#inform(owner, invalidation, change)))
    })
  }

  async flush(): Promise<void> {
    const untilMs = this.#deadline()
    await this.open.whenWritten()
    const { all, former } = this.#owners
    if (all.length === 0) throw new NoCachesError()
    const flushed = [...all, ...former].map(async (owner) => {
      try {
        await owner.ref.ask('flush', undefined, this.#offers.within(untilMs))
      } catch (error) {
        if (all.includes(owner) || !isUnanswered(error) || error.outcome !== 'not-sent') throw error
      }
    })
    // One unreachable owner does not end the wait for the others.
    await Promise.allSettled(flushed)
    await Promise.all(flushed)
  }

  /** Completes the open changes during a stop. */
  async #finish(leftMs: number): Promise<void> {
    if (this.open.size === 0) return
    await new Promise<unknown>((resolve) => {
      this.#timers.after(STOP_PART * leftMs, () => resolve(null))
      void this.open.whenEnded().then(resolve)
    })
    if (this.open.size > 0) this.#ctx.log.warn(`stopped before an owner had confirmed ${this.open.size} changes`)
  }

  /**
   * Repeats an attempt until an owner has taken the change. Each attempt waits longer for a greeting.
   *
   * @param candidates the owners that may still take it
   */
  async #repeat(
    change: Change,
    attempt: (timeoutMs: number) => Promise<Owner | null>,
    candidates: () => readonly Owner[],
  ): Promise<Owner> {
    const { clock } = this.#ctx
    const untilMs = change.givesUpAtMs ?? clock.now() + PATIENCE_MS
    const { timeoutMs } = this.#owners.terms
    for (let waitMs = timeoutMs; ; waitMs = backoffMs(waitMs, Math.max(timeoutMs, PATIENCE_MS))) {
      const taker = await attempt(waitMs)
      if (taker !== null) return taker
      const [first] = candidates()
      if (first === undefined) throw new NoCachesError()
      if (clock.now() + POLL_MS >= untilMs || candidates().every(({ hasEnded }) => hasEnded))
        throw failureOf(change, first)
      // Reads must not wait for a change that finds no owner.
      change.release()
      await this.#timers.sleep(POLL_MS)
      this.#owners.update()
    }
  }

  /** @returns the owner that has taken the change, or null */
  async #offerInTurn(key: string, change: Change, tried: Set<Owner>, timeoutMs: number): Promise<Owner | null> {
    if (this.#owners.lacksOwner(key)) return null
    const ranked = this.#owners.candidates(key)
    for (const owner of ranked) {
      tried.add(owner)
      if (this.#avoids(owner, ranked)) continue
      const isReady = owner.isCurrent && (change.write === null || owner.isResponsive)
      const hasOthers = ranked.some((other) => other !== owner && !other.isOut)
      if (!isReady && !(await this.#greet(owner, change, hasOthers ? undefined : timeoutMs))) continue
      if (!owner.isCurrent) return null
      const offered =
        change.write === null
          ? await this.#offers.delete(key, owner, change)
          : await this.#offers.set(change.write, owner, change)
      if (offered !== 'silent') return offered === 'taken' ? owner : null
    }
    return null
  }

  /** Waits for a greeting, which other requests share, but not beyond the time of the change. */
  #greet(owner: Owner, { givesUpAtMs }: Change, timeoutMs?: number): Promise<boolean> {
    const leftMs = (givesUpAtMs ?? Number.POSITIVE_INFINITY) - this.#ctx.clock.now()
    return new Promise((resolve, reject) => {
      const timer = this.#ctx.after(leftMs, '$lapsed', () => resolve(false))
      void owner
        .greet(timeoutMs)
        .then(resolve, reject)
        .then(() => timer.cancel())
    })
  }

  #avoids(owner: Owner, among: readonly Owner[]): boolean {
    return owner.isOut && this.#owners.mayFailOver && among.some(({ isOut }) => !isOut)
  }

  async #inform(owner: Owner, invalidation: Invalidation, change: Change): Promise<void> {
    if (await owner.greet()) await this.#offers.invalidate(owner, invalidation, change, [])
    else owner.catchUp(invalidation)
  }

  /** Waits for a full lease: an owner that is alive again may lend values before this reader hears of it. */
  async #untilNothingIsLent({ lease }: Owner): Promise<void> {
    if (lease!.ms > 0) await this.#timers.sleep(lease!.ms * DRIFT)
    this.#owners.update()
  }

  #deadline(): number | null {
    const { remainingMs, clock } = this.#ctx
    return remainingMs === null ? null : clock.now() + remainingMs
  }
}

function failureOf({ write, mayHaveArrived }: Change, owner: Owner): AskError {
  const error = owner.unreachable(write === null ? 'delete' : 'set')
  // An invalidation stays in the backlog, and may yet take effect.
  if (!mayHaveArrived && (write !== null || owner.hasEnded)) return error
  return relayed(
    new AskError(error.target, error.messageName, 'unknown', 'timeout', 'no owner has answered', { cause: error }),
  )
}
