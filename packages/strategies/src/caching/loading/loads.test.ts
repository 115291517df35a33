import { actor, createSystem, SeededRandom } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import { times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { within } from '../../testing/within.ts'
import { cache, distributedCache, Grace, Loaded, MemoryStore, StaleWhileRevalidate, WriteBehind } from '../index.ts'
import { ServerStore } from '../stores/server-store.ts'

const NEVER = Number.POSITIVE_INFINITY

const KINDS = {
  local: (system, options) => system.spawn(cache(new MemoryStore(), options)),
  batching(system, { load, ...options }) {
    const loadMany = (keys) => load(keys[0]).then((value) => new Map(keys.map((key) => [key, value])))
    return KINDS.local(system, { ...options, loadMany })
  },
  distributed: (system, options) => system.spawn(distributedCache({ caches: { a: KINDS.local(system, options) } })),
  borrowing(system, { load, ttlMs, ...limits }) {
    const owner = KINDS.local(system, { ttlMs, ...limits })
    return system.spawn(distributedCache({ caches: { a: owner }, load, ...limits }))
  },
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
  const startMs = runtime.clock.now()
  const source = { value: 1, loads: 0, running: 0, maxRunning: 0 }
  const load = async () => {
    const { value } = source
    const ms = tookMs(++source.loads, runtime.clock.now() - startMs)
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
  /** Reads one key every 100 ms. The value of the source is the time. @returns the answers, with the time of their get */
  const read = async (forMs, before = () => {}) => {
    const answers = []
    for (let atMs = 0; atMs < forMs; atMs += 100) {
      source.value = atMs
      before(atMs)
      answers.push(get('k').then((value) => ({ atMs, value })))
      await runtime.advance(100)
    }
    await runtime.advance(6_000)
    return Promise.all(answers)
  }
  return { runtime, system, ref, source, get, poll, read }
}

const keysOf = (length) => Array.from({ length }, (_, i) => `key ${i}`)

for (const [name, kind] of Object.entries(KINDS)) {
  test(`a ${name} cache repeats no load within loadTimeoutMs, and stores a late result (C5)`, async (t) => {
    for (const [tookMs, loads] of [
      [9_000, 1],
      [25_000, 3],
    ]) {
      const { source, poll } = await stage(() => tookMs, {}, kind)
      t.deepEqual([await poll(['k'], 6), source.loads], [[1], loads])
    }
  })

  test(`a lost load costs the readers of a ${name} cache at most loadTimeoutMs, twice in a row (C5)`, async (t) => {
    for (const [loadTimeoutMs, lost] of [
      [400, 1],
      [400, 2],
      [10_000, 2],
    ]) {
      const tookMs = (n) => (n > 1 && n <= 1 + lost ? NEVER : 10)
      const { read } = await stage(tookMs, { loadTimeoutMs, ttlMs: 100 }, kind)
      const failed = (await read(lost * loadTimeoutMs + 3_000)).filter(({ value }) => value === 'failed')
      t.true(failed.length > 0)
      t.true(failed.at(-1).atMs - failed[0].atMs <= lost * (loadTimeoutMs + 100), `${lost} of ${loadTimeoutMs} ms`)
    }
  })

  test(`a ${name} cache counts the delay of a late result against its time to live (C7)`, async (t) => {
    for (const [tookMs, atMs, expected] of [
      [1_400, 1_900, 1],
      [1_400, 2_100, 2],
      [2_500, 2_600, 2],
    ]) {
      const { runtime, ref, source, get } = await stage(
        (n) => (n === 1 ? tookMs : 10),
        { loadTimeoutMs: 1_000, ttlMs: 1_000 },
        kind,
      )
      ref.tell('get', 'k')
      await runtime.advance(atMs)
      source.value = 2
      t.is(await within(runtime, get('k')), expected, `${atMs} ms`)
    }
  })

  test(`a ${name} cache returns no value that is too old while its source is briefly slow (C7)`, async (t) => {
    const tookMs = (n, atMs) => (n > 1 && atMs < 8_000 ? 3_000 : 10)
    const { read } = await stage(tookMs, { loadTimeoutMs: 500, ttlMs: 200 }, kind)
    const answers = await read(12_000)
    t.deepEqual(
      answers.filter(({ atMs, value }) => atMs - value > 700),
      [],
    )
    t.not(answers.at(-1).value, 'failed')
  })

  test(`a ${name} cache returns no value that is too old, however long its loads stay late (C7)`, async (t) => {
    const lines = []
    const system = { log: (_level, _path, line) => lines.push(line) }
    const tookMs = (_n, atMs) => (atMs < 30_000 ? 3_000 : 10)
    const { read } = await stage(tookMs, { loadTimeoutMs: 500, ttlMs: 200 }, kind, system)
    const answers = await read(36_000)
    t.false(answers.some(({ atMs, value }) => atMs - value > 700))
    t.not(answers.at(-1).value, 'failed')
    t.regex(lines.join(), /its reads can fail; raise loadTimeoutMs/)
  })

  test(`a ${name} cache serves its only key again if the source stays slow, with one load at a time (C5)`, async (t) => {
    const { source, read } = await stage((n) => (n === 1 ? 10 : 14_000), { ttlMs: 7_000 }, kind)
    // Each result is 4 s late, which leaves it 3 s.
    const served = (await read(74_000)).filter(({ atMs, value }) => atMs > 7_000 && value !== 'failed')
    t.true(served[0].atMs < 34_000, `the first answer came at ${served[0].atMs} ms`)
    t.true(served.length >= 180, `${served.length} answers`)
    t.true(source.loads <= 7, `${source.loads} loads`)
  })

  test(`a ${name} cache adds at most two loads to those that a slow source gets for hung ones (C5)`, async (t) => {
    for (const [maxLoadsInFlight, maxRunning] of [
      [undefined, 2 + 4],
      [1, 4],
    ]) {
      const options = { loadTimeoutMs: 500, ttlMs: 100, ...(maxLoadsInFlight && { maxLoadsInFlight }) }
      const { source, read } = await stage((n) => (n === 1 ? 10 : 5_800), options, kind)
      await read(20_000)
      t.true(source.maxRunning <= maxRunning, `${source.maxRunning} loads with a limit of ${maxLoadsInFlight}`)
    }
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

test('a cold cache repeats only one load behind a backlog of two minutes (C5)', async (t) => {
  const { source, poll } = await stage((n) => n * 6_000)
  t.false((await poll(keysOf(20), 21)).includes('failed'))
  t.is(source.loads, 20 + 1)
})

test('a silent source gets two prompt repeats, and then one extra load in 30 s (C5)', async (t) => {
  const { source, poll } = await stage(() => NEVER)
  await poll(keysOf(10), 17)
  t.is(source.loads, 14)
})

test('a fast key that keeps changing has at most two loads, and each get has a current value (C5)', async (t) => {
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

test('a key that keeps changing stays readable if its loads take most of the timeout (C5)', async (t) => {
  for (const [tookMs, everyMs, maxLoads] of [
    [2_000, 100, 5],
    [3_500, 1_000, 4],
    [4_000, 100, 8],
  ]) {
    const { ref, source, read } = await stage(() => tookMs)
    const answers = await read(15_000, (atMs) => atMs % everyMs === 0 && ref.tell('delete', 'k'))
    t.deepEqual(
      answers.filter(({ atMs, value }) => !(value > atMs - everyMs)),
      [],
      `${tookMs} ms`,
    )
    t.true(source.maxRunning <= maxLoads, `${source.maxRunning} loads of ${tookMs} ms`)
  }
})

test('most reads of a distributed cache succeed while a key changes faster than it loads (C5)', async (t) => {
  for (const [isOwn, lendMs, tookMs] of [
    [true, 0, 2_000],
    [false, 0, 2_000],
    [false, 200, 2_000],
  ]) {
    let other = null
    const twoReaders = (system, options) => {
      const caches = { a: KINDS.local(system, options) }
      other = system.spawn(distributedCache({ caches }))
      return system.spawn(distributedCache({ caches }))
    }
    const { ref, read } = await stage(() => tookMs, { lendMs }, twoReaders)
    const answers = await read(20_000, (atMs) => atMs % 700 === 0 && (isOwn ? ref : other).tell('delete', 'k'))
    const served = answers.filter(({ value }) => value !== 'failed')
    t.true(served.length >= 0.6 * answers.length, `${served.length} of ${answers.length}, ${isOwn}, ${lendMs} ms`)
    t.deepEqual(
      served.filter(({ atMs, value }) => value <= atMs - 800),
      [],
    )
  }
})

test('a key that keeps changing gets no pile of loads that no get could wait for (C5)', async (t) => {
  const { ref, source, read } = await stage(() => 8_000)
  await read(30_000, () => ref.tell('delete', 'k'))
  t.true(source.loads <= 20, `${source.loads} loads`)
})

test('a key that keeps changing stops its further loads when they queue in a pool (C5)', async (t) => {
  for (const [queryMs, minShare] of [
    [2_400, 1],
    [3_000, 0.7],
  ]) {
    const freeAtMs = [0, 0]
    const tookMs = (n, atMs) => {
      freeAtMs[n % 2] = Math.max(freeAtMs[n % 2], atMs) + queryMs
      return freeAtMs[n % 2] - atMs
    }
    const { ref, source, read } = await stage(tookMs)
    const answers = await read(60_000, (atMs) => atMs % 200 === 0 && ref.tell('delete', 'k'))
    const served = answers.filter(({ value }) => value !== 'failed')
    t.true(served.length >= minShare * answers.length, `${served.length} answers with ${queryMs} ms`)
    t.true(source.maxRunning <= 5, `${source.maxRunning} loads of ${queryMs} ms`)
  }
})

test('a slow key beside fast ones is repeated only twice in a row after loadTimeoutMs (C5)', async (t) => {
  const mixed = (system, { load }) =>
    KINDS.local(system, { load: (key) => (key === 'k' ? load() : 1), loadTimeoutMs: 500 })
  const { ref, source, read } = await stage(() => NEVER, {}, mixed)
  await read(7_000, (atMs) => ref.tell('get', `fast ${atMs}`))
  t.is(source.loads, 2 + 4)
})

test('stale-while-revalidate serves a late result for the rest of staleMs (C7)', async (t) => {
  const options = { loadTimeoutMs: 500, ttlMs: 100, reads: new StaleWhileRevalidate({ staleMs: 2_000 }) }
  for (const [atMs, expected] of [
    [2_500, 1],
    [2_700, 2],
  ]) {
    const { runtime, ref, source, get } = await stage((n) => (n === 1 ? 2_000 : 10), options)
    ref.tell('get', 'k')
    await runtime.advance(atMs)
    source.value = 2
    t.is(await within(runtime, get('k')), expected)
  }
})

test('grace does not answer a get that joins a load after graceMs (C7)', async (t) => {
  const { runtime, ref, get } = await stage(() => 3_000, { reads: new Grace({ graceMs: 1_000, patienceMs: 2_000 }) })
  ref.tell('set', { key: 'k', value: 0, ttlMs: 1 })
  await runtime.advance(500)
  const early = get('k')
  await runtime.advance(1_000)
  t.deepEqual(await within(runtime, Promise.all([early, get('k')])), [0, 1])
})

test('a get repeats a load whose gets have timed out, if later loads have succeeded (C5)', async (t) => {
  const { runtime, get, poll } = await stage((n) => (n === 1 ? NEVER : 10))
  void get('k')
  await runtime.advance(1)
  await poll(['other'], 1)
  const retry = get('k')
  await runtime.advance(10)
  t.is(await Promise.race([retry, null]), 1)
})

test('a cache without any answer yet repeats a load after loadTimeoutMs, but later for a very short get (C5)', async (t) => {
  for (const [timeoutMs, atMs, loads] of [
    [5_000, 10_500, 2],
    [1_000, 10_500, 1],
    [1_000, 30_500, 2],
  ]) {
    const { runtime, ref, source } = await stage(() => NEVER)
    ref.tell('get', 'k')
    await runtime.advance(atMs)
    ref.ask('get', 'k', { timeoutMs }).catch(() => {})
    await runtime.advance(1_000)
    t.is(source.loads, loads)
  }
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
  for (const [options, loads, blockedMs] of [
    [{}, 3, 9_000],
    [{ maxLoadsInFlight: 2 }, 2, 28_000],
  ]) {
    const { runtime, source, get, poll } = await stage((n) => (n <= loads ? NEVER : 10), options, alone)
    for (let atMs = 0; atMs < blockedMs; atMs += 1_000) {
      for (const key of keysOf(3)) void get(key)
      await runtime.advance(1_000)
    }
    t.is(source.loads, loads)
    t.deepEqual(await poll(keysOf(3), 3), [1, 1, 1])
  }
})

test('maxLoadsInFlight must be a positive integer', (t) => {
  for (const maxLoadsInFlight of [0, 1.5, '2'])
    t.throws(() => cache(new MemoryStore(), { maxLoadsInFlight }), { code: 'INVALID_OPTION' })
})

for (const kind of ['distributed', 'borrowing'])
  for (const stopped of ['reader', 'system'])
    test(`${kind}: the stop of the ${stopped} answers a get that needs several polls`, async (t) => {
      const { runtime, system, ref, get, source } = await stage(() => 2_000, {}, KINDS[kind])
      const answer = get('k')
      await runtime.advance(150)
      await within(runtime, stopped === 'reader' ? system.stop(ref) : system.stop(), 2_000)
      t.deepEqual([await answer, source.loads], [1, 1])
    })

for (const kind of Object.keys(KINDS))
  test(`${kind}: a graceful stop answers a get whose load is running`, async (t) => {
    const { runtime, system, get } = await stage(() => 500, {}, KINDS[kind])
    const answer = get('k')
    await runtime.advance(150)
    await within(runtime, system.stop(), 400)
    t.is(await answer, 1)
  })

test('a hung load delays no save of a stop, and ends with the stop timeout (C4)', async (t) => {
  const saved = []
  const options = { save: (key) => void saved.push(key), writes: new WriteBehind({ delayMs: 60_000 }) }
  const { runtime, system, ref, get } = await stage(() => NEVER, options, KINDS.local, { stopTimeoutMs: 1_000 })
  const answer = get('k')
  await within(runtime, ref.ask('set', { key: 'written', value: 1 }))
  const stopped = system.stop()
  await runtime.advance(10)
  t.deepEqual(saved, ['written'])
  await within(runtime, stopped, 1_100)
  t.is(await answer, 'failed')
})
