/** So many times in a row, a load is repeated as soon as it is late. Further ones have to count as hung first. */
const PROMPT_REPEATS = 2
/** So many late results in a row make a key slow while other keys load in time. Among many loads, two accidents in a row are common. */
const SLOW_AFTER = 3
/** The source is slow once it has returned only late results for this long, in ms. */
const SLOW_SOURCE_AFTER_MS = 10_000
/** A source that has never been in time gets no repeat for a get that waits less than this part of `loadTimeoutMs`. */
const MIN_BLIND_BUDGET_PART = 1 / 3
/** Maximum number of keys whose late loads are counted. Then the oldest key is forgotten. */
const MAX_LATE_KEYS = 10_000

/** The late loads of a key since its last one in time. */
interface Streak {
  repeats: number
  /** Its late results. Those between two loads in time count once, because the whole source may have been slow. */
  results: number
  /** The number of loads that had been in time at the last of these results. */
  inTimeLoads: number | null
}

/**
 * Tells a load that has had an accident from one that is slow for a reason. Repeating the first frees its key. Repeating the second
 * only adds to the work of the source. A load is late if it exceeds `loadTimeoutMs`.
 */
export class Lateness {
  readonly #timeoutMs: number
  readonly #streaks = new Map<string, Streak>()
  #inTimeLoads = 0
  /** The latest start of a load that has succeeded in time. */
  #inTimeStartMs = Number.NEGATIVE_INFINITY
  /** When the first and the last late result have arrived since a load was in time. Overtaken ones do not count. */
  #slowdown: { readonly fromMs: number; readonly untilMs: number } | null = null
  /** The repeats of loads that were not overtaken, since a load was in time. */
  #probes = 0

  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs
  }

  answered(keys: readonly string[], startedMs: number, nowMs: number): void {
    if (nowMs >= startedMs + this.#timeoutMs) return void this.#answeredLate(keys, startedMs, nowMs)
    this.#inTimeLoads++
    this.#inTimeStartMs = Math.max(this.#inTimeStartMs, startedMs)
    this.#slowdown = null
    this.#probes = 0
    if (this.#streaks.size > 0) for (const key of keys) this.#streaks.delete(key)
  }

  /** Whether the loads of a key are expected to be late, because of the key or of the whole source. */
  isSlow(key: string): boolean {
    if ((this.#streaks.get(key)?.results ?? 0) >= SLOW_AFTER) return true
    if (this.#slowdown === null) return false
    // Results that arrive together after a stall are one accident, even if the source has never been in time.
    const minMs = this.#inTimeLoads === 0 ? Math.min(this.#timeoutMs / 2, SLOW_SOURCE_AFTER_MS) : SLOW_SOURCE_AFTER_MS
    return this.#slowdown.untilMs - this.#slowdown.fromMs >= minMs
  }

  /** Whether a later load has succeeded in time, so that this one is not waiting in the source's queue. */
  isOvertaken(startedMs: number): boolean {
    return startedMs < this.#inTimeStartMs
  }

  /**
   * A silent source has either stalled or lost its loads. One further load tells which, because its answer overtakes them all.
   *
   * @param budgetMs the time that the get of that load waits
   */
  mayProbe(budgetMs: number): boolean {
    if (this.#inTimeLoads === 0 && budgetMs < MIN_BLIND_BUDGET_PART * this.#timeoutMs) return false
    return this.#slowdown === null && this.#probes < PROMPT_REPEATS
  }

  mayRepeat(key: string): boolean {
    return !this.isSlow(key) && (this.#streaks.get(key)?.repeats ?? 0) < PROMPT_REPEATS
  }

  /** A late load is repeated before it counts as hung. */
  repeated(keys: readonly string[], startedMs: number): void {
    if (!this.isOvertaken(startedMs)) this.#probes++
    for (const key of keys) this.#streakOf(key).repeats++
  }

  #answeredLate(keys: readonly string[], startedMs: number, nowMs: number): void {
    if (!this.isOvertaken(startedMs)) this.#slowdown = { fromMs: this.#slowdown?.fromMs ?? nowMs, untilMs: nowMs }
    for (const key of keys) {
      const streak = this.#streakOf(key)
      if (streak.inTimeLoads !== this.#inTimeLoads) streak.results++
      streak.inTimeLoads = this.#inTimeLoads
    }
  }

  #streakOf(key: string): Streak {
    const known = this.#streaks.get(key)
    if (known !== undefined) return known
    const streak = { repeats: 0, results: 0, inTimeLoads: null }
    this.#streaks.set(key, streak)
    if (this.#streaks.size > MAX_LATE_KEYS) this.#streaks.delete(this.#streaks.keys().next().value!)
    return streak
  }
}
