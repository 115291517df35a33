import type { Random } from '@troupe/core'
import {
  type BalancingStrategy,
  LeastConnections,
  LeastLoaded,
  LeastRequest,
  PeakEwma,
  Prequal,
  RandomChoice,
  RoundRobin,
  type Target,
  TwoChoices,
  Weighted,
} from '@troupe/strategies/balancing'
import type { Node } from './farm.ts'

/** Creates the strategy of one caller. */
export type Policy = (random: Random, nodes: readonly Node[]) => BalancingStrategy

export const POLICIES: Readonly<Record<string, Policy>> = {
  random: () => new RandomChoice(),
  'round-robin': () => new RoundRobin({ randomStart: true }),
  weighted: () => new Weighted({ randomStart: true }),
  'least-connections': () => new LeastConnections(),
  'two-choices': () => new TwoChoices(),
  'least-request': () => new LeastRequest(),
  'peak-ewma': () => new PeakEwma(),
  prequal: () => new Prequal(),
  'least-loaded': () => new LeastLoaded(),
  'true least loaded': (random, nodes) => new Omniscient(random, nodes),
}

/**
 * The upper bound: it sees every queue without delay, which no real strategy can. Picks a random one of equal nodes.
 */
class Omniscient implements BalancingStrategy {
  readonly name = 'true least loaded'
  readonly #random: Random
  readonly #nodes: readonly Node[]

  constructor(random: Random, nodes: readonly Node[]) {
    this.#random = random
    this.#nodes = nodes
  }

  pick<T extends Target>(targets: readonly T[]): T | undefined {
    const waits = this.#nodes.map(({ requests, meanMs }) => (requests + 1) * meanMs)
    const least = Math.min(...waits)
    const ties = targets.filter((_, i) => waits[i] === least)
    return ties[this.#random.below(ties.length)]
  }
}
