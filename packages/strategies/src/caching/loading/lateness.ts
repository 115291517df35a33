/** After so many late loads in a row, a key counts as slow. A single one may be an accident. */
const SLOW_AFTER = 2
/** A load that is expected to be late gets this multiple of `loadTimeoutMs`. */
const SLOW_FACTOR = 3
/** A source without a load in time for this long is not expected to recover, in ms. */
const MAX_SLOWDOWN_MS = 300_000
/** Maximum number of keys whose late loads are counted. Then the oldest key is forgotten. */
const MAX_LATE_KEYS = 10_000

/**
 * Tells a load that has had an accident from one that is slow for a reason. Repeating the first frees its key. Repeating the second
 * only adds to the work of the source. A load is late if it exceeds `loadTimeoutMs`.
 */
export class Lateness {
  readonly #timeoutMs: number
  #answeredAtMs = Number.NEGATIVE_INFINITY
  #wasAnswerLate = false
  /** The latest start of a load that has succeeded in time. */
  #inTimeStartMs = Number.NEGATIVE_INFINITY
  /** The same for a late one. */
  #lateStartMs = Number.NEGATIVE_INFINITY
  /** The number of late loads of each key since its last one in time. */
  readonly #lateByKey = new Map<string, number>()

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs
  }

  /** When a load has last succeeded. */
  get answeredAtMs(): number {
    return this.#answeredAtMs
  }

  answered(keys: readonly string[], startedMs: number, nowMs: number): void {
    this.#answeredAtMs = nowMs
    if (nowMs >= startedMs + this.#timeoutMs) {
      this.#lateStartMs = Math.max(this.#lateStartMs, startedMs)
      this.#wasAnswerLate ||= startedMs >= this.#inTimeStartMs
      return
    }
    this.#wasAnswerLate = false
    this.#inTimeStartMs = Math.max(this.#inTimeStartMs, startedMs)
    if (this.#lateByKey.size > 0) for (const key of keys) this.#lateByKey.delete(key)
  }

  /** Counts a late load against its keys, unless the whole source has slowed down. Call it at most once for a load. */
  blame(keys: readonly string[], startedMs: number): void {
    const hasSlowedDown = startedMs >= this.#inTimeStartMs && startedMs < this.#inTimeStartMs + MAX_SLOWDOWN_MS
    if (hasSlowedDown) return
    for (const key of keys) {
      this.#lateByKey.set(key, (this.#lateByKey.get(key) ?? 0) + 1)
      if (this.#lateByKey.size > MAX_LATE_KEYS) this.#lateByKey.delete(this.#lateByKey.keys().next().value!)
    }
  }

  /** Whether the loads of a key are late even while the source has its usual speed. */
  isSlow(key: string): boolean {
    return (this.#lateByKey.get(key) ?? 0) >= SLOW_AFTER
  }

  /** Whether the source answers late, but does answer. */
  isWorkingSlowly(nowMs: number): boolean {
    return this.#wasAnswerLate && nowMs < this.#answeredAtMs + SLOW_FACTOR * this.#timeoutMs
  }

  /** Whether a later load has succeeded, so that this one is not waiting in the source's queue. */
  isOvertaken(startedMs: number): boolean {
    // A pool works through a backlog only roughly in order.
    return startedMs < this.#inTimeStartMs || startedMs < this.#lateStartMs - this.#timeoutMs
  }

  /**
   * Whether it is too early to repeat a load for a get. Until the source has answered once, all that is known is that it can need
   * `loadTimeoutMs`, so a much shorter get is unlikely to gain from another query.
   *
   * @param budgetMs the time that the get waits
   */
  isPremature(runningMs: number, budgetMs: number): boolean {
    const isUnknown = this.#answeredAtMs === Number.NEGATIVE_INFINITY
    return isUnknown && SLOW_FACTOR * budgetMs < this.#timeoutMs && runningMs < SLOW_FACTOR * this.#timeoutMs
  }

  /** The time after which a running load may be hung. */
  patienceMs(keys: readonly string[]): number {
    return keys.some((key) => this.isSlow(key)) ? SLOW_FACTOR * this.#timeoutMs : this.#timeoutMs
  }
}
