import type { Random } from '@troupe/core'
import { is } from '@troupe/core/internal/kernel'
import type { BalancingStrategy, Feedback, Target } from '../strategy.ts'
import { Chance } from './chance.ts'
import { PerTarget } from './per-target.ts'
import type { RoundRobinOptions } from './round-robin.ts'

export interface WeightedOptions extends RoundRobinOptions {
  /** The number of failures in a row that reduce the weight of a target to 0. Default 1. */
  readonly maxFails?: number
}

interface Turn {
  current: number
  /** The weight that it has lost by failures. */
  lost: number
}

/** The maximum number of turns until a target has its weight back. A weight may be a size in bytes. */
const MAX_TURNS = 100

/**
 * Picks in turn by weight, evenly distributed: 5, 1, 1 gives a a b a c a a, and not five in a row. A target that fails
 * loses weight, and regains one with each pick. So it returns step by step. O(targets).
 *
 * @see nginx, "Upstream: smooth weighted round-robin balancing" (commit 52327e062)
 */
export class Weighted implements BalancingStrategy {
  readonly name = 'weighted'
  readonly learnsFrom: Feedback = 'nothing'
  readonly #turns = new PerTarget<Turn>(() => ({ current: 0, lost: 0 }))
  readonly #maxFails: number
  readonly #chance: Chance<WeightedOptions>
  #drawsStart: boolean

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: WeightedOptions = {}) {
    this.#chance = new Chance('Weighted', options, { maxFails: is.integer(1), randomStart: is.boolean })
    this.#drawsStart = options.randomStart ?? false
    this.#maxFails = options.maxFails ?? 1
  }

  useRandom(random: Random): void {
    this.#chance.random = random
  }

  forZone(): Weighted {
    return new Weighted(this.#chance.options)
  }

  pick<T extends Target>(targets: readonly T[]): T | undefined {
    if (this.#drawsStart && targets.length > 0) {
      for (let left = this.#chance.random.below(targets.length); left > 0; left--) this.#next(targets)
      this.#drawsStart = false
    }
    return this.#next(targets)
  }

  ended(target: Target, _nowMs: number, _tookMs: number, failed: boolean): void {
    if (!failed) return
    const turn = this.#turns.of(target)
    turn.lost = Math.min(target.weight, turn.lost + target.weight / this.#maxFails)
  }

  #next<T extends Target>(targets: readonly T[]): T | undefined {
    const turns = this.#turns.all(targets)
    let bestAt = 0
    let total = 0
    for (let at = 0; at < turns.length; at++) {
      const turn = turns[at]!
      const whole = targets[at]!.weight
      // The target may have a smaller weight since then.
      const weight = Math.max(0, whole - turn.lost)
      turn.current += weight
      total += weight
      if (turn.lost > 0) turn.lost = Math.max(0, turn.lost - Math.max(1, whole / MAX_TURNS))
      if (turn.current > turns[bestAt]!.current) bestAt = at
    }
    if (turns.length > 0) turns[bestAt]!.current -= total
    return targets[bestAt]
  }
}
