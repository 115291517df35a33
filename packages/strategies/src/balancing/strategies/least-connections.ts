import type { BalancingStrategy, Target } from '../strategy.ts'
import { PerTarget } from './per-target.ts'

/**
 * Picks the target with the fewest requests in flight relative to its weight; among equals, in turn by weight.
 * O(targets).
 *
 * The best strategy for a single balancer. Each balancer only knows its own requests. So with many balancers in front
 * of the same targets it is hardly better than random; use `LeastLoaded` there.
 *
 * @see nginx, least_conn: compares without a division, and uses smooth round robin among equals
 */
export class LeastConnections implements BalancingStrategy {
  readonly name = 'least-connections'
  readonly learnsFrom = 'answers'
  readonly #turns = new PerTarget(() => ({ current: 0 }))

  forZone(): LeastConnections {
    return new LeastConnections()
  }

  pick<T extends Target>(targets: readonly T[]): T | undefined {
    let least = targets[0]
    let tied = 1
    for (let at = 1; at < targets.length; at++) {
      const target = targets[at]!
      const difference = target.inFlight * least!.weight - least!.inFlight * target.weight
      if (difference === 0) tied++
      if (difference >= 0) continue
      least = target
      tied = 1
    }
    return tied === 1 || least === undefined ? least : this.#next(targets, least)
  }

  /** Returns the next target in turn among those with the least load. */
  #next<T extends Target>(targets: readonly T[], least: T): T {
    const turns = this.#turns.all(targets)
    let best = least
    let bestTurn = { current: Number.NEGATIVE_INFINITY }
    let total = 0
    for (let at = 0; at < turns.length; at++) {
      const target = targets[at]!
      if (target.inFlight * least.weight !== least.inFlight * target.weight) continue
      const turn = turns[at]!
      turn.current += target.weight
      total += target.weight
      if (turn.current <= bestTurn.current) continue
      best = target
      bestTurn = turn
    }
    bestTurn.current -= total
    return best
  }
}
