// [slow] [own thread] It loads `lmdb` with top-level `await`.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { InvalidOptionError } from '@troupe/core'
import { bundlePrograms, type Programs } from '@troupe/test-tools/bundle-programs'
import { isSlow, slowTest, times } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import * as fc from 'fast-check'
import { LmdbMissingError } from '../../lmdb-missing.ts'
import { type CacheStep, PolicyStage } from '../../testing/policy-stage.ts'
import { cacheStoreContract, evictionContract } from '../../testing.ts'
import { Contest } from '../eviction/adaptive.ts'
import { Fifo } from '../eviction/fifo.ts'
import { Lfu } from '../eviction/lfu.ts'
import { Lru } from '../eviction/lru.ts'
import { evictionPolicies } from '../eviction/policies.ts'
import { type EvictionPolicy, FIRST_SLOT } from '../eviction/policy.ts'
import { Sieve } from '../eviction/sieve.ts'
import { type Manner, TwoQueues } from '../eviction/two-queues.ts'
import { FrequencySketch, WTinyLfu } from '../eviction/w-tinylfu.ts'
import { type CacheStore, MemoryStore, type Removal, tiered } from '../index.ts'
import { TimingWheel } from './expiry.ts'
import { KeyTable, keyHash } from './key-table.ts'
import { LmdbStore, type LmdbStoreOptions } from './lmdb.ts'

const NEVER = Number.POSITIVE_INFINITY
/** Why LMDB cannot be tested here. */
const missing = await import('lmdb').then(
  () => null,
  (error: Error) => error.message,
)

test('onRemoved gets each removed entry with its cause, after the removal', (t) => {
  const heard: (Removal<number> & { held: boolean })[] = []
  const store: MemoryStore<number> = new MemoryStore<number>({
    policy: new Lru(),
    maxEntries: 2,
    onRemoved: (removal) => heard.push({ ...removal, held: store.peek(removal.key, 5) === removal.value }),
  })

  store.set('a', 1, NEVER, 0)
  store.set('a', 2, NEVER, 0)
  store.set('b', 3, 5, 0)
  store.set('c', 4, NEVER, 0)
  t.is(store.get('b', 5), undefined)
  store.delete('c')

  t.deepEqual(heard, [
    { key: 'a', value: 1, cause: 'replaced', held: false },
    { key: 'a', value: 2, cause: 'size', held: false },
    { key: 'b', value: 3, cause: 'expired', held: false },
    { key: 'c', value: 4, cause: 'explicit', held: false },
  ])
  t.deepEqual(store.stats().removed, { size: 1, expired: 1, replaced: 1, explicit: 1 })
})

test('onRemoved may set an expired key again', (t) => {
  const store: MemoryStore<string> = new MemoryStore<string>({
    onRemoved: ({ key, cause }) => void (cause === 'expired' && store.set(key, 'renewed', NEVER, 10)),
  })
  store.set('k', 'old', 5, 0)

  t.is(store.get('k', 10), undefined)
  t.is(store.get('k', 10), 'renewed')
  store.set('k', 'new', NEVER, 10)
  t.deepEqual(
    [...store.entries(10)].map(({ value }) => value),
    ['new'],
  )
})

test('onRemoved gets removals in order, including those that it causes itself', (t) => {
  const heard: string[] = []
  const store: MemoryStore<string> = new MemoryStore<string>({
    policy: new Lru(),
    onRemoved: ({ value }) => {
      heard.push(value)
      if (value !== 'a1') return
      store.set('b', 'b2', NEVER, 0)
      store.delete('b')
    },
  })
  for (const key of ['a', 'b', 'c']) store.set(key, `${key}1`, NEVER, 0)

  store.resize({ maxEntries: 1 })

  // A listener that copies removed entries would otherwise keep the old b.
  t.deepEqual(heard, ['a1', 'b1', 'c1', 'b2'])
})

test('onRemoved gets the other removals with the next one after it has thrown', (t) => {
  const heard: string[] = []
  const store = new MemoryStore<number>({
    policy: new Lru(),
    onRemoved: ({ key }) => {
      heard.push(key)
      if (key === 'a') throw new Error('cannot copy')
    },
  })
  for (const key of ['a', 'b', 'c']) store.set(key, 1, NEVER, 0)

  t.throws(() => store.resize({ maxEntries: 1 }), { message: 'cannot copy' })
  store.delete('c')

  t.deepEqual(heard, ['a', 'b', 'c'])
})

test('restore adds the entries of a snapshot in order, with their remaining time to live', (t) => {
  const first = new MemoryStore<number>()
  first.set('a', 1, 100, 0)
  first.set('b', 2, NEVER, 0)
  first.set('gone', 3, 10, 0)

  const second = new MemoryStore<number>()
  second.restore(first.snapshot(40), 1_000)

  t.deepEqual(
    [...second.entries(1_000)],
    [
      { key: 'b', value: 2, ttlMs: null },
      { key: 'a', value: 1, ttlMs: 60 },
    ],
  )
})

test('maxIdleMs counts from the last get, and not from a peek', (t) => {
  const store = new MemoryStore<number>({ maxIdleMs: 10 })
  store.set('a', 1, 25, 0)
  store.set('b', 2, NEVER, 0)

  t.is(store.get('a', 9), 1)
  t.is(store.peek('b', 9), 2)
  t.is(store.peek('b', 10), undefined)
  t.is(store.get('a', 18), 1)
  t.is(store.expiresAtMs('a', 18), 25)
  t.true(store.expire('a', 100, 18))
  t.is(store.expiresAtMs('a', 18), 28)
  t.is(store.removeExpired(28), 2)
  t.is(store.size(), 0)
})

test('resize evicts at once if the new limit is smaller', (t) => {
  const store = new MemoryStore<number>({ maxEntries: 4 })
  for (const [i, key] of ['a', 'b', 'c', 'd'].entries()) store.set(key, i, NEVER, 0)

  store.resize({ maxEntries: 2 })
  t.is(store.size(), 2)
  store.resize({ maxEntries: 3 })
  for (const [i, key] of ['e', 'f'].entries()) store.set(key, i, NEVER, 0)
  t.is(store.size(), 3)
})

test('set rejects a value of infinite size, and maxSizeBytes holds after it', (t) => {
  const store = new MemoryStore<number>({ sizeOf: (value) => value })
  t.false(store.set('endless', NEVER, NEVER, 0))
  for (const key of ['a', 'b', 'c']) store.set(key, 10, NEVER, 0)

  store.resize({ maxSizeBytes: 20 })
  t.deepEqual([store.size(), store.sizeBytes], [2, 20])
})

test('maxSizeBytes requires sizeOf, in resize too', (t) => {
  const expected = { instanceOf: InvalidOptionError, message: /sizeOf/ }
  t.throws(() => new MemoryStore({ maxSizeBytes: 10 }), expected)
  t.throws(() => new MemoryStore().resize({ maxSizeBytes: 10 }), expected)
})

test('a policy gets hashes that fit into an Int32Array', (t) => {
  const told: number[] = []
  class Listening extends Lru {
    override expect(hash?: number): void {
      told.push(hash!)
    }
  }
  const store = new MemoryStore<number>({ policy: new Listening() })
  for (let i = 0; i < 20; i++) store.set(`key:${i}`, i, NEVER, 0)

  t.is(told.length, 20)
  t.deepEqual(told, [...Int32Array.from(told)])
})

test('expiring returns the number of entries that expire, and their mean time to live', async (t) => {
  const step = fc.record({
    what: fc.constantFrom('set', 'set', 'expire', 'delete', 'get'),
    key: fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f'),
    ttlMs: fc.constantFrom(1, 5, 50, 1_000_000, NEVER),
    passedMs: fc.nat(9),
  })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const store = new MemoryStore<number>({ policy: new Lru(), maxEntries: 4 })
      let nowMs = 1_700_000_000_000
      for (const { what, key, ttlMs, passedMs } of steps) {
        nowMs += passedMs
        if (what === 'set') store.set(key, 1, nowMs + ttlMs, nowMs)
        else if (what === 'expire') store.expire(key, nowMs + ttlMs, nowMs)
        else if (what === 'delete') store.delete(key)
        else store.get(key, nowMs)
      }
      store.removeExpired(nowMs)
      const ttls = [...store.entries(nowMs)].flatMap(({ ttlMs }) => ttlMs ?? [])
      const mean = ttls.length === 0 ? 0 : ttls.reduce((sum, ttlMs) => sum + ttlMs, 0) / ttls.length
      const { entries, meanTtlMs } = store.expiring(nowMs)
      return entries === ttls.length && Math.abs(meanTtlMs - mean) < 0.01
    }),
  )
  t.pass()
})

/** Forty keys that a table of up to 128 buckets has in one of them. */
const crowd = Array.from({ length: 10_000 }, (_, i) => `k${i}`)
  .filter((key) => (keyHash(key) & 127) === 0)
  .slice(0, 40)

test('a key table behaves like a Map, with short, long and colliding keys', async (t) => {
  const key = fc.oneof(
    fc.constantFrom(...crowd),
    fc.nat(20).map(String),
    fc.nat(5).map((i) => `a key that is longer than others ${i}`),
    fc.string({ maxLength: 2 }),
  )
  const step = fc.record({ key, does: fc.constantFrom('add', 'add', 'remove', 'find') })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 300 }), (steps) => {
      const table = new KeyTable()
      const twin = new Map<string, number>()
      let slots = FIRST_SLOT
      for (const { key, does } of steps) {
        const slot = table.find(key)
        if (slot !== (twin.get(key) ?? 0) || table.findAgain(key) !== slot || table.size !== twin.size) return false
        if (does === 'remove' && slot !== 0) {
          table.remove(slot)
          twin.delete(key)
        } else if (does === 'add' && slot === 0) {
          if (table.isFull) {
            slots = 2 * slots + 1
            table.reserve(slots)
          }
          twin.set(key, table.add(key, table.hashOf(key)))
        }
      }
      if (new Set(twin.values()).size < twin.size) return false
      return [...twin].every(([key, slot]) => table.find(key) === slot && table.keyOf(slot) === key)
    }),
  )
  t.pass()
})

slowTest('keyHash gives whole numbers distinct hashes, and spreads the bits of all keys evenly', (t) => {
  const count = 100_000
  for (const [keyOf, shared] of [
    [(i: number) => `${i}`, 0],
    [(i: number) => `${2 ** 32 - 1 - i}`, 0],
    [(i: number) => `user:${i}`, 8],
    [(i: number) => `${i}:name`, 8],
    [(i: number) => `00${i}`, 8],
    [(i: number) => String.fromCharCode(i & 0xff, 0x400 + (i >> 8)), 8],
  ] as const) {
    const hashes = Array.from({ length: count }, (_, i) => keyHash(keyOf(i)))
    // By chance 1.2 of 100,000.
    t.true(count - new Set(hashes).size <= shared, keyOf(7))
    for (let bit = 0; bit < 32; bit++) {
      const set = hashes.filter((hash) => ((hash >>> bit) & 1) === 1).length
      t.true(Math.abs(set / count - 0.5) < 0.01, `bit ${bit} of ${keyOf(7)}: ${set}`)
    }
  }
  t.not(keyHash('7'), keyHash('07'))
})

cacheStoreContract(test, 'memory', async () => ({ store: new MemoryStore() }))

test('memory: with the policy lru a store behaves like a list sorted by last use', async (t) => {
  const key = fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f')
  const action = fc.oneof(
    fc.record({ get: key }),
    fc.record({ set: key, size: fc.nat(12) }),
    fc.record({ remove: key }),
  )
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 80 }), (actions) => {
      const store = new MemoryStore<number>({
        policy: new Lru(),
        maxEntries: 4,
        maxSizeBytes: 20,
        sizeOf: (value) => value,
      })
      let twin: { key: string; size: number }[] = [] // least recently used first
      for (const each of actions) {
        if ('get' in each) {
          const known = twin.find((entry) => entry.key === each.get)
          if (store.get(each.get, 0) !== known?.size) return false
          if (known !== undefined) twin = [...twin.filter((entry) => entry !== known), known]
        } else if ('remove' in each) {
          store.delete(each.remove)
          twin = twin.filter((entry) => entry.key !== each.remove)
        } else {
          store.set(each.set, each.size, NEVER, 0)
          twin = [...twin.filter((entry) => entry.key !== each.set), { key: each.set, size: each.size }]
          while (twin.length > 4 || sum(twin) > 20) twin.shift()
        }
        if (store.size() !== twin.length || store.sizeBytes !== sum(twin)) return false
      }
      return true
    }),
  )
  t.pass()
})

test('memory: set rejects an entry that is larger than the store, and evicts nothing', (t) => {
  const store = new MemoryStore<string>({ maxSizeBytes: 10, sizeOf: (value) => value.length })
  store.set('a', '12345', NEVER, 0)

  t.false(store.set('b', '12345678901', NEVER, 0))

  t.is(store.get('b', 0), undefined)
  t.is(store.get('a', 0), '12345')
  t.is(store.evictions, 0)
})

slowTest('memory: a store without maxEntries holds as many entries as fit into maxSizeBytes', (t) => {
  const store = new MemoryStore<string>({ maxSizeBytes: 20_000, sizeOf: ({ length }) => length })
  for (let i = 0; i < 30_000; i++) store.set(`${i}`, 'x', Number.POSITIVE_INFINITY, 0)
  t.is(store.size(), 20_000)
})

function sum(entries: readonly { size: number }[]): number {
  return entries.reduce((total, { size }) => total + size, 0)
}

// Eviction

const step = fc.oneof(
  { weight: 9, arbitrary: fc.record({ use: fc.nat(15) }) },
  { weight: 1, arbitrary: fc.record({ drop: fc.nat(15) }) },
)
const history = fc.record({ maxEntries: fc.integer({ min: 1, max: 8 }), steps: fc.array(step, { maxLength: 120 }) })

for (const [name, make] of Object.entries(evictionPolicies)) {
  evictionContract(test, name, make)

  test(`${name}: lists exactly the held slots after each step`, async (t) => {
    for (const { maxEntries, steps } of await fc.sample(history, { seed: 1, numRuns: times(40, 2_000) })) {
      const stage = new PolicyStage(make(), maxEntries)
      for (const step of steps) {
        stage.take(step)
        const listed = [...stage.policy.slots()].sort((a, b) => a - b)
        const held = [...stage.held.values()].sort((a, b) => a - b)
        if (listed.join() !== held.join()) return void t.deepEqual(listed, held)
      }
    }
    t.pass()
  })

  test(`${name}: an entry in frequent use survives a scan, except with fifo`, (t) => {
    const stage = new PolicyStage(make(), 100)
    let lost = 0
    for (let i = 0; i < 2_000; i++) {
      if (stage.take({ use: 0 }) !== undefined) lost++
      for (let k = 0; k < 3; k++) stage.take({ use: 1 + 3 * i + k })
    }
    t.true(name === 'fifo' ? lost > 10 : lost <= 2, `${lost} times`)
  })
}

interface Twin {
  readonly key: number
  uses: number
  used: boolean
}

/** The same policies over a list, newest or latest first, in the words of their definition. */
const twins: readonly [
  make: () => EvictionPolicy,
  onUse: (list: Twin[], entry: Twin) => void,
  evict: (list: Twin[]) => Twin,
][] = [
  [() => new Fifo(), () => {}, (list) => list.at(-1)!],
  [() => new Lru(), (list, entry) => list.unshift(...list.splice(list.indexOf(entry), 1)), (list) => list.at(-1)!],
  [
    () => new Lfu(),
    (list, entry) => list.unshift(...list.splice(list.indexOf(entry), 1)),
    (list) => list.toSorted((a, b) => a.uses - b.uses || list.indexOf(b) - list.indexOf(a))[0]!,
  ],
]

for (const [make, onUse, evict] of twins) {
  test(`${make().name}: evicts the same entries as a list`, async (t) => {
    await fc.assert(
      fc.property(history, ({ maxEntries, steps }) => {
        const stage = new PolicyStage(make(), maxEntries)
        const list: Twin[] = []
        const forget = (entry: Twin): unknown => list.splice(list.indexOf(entry), 1)
        for (const each of steps) {
          const known = list.find(({ key }) => key === ('use' in each ? each.use : each.drop))
          let expected: number | undefined
          if ('drop' in each) {
            if (known) forget(known)
          } else if (known !== undefined) {
            known.uses++
            onUse(list, known)
          } else {
            const evicted = list.length === maxEntries ? evict(list) : undefined
            expected = evicted?.key
            if (evicted !== undefined) forget(evicted)
            list.unshift({ key: each.use, uses: 1, used: false })
          }
          if (stage.take(each) !== expected) return false
        }
        return true
      }),
    )
    t.pass()
  })
}

/** How many of these uses miss. */
function misses(policy: EvictionPolicy, maxEntries: number, uses: Iterable<number>): number {
  const stage = new PolicyStage(policy, maxEntries)
  let missed = 0
  for (const use of uses) {
    if (!stage.held.has(use)) missed++
    stage.take({ use } satisfies CacheStep)
  }
  return missed
}

function* loop(length: number, rounds: number): Generator<number> {
  for (let round = 0; round < rounds; round++) for (let key = 0; key < length; key++) yield key
}

/** Each key twice, ten uses apart, and never again. */
function* pairs(count: number): Generator<number> {
  for (let key = 0; key < count; key++) {
    yield 1_000 + key
    if (key >= 5) yield 1_000 + key - 5
  }
}

test('adaptive: misses hardly more than the best of three policies, also after the pattern has changed', (t) => {
  const adaptive = evictionPolicies.adaptive
  // A loop of twice the size: LRU misses all, half is possible.
  t.is(misses(new Lru(), 50, loop(100, 40)), 4_000)
  t.true(misses(adaptive(), 50, loop(100, 40)) < 2_300)
  // Each key is read twice in a row: LRU misses half, SIEVE nearly all.
  t.true(misses(new Sieve(), 50, pairs(2_000)) > 3_800)
  t.true(misses(adaptive(), 50, pairs(2_000)) < 2_100)
  // First the one, then the other, then the first: 6,000 if it was known before, and LRU misses 8,000.
  const changing = [...pairs(2_000), ...loop(100, 40), ...pairs(2_000)]
  t.true(misses(new WTinyLfu(), 50, changing) > 10_000)
  t.true(misses(adaptive(), 50, changing) < 7_000)
})

test('two queues: slots lists all held entries after any changes of the manner', async (t) => {
  const manner = fc.constantFrom<Manner>('recency', 'trial', 'steady')
  await fc.assert(
    fc.property(fc.array(fc.tuple(manner, history), { maxLength: 4 }), (phases) => {
      const policy = new TwoQueues('steady')
      const stage = new PolicyStage(policy, 6)
      for (const [next, { steps }] of phases) {
        policy.manner = next
        for (const each of steps) stage.take(each)
        if ([...policy.slots()].sort().join() !== [...stage.held.values()].sort().join()) return false
      }
      return true
    }),
  )
  t.pass()
})

test('a contest changes its leader after more than three standard deviations, and forgets old rounds', (t) => {
  const contest = new Contest(2, 100)
  for (let i = 0; i < 9; i++) contest.round(0b10)
  t.is(contest.leader(0), 0, 'nine in a row are three deviations, not more')
  contest.round(0b10)
  t.is(contest.leader(0), 1)
  for (let i = 0; i < 300; i++) contest.round(0b11)
  for (let i = 0; i < 15; i++) contest.round(0b01)
  t.is(contest.leader(1), 0)
})

test('a timing wheel returns each slot in the millisecond in which it is due, and no removed one', async (t) => {
  const far = fc.oneof(fc.nat(100), fc.nat(10_000), fc.nat(20_000_000), fc.nat(2_000_000_000))
  await fc.assert(
    fc.property(fc.array(far, { maxLength: 30 }), fc.array(far, { maxLength: 12 }), (times, jumps) => {
      const wheel = new TimingWheel(0)
      wheel.reserve(times.length)
      for (const [slot, atMs] of times.entries()) wheel.add(slot, atMs)
      const left = new Map(times.entries())
      if (left.delete(0)) wheel.remove(0)
      let nowMs = 0
      for (const jump of jumps) {
        nowMs += jump
        wheel.turn(nowMs, (slot) => {
          if (times[slot]! > nowMs) wheel.add(slot, times[slot]!)
          else if (!left.delete(slot)) throw new Error(`${slot} came twice`)
        })
        for (const [slot, atMs] of left) if (Math.max(1, atMs) <= nowMs) throw new Error(`${slot} is late`)
      }
      return true
    }),
  )
  t.pass()
})

test('a frequency sketch never counts too little, and halves its counts after ten uses for each entry', (t) => {
  const sketch = new FrequencySketch(128)
  const usesOf = (key: number): number => 1 + (key % 12)
  const keys = Array.from({ length: 96 }, (_, key) => key)
  for (const key of keys) for (let use = 0; use < usesOf(key); use++) sketch.add(key)

  const excess = keys.map((key) => sketch.count(key) - usesOf(key))
  t.true(excess.every((more) => more >= 0))
  t.true(excess.filter((more) => more > 0).length < 5)

  // 8 times 78 uses are counted.
  for (let key = 1_000; key < 1_000 + 1_280 - 8 * 78 - 1; key++) sketch.add(key)
  t.true(sketch.count(11) >= 12)
  sketch.add(2_000)
  t.true(sketch.count(11) >= 6 && sketch.count(11) < 8)
})

// LMDB and tiers

const lmdbTest = ((title: string, run: () => void) =>
  missing === null ? test(`lmdb: ${title}`, run) : test.skip(`lmdb: ${title} [${missing}]`, run)) as typeof test
const slowLmdbTest = (missing === null ? slowTest : test.skip) as typeof slowTest

cacheStoreContract(
  test,
  'lmdb',
  async () => {
    const { store, close } = await disk()
    return { store, close }
  },
  missing,
)
cacheStoreContract(
  test,
  'memory over lmdb',
  async () => {
    const { store, close } = await disk()
    return { store: tiered({ maxEntries: 100 }, store), close }
  },
  missing,
)
cacheStoreContract(test, 'memory over a slow store, writing through', async () => ({
  store: tiered({ maxEntries: 100 }, slow(new MemoryStore()), { writeThrough: true }),
}))

lmdbTest('entries survive a restart, and the oldest one is evicted when the store is full', async (t) => {
  const { store: first, path } = await disk({ maxEntries: 2 })
  for (const key of ['a', 'b', 'a', 'c']) await first.set(key, { key }, NEVER)
  await first.close()

  const { store: second, close } = await disk({ path, maxEntries: 2 })
  t.is(second.size(), 2)
  t.deepEqual(second.get('a', 0), { key: 'a' })
  t.is(second.get('b', 0), undefined)
  await second.set('d', 4, 100)
  t.is(second.get('a', 0), undefined)
  t.deepEqual([second.get('d', 99), second.get('d', 100)], [4, undefined])

  await Promise.all([1, 2].map((i) => second.set(`${i}`, new Uint8Array(5_000).fill(i), NEVER)))
  const one = second.get('1', 0)
  const two = second.get('2', 0)
  await second.clear()
  t.deepEqual([one, two], [new Uint8Array(5_000).fill(1), new Uint8Array(5_000).fill(2)], 'bytes stay what they were')
  await close()
})

lmdbTest('a folder opens in one store at a time', async (t) => {
  const { store, path, close } = await disk()
  await t.throwsAsync(LmdbStore.open({ path }), { code: 'FILE_IN_USE' })
  await store.close()
  await (await LmdbStore.open({ path })).close()
  await close()
})

lmdbTest('a file of a newer format is rejected with NEWER_FORMAT, and keeps its entries', async (t) => {
  const { store, path, close } = await disk()
  await store.set('a', 1, NEVER)
  await store.close()
  const { open } = await import('lmdb')
  const formats: unknown[] = []
  for (const format of [2, 1]) {
    const root = open({ path, noSubdir: false })
    formats.push(root.get('format'))
    await root.put('format', format)
    await root.close()
    if (format === 2) await t.throwsAsync(LmdbStore.open({ path }), { code: 'NEWER_FORMAT' })
  }
  t.deepEqual(formats, [1, 2])
  const { store: again } = await disk({ path })
  t.is(again.get('a', 0), 1)
  await again.close()
  await close()
})

slowLmdbTest('lmdb: the file never exceeds maxSizeBytes', async (t) => {
  const maxSizeBytes = 4 * 1024 * 1024
  const { store, path, close } = await disk({ maxSizeBytes })
  const writes: Promise<boolean>[] = []
  for (let i = 0; i < times(1_500, 20_000); i++) {
    const large = i % 50 === 0 ? 200_000 : 1_000
    writes.push(store.set(`${'key'.repeat(i % 30)}${i}`, new Uint8Array((i * 7919) % large), NEVER))
    if (i % 100 === 99) await Promise.all(writes.splice(0))
  }

  const { size } = statSync(join(path, 'data.mdb'))
  t.true(size <= maxSizeBytes, `${size}`)
  t.true(store.size() > 100, `${store.size()}`)
  t.false(await store.set('too large', new Uint8Array(maxSizeBytes / 4), NEVER))
  await close()
})

lmdbTest('a damaged entry is a miss, is counted and is removed', async (t) => {
  const { store: first, path } = await disk()
  const keys = Array.from({ length: 20 }, (_, i) => `key-${i}`)
  for (const key of keys) await first.set(key, `the value of ${key}!`.repeat(5), NEVER)
  await first.close()
  const file = join(path, 'data.mdb')
  const bytes = readFileSync(file)
  for (let at = bytes.indexOf('value of key-7!'); at !== -1; at = bytes.indexOf('value of key-7!', at + 1))
    bytes[at]! ^= 1
  writeFileSync(file, bytes)

  const { store, close } = await disk({ path })
  const found = keys.map((key) => store.get(key, 0))
  t.deepEqual(
    found,
    keys.map((key) => (key === 'key-7' ? undefined : `the value of ${key}!`.repeat(5))),
  )
  t.is(store.damaged, 1)
  await store.set('key-7', 'new', NEVER)
  t.is(store.get('key-7', 0), 'new')
  t.is(store.size(), 20)
  await close()
})

for (const kind of isSlow ? (['on disk', 'tiered'] as const) : (['tiered'] as const)) {
  lmdbTest(
    `${kind}: a process that is killed during writes loses no completed one, and leaves none half done [real time]`,
    async (t) => {
      const program = await programOf('disk-writer.ts')
      const path = mkdtempSync(join(tmpdir(), 'troupe-lmdb-'))
      const writer = spawn(process.execPath, [program, path, kind], { stdio: ['ignore', 'pipe', 'inherit'] })
      let said = ''
      writer.stdout.on('data', (text) => {
        said += text
        if (said.length > 10_000) writer.kill('SIGKILL')
      })
      await once(writer, 'close')

      const done = new Map<number, number>()
      for (const line of said.split('\n').slice(0, -1)) done.set(Number(line) % 37, Number(line))
      t.is(done.size, 37)
      const { store: below, close } = await disk({ path })
      const store: CacheStore = kind === 'tiered' ? tiered({}, below) : below
      for (const [key, atLeast] of done) {
        const { n, text } = (await store.get(`${key}`, 0)) as { n: number; text: string }
        t.true(n >= atLeast && n % 37 === key)
        t.is(text, `${n},`.repeat(n % 500))
      }
      t.is(below.damaged, 0)
      await close()
    },
  )
}

lmdbTest('a truncated or foreign file is replaced by an empty store', async (t) => {
  const { store, path, close } = await disk()
  for (let i = 0; i < 50; i++) await store.set(`key-${i}`, 'v'.repeat(i * 100), NEVER)
  await store.close()
  const file = join(path, 'data.mdb')
  const whole = readFileSync(file)

  const last = Math.floor(whole.length / 4_096 - 1) * 4_096
  const spoilt = [0, 100, 5_000, whole.length >> 1, last].map((bytes) => whole.subarray(0, bytes))
  for (const bytes of [whole, ...spoilt, Buffer.alloc(20_000), Buffer.from('text '.repeat(5_000))]) {
    writeFileSync(file, bytes)
    const again = await LmdbStore.open({ path })
    t.is(again.size(), bytes === whole ? 50 : 0)
    t.is(again.damaged, bytes === whole || bytes.length === 0 ? 0 : 1)
    await again.set('new', 1, NEVER)
    t.is(again.get('new', 0), 1)
    await again.close()
  }
  await close()
})

slowLmdbTest('lmdb: a file whose second half is empty is replaced by an empty store [real time]', async (t) => {
  const { store, path, close } = await disk()
  for (let i = 0; i < 50; i++) await store.set(`key-${i}`, 'v'.repeat(i * 100), NEVER)
  await store.close()
  const file = join(path, 'data.mdb')
  const whole = readFileSync(file)
  writeFileSync(file, whole.fill(0, whole.length >> 1))

  // LMDB itself complains of it on standard error, which is read here: nobody is to take it for a failure of ours.
  const { stdout } = await promisify(execFile)(process.execPath, [await programOf('disk-opener.ts'), path])

  t.deepEqual(JSON.parse(stdout), { size: 0, damaged: 1, written: 1 })
  await close()
})

const posixTest = process.platform === 'win32' ? (test.skip as typeof lmdbTest) : lmdbTest
posixTest(
  'a full disk drops entries, also for the next start, and ends neither the cache nor the process [real time]',
  async (t) => {
    const { path, printed } = await onFullDisk(t, 'full-disk.ts')
    t.like(printed, { right: 200, isFull: true, keepsFirst: true, areRejected: true })
    t.regex(printed.refusal as string, /too large|No space|Input\/output/i)
    const { store, close } = await disk({ path })
    for (let key = 100; key < 120; key++) t.is(store.get(`${key}`, 0), undefined, 'its last value was not written')
    await store.set('k', 1, NEVER)
    await close()
  },
)

const slowPosixTest = process.platform === 'win32' ? test.skip : slowLmdbTest
slowPosixTest(
  'lmdb: a store keeps new entries for the next start once a full disk has room again [real time]',
  async (t) => {
    const { path, printed } = await onFullDisk(t, 'recovering-disk.ts')
    t.deepEqual(printed, { rejected: 1_200, stale: 0, isStored: true, size: 1 })
    const { store, close } = await disk({ path })
    t.is(store.get('after', 0), 'stored')
    t.is(store.size(), 1)
    await close()
  },
)

/** Runs a program whose files cannot exceed 2 or 4 MB, depending on the shell. Larger writes fail as on a full disk. */
async function onFullDisk(
  t: ExecutionContext,
  name: (typeof PROGRAMS)[number],
): Promise<{ path: string; printed: Record<string, unknown> }> {
  const path = mkdtempSync(join(tmpdir(), 'troupe-full-'))
  t.teardown(() => rmSync(path, { recursive: true, force: true }))
  const program = [process.execPath, await programOf(name), path]
  const { stdout } = await promisify(execFile)('sh', ['-c', 'ulimit -f 4000; exec "$@"', 'sh', ...program])
  return { path, printed: JSON.parse(stdout) }
}

lmdbTest('a folder may have a dot in its name', async (t) => {
  const { path, close } = await disk()
  const { store } = await disk({ path: join(path, 'cache.v1') })
  await store.set('k', 1, NEVER)
  t.true(statSync(join(path, 'cache.v1', 'data.mdb')).isFile())
  await store.close()
  await close()
})

lmdbTest('set rejects a key that is too long, and open a folder that cannot exist', async (t) => {
  const { store, path, close } = await disk()
  t.false(await store.set('k'.repeat(5_000), 1, NEVER))
  t.is(store.get('k'.repeat(5_000), 0), undefined)
  t.false(await store.delete('k'.repeat(5_000)))

  writeFileSync(join(path, 'file'), '')
  await t.throwsAsync(disk({ path: join(path, 'file', 'below') }), { instanceOf: InvalidOptionError })
  t.regex(new LmdbMissingError().message, /npm install lmdb/)
  await close()
})

test('tiers: an evicted entry that was read moves to the lower store, and back when it is found there twice', async (t) => {
  const below = new MemoryStore()
  const store = tiered<string>({ maxEntries: 2, policy: new Lru() }, below)
  for (const key of ['read', 'unread']) await store.set(key, key, NEVER, 0)
  await store.get('read', 0)
  for (const key of ['c', 'd']) await store.set(key, key, NEVER, 0)

  t.deepEqual([below.size(), store.size()], [1, 3])
  t.is(await store.get('unread', 0), undefined)
  t.is(await store.get('read', 0), 'read')
  t.is(below.stats().hits, 1)
  t.is(await store.get('read', 0), 'read')
  t.is(await store.get('read', 0), 'read')
  t.is(below.stats().hits, 2, 'the third time it was found above')
  t.is(store.size(), 2)
  await store.flush()
  t.deepEqual([below.size(), store.size()], [2, 2])
  t.is(await tiered({}, below).get('d', 0), 'd')
})

test('tiers: a write completes when the lower store has no older value', async (t) => {
  const below = new MemoryStore()
  const store = tiered<string>({}, slow(below))
  await store.set('k', 'old', NEVER, 0)
  await store.flush()

  const writes = [store.set('k', 'newer', NEVER, 0), store.set('k', 'new', NEVER, 0)]
  t.true(writes.every((write) => write instanceof Promise))
  await writes[1]
  t.is(below.size(), 0)
})

test('tiers: a value that is set during a flush is not replaced by the flushed one', async (t) => {
  const store = tiered<string>({ maxEntries: 1, policy: new Lru() }, slow(new MemoryStore()))
  await store.set('k', 'old', NEVER, 0)

  const flushed = store.flush()
  await store.set('k', 'new', NEVER, 0)
  await flushed
  await store.set('another', 'x', NEVER, 0)
  t.is(await store.get('k', 0), undefined)
  t.is(await store.size(), 1)
})

test('tiers: a get returns the last value written or nothing, also with a slow lower store', async (t) => {
  const key = fc.constantFrom('a', 'b', 'c', 'd', 'e')
  const step = fc.record({ key, does: fc.constantFrom('get', 'get', 'get', 'set', 'delete'), waits: fc.boolean() })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), fc.boolean(), async (steps, writeThrough) => {
      const below = slow(new MemoryStore({ maxEntries: 4 }))
      const store = tiered<number>({ maxEntries: 2 }, below, { writeThrough })
      const last = new Map<string, number | undefined>()
      const work: unknown[] = []
      let isRight = true
      for (const [i, { key, does, waits }] of steps.entries()) {
        if (does === 'get') {
          const expected = last.get(key)
          const found = store.get(key, 0)
          work.push(Promise.resolve(found).then((value) => (isRight &&= value === undefined || value === expected)))
        } else {
          last.set(key, does === 'set' ? i : undefined)
          work.push(does === 'set' ? store.set(key, i, NEVER, 0) : store.delete(key))
        }
        if (waits) await Promise.all(work)
      }
      await Promise.all(work)
      return isRight
    }),
  )
  t.pass()
})

/** A store that answers by promise, some steps later, in order. */
function slow(store: MemoryStore): CacheStore {
  let last: Promise<unknown> = Promise.resolve()
  const later = <T>(work: () => T): Promise<T> => {
    const done = last.then(work)
    last = done
    return done
  }
  return {
    name: 'slow',
    time: 'monotonic',
    get: (key, now) => later(() => store.get(key, now)),
    set: (key, value, expires, now) => later(() => store.set(key, value, expires, now)),
    delete: (key) => later(() => store.delete(key)),
    clear: () => later(() => store.clear()),
    size: () => later(() => store.size()),
  }
}

test('LmdbStore: a caller that changes the bytes it got does not change what is being saved', async (t) => {
  const { store, close } = await disk()
  const saved = store.set('a', new Uint8Array(1_000).fill(1), Number.POSITIVE_INFINITY)
  const got = store.get('a', 0) as Uint8Array
  got.fill(2)
  t.is((store.get('a', 0) as Uint8Array)[0], 1)
  await saved
  t.is((store.get('a', 0) as Uint8Array)[0], 1)
  await close()
})

/** A store in a folder that goes with `close`. */
test('await using commits and closes an LmdbStore', async (t) => {
  const { store, path, close } = await disk()
  t.teardown(close)
  {
    await using used = store
    void used.set('a', 1, NEVER)
  }
  await using again = await LmdbStore.open({ path })
  t.is(again.get('a', 0), 1)
})

async function disk(options: Partial<LmdbStoreOptions> = {}) {
  const path = options.path ?? mkdtempSync(join(tmpdir(), 'troupe-lmdb-'))
  const store = await LmdbStore.open({ ...options, path })
  const close = (): Promise<void> => store.close().then(() => rmSync(path, { recursive: true, force: true }))
  return { store, path, close }
}

let programs: Promise<Programs> | undefined
test.after.always(async () => (await programs)?.remove())

const PROGRAMS = ['disk-writer.ts', 'disk-opener.ts', 'full-disk.ts', 'recovering-disk.ts'] as const

/** The path of a program of ../../testing, as plain JavaScript that finds lmdb. */
async function programOf(file: (typeof PROGRAMS)[number]): Promise<string> {
  programs ??= bundlePrograms(
    PROGRAMS.map((name) => fileURLToPath(new URL(`../../testing/${name}`, import.meta.url))),
  ).then((bundled) => {
    const modules = join(dirname(bundled.path(file)), 'node_modules')
    mkdirSync(modules)
    symlinkSync(dirname(fileURLToPath(import.meta.resolve('lmdb'))), join(modules, 'lmdb'))
    return bundled
  })
  return (await programs).path(file)
}
