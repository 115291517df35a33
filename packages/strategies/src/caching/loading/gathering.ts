import { type Context, type Deferred, type Forwarded, relayed } from '@troupe/core'
import type { Cached } from '../cached.ts'
import { Flight, type Get } from './flight.ts'

/** The values of keys that were requested together, in their order. If one fails, all fail. */
export class Gathering {
  readonly #found: (Cached | Flight)[]
  #missing = 0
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
    found.forEach((each, i) => {
      if (!(each instanceof Flight)) return
      this.#missing++
      const place = placeOf?.(each.key)
      const arrived = (cached: Cached): void => {
        if (place !== undefined) place.cached = cached
        this.#found[i] = cached
        if (--this.#missing === 0) this.#whenDone?.()
      }
      each.join({ get, found: arrived, failed: (error) => this.#fail(error) }, untilMs)
    })
  }

  /** Answers the present message of `ctx`: at once if no value is pending. */
  answer<R>(ctx: Context<unknown>, shape: (found: readonly Cached[]) => R): R | Deferred<R> | Forwarded {
    if (this.#failure !== null) return ctx.replyError(this.#failure.error)
    if (this.#missing === 0) return shape(this.#found as Cached[])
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
