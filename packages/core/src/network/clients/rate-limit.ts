import type { Clock } from '../../host/runtime.ts'
import { AccessError } from './access.ts'

/**
 * The rate of a caller's messages on one node. Each 16 KiB counts as one more message. New subscriptions and query evaluations
 * are each counted separately from messages. Followers that share an evaluation split its cost.
 */
export interface ClientRate {
  /** The sustained number of messages per second. */
  readonly perSecond: number
  /** The number of messages that an idle caller may send at once. */
  readonly burst: number
}

/** The rate limits of a node. */
export interface RateLimits {
  readonly messages: RateLimit
  /** Long polls count separately, so that following a busy entity does not use up the rate for messages. */
  readonly polls: RateLimit
  /** The values that are pushed to a caller's followers. They wait above the limit. */
  readonly pushes: RateLimit
  /** Rejections cost time too. The flow control of one connection and one receiver allows 4,096 of them per second. */
  readonly rejections: RateLimit
}

export function rateLimits(clock: Clock, rate: ClientRate): RateLimits {
  const rejections = new RateLimit(clock, { perSecond: 8_192, burst: 16_384 })
  const limit = (): RateLimit => new RateLimit(clock, rate)
  return { messages: limit(), polls: limit(), pushes: limit(), rejections }
}

/** A message counts once more for each of so many bytes. */
const UNIT_BYTES = 16 * 1024

/**
 * A token bucket for each caller, as the generic cell rate algorithm: the only state is the time at which the bucket is full again.
 * A bucket outlives the caller's connections.
 */
export class RateLimit {
  /** The same for all rejections, because a flood must cost little. */
  readonly error: AccessError
  readonly #clock: Clock
  readonly #intervalMs: number
  readonly #toleranceMs: number
  /** By caller. */
  readonly #fullAtMs = new Map<string, number>()
  /** Full buckets are dropped when there are more than this. */
  #sweepAt = 0

  constructor(clock: Clock, { perSecond, burst }: ClientRate) {
    this.#clock = clock
    this.#intervalMs = 1_000 / perSecond
    // Half a message absorbs rounding errors.
    this.#toleranceMs = (burst - 0.5) * this.#intervalMs
    const limit = `more than ${perSecond} messages per second ("clientRate" of the server)`
    this.error = new AccessError('RATE_LIMITED', `rate limit exceeded: ${limit}; slow down and retry`)
  }

  /** Counts a message, unless the bucket is empty. A large message may overdraw it. @returns whether the message may pass */
  take(caller: string, sizeBytes: number): boolean {
    const nowMs = this.#clock.now()
    const fullAtMs = Math.max(nowMs, this.#fullAtMs.get(caller) ?? nowMs)
    if (fullAtMs - nowMs > this.#toleranceMs) return false
    if (this.#fullAtMs.size > this.#sweepAt) this.#sweep(nowMs)
    this.#fullAtMs.set(caller, fullAtMs + this.#intervalMs * (1 + Math.floor(sizeBytes / UNIT_BYTES)))
    return true
  }

  /** Counts a message, even if the bucket is empty. @returns the time until the message may pass, in ms */
  reserve(caller: string): number {
    const nowMs = this.#clock.now()
    const fullAtMs = Math.max(nowMs, this.#fullAtMs.get(caller) ?? nowMs)
    if (this.#fullAtMs.size > this.#sweepAt) this.#sweep(nowMs)
    this.#fullAtMs.set(caller, fullAtMs + this.#intervalMs)
    return Math.max(0, fullAtMs - nowMs - this.#toleranceMs)
  }

  /** Counts the size of a message that has passed with the size 0. */
  charge(caller: string, sizeBytes: number): void {
    if (sizeBytes < UNIT_BYTES) return
    const fullAtMs = Math.max(this.#clock.now(), this.#fullAtMs.get(caller) ?? Number.NEGATIVE_INFINITY)
    this.#fullAtMs.set(caller, fullAtMs + this.#intervalMs * Math.floor(sizeBytes / UNIT_BYTES))
  }

  /** The time until a message may pass, in ms. */
  waitMs(caller: string): number {
    return Math.max(0, (this.#fullAtMs.get(caller) ?? Number.NEGATIVE_INFINITY) - this.#clock.now() - this.#toleranceMs)
  }

  /** Empties a bucket, and keeps it empty for a time. */
  block(caller: string, forMs: number): void {
    this.#fullAtMs.set(caller, this.#clock.now() + this.#toleranceMs + forMs)
  }

  isEmpty(caller: string): boolean {
    return (this.#fullAtMs.get(caller) ?? Number.NEGATIVE_INFINITY) - this.#clock.now() > this.#toleranceMs
  }

  /** Amortized O(1) per new caller. */
  #sweep(nowMs: number): void {
    for (const [caller, fullAtMs] of this.#fullAtMs) if (fullAtMs <= nowMs) this.#fullAtMs.delete(caller)
    this.#sweepAt = 1_024 + 2 * this.#fullAtMs.size
  }
}
