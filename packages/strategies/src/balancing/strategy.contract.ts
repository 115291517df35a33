import type { Assertions, TestFunction } from '@troupe/core/testing'
import fc from 'fast-check'
import type { BalancingStrategy, Target } from './strategy.ts'

/** The promises of `BalancingStrategy` as tests. @param make creates equal strategies, one for each run */
export function balancingContract(test: TestFunction, name: string, make: () => BalancingStrategy): void {
  for (const [title, keep] of Object.entries(promises)) {
    test(`${name}: ${title}`, async (t) => keep(t, make))
  }
}

const target = fc.record({
  id: fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f'),
  weight: fc.integer({ min: 1, max: 9 }),
  inFlight: fc.nat(20),
})
const targets = fc.uniqueArray(target, { selector: ({ id }) => id, maxLength: 6 })
/** The calls of a balancer, each with other targets and another key. */
const calls = fc.array(fc.tuple(targets, fc.option(fc.string(), { nil: undefined })), { maxLength: 30 })

const promises: Record<string, (t: Assertions, make: () => BalancingStrategy) => void> = {
  'picks one of the targets, the same one for the same calls, and changes neither list nor targets': (t, make) => {
    const property = fc.property(calls, (asked) => {
      const one = make()
      const other = make()
      for (const [targets, key] of asked) {
        const given: readonly Target[] = Object.freeze(targets.map((each) => Object.freeze({ ...each })))
        const picked = one.pick(given, key, 0)
        if (picked === undefined ? given.length > 0 : !given.includes(picked)) throw new Error(`picked ${picked?.id}`)
        const again = other.pick(given, key, 0)
        if (again !== picked) throw new Error(`picked ${picked?.id}, and then ${again?.id}`)
      }
    })
    fc.assert(property)
    t.true(true)
  },

  'gives every target work in the long run': (t, make) => {
    const strategy = make()
    const given = ['a', 'b', 'c', 'd', 'e'].map((id) => ({ id, weight: 1, inFlight: 0 }))
    const picked = new Set(Array.from({ length: 200 }, (_, i) => strategy.pick(given, `key ${i}`, 0)))
    t.is(picked.size, 5)
  },
}
