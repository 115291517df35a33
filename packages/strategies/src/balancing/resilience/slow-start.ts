import { checkOptions, defined, is, power } from '@troupe/core/internal/kernel'

/** How the share of a target grows when it returns. */
export interface SlowStartOptions {
  /** The time until it has its full share, in ms. Default 60,000. */
  readonly windowMs?: number
  /** With 1 the share grows linearly. With more it grows fast at first, then slowly. Default 1. */
  readonly aggression?: number
  /** The initial share. Default 0.1. */
  readonly minShare?: number
}

/**
 * The defaults of Envoy. A minute fills most caches and pools, and a tenth of the load shows whether the target works.
 */
const DEFAULTS = { windowMs: 60_000, aggression: 1, minShare: 0.1 } as const satisfies Required<SlowStartOptions>

/**
 * Gives a target that returns a reduced share at first, because its caches and connection pools are empty. The target
 * takes part in the choice for that share of the asks, for all tells, and whenever it has less than that share of the busiest
 * target's asks. So this works with every strategy, including those without weights. It does not apply to routing by key.
 *
 * @see Envoy, "Slow start mode"
 */
export class SlowStart {
  readonly #settings: Required<SlowStartOptions>

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: SlowStartOptions = {}) {
    checkOptions('balancer slowStart', options, {
      windowMs: is.number(1),
      aggression: is.number(0.01),
      minShare: is.number(0.001, 1),
    })
    this.#settings = { ...DEFAULTS, ...defined(options) }
  }

  /**
   * @param backForMs the time since it returned; infinite for a target that was never out
   * @returns its part of its usual share: above 0, at most 1
   */
  share(backForMs: number): number {
    const { windowMs, aggression, minShare } = this.#settings
    if (backForMs >= windowMs) return 1
    return Math.max(minShare, power(backForMs / windowMs, 1 / aggression))
  }
}
