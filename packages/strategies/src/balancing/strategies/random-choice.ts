import type { Random } from '@troupe/core'
import { is } from '@troupe/core/internal/kernel'
import type { BalancingStrategy, Feedback, Target } from '../strategy.ts'
import { Chance } from './chance.ts'

/** How the targets are drawn. */
export interface RandomChoiceOptions {
  /** Whether a target of twice the weight is drawn twice as often. Default false. */
  readonly weighted?: boolean
}

/**
 * Draws a random target. Without a state, any number of balancers distribute requests like a single one. O(1),
 * weighted O(log targets).
 */
export class RandomChoice implements BalancingStrategy {
  readonly name: string
  readonly learnsFrom: Feedback = 'nothing'
  readonly #chance: Chance<RandomChoiceOptions>
  readonly #weighted: boolean
  #list: readonly Target[] = []
  /** The sum of the weights up to and including each target. */
  #sums: number[] = []

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options?: RandomChoiceOptions) {
    this.#chance = new Chance('RandomChoice', options, { weighted: is.boolean })
    const { weighted = false } = this.#chance.options
    this.#weighted = weighted
    this.name = weighted ? 'weighted-random' : 'random'
  }

  useRandom(random: Random): void {
    this.#chance.random = random
  }

  forZone(): RandomChoice {
    return new RandomChoice(this.#chance.options)
  }

  pick<T extends Target>(targets: readonly T[]): T | undefined {
    if (targets.length === 0) return undefined
    if (!this.#weighted) return targets[this.#chance.random.below(targets.length)]
    if (targets !== this.#list) this.#sum(targets)
    const drawn = (this.#chance.random.next() / 2 ** 32) * this.#sums.at(-1)!
    // Find the first sum above the drawn number.
    let low = 0
    let high = this.#sums.length - 1
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.#sums[middle]! > drawn) high = middle
      else low = middle + 1
    }
    return targets[low]
  }

  #sum(targets: readonly Target[]): void {
    let sum = 0
    this.#list = targets
    this.#sums = targets.map(({ weight }) => {
      sum += weight
      return sum
    })
  }
}
