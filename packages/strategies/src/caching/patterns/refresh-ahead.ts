import { checkOptions, is } from '@troupe/core/internal/kernel'
import type { Cached } from '../cached.ts'
import type { ReadStrategy, ReadVerdict } from './read-strategy.ts'

/** When a value in use is loaded again. */
export interface RefreshAheadOptions {
  /** The last part of the time to live in which a read loads the value again, from 0 to 1. Default 0.2. */
  readonly lastPart?: number
}

/**
 * Loads a value again in the background if it is read shortly before it expires. So reads of keys in use never wait.
 */
export class RefreshAhead implements ReadStrategy {
  readonly name = 'refresh-ahead'
  readonly keepMs = 0
  readonly #lastPart: number

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: RefreshAheadOptions = {}) {
    checkOptions('RefreshAhead', options, { lastPart: is.number(0, 1) })
    this.#lastPart = options.lastPart ?? 0.2
  }

  judge({ storedAtMs, freshUntilMs }: Cached, nowMs: number): ReadVerdict | null {
    if (freshUntilMs === Number.POSITIVE_INFINITY || nowMs >= freshUntilMs) return null
    return freshUntilMs - nowMs < this.#lastPart * (freshUntilMs - storedAtMs) ? 'refresh' : null
  }
}
