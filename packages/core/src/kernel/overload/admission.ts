import type { Clock } from '../../host/runtime.ts'
import { Shedding, SheddingPeriod } from './shedding.ts'

/** The last share of an ask's timeout, which is left for the way back. An answer within it is late, except in a batch. */
export const MARGIN = 0.05
/** A caller may have up to this share of its timeout of work left after the answer. */
export const LATER_WORK = 0.25
/** An overload lasts for this many timeouts after its latest late answers, or for this many handlers if that is longer. */
const OVERLOAD_TIMEOUTS = 2
const OVERLOAD_HANDLERS = 50
/** A behaviour with `unhandled` accepts any name. */
const MAX_NAMES = 64

/** An ask at its turn. */
export interface DueAsk {
  readonly name: string
  readonly timeoutMs: number
  readonly remainingMs: number
  /** A remote caller gives up this much earlier than `remainingMs` says. */
  readonly roundTripMs: number
  readonly earlierQueue: EarlierQueue | null
}

/** The queue of a `node`, as one ask has passed it. Its backlog adds to that of the node's service. */
export interface EarlierQueue {
  /** The time that the ask has spent in it. `DueAsk.timeoutMs` includes that. */
  readonly waitedMs: number
  /** See `DueAsk.roundTripMs`. */
  readonly roundTripMs: number
  readonly node: {
    /** The current backlog of both queues, divided by the asks in flight. It is a factor, because the routees of a pool share that backlog. */
    backlogFactor(): number
    /** The service calls it for an ask that has waited in its own queue for long. @param hasGrown whether the backlog has grown */
    waitedAtService(timeoutMs: number, hasGrown: boolean): void
  }
}

export function hasWaited(remainingMs: number, timeoutMs: number): boolean {
  return remainingMs < (1 - MARGIN) * timeoutMs
}

/**
 * Admission control for one queue. Without it, the wait in an overload grows to the timeout, and each handler ends just after its caller
 * has given up.
 *
 * A queue refuses asks only after two late answers in a row. So it equals a plain queue for any program that a plain queue serves in
 * time. It then refuses the asks whose answer would be late, and those that `Shedding` finds too old. Its evidence is answers and the
 * length of the backlog, never a refusal.
 */
export class Admission {
  readonly #clock: Clock
  readonly #shedding: Shedding
  /** The time of the latest timed handler, and whether its answer was late. */
  #tookMs = 0
  #wasLate = false
  /** The quicker of the latest two handlers, because one slow call says nothing about the next. */
  #usualMs = 0
  /** The timeout of the latest timed ask. */
  #servedTimeoutMs = 0
  #overload: Measurements | null = null

  constructor(clock: Clock, period: SheddingPeriod = new SheddingPeriod()) {
    this.#clock = clock
    this.#shedding = new Shedding(period)
  }

  /** Whether it has no recent late answer. */
  get isCalm(): boolean {
    return !this.#wasLate && !this.isOverloaded
  }

  /** Whether it has repeatedly answered late. */
  get isOverloaded(): boolean {
    return this.#current() !== null
  }

  /** @param behind the number of messages that would gain from a refusal */
  refuses(ask: DueAsk, behind: number): boolean {
    const overload = this.#current()
    const { name, timeoutMs, remainingMs, roundTripMs, earlierQueue } = ask
    const usableMs = remainingMs - roundTripMs
    const backlog = Math.round(behind * (earlierQueue?.node.backlogFactor() ?? 1))
    const isShed = this.#shedding.sheds(timeoutMs, usableMs - this.#usualMs, behind, backlog, this.#clock.now())
    if (earlierQueue !== null) this.#reportTo(earlierQueue, ask)
    if (!hasWaited(remainingMs, timeoutMs)) return false
    if (isShed && behind > 0) return true
    if (overload === null) return false
    const handlerMs = overload.handlerMs.get(name) ?? overload.firstMs
    const isEndOfBurst = behind * handlerMs < usableMs
    // A limit before the queue can keep the backlog from growing. One that exceeds the timeout is no batch that fits.
    const excessMs = Math.max(0, behind * overload.paceMs - timeoutMs)
    return !isEndOfBurst && spareMs(ask) < 2 * handlerMs + Math.min(excessMs, LATER_WORK * timeoutMs)
  }

  /**
   * A node cannot tell a long wait in this queue from a slow handler, so it would refuse most of a batch. It therefore leaves the refusals
   * to this queue, unless the backlog has grown.
   */
  #reportTo({ node, waitedMs }: EarlierQueue, { timeoutMs, remainingMs }: DueAsk): void {
    const waitedHereMs = timeoutMs - remainingMs - waitedMs
    if (waitedHereMs > LATER_WORK * timeoutMs) node.waitedAtService(timeoutMs, this.#shedding.hasGrown)
  }

  /** Call it for an ask that leaves the queue without a turn, because it has waited for as long as the queue allows. */
  expired(timeoutMs: number, maxWaitMs: number): void {
    // An impatient caller, such as a health check, says nothing about the asks that the queue is serving.
    if (timeoutMs < this.#servedTimeoutMs) return
    // A queue whose limit leaves callers time for further work has no need to shed.
    this.#shedding.wasLate(timeoutMs, Math.max(maxWaitMs, (1 - LATER_WORK) * timeoutMs), this.#clock.now())
  }

  /** Call it when the queue has been empty for long. */
  endOverload(): void {
    this.#overload = null
  }

  /**
   * Call it when the handler of an ask starts.
   *
   * @param mayFit false if the caller knows that the queue holds no batch that fits
   * @returns a function to call when the handler has ended; null if its time does not matter
   */
  time(ask: DueAsk, mayFit = true): (() => void) | null {
    return hasWaited(ask.remainingMs, ask.timeoutMs) || !this.isCalm ? this.#startTiming(ask, mayFit) : null
  }

  #startTiming(ask: DueAsk, mayFit: boolean): () => void {
    const sinceMs = this.#clock.now()
    return () => this.#record(ask, sinceMs, mayFit)
  }

  #record(ask: DueAsk, sinceMs: number, mayFit: boolean): void {
    const nowMs = this.#clock.now()
    const tookMs = nowMs - sinceMs
    const followsLate = this.#wasLate
    // A growing queue is about to use up the margin, but a batch may stay within it.
    const mayUseMargin = mayFit && this.#shedding.mayFit && !this.isOverloaded
    const allowedMs = mayUseMargin ? ask.remainingMs - ask.roundTripMs : spareMs(ask)
    const isLate = hasWaited(ask.remainingMs, ask.timeoutMs) && tookMs >= allowedMs
    this.#usualMs = Math.min(this.#tookMs, tookMs)
    this.#tookMs = tookMs
    this.#servedTimeoutMs = ask.timeoutMs
    this.#wasLate = isLate
    this.#shedding.answered()
    this.#current()?.add(ask, tookMs, nowMs)
    if (!isLate || !followsLate) return
    const handlerMs = this.#usualMs
    this.#shedding.wasLate(ask.timeoutMs, ask.timeoutMs - ask.roundTripMs, nowMs)
    this.#overload ??= new Measurements(handlerMs, nowMs)
    this.#overload.untilMs = nowMs + Math.max(OVERLOAD_TIMEOUTS * ask.timeoutMs, OVERLOAD_HANDLERS * handlerMs)
  }

  #current(): Measurements | null {
    if (this.#overload !== null && this.#clock.now() >= this.#overload.untilMs) this.#overload = null
    return this.#overload
  }
}

/** The times of a queue during one overload. */
class Measurements {
  untilMs = 0
  /** The time of the handler that has begun it. It stands for each message that has not run since. */
  readonly firstMs: number
  /** By message. It rises quickly and falls slowly, so the hits of a cache do not hide its misses. */
  readonly handlerMs = new Map<string, number>()
  /** The mean time from one answer to the next. */
  paceMs = 0
  #answers = 0
  #answeredMs: number

  constructor(firstMs: number, nowMs: number) {
    this.firstMs = firstMs
    this.#answeredMs = nowMs
  }

  add({ name, timeoutMs, remainingMs }: DueAsk, tookMs: number, nowMs: number): void {
    if (this.handlerMs.size > MAX_NAMES) this.handlerMs.clear()
    const knownMs = this.handlerMs.get(name) ?? Math.min(tookMs, this.firstMs)
    // One slow call would otherwise have a whole round of quick ones refused.
    const sampleMs = Math.min(tookMs, Math.max(2 * knownMs, MARGIN * timeoutMs))
    this.handlerMs.set(name, knownMs + (sampleMs - knownMs) / (sampleMs > knownMs ? 2 : 16))
    // The queue may have been idle before this ask arrived.
    const ageMs = hasWaited(remainingMs, timeoutMs) ? timeoutMs - remainingMs + tookMs : tookMs
    this.paceMs += (Math.min(ageMs, nowMs - this.#answeredMs) - this.paceMs) / ++this.#answers
    this.#answeredMs = nowMs
  }
}

/** The longest handler whose answer is not late. */
export function spareMs({ timeoutMs, remainingMs, roundTripMs }: DueAsk): number {
  return remainingMs - roundTripMs - MARGIN * timeoutMs
}
