import type { Cached } from '../cached.ts'

/** A get that waits for a key. */
interface Waiter {
  found(cached: Cached): void
  failed(error: unknown): void
}

/** A value that is being read from a slow store or loaded. All gets of the key wait for the same one. */
export class Flight {
  readonly key: string
  /** The value is at least as new as this stamp of the cache. */
  readonly startedAtMs: number
  /** The answer if the load fails or takes too long. */
  fallback: Cached | null = null
  /** The value is loaded in the background: gets may still return the old one. */
  behind: boolean
  /** No get waits any more, and the loader was aborted. The next get calls it again. */
  abandoned = false
  /** The latest deadline of all gets that wait, by the clock of the actor. */
  untilMs = 0
  #waiting: Waiter[] = []
  #outcome: ((waiter: Waiter) => void) | null = null

  constructor(key: string, startedAtMs: number, behind: boolean) {
    this.key = key
    this.startedAtMs = startedAtMs
    this.behind = behind
  }

  get waiting(): number {
    return this.#waiting.length
  }

  get isOver(): boolean {
    return this.#outcome !== null
  }

  /** @param untilMs the deadline of the waiter; infinite if the key must be loaded in any case */
  join(waiter: Waiter, untilMs: number): void {
    if (this.#outcome !== null) return void this.#outcome(waiter)
    this.#waiting.push(waiter)
    this.untilMs = Math.max(this.untilMs, untilMs)
  }

  /** Answers the gets that wait now, and continues loading. @returns how many there were */
  answerEarly(cached: Cached): number {
    const early = this.#waiting
    this.#waiting = []
    this.behind = true
    for (const waiter of early) waiter.found(cached)
    return early.length
  }

  found(cached: Cached): void {
    this.#end((waiter) => waiter.found(cached))
  }

  failed(error: unknown): void {
    this.#end((waiter) => waiter.failed(error))
  }

  #end(outcome: (waiter: Waiter) => void): void {
    this.#outcome = outcome
    const waiting = this.#waiting
    this.#waiting = []
    for (const waiter of waiting) outcome(waiter)
  }
}
