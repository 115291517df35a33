import type { Clock } from './runtime.ts'

/** The last share of an ask's timeout, which is left for the way back. An answer within it is late. */
export const MARGIN = 0.05
/** After two late answers, a queue may refuse asks for the time of this many handlers. */
const REFUSING_HANDLERS = 50
/** The weight of one handler in the mean time. */
const WEIGHT = 1 / 4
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

/** The recent answers to one message. */
interface History {
  /** The number of late answers in a row. */
  late: number
  /** The latest time at which that number was at least two. */
  lateAtMs: number
  handlerMs: number
}

export function hasWaited(remainingMs: number, timeoutMs: number): boolean {
  return remainingMs < (1 - MARGIN) * timeoutMs
}

/**
 * Admission control for one queue. Without it, the wait in an overload grows to the timeout, and each handler ends just after its caller
 * has given up.
 *
 * A queue refuses a message only after it has answered it late twice in a row. So it equals a plain queue for any program that a plain
 * queue serves in time. Only answers change its state, and refusals never do.
 */
export class Admission {
  readonly #clock: Clock
  /** Only the messages with a recent late answer. */
  readonly #histories = new Map<string, History>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether it has no recent late answer. */
  get isCalm(): boolean {
    return this.#histories.size === 0
  }

  /** @param behind the number of messages that would gain from a refusal */
  refuses(ask: DueAsk, behind: number): boolean {
    const history = this.#histories.get(ask.name)
    if (history === undefined || !this.#isRefusing(history) || !hasWaited(ask.remainingMs, ask.timeoutMs)) return false
    const isEndOfBurst = behind * history.handlerMs < ask.remainingMs - ask.roundTripMs
    return !isEndOfBurst && spareMs(ask) < 2 * history.handlerMs
  }

  /** Call it when the handler of an ask starts. @returns a function to call when it has ended; null if its time does not matter */
  time(ask: DueAsk): (() => void) | null {
    const isQueued = hasWaited(ask.remainingMs, ask.timeoutMs)
    if (!isQueued && !this.#histories.has(ask.name)) return null
    const sinceMs = this.#clock.now()
    return () => {
      const tookMs = this.#clock.now() - sinceMs
      this.#record(ask.name, tookMs, isQueued && tookMs > spareMs(ask))
    }
  }

  #record(name: string, tookMs: number, isLate: boolean): void {
    const history = this.#histories.get(name)
    if (history === undefined) {
      if (!isLate) return
      if (this.#histories.size >= MAX_NAMES) this.#histories.clear()
      this.#histories.set(name, { late: 1, lateAtMs: Number.NEGATIVE_INFINITY, handlerMs: tookMs })
      return
    }
    const isRefusing = this.#isRefusing(history)
    if (!isLate && !isRefusing) return void this.#histories.delete(name)
    // One slow handler makes the next ask late too, so the mean begins with the quicker of the two.
    if (history.late === 1 && !isRefusing) history.handlerMs = Math.min(history.handlerMs, tookMs)
    else history.handlerMs += WEIGHT * (tookMs - history.handlerMs)
    history.late = isLate ? history.late + 1 : 0
    if (history.late >= 2) history.lateAtMs = this.#clock.now()
  }

  #isRefusing({ lateAtMs, handlerMs }: History): boolean {
    return this.#clock.now() - lateAtMs < REFUSING_HANDLERS * handlerMs
  }
}

/** The longest handler whose answer is not late. */
export function spareMs({ timeoutMs, remainingMs, roundTripMs }: DueAsk): number {
  return remainingMs - roundTripMs - MARGIN * timeoutMs
}
