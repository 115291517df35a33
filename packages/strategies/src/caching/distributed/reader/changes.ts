import { AskError, type AskOptions, relayed } from '@troupe/core'
import { backoffMs, mayBeDowned } from '@troupe/core/internal/kernel'
import type { CacheWrite } from '../../cache-protocol.ts'
import { NoCachesError } from '../../errors.ts'
import { StopTimers } from '../../stop-timers.ts'
import { DRIFT, type Invalidation, isUnanswered, POLL_MS, type SetReply, type Stamped } from '../messages.ts'
import type { Moment } from './floors.ts'
import { Change, OpenChanges } from './open-changes.ts'
import type { Owner, ReaderContext } from './owner.ts'
import type { Owners } from './owners.ts'

/** How long a change without a caller looks for an owner, and the longest wait for a greeting, in ms. */
const PATIENCE_MS = 5_000
/** How long an owner may take a write after it was sent, in ms. */
const VALID_MS = 5_000
/** Maximum number of remembered keys whose last write has an unknown outcome. */
const MAX_DOUBTS = 10_000
/** The part of a stop that open changes may take. */
const STOP_PART = 0.9

/** The result of offering a change to an owner: it has the change, the next owner may take it, or it must be offered again later. */
type Offered = 'taken' | 'silent' | 'later'

/** Sends changes to the owners of keys. The next owner takes the change of an unreachable one, which is told when it is back. */
export class Changes {
  readonly open: OpenChanges = new OpenChanges()
  readonly #ctx: ReaderContext
  readonly #owners: Owners
  readonly #timers: StopTimers
  /** Keys whose last write may still be saved by a silent owner. */
  readonly #doubts = new Set<string>()

  constructor(ctx: ReaderContext, owners: Owners) {
    this.#ctx = ctx
    this.#owners = owners
    this.#timers = new StopTimers(ctx, { stopping: (leftMs) => this.#finish(leftMs) })
  }

  /** Sets or deletes one key. @param write null to delete it */
  one(key: string, write: CacheWrite<unknown> | null): Promise<void> {
    const change = new Change(this.#ctx, write)
    return this.open.ofKey(key, change, async () => {
      const tried = new Set<Owner>()
      const attempt = (timeoutMs: number): Promise<Owner | null> => this.#offerInTurn(key, change, tried, timeoutMs)
      const taker = await this.#repeat(change, attempt, () => this.#owners.candidates(key)).catch((error) => {
        // The source has changed before a delete, even if the delete fails.
        if (write === null) for (const owner of tried) owner.catchUp({ keys: [key] })
        throw error
      })
      for (const owner of tried) if (owner !== taker) owner.catchUp({ keys: [key] })
      if (tried.size === 1) return
      // Without a source, a late invalidation could destroy the only copy of a newer value.
      const needsWitnesses = taker.facts!.loads && [...tried].some(({ state }) => state === 'silent')
      const witnesses = needsWitnesses ? this.#owners.all.filter(({ state }) => state === 'answering') : []
      await this.#endFailover({ keys: [key] }, change, taker, [...tried], witnesses)
    })
  }

  /** Invalidates tags, or everything, at all owners. */
  all(invalidation: Invalidation): Promise<void> {
    const change = new Change(this.#ctx, null)
    return this.open.wide(invalidation, change, async () => {
      const owners = this.#owners
      const findAll = async (): Promise<Owner | null> => (owners.lacksOwner(null) ? null : (owners.all[0] ?? null))
      if (owners.lacksOwner(null)) await this.#repeat(change, findAll, () => owners.all)
      const { all, former, mayFailOver } = owners
      const reached: Owner[] = []
      const unreached = (): Owner[] => all.filter((owner) => !reached.includes(owner))
      const offer = async (owner: Owner, timeoutMs: number): Promise<void> => {
        // If the invalidation has to wait, the backlog keeps it before later requests.
        if (!owner.isCurrent || owner.isOut) {
          owner.catchUp(invalidation)
          if ((owner.isOut && owner.hasStandIn) || !(await owner.greet(timeoutMs))) return
        }
        if ((await this.#invalidate(owner, invalidation, change, all)) === 'taken') reached.push(owner)
      }
      const offerToAll = async (timeoutMs: number): Promise<Owner | null> => {
        const offers = unreached().map((owner) => offer(owner, timeoutMs))
        if (all.every(({ isCurrent, isOut }) => isCurrent || isOut)) change.release()
        await Promise.all(offers)
        change.release()
        return mayFailOver || reached.length === all.length ? (reached[0] ?? null) : null
      }
      for (const owner of former) owner.catchUp(invalidation)
      const taker = await this.#repeat(change, offerToAll, unreached)
      if (reached.length < all.length) await this.#endFailover(invalidation, change, taker, all, reached)
    })
  }

  async flush(): Promise<void> {
    const change = new Change(this.#ctx, null)
    await Promise.allSettled([...this.open.all].map(({ write, done }) => write && done))
    const { all, former } = this.#owners
    if (all.length === 0) throw new NoCachesError()
    const flushed = [...all, ...former].map((owner) =>
      owner.ref.ask('flush', undefined, this.#within(change)).catch((error) => {
        if (all.includes(owner) || !isUnanswered(error) || error.outcome !== 'not-sent') throw error
      }),
    )
    // One unreachable owner does not end the wait for the others.
    await Promise.allSettled(flushed)
    await Promise.all(flushed)
  }

  /** Completes the open changes during a stop. */
  async #finish(leftMs: number): Promise<void> {
    const { all } = this.open
    if (all.size === 0) return
    await Promise.race([Promise.allSettled([...all].map(({ done }) => done)), this.#timers.sleep(STOP_PART * leftMs)])
    if (all.size > 0) this.#ctx.log.warn(`stopped before an owner had confirmed ${all.size} changes`)
  }

  // The search for an owner

  /** Repeats an attempt until one of the candidates has taken the change. Each attempt waits longer for a greeting. */
  async #repeat(
    change: Change,
    attempt: (timeoutMs: number) => Promise<Owner | null>,
    candidates: () => readonly Owner[],
  ): Promise<Owner> {
    const { clock } = this.#ctx
    const untilMs = Number.isFinite(change.givesUpAtMs) ? change.givesUpAtMs : clock.now() + PATIENCE_MS
    const { timeoutMs } = this.#owners.terms
    for (let waitMs = timeoutMs; ; waitMs = backoffMs(waitMs, Math.max(timeoutMs, PATIENCE_MS))) {
      const taker = await attempt(waitMs)
      if (taker !== null) return taker
      const left = candidates()
      if (left.length === 0) throw new NoCachesError()
      if (clock.now() + POLL_MS >= untilMs || left.every(({ hasEnded }) => hasEnded)) throw failureOf(change, left[0]!)
      // Reads must not wait for a change that finds no owner.
      change.release()
      await this.#timers.sleep(POLL_MS)
      this.#owners.update()
    }
  }

  /** @returns the owner that has taken the change, or null */
  async #offerInTurn(key: string, change: Change, tried: Set<Owner>, timeoutMs: number): Promise<Owner | null> {
    if (this.#owners.lacksOwner(key)) return null
    for (const owner of this.#owners.candidates(key)) {
      tried.add(owner)
      if (owner.isOut && owner.hasStandIn) continue
      const offered = await this.#offer(key, owner, change, owner.hasStandIn ? undefined : timeoutMs)
      if (offered !== 'silent') return offered === 'taken' ? owner : null
    }
    return null
  }

  async #endFailover(
    invalidation: Invalidation,
    change: Change,
    taker: Owner,
    told: readonly Owner[],
    witnesses: readonly Owner[],
  ): Promise<void> {
    // The witnesses tell the other owners, even if this reader stops first.
    await Promise.allSettled(witnesses.map((owner) => this.#invalidate(owner, invalidation, change, witnesses, true)))
    // The smaller side of a partitioned cluster is stopped, with all backlogs that have this change. So it must not acknowledge.
    change.mayHaveArrived = true
    const confirm = async (): Promise<Owner | null> => ((await this.#owners.reachesHalf()) ? taker : null)
    if (mayBeDowned(this.#ctx.self)) await this.#repeat(change, confirm, () => told)
    // An owner that is alive again may lend values before this reader hears of it.
    if (taker.lease!.ms > 0) await this.#timers.sleep(taker.lease!.ms * DRIFT)
    this.#owners.update()
    // An owner that was restarted since may have loaded the old value before the change.
    const inform = async (owner: Owner): Promise<void> => {
      if (await owner.greet()) await this.#invalidate(owner, invalidation, change)
      else owner.catchUp(invalidation)
    }
    const key = invalidation.keys?.[0]
    const present = key === undefined ? this.#owners.all : this.#owners.ranked(key).slice(0, 1)
    await Promise.all(present.filter((owner) => !told.includes(owner)).map(inform))
  }

  // The offer to one owner

  async #offer(key: string, owner: Owner, change: Change, timeoutMs?: number): Promise<Offered> {
    const isReady = owner.isCurrent && (change.write === null || owner.isResponsive)
    if (!isReady && !(await this.#greet(owner, change, timeoutMs))) return 'silent'
    if (!owner.isCurrent) return 'later'
    const line = this.open.lines.get(key)!
    // A write that is offered again must not replace a later change.
    if (change.write !== null && line.lastSent !== undefined && line.lastSent.number > change.number)
      return line.lastSent.done.then(() => 'taken')
    const isOutdated = change.state === 'released' && (change.isInvalidated || line.lastDelete > change.number)
    change.release()
    if (change.write === null || (isOutdated && owner.facts!.writes === null))
      return this.#invalidate(owner, { keys: [key] }, change)
    // An earlier write could arrive at the other owner after this one is saved.
    if (line.inFlight > 0 && line.owner !== owner) return 'later'
    line.lastSent = change
    line.owner = owner
    line.inFlight++
    const sent = this.#owners.floors.now()
    const reply = await this.#write(change.write, owner, change).finally(() => line.inFlight--)
    if (reply === 'silent') return reply
    if (reply === 'late') owner.forgetClock()
    if (reply === 'late' || reply === 'refused') return 'later'
    if ('keptBy' in reply) {
      const offered = await this.#offer(key, this.#owners.keeper(reply.keptBy), change)
      return offered === 'taken' ? 'taken' : 'later'
    }
    this.#doubts.delete(key)
    this.#taken(key, owner, sent, reply)
    return 'taken'
  }

  /** Waits for a greeting, which other requests share, but not beyond the time of the change. */
  #greet(owner: Owner, { givesUpAtMs }: Change, timeoutMs?: number): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const timer = this.#ctx.after(givesUpAtMs - this.#ctx.clock.now(), '$lapsed', () => resolve(false))
      const greeting = owner.greet(timeoutMs)
      void greeting.then(resolve, reject).then(() => timer.cancel())
    })
  }

  /** `InvalidationRequest` explains `reached` and `isApplied`. */
  async #invalidate(
    owner: Owner,
    invalidation: Invalidation,
    change: Change,
    reached: readonly Owner[] = [],
    isApplied = false,
  ): Promise<Offered> {
    const key = invalidation.keys?.[0]
    const unknown = key === undefined ? this.#owners.unknown : []
    const request = { invalidation, reached: reached.map(({ ref }) => ref.id), unknown, isApplied }
    const sent = this.#owners.floors.now()
    try {
      const reply = await owner.whileAnswering(owner.ref.ask('$invalidate', request, this.#within(change)))
      // After a failover the backlog tells the first owner, which so keeps the other keys of the slot.
      if (key !== undefined && !isApplied && this.#owners.ranked(key).indexOf(owner) <= 0)
        this.#taken(key, owner, sent, reply)
      return 'taken'
    } catch (error) {
      if (isUnanswered(error)) owner.catchUp(invalidation)
      this.#unanswered(owner, change, error)
      return 'silent'
    }
  }

  /** A write that only changes the cache expires before the next owner gets it. One that may be saved is never offered again. */
  async #write(write: CacheWrite<unknown>, owner: Owner, change: Change): Promise<SetReply | 'silent'> {
    const { clock } = this.#ctx
    const { mayFailOver, terms, writeBehind } = this.#owners
    const saves = owner.facts!.writes !== null
    const validMs = mayFailOver && !saves ? terms.timeoutMs + owner.roundTripMs : VALID_MS
    const expiresAtMs = Math.min(change.untilMs, clock.now() + validMs)
    const asking = owner.set(write, expiresAtMs, writeBehind || this.#doubts.has(write.key), this.#within(change))
    try {
      return await owner.whileAnswering(asking, saves ? () => this.#doubt(write.key, owner, asking) : undefined)
    } catch (error) {
      if (saves && isUnanswered(error) && error.outcome === 'unknown') {
        this.#doubt(write.key, owner, asking)
        // The write may still be on its way. Its caller must not go on to newer ones until it has expired.
        if (error.reason === 'link-lost') await this.#timers.sleep(expiresAtMs - clock.now())
        throw error
      }
      this.#unanswered(owner, change, error)
      if (!saves && change.mayHaveArrived && !owner.hasEnded) await this.#timers.sleep(expiresAtMs - clock.now())
      return 'silent'
    }
  }

  /** Keeps the other owners from saving a key, for any reader, until this owner has answered or handed it over. */
  #doubt(key: string, owner: Owner, asking: Promise<unknown>): void {
    this.#doubts.add(key)
    if (this.#doubts.size > MAX_DOUBTS) this.#doubts.delete(this.#doubts.values().next().value!)
    const others = this.#owners.all.filter((other) => other !== owner && !other.hasEnded)
    const tell = (isOver: boolean): void => {
      for (const { ref } of others) ref.tell('$doubt', { key, ownerId: owner.ref.id, isOver })
    }
    const ended = (outcome: unknown): void => {
      if (!isUnanswered(outcome) || outcome.outcome === 'not-sent') tell(true)
    }
    tell(false)
    asking.then(ended, ended)
  }

  #taken(key: string, { source }: Owner, sent: Moment, { askedAtMs }: Stamped): void {
    if (this.#owners.floors.answered(key, source, sent, askedAtMs) === null) this.#owners.floors.raise(key)
  }

  /** @throws the error if the owner has answered with it, or the caller's deadline has passed, which says nothing about the owner */
  #unanswered(owner: Owner, change: Change, error: unknown): void {
    if (!isUnanswered(error) || this.#ctx.clock.now() >= change.untilMs) throw error
    owner.missed(error)
    change.mayHaveArrived ||= error.outcome === 'unknown'
  }

  #within({ untilMs }: Change): AskOptions {
    return Number.isFinite(untilMs) ? { timeoutMs: Math.max(0, untilMs - this.#ctx.clock.now()) } : {}
  }
}

function failureOf({ write, mayHaveArrived }: Change, owner: Owner): AskError {
  const cause = owner.unreachable(write === null ? 'delete' : 'set')
  // An invalidation stays in the backlog, and may yet take effect.
  if (!mayHaveArrived && (write !== null || owner.hasEnded)) return cause
  const { target, messageName } = cause
  return relayed(new AskError(target, messageName, 'unknown', 'timeout', 'too few owners have answered', { cause }))
}
