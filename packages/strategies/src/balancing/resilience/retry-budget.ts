import { checkOptions, defined, is } from '@troupe/core/internal/kernel'

/** How many requests may be sent a second time. */
export interface RetryBudgetOptions {
  /** The number of retries for each request. Default 0.2. */
  readonly share?: number
  /** Additional retries for each second, for callers with few requests. Default 10. */
  readonly perSecond?: number
  /** How long unused retries stay available, in ms. Default 10,000. */
  readonly ttlMs?: number
}

/**
 * The defaults of Finagle. When everything fails, retries add a fifth to the load. Without a budget they multiply it:
 * three layers with three attempts each make 27 requests out of one.
 */
const DEFAULTS = { share: 0.2, perSecond: 10, ttlMs: 10_000 } as const satisfies Required<RetryBudgetOptions>

const SLICES = 10

/**
 * Limits retries and hedged requests to a part of all requests. Give one budget to several balancers to limit all of
 * them together. O(1) for each call, without a timer.
 *
 * @see Finagle, "RetryBudget"
 */
export class RetryBudget {
  readonly #share: number
  readonly #reserve: number
  readonly #sliceMs: number
  /** Earned less spent retries, for each tenth of `ttlMs`. */
  readonly #slices: number[] = new Array<number>(SLICES).fill(0)
  /** The number of the present slice, counted from time 0. */
  #slice = 0
  #spent = 0
  #refused = 0

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: RetryBudgetOptions = {}) {
    checkOptions('RetryBudget', options, {
      share: is.number(0, 100),
      perSecond: is.number(0),
      ttlMs: is.number(SLICES),
    })
    const { share, perSecond, ttlMs } = { ...DEFAULTS, ...defined(options) }
    this.#share = share
    this.#reserve = (perSecond * ttlMs) / 1_000
    this.#sliceMs = ttlMs / SLICES
  }

  /** The number of retries since the start. */
  get spent(): number {
    return this.#spent
  }

  /** The number of retries that were not allowed since the start. */
  get refused(): number {
    return this.#refused
  }

  /** The number of retries that are allowed now. */
  left(nowMs: number): number {
    this.#turn(nowMs)
    const sum = this.#slices.reduce((total, amount) => total + amount, this.#reserve)
    // Rounding errors must not cost a retry.
    return Math.max(0, Math.floor(sum + 1e-9))
  }

  /** Records the first sending of a request. */
  earn(nowMs: number): void {
    this.#turn(nowMs)
    this.#slices[this.#slice % SLICES]! += this.#share
  }

  /** @returns whether a retry is allowed; if so, it counts as sent */
  spend(nowMs: number): boolean {
    if (this.left(nowMs) < 1) {
      this.#refused++
      return false
    }
    this.#slices[this.#slice % SLICES]! -= 1
    this.#spent++
    return true
  }

  #turn(nowMs: number): void {
    const slice = Math.floor(nowMs / this.#sliceMs)
    if (slice === this.#slice) return
    const passed = Math.min(SLICES, slice - this.#slice)
    for (let i = 1; i <= passed; i++) this.#slices[(this.#slice + i) % SLICES] = 0
    this.#slice = slice
  }
}
