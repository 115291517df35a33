import type { Cancellable, DeadLetterReason } from '@troupe/core'
import type { AbandonReason, Origin, PendingAsk } from '@troupe/core/internal'
import { type Claim, type Mode, REPEATED_MS } from '../messages.ts'
import type { Router } from './router.ts'

/** The outbox that waits for a durable message. */
export interface Courier {
  /** False once the message is to be sent no more. */
  isWanted(): boolean
  /** @param isDone false if the router has given up, after {@link REPEATED_MS} */
  ended(isDone: boolean): void
}

/** A message to an entity. It has an `ask`, a `courier`, or neither if it is a tell. */
export interface Outgoing {
  readonly key: string
  readonly name: string
  readonly payload: unknown
  readonly trace: Uint8Array | undefined
  readonly mode: Mode
  readonly ask: PendingAsk | null
  readonly courier: Courier | null
}

/** A message until it is answered. */
export interface Pending extends Outgoing {
  readonly position: string
  readonly number: number
  route: Route
  /** How often it was sent. */
  attempts: number
  /** How the entity has ended it; null before. */
  outcome: 'answered' | 'failed' | 'not-sent' | 'unknown' | null
  /** The answer to the attempt before the latest one, if that has come too late. */
  late: { readonly value: unknown } | null
}

/** Requests in the order of their numbers. */
export class PendingRequests extends Map<number, Pending> {
  /** It is kept: a new iterator would pass over all entries that were deleted before it. */
  readonly #numbers = this.keys()
  #oldest = 0

  /** The lowest number. There must be one. */
  get oldest(): number {
    while (!this.has(this.#oldest)) this.#oldest = this.#numbers.next().value!
    return this.#oldest
  }
}

/** The way to the entities of a shard. */
export class Route {
  claim: Claim | null = null
  /** Requests carry their place in a stream. One that is lost ends the stream, and all are sent again in order. */
  stream = 0
  place = 0
  pending: PendingRequests = new PendingRequests()
  /** Runs while requests wait. */
  retry: Cancellable | null = null
  /** The first and the latest failure of a series without an answer; null while the route works. */
  stall: { readonly sinceMs: number; readonly untilMs: number } | null = null
  /** Keys whose requests wait behind one with an id, because the shard is on a node of the first release. */
  readonly heldKeys: Set<string> = new Set()
  isPolled = false

  get stalledMs(): number {
    return this.stall === null ? 0 : this.stall.untilMs - this.stall.sinceMs
  }
}

/** The time of one attempt of an ask without a deadline. */
const MAX_ASK_MS = 2 ** 31 - 1

/** One sending of a request. It is no ask of the actor that is running, whose deadline and end would end it. */
export class Attempt implements Origin {
  message = '$request'
  readonly own = false
  readonly pending: Pending
  readonly route: Route
  readonly stream: number
  /** From 1 on. */
  readonly number: number
  readonly #router: Router

  constructor(router: Router, pending: Pending, route: Route, stream: number) {
    this.#router = router
    this.pending = pending
    this.route = route
    this.stream = stream
    this.number = pending.attempts
  }

  /** Also a request that is over takes its place in the stream. */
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
