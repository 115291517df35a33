import { AskError, type AskOptions } from '@troupe/core'
import type { CacheWrite } from '../../cache-protocol.ts'
import type { StopTimers } from '../../stop-timers.ts'
import { type Invalidation, isUnanswered, type SetReply, type Stamped } from '../messages.ts'
import type { Sent } from './floors.ts'
import type { Change, OpenChanges } from './open-changes.ts'
import type { Owner, ReaderContext } from './owner.ts'
import type { Owners } from './owners.ts'

/** How long an owner may take a write after it was sent, in ms. */
const VALID_MS = 5_000
/** Maximum number of remembered keys whose last write has an unknown outcome. */
const MAX_DOUBTS = 10_000

/** The result of offering a change to an owner: it has the change, the next owner may take it, or it must be offered again later. */
type Offered = 'taken' | 'silent' | 'later'

/** Offers one change to one owner. A write that an owner may have saved is never offered again. */
export class Offers {
  readonly #ctx: ReaderContext
  readonly #owners: Owners
  readonly #timers: StopTimers
  readonly #open: OpenChanges
  /** Keys whose last write may still be saved by a silent owner. */
  readonly #doubts = new Set<string>()

  constructor(ctx: ReaderContext, owners: Owners, open: OpenChanges, timers: StopTimers) {
    this.#timers = timers
    this.#ctx = ctx
    this.#owners = owners
    this.#open = open
  }

  // Invalidations

  delete(key: string, owner: Owner, change: Change): Promise<Offered> {
    change.release()
    return this.invalidate(owner, { keys: [key] }, change, [])
  }

  /**
   * @param reached the owners to which this one need not pass it on
   * @param isApplied whether this one has it already
   */
  async invalidate(
    owner: Owner,
    invalidation: Invalidation,
    change: Change,
    reached: readonly Owner[],
    isApplied = false,
  ): Promise<Offered> {
    const { floors } = this.#owners
    const key = invalidation.keys?.[0]
    const unknown = key === undefined ? this.#owners.unknown : []
    const request = { invalidation, reached: reached.map(({ ref }) => ref.id), unknown, isApplied }
    const options = this.within(change.untilMs)
    const sent = floors.now()
    const asking: Promise<Stamped | null> =
      owner.facts === null
        ? owner.invalidatePlainly(invalidation, options).then(() => null)
        : owner.ref.ask('$invalidate', request, options)
    try {
      const reply = await this.#whileAnswering(owner, asking)
      // After a failover the backlog tells the first owner, which so keeps the other keys of the slot.
      if (key !== undefined && this.#owners.ranked(key).indexOf(owner) <= 0) this.#taken(key, owner, sent, reply)
      return 'taken'
    } catch (error) {
      if (isUnanswered(error)) owner.catchUp(invalidation)
      return this.#unanswered(owner, change, error)
    }
  }

  // Writes

  async set(write: CacheWrite<unknown>, owner: Owner, change: Change): Promise<Offered> {
    const line = this.#open.lineOf(write.key)
    // A write that is offered again must not replace a later change.
    if (line.lastSent !== null && line.lastSent.number > change.number) return line.lastSent.done.then(() => 'taken')
    const isOutdated = change.isInvalidated || line.lastDelete > change.number
    if (isOutdated && change.isReleased && owner.facts?.writes === null) return this.delete(write.key, owner, change)
    // An earlier write could arrive at the other owner after this one is saved.
    if (line.inFlight > 0 && line.owner !== owner) return 'later'
    line.lastSent = change
    line.owner = owner
    line.inFlight++
    change.release()
    try {
      const sent = this.#owners.floors.now()
      const reply =
        owner.facts?.writes === null ? await this.#store(write, owner, change) : await this.#save(write, owner, change)
      if (reply === 'silent') return reply
      if (reply === 'late') owner.forgetClock()
      if (reply === 'late' || reply === 'refused') return 'later'
      this.#doubts.delete(write.key)
      this.#taken(write.key, owner, sent, reply)
      return 'taken'
    } finally {
      line.inFlight--
    }
  }

  /** Sends a write that only changes the cache. It expires before the next owner gets it. */
  async #store(write: CacheWrite<unknown>, owner: Owner, change: Change): Promise<SetReply | 'silent' | null> {
    const { mayFailOver, terms } = this.#owners
    const expiresAtMs = this.#expiryOf(change, mayFailOver ? terms.timeoutMs + owner.roundTripMs : VALID_MS)
    try {
      return await this.#whileAnswering(owner, this.#send(write, owner, change, expiresAtMs))
    } catch (error) {
      this.#unanswered(owner, change, error)
      if (change.mayHaveArrived && !owner.hasEnded) await this.#sleepUntil(expiresAtMs)
      return 'silent'
    }
  }

  /** Sends a write that the owner saves. Only that owner can tell its outcome. */
  async #save(write: CacheWrite<unknown>, owner: Owner, change: Change): Promise<SetReply | 'silent' | null> {
    const expiresAtMs = this.#expiryOf(change, VALID_MS)
    const asking = this.#send(write, owner, change, expiresAtMs)
    const onSilent = (): void => {
      this.#doubt(write.key, owner)
      const ended = (error?: unknown): void => {
        if (!isUnanswered(error) || error.outcome === 'not-sent') this.#tellOthers(write.key, owner, true)
      }
      asking.then(() => ended(), ended)
    }
    try {
      return await this.#whileAnswering(owner, asking, onSilent)
    } catch (error) {
      if (!isUnanswered(error) || error.outcome === 'not-sent') return this.#unanswered(owner, change, error)
      this.#doubt(write.key, owner)
      // The write may still be on its way. Its caller must not go on to newer ones until it has expired.
      if (error.reason === 'link-lost') await this.#sleepUntil(expiresAtMs)
      throw error
    }
  }

  #send(write: CacheWrite<unknown>, owner: Owner, change: Change, expiresAtMs: number): Promise<SetReply | null> {
    const options = this.within(change.untilMs)
    if (owner.facts === null) return owner.ref.ask('set', write, options).then(() => null)
    const request = {
      write,
      epoch: owner.lease!.epoch,
      untilMs: owner.clockAt(expiresAtMs),
      passed: this.#owners.namesBefore(write.key, owner),
      unknown: this.#owners.unknown,
      isInDoubt: this.#doubts.has(write.key) || this.#owners.writeBehind,
    }
    return owner.ref.ask('$set', request, options)
  }

  /** Keeps the other owners from saving a key, for any reader, until this owner has handed it over. */
  #doubt(key: string, owner: Owner): void {
    this.#doubts.add(key)
    if (this.#doubts.size > MAX_DOUBTS) this.#doubts.delete(this.#doubts.values().next().value!)
    this.#tellOthers(key, owner, false)
  }

  #tellOthers(key: string, owner: Owner, isOver: boolean): void {
    for (const other of this.#owners.all)
      if (other !== owner && other.facts !== null && !other.hasEnded)
        other.ref.tell('$doubt', { key, ownerId: owner.ref.id, isOver })
  }

  // Both

  #taken(key: string, { source }: Owner, sent: Sent, reply: Stamped | null): void {
    this.#owners.floors.changed(key, source, reply && { sent, askedAtMs: reply.askedAtMs })
  }

  /**
   * A change may take as long as a save or a lease, so a slow owner is asked whether it is there at all.
   *
   * @param onSilent called if it is not, while the wait continues. Default: the result rejects
   */
  #whileAnswering<T>(owner: Owner, asking: Promise<T>, onSilent?: () => void): Promise<T> {
    if (!this.#owners.mayFailOver || this.#ctx.signal.aborted) return asking
    const timeoutMs = this.#owners.terms.timeoutMs / 2
    return new Promise((resolve, reject) => {
      let isOver = false
      const silent = (error: unknown): void => {
        if (isOver || !isUnanswered(error) || this.#owners.all.every((other) => other === owner || other.isOut)) return
        owner.missed(error)
        if (onSilent !== undefined) onSilent()
        else reject(new AskError(owner.ref.path, error.messageName, 'unknown', 'timeout', 'the cache is silent'))
      }
      const probe = (): void => void owner.probe(timeoutMs).then(probeLater, silent)
      const probeLater = (): void => {
        if (!isOver && !this.#ctx.signal.aborted) timer = this.#ctx.after(timeoutMs, '$lapsed', probe)
      }
      let timer = this.#ctx.after(timeoutMs, '$lapsed', probe)
      void asking.then(resolve, reject).then(() => {
        isOver = true
        timer.cancel()
      })
    })
  }

  /** @throws the error if the owner has answered with it, or the caller's deadline has passed, which says nothing about the owner */
  #unanswered(owner: Owner, change: Change, error: unknown): 'silent' {
    if (!isUnanswered(error) || (change.untilMs !== null && this.#ctx.clock.now() >= change.untilMs)) throw error
    owner.missed(error)
    change.mayHaveArrived ||= error.outcome === 'unknown'
    return 'silent'
  }

  #expiryOf({ untilMs }: Change, validMs: number): number {
    return Math.min(untilMs ?? Number.POSITIVE_INFINITY, this.#ctx.clock.now() + validMs)
  }

  #sleepUntil(atMs: number): Promise<void> {
    return this.#timers.sleep(atMs - this.#ctx.clock.now())
  }

  within(untilMs: number | null): AskOptions {
    return untilMs === null ? {} : { timeoutMs: Math.max(0, untilMs - this.#ctx.clock.now()) }
  }
}
