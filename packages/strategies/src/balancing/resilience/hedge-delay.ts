import { checkOptions, defined, is } from '@troupe/core/internal/kernel'

/** When a slow request is also sent to a second target. */
export interface HedgeOptions {
  /** The part of earlier answers that took less time. Default 0.95. */
  readonly quantile?: number
  /** The shortest delay, in ms. Default 1. */
  readonly minDelayMs?: number
  /** The number of answers before the first request is sent twice. Default 20. */
  readonly minAnswers?: number
}

/** One request in twenty is sent twice. With fewer than 20 answers the slowest twentieth is unknown. */
const DEFAULTS = { quantile: 0.95, minDelayMs: 1, minAnswers: 20 } as const satisfies Required<HedgeOptions>

/** The number of latencies that are kept. */
const KEPT = 256
/** The quantile is calculated after this many answers, because that sorts the latencies. */
const EVERY = 32

/**
 * Calculates the delay after which an answer is late: a quantile of the last 256 latencies. O(1) for each answer, and
 * a sort of 256 numbers for each 32 of them.
 *
 * @see Dean & Barroso 2013, "The Tail at Scale", hedged requests
 */
export class HedgeDelay {
  readonly #settings: Required<HedgeOptions>
  readonly #times = new Float64Array(KEPT)
  #answers = 0
  #delayMs = Number.POSITIVE_INFINITY

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: HedgeOptions = {}) {
    checkOptions('balancer hedge', options, {
      quantile: is.number(0.01, 0.9999),
      minDelayMs: is.number(0),
      minAnswers: is.integer(1, KEPT),
    })
    this.#settings = { ...DEFAULTS, ...defined(options) }
  }

  /** In ms; infinite without enough answers. */
  get delayMs(): number {
    return this.#delayMs
  }

  answered(tookMs: number): void {
    const { quantile, minDelayMs, minAnswers } = this.#settings
    this.#times[this.#answers++ % KEPT] = tookMs
    if (this.#answers < minAnswers || (this.#answers - minAnswers) % EVERY !== 0) return
    const known = this.#times.slice(0, this.#answers).sort()
    this.#delayMs = Math.max(minDelayMs, known[Math.ceil(known.length * quantile) - 1]!)
  }
}
