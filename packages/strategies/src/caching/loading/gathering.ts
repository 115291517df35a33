import { type Context, type Deferred, type Forwarded, relayed } from '@troupe/core'
import type { Cached } from '../cached.ts'
import { Flight, type Get, type Waiter } from './flight.ts'

/** The values of keys that were requested together, in their order. If one fails, all fail. */
export class Gathering {
  /** The deadline of the caller, by the clock of the actor. */
  untilMs: number
  readonly #found: (Cached | Flight)[]
  readonly #waiters = new Set<Waiter>()
  #failure: { readonly error: unknown } | null = null
  #whenDone: (() => void) | null = null

  /**
   * @param untilMs the deadline of the caller, by the clock of the actor
   * @param placeOf returns a place that also gets the pending value of a key
   */
  constructor(
    found: readonly (Cached | Flight)[],
    untilMs: number,
    get: Get,
    placeOf?: (key: string) => { cached: Cached | null },
  ) {
    this.#found = [...found]
    this.untilMs = untilMs
    found.forEach((each, i) => {
      if (!(each instanceof Flight)) return
      const place = placeOf?.(each.key)
      const arrived = (cached: Cached): void => {
        if (place !== undefined) place.cached = cached
        this.#found[i] = cached
        this.#waiters.delete(waiter)
        if (this.#waiters.size === 0) this.#whenDone?.()
      }
      const waiter: Waiter = { get, flight: null, found: arrived, failed: (error) => this.#fail(error) }
      this.#waiters.add(waiter)
      each.join(waiter, untilMs)
    })
  }

  get pending(): readonly Flight[] {
    return this.#found.filter((each) => each instanceof Flight)
  }

  /** Moves the deadline. @returns false if a load was abandoned, so that the wait would not end */
  prolong(untilMs: number): boolean {
    this.untilMs = untilMs
    if (this.#failure !== null) return true
    for (const { flight } of this.#waiters) {
      if (flight === null) return false
      flight.untilMs = Math.max(flight.untilMs, untilMs)
    }
    return true
  }

  /** Answers the present message of `ctx`: at once if no value is pending. */
  answer<R>(ctx: Context<unknown>, shape: (found: readonly Cached[]) => R): R | Deferred<R> | Forwarded {
    if (this.#failure !== null) return ctx.replyError(this.#failure.error)
    if (this.#waiters.size === 0) return shape(this.#found as Cached[])
    const reply = ctx.reply<R>()
    this.#whenDone = () => {
      if (this.#failure === null) reply.resolve(shape(this.#found as Cached[]))
      else reply.reject(this.#failure.error)
    }
    return reply
  }

  #fail(error: unknown): void {
    if (this.#failure !== null) return
    this.#failure = { error: relayed(error) }
    this.#whenDone?.()
  }
}

/** A get of one key that waits for its value. Most misses are of this kind, and need none of the lists of a {@link Gathering}. */
export class LoneGet implements Waiter {
  readonly get: Get
  flight: Flight | null = null
  readonly #reply: Deferred<unknown>
  readonly #copy: (value: unknown) => unknown

  constructor(get: Get, reply: Deferred<unknown>, copy: (value: unknown) => unknown) {
    this.get = get
    this.#reply = reply
    this.#copy = copy
  }

  found({ value }: Cached): void {
    this.#reply.resolve(this.#copy(value))
  }

  failed(error: unknown): void {
    this.#reply.reject(relayed(error))
  }
}
