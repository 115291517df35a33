import type { Random } from '@troupe/core'
import { is } from '@troupe/core/internal/kernel'
import type { BalancingStrategy, Feedback, Target } from '../strategy.ts'
import { Chance } from './chance.ts'

export interface RoundRobinOptions {
  /** Starts at a random target, so that balancers that start together do not use the same targets at the same time. Default false. */
  readonly randomStart?: boolean
}

/**
 * Picks the targets in turn, regardless of their weights. O(1), with one integer of state.
 */
export class RoundRobin implements BalancingStrategy {
  readonly name = 'round-robin'
  readonly learnsFrom: Feedback = 'nothing'
  readonly #chance: Chance<RoundRobinOptions>
  #drawsStart: boolean
  #next = 0

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options?: RoundRobinOptions) {
    this.#chance = new Chance('RoundRobin', options, { randomStart: is.boolean })
    this.#drawsStart = this.#chance.options.randomStart ?? false
  }

  useRandom(random: Random): void {
    this.#chance.random = random
  }

  forZone(): RoundRobin {
    return new RoundRobin(this.#chance.options)
  }

  pick<T extends Target>(targets: readonly T[]): T | undefined {
    if (this.#drawsStart && targets.length > 0) {
      this.#next = this.#chance.random.below(targets.length)
      this.#drawsStart = false
    }
    // Wrap before reading, not after: the list may have shrunk since the last call, and
    // `next % length` would then jump to an arbitrary place in the cycle.
    if (this.#next >= targets.length) this.#next = 0
    return targets[this.#next++]
  }
}
