import type { Clock } from '@troupe/core'
import type { Engine } from './engine.ts'
import { overloadOf } from './scheduler.ts'

/** The maximum number of waiting requests, however long their timeouts are. */
const MAX_WAITING = 16_384
/** How often the deadlines of the waiting requests are checked. */
const CHECK_MS = 20

export interface Queued {
  /** Its deadline, in ms of the system's clock. Default: none. */
  readonly untilMs?: number | undefined
  reject(error: unknown): void
}

/**
 * Runs one query at a time. The requests that arrive meanwhile share the next query.
 *
 * A request is rejected with the reason `overloaded` if the queue is full, or once its answer would come too late.
 */
export class Queue<T extends Queued> {
  readonly #node: { readonly clock: Pick<Clock, 'now'>; readonly engine: Engine }
  readonly #query: (requests: readonly T[]) => Promise<readonly T[]>
  readonly #maxRequests: number
  #waiting: T[] = []
  #isRunning = false
  /** The number of requests that a query answers. */
  #capacity: number
  /** The durations of the last two successful queries. The shorter one counts, so that one slow query rejects nothing. */
  #durationsMs: readonly [number, number] = [0, 0]
  #checkedMs = Number.NEGATIVE_INFINITY

  /**
   * @param query answers at least a part of the first request, and returns the requests that need another query
   * @param maxRequests the number of requests that may share a query
   */
  constructor(
    node: { readonly clock: Pick<Clock, 'now'>; readonly engine: Engine },
    query: (requests: readonly T[]) => Promise<readonly T[]>,
    maxRequests: number = MAX_WAITING,
  ) {
    this.#node = node
    this.#query = query
    this.#maxRequests = maxRequests
    this.#capacity = maxRequests
  }

  /** The expected time until a new request is answered: 0 if the next query has room for it, and infinite if the queue is full. */
  get backlogMs(): number {
    const { length } = this.#waiting
    if (length >= MAX_WAITING) return Number.POSITIVE_INFINITY
    return length < this.#capacity ? 0 : this.#answerMs(length)
  }

  add(request: T): void {
    if (this.#waiting.length >= MAX_WAITING) return void request.reject(overloadOf(this.#node.engine))
    this.#waiting.push(request)
    if (!this.#isRunning) void this.#run()
  }

  /** The time for the queries ahead of a place in the queue and for its own, with one more as a margin. */
  #answerMs(place: number): number {
    return (Math.floor(place / this.#capacity) + 2) * Math.min(...this.#durationsMs)
  }

  async #run(): Promise<void> {
    const { clock } = this.#node
    this.#isRunning = true
    // Other requests of the same time slice follow.
    await undefined
    while (this.#waiting.length > 0) {
      const requests = this.#waiting.splice(0, this.#maxRequests)
      const sentMs = clock.now()
      try {
        const unanswered = await this.#query(requests)
        this.#durationsMs = [this.#durationsMs[1], clock.now() - sentMs]
        this.#capacity = unanswered.length > 0 ? Math.max(1, requests.length - unanswered.length) : this.#maxRequests
        this.#rejectLate()
        if (unanswered.length > 0) this.#waiting = [...unanswered, ...this.#waiting]
      } catch (error) {
        for (const request of requests) request.reject(error)
      }
    }
    this.#isRunning = false
  }

  #rejectLate(): void {
    const nowMs = this.#node.clock.now()
    if (nowMs - this.#checkedMs < CHECK_MS) return
    this.#checkedMs = nowMs
    const kept: T[] = []
    let error: Error | undefined
    for (const request of this.#waiting) {
      if (request.untilMs === undefined || nowMs + this.#answerMs(kept.length) < request.untilMs) {
        kept.push(request)
        continue
      }
      error ??= overloadOf(this.#node.engine)
      request.reject(error)
    }
    this.#waiting = kept
  }
}
