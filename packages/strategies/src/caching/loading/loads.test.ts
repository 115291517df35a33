import { actor, createSystem, SeededRandom } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import { times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { within } from '../../testing/within.ts'
import { cache, distributedCache, Grace, Loaded, MemoryStore } from '../index.ts'
import { ServerStore } from '../stores/server-store.ts'

const NEVER = Number.POSITIVE_INFINITY

const KINDS = {
  local: (system, options) => system.spawn(cache(new MemoryStore(), options)),
  batching(system, { load, ...options }) {
    const loadMany = (keys) => load(keys[0]).then((value) => new Map(keys.map((key) => [key, value])))
    return KINDS.local(system, { ...options, loadMany })
  },
  distributed: (system, options) => system.spawn(distributedCache({ caches: { a: KINDS.local(system, options) } })),
  borrowing: (system, { load, ...options }) =>
    system.spawn(distributedCache({ caches: { a: KINDS.local(system, options) }, load, ...options })),
  shared(system, { prolong = async () => {}, ...options }, runtime) {
    const items = new Map()
    const server = {
      isOrdered: true,
      get: async (names) => names.map((name) => items.get(name) ?? null),
      set: async (name, bytes) => void items.set(name, bytes),
      add: async (name, bytes) => void (items.has(name) || items.set(name, bytes)),
      delete: async (names) => names.filter((name) => items.delete(name)).length,
      async *clear() {
        yield items.clear()
      },
      prolong,
      increment: null,
    }
    return system.spawn(cache(new ServerStore('model', server, { runtime }), options))
  },
}

/** A cache before a source that ignores aborts. A load returns the value from its start, after `tookMs(number of the load)`. */
async function stage(tookMs, options = {}, kind = KINDS.local, systemOptions = {}) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false, ...systemOptions })
  const source = { value: 1, loads: 0, running: 0, maxRunning: 0 }
  const load = async () => {
    const { value } = source
    const ms = tookMs(++source.loads)
    source.maxRunning = Math.max(source.maxRunning, ++source.running)
    await new Promise((resolve) => ms === NEVER || runtime.scheduler.after(ms, resolve))
    source.running--
    return new Loaded(value, { tags: ['all'] })
  }
  const ref = kind(system, { load, ...options }, runtime)
  const get = (key) => ref.ask('get', key).catch(() => 'failed')
  /** Reads the keys every 6 s, which is longer than a get waits. @returns the last answers */
  const poll = async (keys, rounds) => {
    let answers = []
    for (let i = 0; i < rounds; i++) {
      answers = keys.map(get)
      await runtime.advance(6_000)
    }
    return Promise.all(answers)
  }
  return { runtime, ref, source, get, poll }
}

const keysOf = (length) => Array.from({ length }, (_, i) => `key ${i}`)

for (const [name, kind] of Object.entries(KINDS)) {
  test(`a ${name} cache loads a slow key once, and stores the late result (C5)`, async (t) => {
    const { source, poll } = await stage(() => 25_000, {}, kind)
    t.deepEqual(await poll(['k'], 6), [1])
    t.is(source.loads, 1)
  })

  test(`a ${name} cache discards a late result after a change (C2)`, async (t) => {
    for (const change of [['delete', 'k'], ['invalidate', ['all']], ['clear']]) {
      const { ref, source, poll } = await stage((n) => (n === 1 ? 14_000 : 10), {}, kind)
      await poll(['k'], 2)
      source.value = 2
      ref.tell(...change)
      t.deepEqual([await poll(['k'], 1), await poll(['k'], 1)], [[2], [2]], change[0])
    }
  })

  test(`a ${name} cache recovers when hung loads hold all its slots (C5)`, async (t) => {
    const { source, poll } = await stage((n) => (n <= 2 ? NEVER : 10), { maxLoadsInFlight: 2 }, kind)
    t.deepEqual(await poll(keysOf(3), 6), [1, 1, 1])
    t.is(source.loads, 5)
  })

  test(`a ${name} cache answers each get with a current value, under random changes and delays (C2, C5)`, async (t) => {
    for (let seed = 0; seed < times(1, 10); seed++) {
      const random = new SeededRandom(seed)
      const tookMs = () => [10, 100, 700, 2_500][random.below(4)]
      const { runtime, ref, source, poll } = await stage(tookMs, { maxLoadsInFlight: 3, loadTimeoutMs: 1_000 }, kind)
      const ages = []
      for (let i = 0; i < 60; i++) {
        if (random.below(3) === 0) {
          source.value++
          await within(
            runtime,
            random.below(2) === 0
              ? ref.ask('invalidate', ['all'])
              : Promise.all(keysOf(3).map((key) => ref.ask('delete', key))),
          )
        }
        const { value } = source
        const asking = ref.ask('getMany', keysOf(3).slice(random.below(3)), { timeoutMs: 50 + random.below(3_000) })
        ages.push(
          asking.then(
            (all) => value - Math.min(...all),
            () => 0,
          ),
        )
        await runtime.advance(random.below(300))
      }
      t.deepEqual(await poll(keysOf(3), 4), Array(3).fill(source.value), `seed ${seed}`)
      t.true(Math.max(...(await Promise.all(ages))) <= 0, `seed ${seed}`)
      t.true(source.maxRunning <= 3, `seed ${seed}`)
    }
  })
}

test('a borrowed loader is aborted after the loadTimeoutMs of its owner, which frees the key (C5)', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const signals = []
  const load = (_key, signal) =>
    signals.push(signal) > 1 ? 1 : new Promise((_, reject) => signal.addEventListener('abort', reject))
  const caches = { a: KINDS.local(system, { loadTimeoutMs: 15_000 }) }
  const reader = system.spawn(distributedCache({ caches, load }))
  reader.tell('get', 'k')
  await runtime.advance(14_000)
  t.false(signals[0].aborted)
  await runtime.advance(2_000)
  t.true(signals[0].aborted)
  t.is(await within(runtime, reader.ask('get', 'k')), 1)
})

test('a cold cache loads each key once behind a backlog of two minutes (C5)', async (t) => {
  const { source, poll } = await stage((n) => n * 6_000)
  t.false((await poll(keysOf(20), 21)).includes('failed'))
  t.is(source.loads, 20)
})

test('a silent source gets one extra load in 30 s (C5)', async (t) => {
  const { source, poll } = await stage(() => NEVER)
  await poll(keysOf(10), 17)
  t.is(source.loads, 13)
})

test('a key that keeps changing has at most two loads, and each get has a current value (C5)', async (t) => {
  const { runtime, ref, source, get } = await stage(() => 1_000)
  const answers = []
  for (source.value = 0; source.value < 50; source.value++) {
    ref.tell('delete', 'k')
    answers.push(get('k'))
    await runtime.advance(100)
  }
  t.true((await within(runtime, Promise.all(answers))).every((value, i) => value >= i))
  t.is(source.maxRunning, 2)
})

test('a remembered timeout does not discard the late result (C5)', async (t) => {
  const { ref, source, poll } = await stage(() => 15_000, { errorTtlMs: 60_000 })
  ref.tell('get', 'k')
  t.deepEqual([await poll(['k'], 4), source.loads], [[1], 1])
})

test('grace serves while loads are overdue or queued, and hung ones are repeated', async (t) => {
  const options = { reads: new Grace({ graceMs: 1e6 }), maxLoadsInFlight: 1 }
  const { runtime, ref, poll } = await stage((n) => (n === 1 ? NEVER : 10), options)
  for (const key of keysOf(2)) ref.tell('set', { key, value: 0, ttlMs: 1 })
  await runtime.advance(5)
  await poll(keysOf(2), 1)
  for (let i = 0; i < 4; i++) t.deepEqual(await poll(keysOf(2), 1), [0, 0], `round ${i}`)
  t.deepEqual(await poll(keysOf(2), 4), [1, 1])
})

for (const name of ['local', 'distributed', 'shared'])
  test(`grace answers before a get of a ${name} cache times out, and waits for a load that is in time`, async (t) => {
    for (const askTimeoutMs of [2_000, 5_000]) {
      const tookMs = (n) => [1, 0.8 * askTimeoutMs][n - 1] ?? NEVER
      const options = { reads: new Grace({ graceMs: 1e6 }), ttlMs: 100 }
      const { source, poll } = await stage(tookMs, options, KINDS[name], { askTimeoutMs })
      await poll(['k'], 1)
      source.value = 2
      for (let i = 0; i < 9; i++) t.deepEqual(await poll(['k'], 1), [2], `round ${i} of ${askTimeoutMs} ms`)
    }
  })

test('grace waits longer for a get with a longer timeout', async (t) => {
  const { runtime, ref } = await stage(() => 8_000, { reads: new Grace({ graceMs: 1e6 }) })
  ref.tell('set', { key: 'k', value: 0, ttlMs: 1 })
  await runtime.advance(5)
  const asking = ref.ask('get', 'k', { timeoutMs: 30_000 })
  await runtime.advance(9_000)
  t.is(await asking, 1)
})

test('a key whose loads always hang does not block a key that has hung once (C5)', async (t) => {
  const poisoned = (system, { load }) =>
    KINDS.local(system, { load: (key) => (key === 'bad' ? new Promise(() => {}) : load(key)) })
  const { poll } = await stage((n) => (n === 1 ? NEVER : 10), {}, poisoned)
  t.deepEqual(await poll(['bad', 'k'], 13), ['failed', 1])
})

test('a cache stops renewing the versions of hung loads whose keys are not read again', async (t) => {
  const renewed = []
  const prolong = async (name) => void renewed.push(name)
  const { runtime, poll } = await stage((n) => (n === 1 ? NEVER : 10), { prolong }, KINDS.shared)
  for (const key of keysOf(7)) {
    await poll([key], 1)
    await runtime.advance(60_000)
  }
  renewed.length = 0
  await runtime.advance(60_000)
  t.deepEqual(renewed, [])
})

test('a loader whose ask times out gets a warning that names the limits', async (t) => {
  const lines = []
  const asking = (system, { load }) => {
    const rows = system.spawn(actor('rows', () => ({ load }), { interleave: ['load'] }))
    return KINDS.local(system, { load: (key) => rows.ask('load', key) })
  }
  const { poll } = await stage(() => 7_000, {}, asking, { log: (_level, _path, line) => lines.push(line) })
  await poll(['k'], 1)
  t.regex(lines.join(), /maxLoadsInFlight/)
})

test('preloads wait for a slot beyond loadTimeoutMs', async (t) => {
  const { runtime, ref, source } = await stage(() => 2_000, { maxLoadsInFlight: 2 })
  ref.tell('getMany', keysOf(30))
  await runtime.advance(31_000)
  t.like(await within(runtime, ref.ask('stats')), { entries: 30, loadFailures: 0 })
  t.is(source.maxRunning, 2)
})

test('an overloaded cache answers near the capacity of its slots, and leaves no backlog', async (t) => {
  const { runtime, source, get } = await stage(() => 1_000, { maxLoadsInFlight: 1 })
  const answers = []
  for (const key of keysOf(200)) {
    answers.push(get(key))
    await runtime.advance(250)
  }
  await runtime.advance(6_000)
  t.true((await Promise.all(answers)).filter((answer) => answer === 1).length >= 42)
  t.is(source.running, 0)
})

test('a reader without owners limits its own loads, and does not repeat a running one (C5)', async (t) => {
  const alone = (system, options) => system.spawn(distributedCache({ caches: () => ({}), ...options }))
  for (const [options, loads] of [
    [{}, 3],
    [{ maxLoadsInFlight: 2 }, 2],
  ]) {
    const { source, poll } = await stage((n) => (n <= loads ? NEVER : 10), options, alone)
    await poll(keysOf(3), 4)
    t.is(source.loads, loads)
    t.deepEqual(await poll(keysOf(3), 3), [1, 1, 1])
  }
})

test('maxLoadsInFlight must be a positive integer', (t) => {
  for (const maxLoadsInFlight of [0, 1.5, '2'])
    t.throws(() => cache(new MemoryStore(), { maxLoadsInFlight }), { code: 'INVALID_OPTION' })
})
