import { type Random, SeededRandom } from '@troupe/core'
import type { TestRunner } from '@troupe/core/testing'
import { type BalancingStrategy, type Target, withRandom } from '../../balancing/strategy.ts'
import { type Rules, testRules } from './rules.ts'

/**
 * Tests the rules of a `BalancingStrategy`.
 *
 * ```ts
 * balancingContract(test, 'canary', () => new Canary(10))
 * ```
 * @param make creates a new strategy. It must draw random numbers only from `random`, or from those of `useRandom`
 */
export function balancingContract(test: TestRunner, name: string, make: (random: Random) => BalancingStrategy): void {
  testRules(test, name, RULES, () => {
    const random = new SeededRandom(1)
    return withRandom(make(random), random)
  })
}

const IDS = ['a', 'b', 'c', 'd', 'e', 'f']
const IDLE: readonly Target[] = IDS.slice(0, 5).map((id) => ({ id, weight: 1, inFlight: 0 }))
const RUNS = 100
const CALLS_PER_RUN = 30
const MAX_PICKS = 10_000

const RULES: Rules<() => BalancingStrategy> = {
  'picks one of the given targets, and undefined only if there is none': (make) =>
    firstProblem(make, (strategy, { targets, key }) => {
      const picked = strategy.pick(targets, key, 0)
      if (picked === undefined ? targets.length === 0 : targets.includes(picked)) return null
      return `it picked ${JSON.stringify(picked)} from ${JSON.stringify(targets)}`
    }),

  'changes neither the list nor its targets': (make) =>
    firstProblem(make, (strategy, { targets, key }) => {
      const before = JSON.stringify(targets)
      strategy.pick(targets, key, 0)
      return JSON.stringify(targets) === before ? null : `it changed ${before} to ${JSON.stringify(targets)}`
    }),

  'picks the same targets for the same calls and random numbers': (make) =>
    firstProblem(
      () => [make(), make()],
      (strategies, { targets, key }) => {
        const [one, other] = strategies.map((strategy) => strategy.pick(targets, key, 0)?.id)
        return one === other ? null : `one strategy picked ${one}, and an equal one ${other}`
      },
    ),

  'gives every idle target work in the long run': (make) => {
    if (unusedBy(make(), false).length === 0) return null
    // A strategy may fill one target before it uses the next.
    const unused = unusedBy(make(), true)
    return unused.length === 0
      ? null
      : `${MAX_PICKS} picks gave nothing to ${unused.join(', ')}, although no request ended`
  },

  'sends equal keys to the same idle target, if it has byKey': (make) => {
    const strategy = make()
    if (strategy.byKey !== true) return null
    for (let i = 0; i < 100; i++) {
      const [first, second] = [0, 1].map(() => strategy.pick(IDLE, `key ${i}`, 0)?.id)
      if (first !== second) return `"key ${i}" went to ${first}, and then to ${second}`
    }
    return null
  },
}

/** The ids of the targets that get no request. @param stay whether the requests stay in flight */
function unusedBy(strategy: BalancingStrategy, stay: boolean): readonly string[] {
  const targets = IDLE.map((target) => ({ ...target }))
  const unused = new Set(targets)
  for (let i = 0; i < MAX_PICKS && unused.size > 0; i++) {
    const picked = strategy.pick(targets, `key ${i}`, 0)
    if (picked === undefined) continue
    unused.delete(picked)
    if (stay) picked.inFlight++
  }
  return [...unused].map(({ id }) => id)
}

/** A call of `pick`. */
interface Call {
  readonly targets: readonly Target[]
  readonly key: string | undefined
}

/** Checks random calls, each with other targets, on a new subject for each run. */
function firstProblem<S>(make: () => S, check: (subject: S, call: Call) => string | null): string | null {
  const random = new SeededRandom(2)
  for (let run = 0; run < RUNS; run++) {
    const subject = make()
    for (let i = 0; i < CALLS_PER_RUN; i++) {
      const problem = check(subject, callOf(random))
      if (problem !== null) return problem
    }
  }
  return null
}

function callOf(random: Random): Call {
  const first = random.below(IDS.length)
  const ids = [...IDS.slice(first), ...IDS.slice(0, first)].filter(() => random.below(2) === 0)
  const targets = ids.map((id) => ({ id, weight: 1 + random.below(9), inFlight: random.below(21) }))
  return { targets, key: random.below(4) === 0 ? undefined : `key ${random.below(50)}` }
}
