/** An overloaded queue admits an ask whose remaining time is this multiple of its expected wait. The rest is for the way back. */
const MARGIN = 1.5
/** The time that an ask must have left at its turn, as a share of the queue's delay: before an overload, and during one. */
const LAST_MOMENT = 0.03
const RESERVE = 0.15
/** Before an overload, a wait is not trusted if it exceeds the queue's delay by more than this factor. */
const FORESIGHT = 3
/** A faster queue refuses nothing, because a refusal costs as much as its handler. */
const MIN_PACE_MS = 0.05
/** Neither does a queue with a shorter delay. */
const MIN_DELAY_MS = 25
const MIN_SAMPLES = 4
/** The pace is measured over at least this many samples, once there are as many. */
const WINDOW_SAMPLES = 16
/** An overload ends when nothing was refused for this time, or for the queue's delay if that is longer. */
const CALM_MS = 1_000
/** It also ends when the queue stays empty for this many turns. With short timeouts, an overloaded queue is empty now and then. */
const IDLE_TURNS = 3

/** Whether an ask may wait for `waitMs` in a queue that is overloaded. */
export function fitsDeadline(waitMs: number, remainingMs: number): boolean {
  return MARGIN * waitMs < remainingMs
}

/**
 * Admission control for one queue: an ask is refused if, at the queue's pace, its answer would come too late. Otherwise the wait grows to
 * the timeout, and each handler ends just after its caller has given up.
 *
 * The pace of the past says little about a burst. So an arriving ask is refused only by a queue that has been busy for as long as that
 * ask may wait. Safety margins apply only after an ask was refused or late. The slowest sample never counts, so neither does one
 * outlier or one pause of the process.
 *
 * It reads no clock and keeps nothing for each message. Its owner calls `serving`, `took` and `rest`.
 */
export class Admission {
  /** Whether the queue is slow enough to refuse anything. Otherwise its owner need not read deadlines. */
  isSlow = false
  #busySinceMs = 0
  #isIdle = true
  /** The start of the latest turn. */
  #servingSinceMs = 0
  /** Whether the current message has found the queue idle. It always runs, which keeps the pace current. */
  #isFirst = true
  /** The messages that have left the queue since `serving`, and those of them that got no turn. */
  #taken = 0
  #skipped = 0
  #samples = new Samples()
  #earlierSamples = new Samples()
  /** The time from one turn to the next. */
  #paceMs = 0
  #lastTurnMs = 0
  /** A round ends when all messages have left that were queued at its start. So its turns are the wait of the last of them. */
  #leftInRound = 0
  #turnsInRound = 0
  #turnsInLastRound = 0
  /** The time by which the current handler must end, if the pace says that it will not. */
  #dueMs = Number.POSITIVE_INFINITY
  #overloadedUntilMs = Number.NEGATIVE_INFINITY

  // Decisions

  /**
   * Decides whether an ask joins the queue.
   *
   * @param ahead the number of turns before its own
   * @param afterMs the time that an answer needs after its turn, such as a commit
   */
  admitsArrival(nowMs: number, remainingMs: number, ahead: number, afterMs = 0): boolean {
    if (!this.isSlow || ahead === 0 || nowMs - this.#busySinceMs < remainingMs) return true
    const waitMs = (ahead + 1) * this.#paceMs
    if (this.isOverloaded(nowMs)) {
      if (fitsDeadline(waitMs, remainingMs - afterMs)) return true
    } else if (waitMs <= remainingMs || !this.#foresees(waitMs)) return true
    // One impatient caller is no reason for margins that refuse others.
    if (2 * remainingMs >= this.#delayMs) this.#markOverloaded(nowMs)
    return false
  }

  /** Decides whether an ask that has left the queue gets its turn. @param behind the number of messages that still wait */
  admitsTurn(nowMs: number, remainingMs: number, behind: number, afterMs = 0): boolean {
    if (!this.isSlow || this.#isFirst) return true
    const neededMs = this.#paceMs + afterMs
    // The rest of a burst that fits its deadlines.
    if (behind * this.#paceMs + neededMs <= remainingMs) return true
    const leastMs = this.isOverloaded(nowMs) ? neededMs + RESERVE * this.#delayMs : LAST_MOMENT * this.#delayMs
    if (remainingMs < leastMs) {
      this.#markOverloaded(nowMs)
      return false
    }
    if (remainingMs <= neededMs) this.#dueMs = nowMs + remainingMs - afterMs
    return true
  }

  /** Whether a wait follows from what the queue has shown, and its turns have not just become faster. */
  #foresees(waitMs: number): boolean {
    return !this.#isIdle && waitMs <= FORESIGHT * this.#delayMs && 2 * this.#lastTurnMs >= this.#paceMs
  }

  isOverloaded(nowMs: number): boolean {
    if (this.#isIdle && nowMs - this.#servingSinceMs > IDLE_TURNS * this.#paceMs) return false
    return nowMs < this.#overloadedUntilMs
  }

  #markOverloaded(nowMs: number): void {
    this.#overloadedUntilMs = nowMs + Math.max(CALM_MS, this.#delayMs)
  }

  // Measurements

  /** The time from one turn to the next, in ms; 0 while it is unknown. */
  get paceMs(): number {
    return this.#paceMs
  }

  /** The time that recent messages have waited. */
  get #delayMs(): number {
    return Math.max(this.#turnsInRound, this.#turnsInLastRound) * this.#paceMs
  }

  /** Call it before messages leave the queue. @param queued their number, with those that stay */
  serving(nowMs: number, queued: number): void {
    const turns = this.#taken - this.#skipped
    this.#leftInRound = Math.min(queued, this.#leftInRound - this.#taken)
    this.#taken = 0
    this.#skipped = 0
    this.#isFirst = this.#isIdle
    if (this.#isIdle) return void this.#wake(nowMs, queued)
    if (turns <= 0) return
    this.#lastTurnMs = (nowMs - this.#servingSinceMs) / turns
    this.#samples.add(nowMs - this.#servingSinceMs, turns)
    this.#servingSinceMs = nowMs
    this.#paceMs = this.#samples.paceWith(this.#earlierSamples)
    this.#turnsInRound += turns
    if (this.#leftInRound <= 0) this.#startRound(queued)
    if (nowMs >= this.#dueMs) this.#markOverloaded(nowMs)
    this.#dueMs = Number.POSITIVE_INFINITY
    this.isSlow = this.#paceMs >= MIN_PACE_MS && this.#delayMs >= MIN_DELAY_MS
  }

  /** Counts messages that have left the queue. */
  took(count: number): void {
    this.#taken += count
  }

  /** One of those messages was refused or had expired, so it took no time. */
  skipped(): void {
    this.#skipped++
  }

  /** An ask was late in another place, to which this queue has contributed. */
  timedOut(nowMs: number): void {
    if (this.isSlow) this.#markOverloaded(nowMs)
  }

  /** The queue is empty, and its last turn has ended. */
  rest(): void {
    this.#isIdle = true
    this.#dueMs = Number.POSITIVE_INFINITY
  }

  #wake(nowMs: number, queued: number): void {
    const isOverloaded = this.isOverloaded(nowMs)
    this.#isIdle = false
    this.#servingSinceMs = nowMs
    if (isOverloaded) return
    this.#overloadedUntilMs = Number.NEGATIVE_INFINITY
    this.isSlow = false
    this.#busySinceMs = nowMs
    this.#paceMs = 0
    this.#samples.clear()
    this.#earlierSamples.clear()
    this.#turnsInRound = 0
    this.#startRound(queued)
  }

  #startRound(queued: number): void {
    this.#turnsInLastRound = this.#turnsInRound
    this.#turnsInRound = 0
    this.#leftInRound = queued
    if (this.#samples.count < WINDOW_SAMPLES) return
    this.#earlierSamples = this.#samples
    this.#samples = new Samples()
  }
}

/** Durations, each of one or more turns. */
class Samples {
  count = 0
  #turns = 0
  #sumMs = 0
  #maxMs = 0

  add(tookMs: number, turns: number): void {
    this.count++
    this.#turns += turns
    this.#sumMs += tookMs
    this.#maxMs = Math.max(this.#maxMs, tookMs)
  }

  clear(): void {
    this.count = 0
    this.#turns = 0
    this.#sumMs = 0
    this.#maxMs = 0
  }

  /** The mean time of a turn in both sets, without the slowest sample. */
  paceWith(other: Samples): number {
    if (this.count + other.count < MIN_SAMPLES) return 0
    return (this.#sumMs + other.#sumMs - Math.max(this.#maxMs, other.#maxMs)) / (this.#turns + other.#turns - 1)
  }
}
