import { AskError } from '@troupe/core'

/** The first leader may have crashed, so the second one gets the query immediately. */
const MAX_SILENT_LEADERS = 2
const NONE: readonly Silence[] = []

/** An attempt without a reply of its member. */
export interface Silence {
  readonly term: number
  endedMs: number | null
}

/**
 * Slows the repetitions of a query that may block each leader that runs it. A client cannot tell such a query from a crash, so
 * it never gives up. But once the leaders of two terms have not answered, only one at a time gets the query, after growing pauses.
 */
export class SuspectQuery {
  readonly #startedMs: number
  /** The attempts that are open, or have ended without a reply of their member. */
  #silent: readonly Silence[] = NONE

  constructor(startedMs: number) {
    this.#startedMs = startedMs
  }

  get isSuspect(): boolean {
    return this.#silent.length >= MAX_SILENT_LEADERS && this.#terms.size >= MAX_SILENT_LEADERS
  }

  get #terms(): ReadonlySet<number> {
    return new Set(this.#silent.map(({ term }) => term))
  }

  /** Whether each attempt has ended, and the group has since had as much time again as the query had taken until then. */
  hasPaused(nowMs: number): boolean {
    return this.#silent.every(({ endedMs }) => endedMs !== null && nowMs - endedMs >= endedMs - this.#startedMs)
  }

  /** Records an attempt in the term of the last known leader. */
  sent(term: number): Silence {
    const attempt: Silence = { term, endedMs: null }
    this.#silent = this.#silent === NONE ? [attempt] : [...this.#silent, attempt]
    return attempt
  }

  failed(attempt: Silence, error: unknown, nowMs: number): void {
    const hasNotRun = error instanceof AskError && (error.outcome !== 'unknown' || error.reason === 'refused')
    if (hasNotRun) this.#silent = this.#silent.filter((other) => other !== attempt)
    else attempt.endedMs = nowMs
  }
}
