import { checkOptions, defined, is } from '@troupe/core/internal/kernel'

/** Maximum numbers of requests of each priority, so that one priority cannot use up all resources. */
export interface LimitOptions {
  /** Requests at targets. Further ones wait. Default 10,000. */
  readonly inFlight?: number
  /** Asks that wait. Further ones fail with QUEUE_FULL. Default 10,000. */
  readonly pending?: number
  /** Requests that were sent a second time although the first target may have handled them. Default 1,000. */
  readonly retries?: number
}

/**
 * Far above the numbers of a healthy system, and still only some MB. As many requests may wait as may be in flight,
 * because jobs are often sent before the first worker has started. The retry budget limits the rate of retries; this
 * limits slow ones, and allows for all requests of one lost target.
 */
const DEFAULTS = { inFlight: 10_000, pending: 10_000, retries: 1_000 } as const satisfies Required<LimitOptions>

export type Limited = keyof Required<LimitOptions>

/** The present requests of one priority. */
export interface Usage {
  readonly priority: number
  inFlight: number
  pending: number
  retries: number
}

/**
 * Limits the requests of each priority, and counts how often a limit was reached. O(1).
 *
 * @see Envoy, "Circuit breaking"
 */
export class Limits {
  readonly #limits: Required<LimitOptions>
  readonly #usages = new Map<number, Usage>()
  /** How often each limit was reached since the start. */
  readonly overflows: Record<Limited, number> = { inFlight: 0, pending: 0, retries: 0 }

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: LimitOptions = {}) {
    checkOptions('balancer limits', options, {
      inFlight: is.integer(1),
      pending: is.integer(0),
      retries: is.integer(0),
    })
    this.#limits = { ...DEFAULTS, ...defined(options) }
  }

  /** All priorities that have requests, the most urgent first. */
  get usages(): readonly Readonly<Usage>[] {
    return [...this.#usages.values()].map((usage) => ({ ...usage })).sort((a, b) => a.priority - b.priority)
  }

  /** The present requests of one priority. */
  countOf(what: Limited, priority: number): number {
    return this.#usages.get(priority)?.[what] ?? 0
  }

  limitOf(what: Limited): number {
    return this.#limits[what]
  }

  hasRoom(what: Limited, priority: number): boolean {
    const usage = this.#usages.get(priority)
    return (usage === undefined ? 0 : usage[what]) < this.#limits[what]
  }

  /** Like `hasRoom`, but counts an overflow if there is no room. */
  admits(what: Limited, priority: number): boolean {
    const admitted = this.hasRoom(what, priority)
    if (!admitted) this.overflows[what]++
    return admitted
  }

  /** Adds a request without a check: one that was accepted before is not rejected when it returns. */
  enter(what: Limited, priority: number): void {
    const usage = this.#usages.get(priority) ?? { priority, inFlight: 0, pending: 0, retries: 0 }
    usage[what]++
    this.#usages.set(priority, usage)
  }

  leave(what: Limited, priority: number): void {
    const usage = this.#usages.get(priority)!
    usage[what]--
    // Priorities may be any numbers. Remove unused ones, so that the map does not grow.
    if (priority !== 0 && usage.inFlight + usage.pending + usage.retries === 0) this.#usages.delete(priority)
  }
}
