import type { Cancellable } from '@troupe/core'
import { RenewedMap } from '@troupe/core/internal/kernel'
import { assert } from '../../rows/errors.ts'
import type { Claim } from '../format/region-protocol.ts'
import type { Pending } from './pending.ts'
import type { Router } from './router.ts'
import { Staging } from './staging.ts'

/** Failures further apart than this are not a series: the requests were waiting in their entities meanwhile. */
const SERIES_MS = 60_000

/**
 * The route to the entities of a shard.
 *
 * Invariants:
 * - Its requests are in the order of their numbers, so a resend keeps their order.
 * - It sends nothing while the retry timer runs, because that would overtake the requests that wait.
 */
export class Route {
  claim: Claim | null = null
  /** Requests carry their place in a stream. A lost request ends the stream, and all are resent in order. */
  stream = 0
  place = 0
  /** The first request for which the send queue had no room. Unless that stream has ended meanwhile, it continues there. */
  unsent: { readonly stream: number; readonly number: number } | null = null
  /** By number. */
  pending: RenewedMap<number, Pending> = new RenewedMap()
  /** The retry timer, which runs while requests wait. */
  retry: Cancellable | null = null
  /** Explains a timeout of a request that was sent. */
  readonly whyLate: () => string | null
  readonly staging: Staging
  #lastNumber = 0
  /** The first and the latest of a series of failures without an answer; null while the route works. */
  #stall: { readonly sinceMs: number; readonly untilMs: number } | null = null

  constructor(router: Router) {
    this.whyLate = () => router.problem() ?? router.linkTrouble(this)
    this.staging = new Staging(router, (pending) => router.resume(this, pending))
  }

  add(pending: Pending): void {
    assert(pending.number > this.#lastNumber, 'the requests of a route are in the order of their numbers')
    this.#lastNumber = pending.number
    this.pending.set(pending.number, pending)
  }

  /** Drops all requests, so that they can be added again together with older ones. */
  clear(): void {
    this.pending = new RenewedMap()
    this.#lastNumber = 0
  }

  /** The place in the stream for a request that is sent now. */
  nextPlace(): number {
    assert(this.retry === null, 'a route sends nothing while it waits for a retry')
    return this.place++
  }

  get stalledMs(): number {
    return this.#stall === null ? 0 : this.#stall.untilMs - this.#stall.sinceMs
  }

  stalled(nowMs: number): void {
    const stall = this.#stall
    const isSeries = stall !== null && nowMs - stall.untilMs < SERIES_MS
    this.#stall = { sinceMs: isSeries ? stall.sinceMs : nowMs, untilMs: nowMs }
  }

  endStall(): void {
    this.#stall = null
  }

  startStream(): void {
    this.retry?.cancel()
    this.retry = null
    this.stream++
    this.place = 0
    this.staging.reset()
  }
}
