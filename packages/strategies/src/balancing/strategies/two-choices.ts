import type { Random } from '@troupe/core'
import type { BalancingStrategy, Target } from '../strategy.ts'
import { Chance, type NoOptions } from './chance.ts'

/**
 * Draws two targets and picks the one with fewer requests in flight relative to its weight. O(1), for hundreds of
 * targets, where looking at all of them would be slow. The fullest target stays within a few requests of the average,
 * for any number of targets.
 *
 * @see Mitzenmacher 2001, "The Power of Two Choices in Randomized Load Balancing"
 */
export class TwoChoices implements BalancingStrategy {
  readonly name = 'two-choices'
  readonly learnsFrom = 'answers'
  readonly #chance: Chance<NoOptions>

  constructor(options?: NoOptions) {
    this.#chance = new Chance('TwoChoices', options, {})
  }

  useRandom(random: Random): void {
    this.#chance.random = random
  }

  forZone(): TwoChoices {
    return new TwoChoices(this.#chance.options)
  }

  pick<T extends Target>(targets: readonly T[]): T | undefined {
    return lesserOfTwo(targets, this.#chance.random)
  }
}

/** Draws two targets, and returns the one with less load. */
export function lesserOfTwo<T extends Target>(targets: readonly T[], random: Random): T | undefined {
  if (targets.length < 2) return targets[0]
  const [one, other] = drawTwo(targets, random)
  return other.inFlight * one.weight < one.inFlight * other.weight ? other : one
}

/** Draws two different elements of a list with at least two. */
export function drawTwo<T>(targets: readonly T[], random: Random): [T, T] {
  const one = random.below(targets.length)
  const other = random.below(targets.length - 1)
  return [targets[one]!, targets[other < one ? other : other + 1]!]
}
