/** An ask is old when its answer would leave its caller less than this share of the timeout. */
const OLD_SHARE = 0.5
/** A queue is short when an answer leaves this share of the timeout, and full when its backlog needs as much of the longest wait. */
const NEARLY_ALL = 0.9
/** A backlog has grown when it exceeds its baseline by this factor. Under a steady load, asks then wait for 60 % of their timeout. */
const GROWTH = 1.2
/** The load has ebbed when the answers exceed the arrivals by more than this number. One is the noise of even arrivals. */
const EBB = 1

// These durations are in timeouts.
/** An overload is lasting if its queue has not been short for this long. A slow call or a short rush is not. */
const LASTING = 2
/** A period of shedding costs a batch one round of its rows, so it waits this long for one. */
const TRIAL_OF_BATCH = 10
/** The first period of shedding. Callers who replace a refused ask have done so by its end. Each further period is twice as long. */
const FIRST_PERIOD = 0.5
const MAX_PERIOD = 4
/** Growth counts for this long after late answers. If they return, it counts `BACKOFF` times as long. */
const FIRST_ALERT = 40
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
 * - A full queue cannot grow. It sheds for one period, which makes room.
 * - When a rush ends, its remaining asks delay nobody. So a period sheds nothing while the load has ebbed.
 * - The backlog of users who pause between their requests grows by chance. So only late answers renew the alert, never growth.
 */
export class Shedding {
  readonly #period: SheddingPeriod
  /** The backlog at the latest turn of an ask that was not old. */
  #baseline = Number.POSITIVE_INFINITY
  /** The backlog at the latest turn of an old ask. */
  #backlog = 0
  /** The length of this queue at the next turn, if one ask replaces each answered one. */
  #steadyLength = 0
  /** A running sum of the answers less the arrivals. It never falls below 0, and each period resets it. */
  #decline = 0
  /** The age at which the latest old ask has become old. A more patient caller must not reset the baseline. */
  #oldFromMs = Number.POSITIVE_INFINITY
  /** It begins with an old ask, and ends when the queue is short. */
  #congestion: Congestion | null = null
  /** Null from the time when the queue has emptied without shedding, until the next lasting overload. */
  #alert: Alert | null = null

  constructor(period: SheddingPeriod) {
    this.#period = period
  }

  /** Whether the queue may hold a batch that fits: it has not repeatedly been late, and its backlog has not grown. */
  get mayFit(): boolean {
    return this.#congestion?.wasLate === false && this.#baseline < Number.POSITIVE_INFINITY && !this.hasGrown
  }

  get hasGrown(): boolean {
    return this.#backlog > GROWTH * this.#baseline + 1
  }

  get #hasEbbed(): boolean {
    return this.#decline > EBB && this.#backlog <= this.#baseline
  }

  /**
   * Call it at the turn of each ask.
   *
   * @param leftMs the time that its caller would have left after the answer
   * @param backlog the asks `behind` it, and those in an earlier queue
   */
  sheds(timeoutMs: number, leftMs: number, behind: number, backlog: number, nowMs: number): boolean {
    this.#decline = Math.max(0, this.#decline + this.#steadyLength - behind)
    const isShed = this.#isTooOld(timeoutMs, leftMs, backlog, nowMs)
    this.#steadyLength = isShed ? behind - 1 : behind
    return isShed
  }

  #isTooOld(timeoutMs: number, leftMs: number, backlog: number, nowMs: number): boolean {
    if (leftMs >= OLD_SHARE * timeoutMs) {
      if (timeoutMs - leftMs > this.#oldFromMs) return false
      this.#baseline = backlog
      if (backlog === 0 || leftMs > NEARLY_ALL * timeoutMs) this.#congestion = null
      if (backlog === 0 && nowMs > this.#period.untilMs + LASTING * timeoutMs) this.#alert = null
      return false
    }
    this.#backlog = backlog
    this.#oldFromMs = (1 - OLD_SHARE) * timeoutMs
    this.#congestion ??= { sinceMs: nowMs, answers: 0, wasLate: false }
    const alert = this.#alert
    if (alert === null || nowMs >= alert.untilMs) return false
    if (nowMs < this.#period.untilMs) return !this.#hasEbbed
    if (!this.hasGrown) return false
    this.#shedUntil(nowMs + alert.period * timeoutMs)
    alert.period = Math.min(MAX_PERIOD, 2 * alert.period)
    return true
  }

  #shedUntil(untilMs: number): void {
    this.#period.untilMs = Math.max(this.#period.untilMs, untilMs)
    this.#decline = 0
  }

  /** Call it for each answer. */
  answered(): void {
    if (this.#congestion !== null) this.#congestion.answers++
  }

  /** Call it when the queue has repeatedly failed to answer in time. @param maxWaitMs the longest wait that it allows */
  wasLate(timeoutMs: number, maxWaitMs: number, nowMs: number): void {
    const congestion = this.#congestion
    if (congestion !== null) congestion.wasLate = true
    const isLasting = congestion !== null && nowMs - congestion.sinceMs >= LASTING * timeoutMs
    if (this.#alert === null && !isLasting) return
    this.#alert ??= { untilMs: nowMs, length: 0, period: FIRST_PERIOD }
    const alert = this.#alert
    if (nowMs >= alert.untilMs) alert.length = Math.max(FIRST_ALERT, BACKOFF * alert.length)
    alert.untilMs = nowMs + alert.length * timeoutMs
    if (congestion !== null && this.#needsRoom(congestion, timeoutMs, maxWaitMs, nowMs))
      this.#shedUntil(nowMs + FIRST_PERIOD * timeoutMs)
  }

  /** A backlog that equals its baseline usually belongs to a batch. A burst before a mild overload has the same effect, so it gets one late trial. */
  #needsRoom({ sinceMs, answers }: Congestion, timeoutMs: number, maxWaitMs: number, nowMs: number): boolean {
    const lastedMs = nowMs - sinceMs
    const isFull = (this.#backlog + 1) * (lastedMs / answers) > NEARLY_ALL * maxWaitMs
    if (!isFull) return false
    if (Math.abs(this.#backlog - this.#baseline) > 1) return true
    const hasShed = this.#period.untilMs > sinceMs
    return !hasShed && lastedMs > TRIAL_OF_BATCH * timeoutMs
  }
}

interface Congestion {
  readonly sinceMs: number
  answers: number
  wasLate: boolean
}

/** The state of one lasting overload. The lengths are in timeouts. */
interface Alert {
  untilMs: number
  length: number
  /** The length of the next period of shedding. */
  period: number
}
