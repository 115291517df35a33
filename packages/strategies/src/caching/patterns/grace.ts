import { is, requireOptions } from '@troupe/core/internal/kernel'
import type { Cached } from '../cached.ts'
import type { ReadStrategy, ReadVerdict } from './read-strategy.ts'

/** When an expired value replaces one that cannot be loaded, and for how long. */
export interface GraceOptions {
  /** How long after its expiry a value may be returned if its key cannot be loaded, in ms. */
  readonly graceMs: number
  /** How long a key is not loaded again after a failure, in ms. Default 10,000. */
  readonly backoffMs?: number
  /**
   * How long a load may take before the expired value is returned, in ms. The load continues. Default: 90 % of the system's
   * `askTimeoutMs`, or of a longer timeout of the get that starts the load. At most `loadTimeoutMs`.
   */
  readonly patienceMs?: number
}

/**
 * Returns an expired value when its source fails or is slow. Then it does not load the key again for a while, so that
 * the source can recover.
 *
 * @see RFC 5861, section 4
 */
export class Grace implements ReadStrategy {
  readonly name = 'grace'
  readonly keepMs: number
  readonly backoffMs: number
  readonly patienceMs: number

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: GraceOptions) {
    const optional = { backoffMs: is.number(0), patienceMs: is.number(0) }
    requireOptions('Grace', options, { graceMs: is.number(1) }, optional)
    this.keepMs = options.graceMs
    this.backoffMs = options.backoffMs ?? 10_000
    this.patienceMs = options.patienceMs ?? Number.POSITIVE_INFINITY
  }

  judge({ freshUntilMs }: Cached, nowMs: number): ReadVerdict | null {
    return nowMs >= freshUntilMs && nowMs < freshUntilMs + this.keepMs ? 'fallback' : null
  }
}
