/** An ask is old when its answer would leave its caller less than this share of the timeout. */
const OLD_SHARE = 0.5
/** A backlog has grown when it exceeds its baseline by this factor. Under a steady load, asks then wait for 60 % of their timeout. */
const GROWTH = 1.2

// These durations are in timeouts.
/** An overload is lasting if late answers follow this long a time in which all asks were old. A slow call or a short rush is not. */
const LASTING = 2
/** The first period of shedding. Callers who replace a refused ask have done so by its end. Each further period is twice as long. */
const FIRST_PERIOD = 0.5
const MAX_PERIOD = 4
/** Growth counts for this long after late answers. If they return, it counts `BACKOFF` times as long. */
const FIRST_ALERT = 40
/** Late answers that continue for this long cause a trial. The next trial waits `BACKOFF` squared times as long. */
const FIRST_TRIAL = 1.5
const BACKOFF = 4

/** The mailboxes of one kind of actor shed together. Otherwise a pool would send its whole excess to the first routee that sheds. */
export class SheddingPeriod {
  untilMs: number = Number.NEGATIVE_INFINITY
}

/**
 * Keeps the wait in a lasting overload near half of the timeout, because a caller may have work left after the answer.
 *
 * That helps only if requests arrive regardless of the answers. A batch replaces each refused ask, so shedding would only fail its rows.
 * The backlog tells them apart: under such arrivals it grows with the wait, and that of a batch is constant. So a queue sheds for a
 * period, and sheds again only if its backlog then grows.
 *
 * - A queue that a burst has filled cannot grow. A trial then sheds once, which makes room. A backlog that equals its baseline needs none.
 * - The backlog of users who pause between their requests grows by chance. So only late answers renew the alert, never growth.
 */
export class Shedding {
  readonly #period: SheddingPeriod
  /** The backlog at the latest turn of an ask that was not old. */
  #baseline = Number.POSITIVE_INFINITY
  /** The time of the first old ask after that turn. */
  #oldSinceMs = Number.POSITIVE_INFINITY
  /** The age at which the latest old ask has become old. A more patient caller must not reset the baseline. */
  #oldFromMs = Number.POSITIVE_INFINITY
  /** Null from the time when the queue has emptied without shedding, until the next lasting overload. */
  #alert: Alert | null = null

  constructor(period: SheddingPeriod) {
    this.#period = period
  }

  /** Call it at the turn of each ask. @param leftMs the time that its caller would have left after the answer */
  sheds(timeoutMs: number, leftMs: number, behind: number, nowMs: number): boolean {
    if (leftMs >= OLD_SHARE * timeoutMs) {
      if (timeoutMs - leftMs > this.#oldFromMs) return false
      this.#baseline = behind
      this.#oldSinceMs = Number.POSITIVE_INFINITY
      if (behind === 0 && nowMs > this.#period.untilMs + LASTING * timeoutMs) this.#alert = null
      return false
    }
    this.#oldFromMs = (1 - OLD_SHARE) * timeoutMs
    this.#oldSinceMs = Math.min(this.#oldSinceMs, nowMs)
    const alert = this.#alert
    if (alert === null || nowMs >= alert.untilMs) return false
    alert.peak = Math.max(alert.peak, behind)
    if (nowMs < this.#period.untilMs) return true
    if (behind <= GROWTH * this.#baseline + 1) return false
    this.#period.untilMs = nowMs + alert.period * timeoutMs
    alert.period = Math.min(MAX_PERIOD, 2 * alert.period)
    alert.trial = FIRST_TRIAL
    alert.trialAtMs = Number.POSITIVE_INFINITY
    return true
  }

  /** Call it when the queue has repeatedly failed to answer in time. */
  wasLate(timeoutMs: number, nowMs: number): void {
    if (this.#alert === null && nowMs - this.#oldSinceMs < LASTING * timeoutMs) return
    this.#alert ??= new Alert()
    const alert = this.#alert
    if (nowMs >= alert.untilMs) alert.length = Math.max(FIRST_ALERT, BACKOFF * alert.length)
    alert.untilMs = nowMs + alert.length * timeoutMs
    const isPlanned = alert.trialAtMs < Number.POSITIVE_INFINITY
    if (isPlanned && nowMs < alert.trialAtMs) return
    const isBatch = Math.abs(alert.peak - this.#baseline) <= 1
    if (isPlanned && !isBatch) {
      this.#period.untilMs = Math.max(this.#period.untilMs, nowMs + FIRST_PERIOD * timeoutMs)
      alert.trial *= BACKOFF ** 2
    }
    alert.trialAtMs = nowMs + alert.trial * timeoutMs
    alert.peak = 0
  }
}

/** The state of one lasting overload. The lengths are in timeouts. */
class Alert {
  untilMs = Number.NEGATIVE_INFINITY
  length = 0
  /** The length of the next period of shedding. */
  period = FIRST_PERIOD
  /** The wait for the next trial. */
  trial = FIRST_TRIAL
  trialAtMs = Number.POSITIVE_INFINITY
  /** The longest backlog since the trial was planned. */
  peak = 0
}
