/** An ask is old when its answer would leave its caller less than this share of the timeout. */
const OLD_SHARE = 0.5
/** A backlog has grown when it exceeds its baseline by this factor. Under a steady load, asks then wait for 60 % of their timeout. */
const GROWTH = 1.2
/** The first period of shedding, in timeouts. Callers who replace a refused ask have done so by its end. Each further period is longer. */
const FIRST_PERIOD = 0.5
const MAX_PERIOD = 4
/** Growth counts for this many timeouts after late answers, or after shedding. */
const ALERT_TIMEOUTS = 20
/** Late answers that continue for this many timeouts cause a trial. Each further trial waits `TRIAL_BACKOFF` times as long. */
const TRIAL_TIMEOUTS = 1.5
const TRIAL_BACKOFF = 16

/** The mailboxes of one kind of actor shed together. Otherwise a pool would send its whole excess to the first routee that sheds. */
export class SheddingPeriod {
  untilMs: number = Number.NEGATIVE_INFINITY
}

/**
 * Keeps the wait in an overloaded queue near half of the timeout, because a caller may have work left after the answer.
 *
 * That helps only if requests arrive regardless of the answers. A batch replaces each refused ask, so shedding would only fail its rows.
 * The backlog tells them apart: under such arrivals it grows with the wait, and that of a batch is constant. So a queue sheds for a
 * period, and sheds again only if its backlog then grows.
 *
 * A queue that a burst has filled cannot grow. A trial then sheds once, which makes room.
 */
export class Shedding {
  readonly #period: SheddingPeriod
  /** The backlog at the latest turn of an ask that was not old. */
  #baseline = Number.POSITIVE_INFINITY
  /** The age at which the latest old ask has become old. A more patient caller must not reset the baseline. */
  #oldFromMs = Number.POSITIVE_INFINITY
  #alertUntilMs = Number.NEGATIVE_INFINITY
  #periodTimeouts = FIRST_PERIOD
  #trialTimeouts = TRIAL_TIMEOUTS
  #trialAtMs = Number.POSITIVE_INFINITY

  constructor(period: SheddingPeriod) {
    this.#period = period
  }

  /** Call it at the turn of each ask. @param leftMs the time that its caller would have left after the answer */
  sheds(timeoutMs: number, leftMs: number, behind: number, nowMs: number): boolean {
    if (leftMs >= OLD_SHARE * timeoutMs) {
      if (timeoutMs - leftMs <= this.#oldFromMs) this.#baseline = behind
      return false
    }
    this.#oldFromMs = (1 - OLD_SHARE) * timeoutMs
    if (nowMs >= this.#alertUntilMs) return false
    if (nowMs >= this.#period.untilMs) {
      if (behind <= GROWTH * this.#baseline + 1) return false
      this.#period.untilMs = nowMs + this.#periodTimeouts * timeoutMs
      this.#periodTimeouts = Math.min(MAX_PERIOD, 2 * this.#periodTimeouts)
      this.#resetTrials()
    }
    this.#alertUntilMs = nowMs + ALERT_TIMEOUTS * timeoutMs
    return true
  }

  /** Call it when the queue has failed to answer in time. */
  alert(timeoutMs: number, nowMs: number): void {
    if (nowMs >= this.#alertUntilMs) {
      this.#periodTimeouts = FIRST_PERIOD
      this.#resetTrials()
    }
    this.#alertUntilMs = nowMs + ALERT_TIMEOUTS * timeoutMs
    if (nowMs >= this.#trialAtMs) {
      this.#period.untilMs = Math.max(this.#period.untilMs, nowMs + FIRST_PERIOD * timeoutMs)
      this.#trialTimeouts *= TRIAL_BACKOFF
      this.#trialAtMs = Number.POSITIVE_INFINITY
    }
    this.#trialAtMs = Math.min(this.#trialAtMs, nowMs + this.#trialTimeouts * timeoutMs)
  }

  #resetTrials(): void {
    this.#trialTimeouts = TRIAL_TIMEOUTS
    this.#trialAtMs = Number.POSITIVE_INFINITY
  }
}
