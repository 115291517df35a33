import type { Caller, Cancellable, DeadLetterReason } from '@troupe/core'
import type { AbandonReason, Origin, PendingAsk } from '@troupe/core/internal'
import { type Claim, type Mode, REPEATED_MS } from '../format/region-protocol.ts'
import type { Router } from './router.ts'

/** The outbox that waits for a durable message. */
export interface DeliveryListener {
  /** False once the message must no longer be sent. */
  isWanted(): boolean
  /** @param isDone false if the router has given up, after {@link REPEATED_MS} */
  ended(isDone: boolean): void
}

/** A message to an entity. It has an `ask`, a `listener`, or neither if it is a tell. */
export interface Outgoing {
  readonly key: string
  readonly name: string
  readonly payload: unknown
  readonly trace: Uint8Array | undefined
  readonly mode: Mode
  readonly caller: Caller | null
  readonly ask: PendingAsk | null
  readonly listener: DeliveryListener | null
}

/** A message that is not answered yet. */
export interface Pending extends Outgoing {
  readonly position: string
  readonly number: number
  route: Route
  /** The number of times that it was sent. */
  attempts: number
  /** The entity's outcome; null until there is one. */
  outcome: 'answered' | 'failed' | 'not-sent' | 'unknown' | null
  /** The answer to the previous attempt, if it arrived too late. */
  late: { readonly value: unknown } | null
}

/** Requests in the order of their numbers. */
export class PendingRequests extends Map<number, Pending> {
  /** The iterator is reused, because a new one would skip over all previously deleted entries. */
  readonly #numbers = this.keys()
  #oldest = 0

  /** The lowest number. There must be one. */
  get oldest(): number {
    while (!this.has(this.#oldest)) this.#oldest = this.#numbers.next().value!
    return this.#oldest
  }
}

/** The route to the entities of a shard. */
export class Route {
  claim: Claim | null = null
  /** Requests carry their position in a stream. A lost request ends the stream, and all are resent in order. */
  stream = 0
  place = 0
  pending: PendingRequests = new PendingRequests()
  /** The retry timer, which runs while requests wait. */
  retry: Cancellable | null = null
  /** The first and the latest of a series of failures without an answer; null while the route works. */
  stall: { readonly sinceMs: number; readonly untilMs: number } | null = null
  /** Keys whose requests wait behind one with an id or a caller, because the shard is on a node of the first release. */
  readonly heldKeys: Set<string> = new Set()
  isPolled = false

  get stalledMs(): number {
    return this.stall === null ? 0 : this.stall.untilMs - this.stall.sinceMs
  }
}

/** The timeout of one attempt of an ask without a deadline. */
const MAX_ASK_MS = 2 ** 31 - 1

/** One transmission of a request. It is not an ask of the running actor, whose deadline or termination would abort it. */
export class Attempt implements Origin {
  message = '$request'
  readonly own = false
  readonly pending: Pending
  readonly route: Route
  readonly stream: number
  /** Starts at 1. */
  readonly number: number
  readonly #router: Router

  constructor(router: Router, pending: Pending, route: Route, stream: number) {
    this.#router = router
    this.pending = pending
    this.route = route
    this.stream = stream
    this.number = pending.attempts
  }

  /** An expired request still takes its position in the stream. */
  begin(): boolean {
    return true
  }

  remainingMs(): number {
    const { ask } = this.pending
    return ask === null ? REPEATED_MS : Math.min(MAX_ASK_MS, ask.remainingMs() ?? 0)
  }

  settle(value: unknown): void {
    this.#router.answered(this, value)
  }

  fail(cause: Error, reason: 'handler' | 'refused'): void {
    this.#router.failed(this, { outcome: 'failed', reason, cause })
  }

  abandoned(reason: AbandonReason, cause?: Error): void {
    this.#router.failed(this, { outcome: 'unknown', reason, cause })
  }

  undelivered(reason: DeadLetterReason, cause?: Error): boolean {
    this.#router.failed(this, { outcome: 'not-sent', reason, cause })
    return false
  }
}
