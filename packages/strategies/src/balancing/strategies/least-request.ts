import type { Random } from '@troupe/core'
import { is, power } from '@troupe/core/internal/kernel'
import type { BalancingStrategy, Target } from '../strategy.ts'
import { Chance } from './chance.ts'
import { PerTarget } from './per-target.ts'
import { lesserOfTwo } from './two-choices.ts'

/** The influence of requests in flight. */
export interface LeastRequestOptions {
  /** With 0 they have none: targets are picked in turn by weight. With 1, twice the requests halve it. Default 1. */
  readonly bias?: number
}

/**
 * With equal weights, draws two targets and picks the one with fewer requests. With different weights, picks in turn
 * by weight, after dividing each weight by the requests in flight: a weight of 2 with 4 requests counts as 0.4. O(1)
 * or O(targets).
 *
 * @see Envoy, "Weighted least request" in load_balancers.rst
 */
export class LeastRequest implements BalancingStrategy {
  readonly name = 'least-request'
  readonly learnsFrom = 'answers'
  readonly #chance: Chance<LeastRequestOptions>
  readonly #turns = new PerTarget(() => ({ current: 0 }))
  readonly #bias: number
  #list: readonly Target[] = []
  #areEqual = true

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options?: LeastRequestOptions) {
    this.#chance = new Chance('LeastRequest', options, { bias: is.number(0) })
    this.#bias = this.#chance.options.bias ?? 1
  }

  useRandom(random: Random): void {
    this.#chance.random = random
  }

  forZone(): LeastRequest {
    return new LeastRequest(this.#chance.options)
  }

  pick<T extends Target>(targets: readonly T[]): T | undefined {
    if (targets !== this.#list) {
      this.#list = targets
      this.#areEqual = targets.every(({ weight }) => weight === targets[0]!.weight)
    }
    return this.#areEqual ? lesserOfTwo(targets, this.#chance.random) : this.#next(targets)
  }

  #next<T extends Target>(targets: readonly T[]): T | undefined {
    const turns = this.#turns.all(targets)
    let bestAt = 0
    let total = 0
    for (let at = 0; at < turns.length; at++) {
      const weight = presentWeight(targets[at]!, this.#bias)
      turns[at]!.current += weight
      total += weight
      if (turns[at]!.current > turns[bestAt]!.current) bestAt = at
    }
    turns[bestAt]!.current -= total
    return targets[bestAt]
  }
}

/** The weight of a target, reduced by its requests in flight. */
function presentWeight({ weight, inFlight }: Target, bias: number): number {
  return weight / power(inFlight + 1, bias)
}
