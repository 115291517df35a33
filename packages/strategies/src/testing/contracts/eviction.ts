import { SeededRandom } from '@troupe/core'
import type { TestRunner } from '@troupe/core/testing'
import type { KeyPolicy } from '../../caching/eviction/key-policy.ts'
import type { EvictionPolicy } from '../../caching/eviction/policy.ts'
import { MemoryStore } from '../../caching/stores/memory.ts'
import { type Rules, testRules } from './rules.ts'

type MakePolicy = () => KeyPolicy | EvictionPolicy

/**
 * Tests the rules of a `KeyPolicy` or an `EvictionPolicy`, in a `MemoryStore`.
 *
 * ```ts
 * evictionContract(test, 'previews first', () => new PreviewsFirst())
 * ```
 * @param make creates a new policy
 */
export function evictionContract(test: TestRunner, name: string, make: MakePolicy): void {
  testRules(test, name, RULES, make)
}

const RUNS = 200
const STEPS_PER_RUN = 120
const KEYS = 16
const MAX_ENTRIES = 8

const RULES: Rules<MakePolicy> = {
  // The store throws if the rule is broken.
  'evicts only entries that are in the store': (make) => firstProblem(make, 1, () => null),

  'knows each entry of the store exactly once': (make) =>
    firstProblem(make, 1, ([store]) => {
      const listed = keysOf(store!)
      const isExact = listed.length === store!.size() && new Set(listed).size === listed.length
      return isExact ? null : `it lists [${listed.join(', ')}] in a store of ${store!.size()} entries`
    }),

  'evicts the same entries for the same calls': (make) =>
    firstProblem(make, 2, (stores) => {
      const [one, other] = stores.map((store) => keysOf(store).sort().join(', '))
      return one === other ? null : `one store kept [${one}], and an equal one [${other}]`
    }),
}

/** Makes the same random calls to equal stores, and checks them after each call. */
function firstProblem(
  policy: MakePolicy,
  count: number,
  check: (stores: readonly MemoryStore<true>[]) => string | null,
): string | null {
  const random = new SeededRandom(1)
  for (let run = 0; run < RUNS; run++) {
    const maxEntries = 1 + random.below(MAX_ENTRIES)
    const stores = Array.from({ length: count }, () => new MemoryStore<true>({ policy: policy(), maxEntries }))
    for (let step = 0; step < STEPS_PER_RUN; step++) {
      const key = `key ${random.below(KEYS)}`
      const isDelete = random.below(10) === 0
      for (const store of stores) {
        if (isDelete) store.delete(key)
        else if (store.get(key, 0) === undefined) store.set(key, true, Number.POSITIVE_INFINITY, 0)
      }
      const problem = check(stores)
      if (problem !== null) return problem
    }
  }
  return null
}

function keysOf(store: MemoryStore<true>): string[] {
  return store.snapshot(0).map(({ key }) => key)
}
