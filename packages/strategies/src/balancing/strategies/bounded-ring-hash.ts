import { is } from '@troupe/core/internal/kernel'
import { checkKeyedOptions } from '../key-of-payload.ts'
import type { BalancingStrategy, Target } from '../strategy.ts'
import { LeastConnections } from './least-connections.ts'
import { RingHash, type RingHashOptions } from './ring-hash.ts'

/** The distribution of keys on the ring, and the maximum load of a target. */
export interface BoundedRingHashOptions extends RingHashOptions {
  /** The maximum load of a target, relative to its fair share of the requests in flight: 1.25 to 2. Default 1.25. */
  readonly maxShare?: number
}

/**
 * Sends equal keys to the same target until that exceeds its share of the requests in flight, then to the next one on
 * the ring. So a hot key cannot overload its target, and always overflows to the same ones. O(targets). Requests
 * without a key go to the target with the fewest.
 *
 * Use it for requests only, not for the placement of data: the target of a key depends on the load.
 *
 * @see Mirrokni, Thorup & Zadimoghaddam 2018, "Consistent Hashing with Bounded Loads"
 */
export class BoundedRingHash implements BalancingStrategy {
  readonly name = 'bounded-ring-hash'
  readonly learnsFrom = 'answers'
  readonly byKey = true
  readonly spills = true
  readonly #options: BoundedRingHashOptions
  readonly #keyless = new LeastConnections()
  readonly #ring: RingHash
  readonly #maxShare: number

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: BoundedRingHashOptions = {}) {
    checkKeyedOptions('BoundedRingHash', options, { points: is.integer(1, 10_000), maxShare: is.number(1) })
    this.#options = options
    const { maxShare = 1.25, ...ring } = options
    this.#ring = new RingHash(ring)
    this.#maxShare = maxShare
  }

  members(targets: readonly Target[]): void {
    this.#ring.members(targets)
  }

  forZone(): BoundedRingHash {
    return new BoundedRingHash(this.#options)
  }

  pick<T extends Target>(targets: readonly T[], key: string | undefined): T | undefined {
    if (key === undefined) return this.#keyless.pick(targets)
    // Includes the new request.
    let requests = 1
    let weights = 0
    for (const { inFlight, weight } of targets) {
      requests += inFlight
      weights += weight
    }
    const perWeight = (this.#maxShare * requests) / weights
    return this.#ring.along(targets, key, ({ inFlight, weight }) => inFlight < Math.ceil(perWeight * weight))
  }
}
