import test from 'ava'
import { Adaptive, Arc, evictionPolicies, Fifo, Lfu, Lru, MemoryStore, S3Fifo, Sieve, WTinyLfu } from '../index.ts'

/** The keys that a store of 8 entries evicts. */
function evictedBy(policy) {
  const evicted = []
  const store = new MemoryStore({ policy, maxEntries: 8, onRemoved: ({ key }) => evicted.push(key) })
  for (let i = 0; i < 100; i++) {
    const key = `${(i * i) % 37}`
    if (store.get(key, 0) === undefined) store.set(key, i, Number.POSITIVE_INFINITY, 0)
  }
  return evicted
}

test('each policy is listed under its name', (t) => {
  for (const Policy of [Adaptive, Arc, Fifo, Lfu, Lru, S3Fifo, Sieve, WTinyLfu]) {
    const policy = new Policy()
    const evicted = evictedBy(policy)
    t.true(evicted.length > 0)
    t.deepEqual(evicted, evictedBy(evictionPolicies[policy.name]()))
  }
})

test('a second store refuses a policy object, and any store an object that is no policy', (t) => {
  const policy = new Lru()
  evictedBy(policy)
  t.throws(() => evictedBy(policy), { message: /a new policy for each store/ })
  for (const spelling of ['lru', () => new Lru()])
    t.throws(() => evictedBy(spelling), { message: /such as new Lru\(\)/ })
  t.throws(() => evictedBy({}), { code: 'INVALID_OPTION' })
})
