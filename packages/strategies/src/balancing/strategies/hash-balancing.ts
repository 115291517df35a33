import { hash32 } from '@troupe/core'
import { checkKeyedOptions } from '../key-of-payload.ts'
import { type BalancingStrategy, type Feedback, placeOf, type Target } from '../strategy.ts'
import type { NoOptions } from './chance.ts'
import { RoundRobin } from './round-robin.ts'

/**
 * Sends equal keys to the same target while it is alive, by rendezvous hashing. This makes good use of the caches
 * of the targets. When a target leaves, only its own keys move. A target with twice the weight gets twice the keys.
 * Requests without a key go in turn. O(targets). It is the most even of all strategies by key.
 *
 * With equal weights it places keys like `RendezvousSharding`.
 *
 * @see Thaler & Ravishankar 1998, "Using Name-Based Mappings to Increase Hit Rates"
 */
export class HashBalancing implements BalancingStrategy {
  readonly name = 'hash'
  readonly byKey = true
  readonly learnsFrom: Feedback = 'nothing'
  readonly #keyless = new RoundRobin()
  #list: readonly Target[] = []
  /** One hash function for each target. */
  #seeds: readonly number[] = []
  #areEqual = true

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options?: NoOptions) {
    checkKeyedOptions('HashBalancing', options)
  }

  forZone(): HashBalancing {
    return new HashBalancing()
  }

  pick<T extends Target>(targets: readonly T[], key: string | undefined): T | undefined {
    if (key === undefined) return this.#keyless.pick(targets)
    if (targets !== this.#list) this.#learn(targets)
    let bestAt = 0
    let bestScore = Number.NEGATIVE_INFINITY
    for (let at = 0; at < targets.length; at++) {
      const hash = hash32(key, this.#seeds[at])
      // The logarithm makes shares proportional to weights (Schindelhauer & Schomaker 2005). With equal weights the
      // order is that of the hashes.
      const score = this.#areEqual ? hash : -targets[at]!.weight / Math.log((hash + 0.5) / 2 ** 32)
      // In a tie the smaller place wins, because balancers may have the targets in different orders.
      if (score > bestScore || (score === bestScore && placeOf(targets[at]!) < placeOf(targets[bestAt]!))) {
        bestAt = at
        bestScore = score
      }
    }
    return targets[bestAt]
  }

  #learn(targets: readonly Target[]): void {
    this.#list = targets
    this.#seeds = targets.map((target) => hash32(placeOf(target)))
    this.#areEqual = targets.every(({ weight }) => weight === targets[0]!.weight)
  }
}
