import { type AnyRef, AskError, type Deferred, relayed } from '@troupe/core'
import { Admission, type Overload, overloadOf } from '@troupe/core/internal'

/** An ask in the queue of a balancer or a node. */
interface QueuedAsk {
  readonly name: string
  readonly reply: Deferred<unknown> | null
  readonly dueMs: number
}

/**
 * Applies the runtime's admission control to a queue whose requests run concurrently once they have left it. By Little's law, each then
 * takes the queue's pace times the number in flight.
 */
export class QueueAdmission {
  readonly #admission = new Admission()
  readonly #path: string
  readonly #kind: string
  readonly #overload: Overload

  constructor(self: AnyRef) {
    const { overload, kind } = overloadOf(self)
    this.#path = self.path
    this.#kind = kind
    this.#overload = overload
  }

  /** @returns whether it has refused an ask that would join the queue */
  refusesArrival(ask: QueuedAsk, nowMs: number, queued: number, inFlight: number): boolean {
    if (this.#admission.admitsArrival(nowMs, ask.dueMs - nowMs, queued, this.#serviceMs(nowMs, inFlight))) return false
    this.#refuse(ask, nowMs)
    return true
  }

  /** Call it for each request that leaves the queue. @param ask null if it must not be refused @returns whether it was refused */
  refusesTurn(ask: QueuedAsk | null, nowMs: number, queued: number, inFlight: number): boolean {
    const admission = this.#admission
    admission.serving(nowMs, queued + 1)
    admission.took(1)
    if (ask === null || admission.admitsTurn(nowMs, ask.dueMs - nowMs, queued, this.#serviceMs(nowMs, inFlight)))
      return false
    admission.skipped()
    this.#refuse(ask, nowMs)
    return true
  }

  /** A request did not have to wait. */
  rest(): void {
    this.#admission.rest()
  }

  /** A request in flight has timed out. */
  timedOut(nowMs: number): void {
    this.#admission.timedOut(nowMs)
  }

  /** The estimate is too rough to begin an overload: the requests in flight may be cheaper than the earlier ones. */
  #serviceMs(nowMs: number, inFlight: number): number {
    return this.#admission.isOverloaded(nowMs) ? inFlight * this.#admission.paceMs : 0
  }

  #refuse({ name, reply, dueMs }: QueuedAsk, nowMs: number): void {
    const { cause } = this.#overload
    const error = new AskError(this.#path, name, 'not-sent', 'mailbox-full', cause.message, { cause })
    this.#overload.answer(this.#kind, dueMs - nowMs, () => reply?.reject(relayed(error)))
  }
}
