import type { Cancellable } from '@troupe/core'
import { RenewedMap } from '@troupe/core/internal'
import type { Claim } from '../format/region-protocol.ts'
import type { Pending } from './pending.ts'

/** Failures further apart than this are not a series: the requests were waiting in their entities meanwhile. */
const SERIES_MS = 60_000

/** The route to the entities of a shard. */
export class Route {
  claim: Claim | null = null
  /** Requests carry their place in a stream. A lost request ends the stream, and all are resent in order. */
  stream = 0
  place = 0
  /** The first request for which the send queue had no room. Unless that stream has ended meanwhile, it continues there. */
  unsent: { readonly stream: number; readonly number: number } | null = null
  /** By number, in ascending order. */
  pending: RenewedMap<number, Pending> = new RenewedMap()
  /** The retry timer, which runs while requests wait. */
  retry: Cancellable | null = null
  /** Keys whose requests wait behind one with an id or a caller, because the shard is on a node of bd99a459. */
  readonly heldKeys: Set<string> = new Set()
  /** The timer that looks for a newer claim while requests wait for an updated node. */
  poll: Cancellable | null = null
  /** The first and the latest of a series of failures without an answer; null while the route works. */
  #stall: { readonly sinceMs: number; readonly untilMs: number } | null = null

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
    this.heldKeys.clear()
  }
}
