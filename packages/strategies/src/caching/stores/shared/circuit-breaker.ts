import type { Clock, Runtime, Scheduler } from '@troupe/core'
import type { FailureListener } from './versions.ts'

/** Kinds of calls fail separately: a full server refuses only `set`, and permissions may forbid an `other` call, such as a scan. */
export type CallKind = 'get' | 'set' | 'delete' | 'other'

/** After so many failed calls of one kind in a row, the server is bypassed. */
const MAX_FAILURES = 3

interface BreakerOptions {
  readonly timeoutMs: number
  readonly awayTimeoutMs: number
  /** Whether an error concerns one value, and says nothing about the server. */
  readonly concernsValue: (error: unknown) => boolean
  readonly onFailure: FailureListener
  /** Called before the first call after a pause. */
  readonly onRetry: () => void
}

/** Limits the time of each call to a server, and bypasses a server that is silent or keeps refusing. */
export class CircuitBreaker {
  readonly #name: string
  readonly #clock: Clock
  readonly #scheduler: Scheduler
  readonly #options: BreakerOptions
  readonly #failures: Record<CallKind, number> = { get: 0, set: 0, delete: 0, other: 0 }
  /** The kinds whose last call has failed. */
  readonly #failing = new Set<CallKind>()
  #hasLastFailed = false
  /** Until when no calls are sent, and until when no `set`. Null once a call has succeeded. */
  #awayUntilMs: number | null = null
  #fullUntilMs: number | null = null

  constructor(name: string, { clock, scheduler }: Runtime, options: BreakerOptions) {
    this.#name = name
    this.#clock = clock
    this.#scheduler = scheduler
    this.#options = options
  }

  get isAway(): boolean {
    return this.#isBefore(this.#awayUntilMs)
  }

  /** Lets the next calls try the server. */
  endPause(): void {
    this.#awayUntilMs = null
  }

  /** Calls reach the client in their order. @returns undefined if the call is bypassed, fails or takes too long */
  async call<T>(kind: CallKind, key: string, work: () => Promise<T>): Promise<T | undefined> {
    const isBypassed = this.isAway || (kind === 'set' && this.#isBefore(this.#fullUntilMs))
    // A client may ask actors. An ask in a handler inherits the deadline of the message, but this call may serve others.
    await null
    if (isBypassed) return void this.#options.onFailure(key, null)
    // Only the first calls after a pause try the server.
    if (this.#awayUntilMs !== null) this.#retry()
    try {
      const result = await this.#inTime(work)
      this.#succeeded(kind)
      return result
    } catch (error) {
      return void this.#failed(kind, key, error)
    }
  }

  #retry(): void {
    if (!this.isAway) this.#options.onRetry()
    this.#awayUntilMs = this.#endOfPause()
  }

  #inTime<T>(work: () => Promise<T>): Promise<T> {
    const { timeoutMs } = this.#options
    return new Promise((resolve, reject) => {
      const working = work()
      let isOver = false
      const giveUp = (): void => {
        if (isOver) return
        this.#awayUntilMs = this.#endOfPause()
        reject(new Error(`the ${this.#name} server did not answer within ${timeoutMs} ms`))
      }
      // If this process was busy, the answer may have arrived already. Let it be read first.
      const timer = this.#scheduler.after(timeoutMs, () => this.#scheduler.yield(giveUp))
      void working.then(resolve, reject).then(() => {
        isOver = true
        timer.cancel()
      })
    })
  }

  #succeeded(kind: CallKind): void {
    this.#failures[kind] = 0
    this.#failing.delete(kind)
    this.#hasLastFailed = false
    this.#awayUntilMs = null
    if (kind === 'set') this.#fullUntilMs = null
  }

  #failed(kind: CallKind, key: string, error: unknown): void {
    const isNews = !this.#hasLastFailed && !this.#failing.has(kind)
    this.#hasLastFailed = true
    this.#failing.add(kind)
    this.#options.onFailure(key, isNews ? { error } : null)
    if (kind === 'other' || this.#options.concernsValue(error) || ++this.#failures[kind] < MAX_FAILURES) return
    if (kind === 'set') this.#fullUntilMs = this.#endOfPause()
    else this.#awayUntilMs = this.#endOfPause()
  }

  #endOfPause(): number {
    return this.#clock.now() + this.#options.awayTimeoutMs
  }

  #isBefore(untilMs: number | null): boolean {
    return untilMs !== null && this.#clock.now() < untilMs
  }
}
