/** The recent outcomes of the asks of one target. */
export class RecentErrors {
  /** The number of recent answers, including errors. Older ones count less. */
  answers = 0
  errors = 0
  /** The mean duration of successful answers, in ms; 0 before the first one. */
  meanMs = 0
  /** The number of requests that its errors count as. It fades, so it is not an integer. */
  load = 0
  /** The same, rounded. */
  penalty = 0
  /** It sheds the asks of a lasting overload until about this time; null if it does not. */
  shedsUntilMs: number | null = null

  /**
   * The requests that count beside the open ones. Shedding halves the queue of a target, so its open asks count twice. Otherwise
   * it would attract the whole excess, and the other targets would stay just short of shedding, with the longest waits.
   */
  penaltyBeside(openAsks: number): number {
    return this.shedsUntilMs === null ? this.penalty : this.penalty + openAsks
  }
}

/** A target with a record of its errors. */
export interface Recorded {
  readonly recent: RecentErrors
}

/** After this many answers, half of the record has faded. */
const MEMORY = 64
/**
 * The maximum number of requests that one error counts as, and the time for which it does, in service times. A target
 * that only returns errors then gets one request while each of the others gets about 25.
 */
const WEIGHT = 10
/** The shares of its timeout after which an ask is shed. */
const SHED_SHARES = { min: 0.4, max: 0.7 } as const
/** The assumed service time before the first successful answer, in ms. */
const UNKNOWN_MS = 100

/**
 * Keeps fast errors from attracting requests. A target that returns errors at once has few requests and short
 * latencies, so that many strategies would prefer it. Each error therefore counts as requests in flight: the more, the
 * more often the target fails compared to others. Errors that all targets return, for example for a bad request, do
 * not count.
 *
 * @see Beyer et al. 2016, "Site Reliability Engineering", chapter 20: sinkholing, and recent errors counted as
 *   active requests
 */
export class ErrorLoad {
  /** Sums over all targets. */
  #answers = 0
  #errors = 0
  /** The mean duration of successful answers of all targets, in ms; 0 before the first one. */
  #meanMs = 0
  readonly #loaded = new Set<RecentErrors>()
  #fadedAtMs = 0

  /** Sets the targets, and drops the records of others. */
  members(all: readonly Recorded[]): void {
    this.#answers = 0
    this.#errors = 0
    for (const { recent } of all) {
      this.#answers += recent.answers
      this.#errors += recent.errors
    }
  }

  /** A target has answered successfully. */
  answered({ recent }: Recorded, tookMs: number): void {
    const goods = recent.answers - recent.errors
    recent.meanMs += (tookMs - recent.meanMs) / (goods + 1)
    this.#meanMs += (tookMs - this.#meanMs) / (this.#answers - this.#errors + 1)
    this.#count(recent, 0)
  }

  /** A target has returned an error, or did not answer. @returns the duration that this counts as, in ms */
  failed({ recent }: Recorded, tookMs: number, nowMs: number): number {
    this.#count(recent, 1)
    const answers = this.#answers - recent.answers
    const errors = this.#errors - recent.errors
    // A single error is weak evidence, and an error that other targets return too is none.
    const excess = recent.errors / (recent.answers + 2) - (answers > 0 ? errors / answers : 0)
    if (excess > 0) {
      this.fade(nowMs)
      // Squared, so that random errors have little effect.
      recent.load += WEIGHT * excess ** 2
      recent.penalty = Math.round(recent.load)
      this.#loaded.add(recent)
    }
    return Math.max(tookMs, recent.meanMs || this.#meanMs)
  }

  /** A target has refused an ask for overload. Only a refusal near half of the timeout shows that it sheds; a batch meets the others too. */
  refused({ recent }: Recorded, sentMs: number, timeoutMs: number, nowMs: number): void {
    const share = (nowMs - sentMs) / timeoutMs
    if (share < SHED_SHARES.min || share > SHED_SHARES.max) return
    recent.shedsUntilMs = nowMs + timeoutMs / 2
    this.#loaded.add(recent)
  }

  #count(recent: RecentErrors, errors: 0 | 1): void {
    recent.answers++
    recent.errors += errors
    this.#answers++
    this.#errors += errors
    if (recent.answers < MEMORY) return
    recent.answers /= 2
    recent.errors /= 2
    this.#answers -= recent.answers
    this.#errors -= recent.errors
  }

  /** Brings all penalties up to date. */
  fade(nowMs: number): void {
    const passedMs = nowMs - this.#fadedAtMs
    this.#fadedAtMs = nowMs
    if (this.#loaded.size === 0 || passedMs <= 0) return
    const kept = Math.exp(-passedMs / (WEIGHT * Math.max(1, this.#meanMs || UNKNOWN_MS)))
    for (const recent of this.#loaded) {
      recent.load *= kept
      recent.penalty = Math.round(recent.load)
      if (recent.shedsUntilMs !== null && nowMs >= recent.shedsUntilMs) recent.shedsUntilMs = null
      if (recent.penalty === 0 && recent.shedsUntilMs === null) this.#loaded.delete(recent)
    }
  }
}
