import { SeededRandom } from '@troupe/core'
import {
  type BalancingStrategy,
  BoundedRingHash,
  HashBalancing,
  JumpHash,
  LeastConnections,
  LeastLoaded,
  LeastRequest,
  Maglev,
  PeakEwma,
  Prequal,
  RandomChoice,
  RingHash,
  RoundRobin,
  TwoChoices,
  Weighted,
} from '@troupe/strategies/balancing'
import { median } from '../bench.ts'

const random = new SeededRandom(1)
const STRATEGIES: readonly BalancingStrategy[] = [
  new RoundRobin(),
  new Weighted(),
  new RandomChoice(),
  new RandomChoice({ weighted: true }),
  new LeastConnections(),
  new TwoChoices(),
  new LeastRequest(),
  new PeakEwma(),
  new Prequal(),
  new LeastLoaded(),
  new HashBalancing(),
  new RingHash(),
  new BoundedRingHash(),
  new Maglev(),
  new JumpHash(),
]
for (const strategy of STRATEGIES) strategy.useRandom?.(random)
const ROUNDS = 7

/**
 * Measures the CPU time that each strategy takes to pick one of 20 targets, in ns. Returns medians of rounds, each with
 * all strategies.
 */
export function timePicks(picks: number): Record<string, number> {
  const targets = Array.from({ length: 20 }, (_, i) => ({ id: `node ${i}`, weight: 1, inFlight: i % 3 }))
  const keys = Array.from({ length: 1_024 }, (_, i) => `user:${i * 7919}:profile`)
  const times = STRATEGIES.map((): number[] => [])
  for (let round = -1; round < ROUNDS; round++) {
    for (const [at, strategy] of STRATEGIES.entries()) {
      const before = process.cpuUsage()
      for (let i = 0; i < picks / ROUNDS; i++) strategy.pick(targets, keys[i % 1_024], i)
      if (round >= 0) times[at]!.push((process.cpuUsage(before).user * 1e3) / (picks / ROUNDS))
    }
  }
  return Object.fromEntries(STRATEGIES.map(({ name }, at) => [name, Number(median(times[at]!).toFixed(1))]))
}
