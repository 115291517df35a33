import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { RoundRobin } from './balancing/index.ts'
import { evictionPolicies, MemoryStore } from './caching/index.ts'
import { Asynchronous, PrimaryBackup, Synchronous } from './replication/index.ts'
import { ListSharding, RangeSharding, RendezvousSharding } from './sharding/index.ts'
import {
  balancingContract,
  cacheStoreContract,
  evictionContract,
  replicationContract,
  shardingContract,
} from './testing.ts'

const NEVER = Number.POSITIVE_INFINITY

/** An LRU policy over keys. */
function lru() {
  const keys = new Set<string>()
  return {
    name: 'own lru',
    added: (key) => void keys.add(key),
    used(key) {
      keys.delete(key)
      keys.add(key)
    },
    removed: (key) => void keys.delete(key),
    victim: () => keys.values().next().value,
  }
}

const ranges = () => new RangeSharding({ points: ['a', 'm'], shards: ['low', 'middle', 'high'] })

evictionContract(test, 'lru over keys', lru)
shardingContract(test, 'ranges', ranges)
shardingContract(
  test,
  'lists with a default',
  () => new ListSharding({ lists: { low: ['a', 'b'], high: ['z'] }, defaultShard: 'other' }),
)
shardingContract(test, 'rendezvous hashing', () => new RendezvousSharding({ shards: ['a', 'b', 'c'] }))
replicationContract(test, 'asynchronous replication', () => new Asynchronous(), { replicas: 3, survives: 0 })
replicationContract(test, 'primary-backup replication', () => new PrimaryBackup(), { replicas: 3, survives: 1 })
replicationContract(test, 'synchronous replication', () => new Synchronous(), { replicas: 3, survives: 2 })

test('a policy over keys evicts what the built-in policy with the same rule does', (t) => {
  const [own, builtIn] = [lru(), evictionPolicies.lru()].map((policy) => {
    const evicted = []
    const store = new MemoryStore({ policy, maxEntries: 5, onRemoved: ({ key }) => evicted.push(key) })
    for (let i = 0; i < 500; i++) if (!store.get(`${(i * i) % 17}`, i)) store.set(`${(i * i) % 17}`, 1, i + 9, i)
    store.clear()
    return evicted.sort()
  })
  t.true(own.length > 50)
  t.deepEqual(own, builtIn)
})

test('a store rejects a victim that it does not hold, and keeps its entries', (t) => {
  const forgetful = () => ({ ...lru(), removed() {} })
  const wrongSlot = () => Object.assign(evictionPolicies.lru(), { evict: () => 1_000 })
  for (const policy of [forgetful(), wrongSlot()]) {
    const store = new MemoryStore({ policy, maxEntries: 2 })
    const fill = () => {
      for (const key of 'abcd') store.set(key, key, NEVER, 0)
    }
    t.throws(fill, { code: 'INVALID_OPTION', message: /evicts only entries of the store; check that "(own )?lru"/ })
    t.deepEqual([store.size(), store.get('b', 0)], [2, 'b'])
  }
  t.throws(() => new MemoryStore({ policy: { name: 'half', added() {} } }), { code: 'INVALID_OPTION' })
})

/** Runs a suite. @returns the titles of the tests that fail */
async function failuresOf(suite, make, ...options): Promise<string[]> {
  const runs = []
  suite((title, run) => runs.push([title, run]), 'planted', make, ...options)
  const failures = []
  for (const [title, run] of runs) {
    const expect = (holds) => {
      if (!holds) failures.push(title)
    }
    const isEqual = (a, b) => JSON.stringify(a) === JSON.stringify(b)
    await run({ true: expect, is: (a, b) => expect(Object.is(a, b)), deepEqual: (a, b) => expect(isEqual(a, b)) })
  }
  return failures
}

const picking =
  (pick, more = {}) =>
  () => ({ name: 'planted', pick, ...more })
const owning = (more) => () => Object.assign(ranges(), more)
const waiting = (more) => () => Object.assign(new PrimaryBackup(), more)
const ONE_LOSS = { replicas: 3, survives: 1 }
let calls = 0

const PLANTED = [
  ['a copy of a target', /one of the given targets/, balancingContract, picking((all) => all[0] && { ...all[0] })],
  ['a list that is sorted in place', /changes neither/, balancingContract, picking((all) => all.reverse()[0])],
  ['a counter that strategies share', /same targets/, balancingContract, picking((all) => all[calls++ % all.length])],
  ['only the first target', /every idle target/, balancingContract, picking((all) => all[0])],
  ['an ignored key', /equal keys/, balancingContract, () => Object.assign(new RoundRobin(), { byKey: true })],
  ['a policy that keeps removed keys', /evicts only/, evictionContract, () => ({ ...lru(), removed() {} })],
  [
    'a policy that lists no slots',
    /exactly once/,
    evictionContract,
    () => Object.assign(evictionPolicies.lru(), { slots: () => [] }),
  ],
  [
    'a store that ignores deletes',
    /delete removes/,
    cacheStoreContract,
    () => ({ store: Object.assign(new MemoryStore(), { delete: () => true }) }),
  ],
  ['an unknown shard', /one of its shards/, shardingContract, owning({ owner: () => 'other' })],
  ['a changing owner', /same shard/, shardingContract, owning({ owner: () => ['low', 'high'][calls++ % 2] })],
  ['a scan without ranges', /covers each key/, shardingContract, owning({ ranges: () => [] })],
  ['too many backups', /no more than/, replicationContract, waiting({ acknowledgements: () => 3 }), ONE_LOSS],
  ['too few backups', /stated losses/, replicationContract, waiting({ acknowledgements: () => 0 }), ONE_LOSS],
  ['no guarantee', /states its guarantee/, replicationContract, waiting({ guarantee: {} }), ONE_LOSS],
]

for (const [fault, rule, suite, make, ...options] of PLANTED)
  test(`${suite.name} names the rule that ${fault} breaks`, async (t) => {
    t.regex((await failuresOf(suite, make, ...options)).join('\n'), rule)
  })

slowTest('a suite throws at a broken rule, and only then, if its runner passes no assertions', async (t) => {
  const thrownBy = async (suite, make, ...options) => {
    const runs = []
    suite(
      (title, run) =>
        runs.push(
          run({}).then(
            () => '',
            ({ code }) => `${code} ${title}`,
          ),
        ),
      'planted',
      make,
      ...options,
    )
    return (await Promise.all(runs)).join('')
  }
  t.is(await thrownBy(cacheStoreContract, () => ({ store: new MemoryStore() })), '')
  t.is(await thrownBy(shardingContract, ranges), '')
  const oneOfEachSuite = new Map(PLANTED.map((planted) => [planted[2], planted]))
  for (const [, rule, ...call] of oneOfEachSuite.values())
    t.regex(await thrownBy(...call), new RegExp(`ERR_ASSERTION .*${rule.source}`))
})

balancingContract(test, 'fill-first', () => ({
  name: 'fill-first',
  pick: (targets) => targets.find(({ inFlight }) => inFlight < 100) ?? targets[0],
}))
