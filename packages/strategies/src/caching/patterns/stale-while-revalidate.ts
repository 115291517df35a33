import { is, requireOptions } from '@troupe/core/internal/kernel'
import type { Cached } from '../cached.ts'
import type { ReadStrategy, ReadVerdict } from './read-strategy.ts'

/** How old a value may be while a newer one is loaded. */
export interface StaleWhileRevalidateOptions {
  /** How long after its expiry a value is still returned, in ms. */
  readonly staleMs: number
}

/** Returns an expired value, and loads a newer one in the background. @see RFC 5861, section 3 */
export class StaleWhileRevalidate implements ReadStrategy {
  readonly name = 'stale-while-revalidate'
  readonly keepMs: number

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: StaleWhileRevalidateOptions) {
    requireOptions('StaleWhileRevalidate', options, { staleMs: is.number(1) })
    this.keepMs = options.staleMs
  }

  judge({ freshUntilMs }: Cached, nowMs: number): ReadVerdict | null {
    return nowMs >= freshUntilMs && nowMs < freshUntilMs + this.keepMs ? 'refresh' : null
  }
}
