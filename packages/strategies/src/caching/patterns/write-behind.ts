import { backoffMs, checkOptions, is } from '@troupe/core/internal/kernel'
import type { WriteStrategy } from './write-strategy.ts'

/** How long writes are collected, how many may wait, and how failed ones are repeated. */
export interface WriteBehindOptions {
  /** How long the writes of a key are collected before the last one is saved, in ms. Default 1,000. */
  readonly delayMs?: number
  /** Maximum number of keys that wait to be saved. Writes of more fail with CACHE_WRITES_FULL. Default 10,000. */
  readonly maxPending?: number
  /** Maximum number of keys that are saved at the same time. Default 16. */
  readonly maxInFlight?: number
  /** The delay after a failed save, in ms. It doubles with each further failure, up to 64 times. Default 100. */
  readonly retryMs?: number
}

/**
 * Acknowledges writes at once and saves them later: of several writes of a key only the last. A failed save is
 * repeated until it succeeds. A cache that stops saves until its `stopTimeoutMs`, and passes the rest to `onUnsaved`. A crash
 * loses the pending writes: those of the last `delayMs`, or more if the source is slow.
 *
 * A retry saves the latest value. A read of an unsaved key is answered from the pending writes.
 */
export class WriteBehind implements WriteStrategy {
  readonly name = 'write-behind'
  readonly acknowledges = 'taken'
  readonly keeps = true
  readonly delayMs: number
  readonly maxPending: number
  readonly maxInFlight: number
  readonly retryMs: number

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: WriteBehindOptions = {}) {
    checkOptions('WriteBehind', options, {
      delayMs: is.number(0),
      maxPending: is.integer(1),
      maxInFlight: is.integer(1),
      retryMs: is.number(1),
    })
    this.delayMs = options.delayMs ?? 1_000
    this.maxPending = options.maxPending ?? 10_000
    this.maxInFlight = options.maxInFlight ?? 16
    this.retryMs = options.retryMs ?? 100
  }

  /** @param failures number of failed saves of the key in a row, from 1 */
  retryDelayMs(failures: number): number {
    return backoffMs(this.retryMs, 64 * this.retryMs, failures - 1)
  }
}
