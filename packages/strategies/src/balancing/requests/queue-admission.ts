import { AskError, type Context, type Deferred, relayed } from '@troupe/core'
import { Admission, type DueAsk, LATER_WORK, overloadOf, type RequestContext } from '@troupe/core/internal/kernel'

/** The time of an ask when it has entered a queue. */
export type Arrival = Pick<DueAsk, 'timeoutMs' | 'roundTripMs'>

/** A request in the queue of a balancer or a node. */
export interface QueuedRequest {
  readonly name: string
  readonly reply: Deferred<unknown> | null
  readonly dueMs: number
  /** It is sent in this context, so that it keeps its trace, and can borrow the slot of a caller with `maxInFlight`. */
  readonly context: RequestContext
  /** Null unless it is an ask that has had to wait, or that has arrived in an overload. */
  arrival: Arrival | null
  /** The owner of the queue calls it when the request is no longer in flight. */
  onEnd: (() => void) | null
}

/** Applies the runtime's admission control to a queue. The time of a request in flight counts as that of its handler. */
export class QueueAdmission {
  readonly #ctx: Pick<Context<object>, 'self' | 'clock'>
  readonly #admission: Admission
  readonly #node: ReturnType<typeof overloadOf>
  #servedAtMs = Number.NEGATIVE_INFINITY
  #expiredAtMs = Number.NEGATIVE_INFINITY
  #leftToServiceAtMs = Number.NEGATIVE_INFINITY
  #fullAtMs = Number.NEGATIVE_INFINITY
  /** Whether the backlog before a node's service has grown, or would have without the node's limit. */
  #hasGrown = false

  constructor(ctx: Pick<Context<object>, 'self' | 'clock'>) {
    this.#ctx = ctx
    this.#admission = new Admission(ctx.clock)
    this.#node = overloadOf(ctx.self)
  }

  /** Call it from the handler that queues an ask. */
  enter(request: QueuedRequest): void {
    request.arrival = { timeoutMs: request.dueMs - this.#ctx.clock.now(), roundTripMs: this.#node.roundTripMs() }
  }

  /** Call it from the handler of an ask that does not have to wait here. Refusals empty this queue at times, but not the next one. */
  bypass(request: QueuedRequest): void {
    if (!this.#admission.isOverloaded) return
    const { clock } = this.#ctx
    const timeoutMs = request.dueMs - clock.now()
    // An overload would otherwise last for 50 times the time in flight, and fail a later batch.
    if (clock.now() - this.#servedAtMs >= timeoutMs) this.#admission.endOverload()
    else if (!this.#isLeftToService(timeoutMs)) {
      this.enter(request)
      this.#reserveLaterWork(request, request.arrival!)
    }
  }

  /**
   * Call it for a request that has waited for as long as the queue allows. That limit may prevent late answers, so repeated expiries
   * stand for them. A queue that serves nothing between two expiries has an outage, not an overload.
   */
  expired({ arrival }: QueuedRequest, maxWaitMs: number): void {
    if (arrival === null) return
    const previousMs = this.#expiredAtMs
    this.#expiredAtMs = this.#ctx.clock.now()
    const isRepeated = this.#expiredAtMs - previousMs < arrival.timeoutMs
    if (isRepeated && this.#servedAtMs > previousMs) this.#admission.expired(arrival.timeoutMs, maxWaitMs)
  }

  /** Call it for a request that leaves the queue. @returns false if it has refused the request */
  admit(request: QueuedRequest, behind: number): boolean {
    const { name, reply, dueMs, arrival } = request
    if (arrival === null || this.#isLeftToService(arrival.timeoutMs)) return true
    const ask = { name, remainingMs: dueMs - this.#ctx.clock.now(), earlierQueue: null, ...arrival }
    if (!this.#admission.refuses(ask, behind)) {
      this.#servedAtMs = this.#ctx.clock.now()
      request.onEnd = this.#admission.time(ask, !this.#isFull(arrival.timeoutMs))
      if (this.#admission.isOverloaded) this.#reserveLaterWork(request, arrival)
      return true
    }
    const { overload, kind } = this.#node
    const { cause } = overload
    overload.count(kind, 'refused')
    reply?.reject(
      relayed(new AskError(this.#ctx.self.path, name, 'not-sent', 'mailbox-full', cause.message, { cause })),
    )
    return false
  }

  /** Call it when a node rejects an ask because its queue is full. */
  wasFull(): void {
    this.#fullAtMs = this.#ctx.clock.now()
  }

  /** Leaves the refusals to the service for one timeout, unless the backlog has grown. */
  waitedAtService(timeoutMs: number, hasGrown: boolean): void {
    // The refusals of this queue end the growth, so it counts for the rest of the overload.
    this.#hasGrown = hasGrown || this.#isFull(timeoutMs) || (this.#hasGrown && this.#admission.isOverloaded)
    this.#leftToServiceAtMs = this.#hasGrown ? Number.NEGATIVE_INFINITY : this.#ctx.clock.now()
  }

  #isFull(timeoutMs: number): boolean {
    return this.#ctx.clock.now() - this.#fullAtMs < timeoutMs
  }

  #isLeftToService(timeoutMs: number): boolean {
    return this.#ctx.clock.now() - this.#leftToServiceAtMs < timeoutMs
  }

  /** This queue refuses the asks that would be late, so the next one would see no late answer, and would not shed. */
  #reserveLaterWork(request: QueuedRequest, { timeoutMs, roundTripMs }: Arrival): void {
    request.arrival = { timeoutMs, roundTripMs: roundTripMs + LATER_WORK * timeoutMs }
  }
}
