import type { Clock } from './runtime.ts'

/** The last share of an ask's timeout, which is left for the way back. An answer within it is late. */
export const MARGIN = 0.05
/** A backlog beyond the timeout widens the margin by up to this share, because a caller may have work left after the answer. */
const MAX_EXTRA_MARGIN = 0.25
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
}

export function hasWaited(remainingMs: number, timeoutMs: number): boolean {
  return remainingMs < (1 - MARGIN) * timeoutMs
}

/**
 * Admission control for one queue. Without it, the wait in an overload grows to the timeout, and each handler ends just after its caller
 * has given up.
 *
 * A queue refuses asks only after two late answers in a row. So it equals a plain queue for any program that a plain queue serves in
 * time. Only answers change its state, and refusals never do.
 */
export class Admission {
  readonly #clock: Clock
  /** The time of the latest handler if its answer was late; otherwise null. */
  #lateMs: number | null = null
  #overload: Measurements | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether it has no recent late answer. */
  get isCalm(): boolean {
    return this.#lateMs === null && this.#current() === null
  }

  /** @param behind the number of messages that would gain from a refusal */
  refuses(ask: DueAsk, behind: number): boolean {
    const overload = this.#current()
    const { name, timeoutMs, remainingMs, roundTripMs } = ask
    if (overload === null || !hasWaited(remainingMs, timeoutMs)) return false
    const handlerMs = overload.handlerMs.get(name) ?? overload.firstMs
    const isEndOfBurst = behind * handlerMs < remainingMs - roundTripMs
    const excessMs = Math.max(0, behind * overload.paceMs - timeoutMs)
    return !isEndOfBurst && spareMs(ask) < 2 * handlerMs + Math.min(excessMs, MAX_EXTRA_MARGIN * timeoutMs)
  }

  /** Call it when the handler of an ask starts. @returns a function to call when it has ended; null if its time does not matter */
  time(ask: DueAsk): (() => void) | null {
    if (!hasWaited(ask.remainingMs, ask.timeoutMs) && this.isCalm) return null
    const sinceMs = this.#clock.now()
    return () => this.#record(ask, sinceMs)
  }

  #record(ask: DueAsk, sinceMs: number): void {
    const nowMs = this.#clock.now()
    const tookMs = nowMs - sinceMs
    const previousMs = this.#lateMs
    const isLate = hasWaited(ask.remainingMs, ask.timeoutMs) && tookMs > spareMs(ask)
    this.#lateMs = isLate ? tookMs : null
    this.#current()?.add(ask, tookMs, nowMs)
    if (!isLate || previousMs === null) return
    // One slow handler makes the next ask late too, so the quicker of the two counts.
    const handlerMs = Math.min(previousMs, tookMs)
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
    const knownMs = this.handlerMs.get(name) ?? tookMs
    this.handlerMs.set(name, knownMs + (tookMs - knownMs) / (tookMs > knownMs ? 2 : 16))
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
