import { type ActorSystem, actor, createSystem, InvalidOptionError, type Ref, UnknownOptionError } from '@troupe/core'
import { type ManualRuntime, manualRuntime } from '@troupe/core/testing'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { within } from '../testing/within.ts'
import {
  type Cache,
  type CacheOptions,
  type CacheStore,
  cache,
  distributedCache,
  Grace,
  Loaded,
  MemoryStore,
  RefreshAhead,
  StaleWhileRevalidate,
  WriteAround,
  WriteBehind,
} from './index.ts'

const NEVER = Number.POSITIVE_INFINITY

const brokenStore = { name: 'broken', time: 'monotonic', delete: () => false, clear: () => {}, size: () => 0 } as const

test('a hundred concurrent gets of one key share one load, whose value is stored', async (t) => {
  const { runtime, ref, loads } = await loading({})

  const answers = Array.from({ length: 100 }, () => ref.ask('get', 'k'))
  await runtime.settle()
  t.is(loads.length, 1)
  loads[0]!.resolve('value')

  t.deepEqual(new Set(await within(runtime, Promise.all(answers))), new Set(['value']))
  t.is(await within(runtime, ref.ask('get', 'k')), 'value')
  t.like(await within(runtime, ref.ask('stats')), { loads: 1, hits: 1, misses: 100, entries: 1 })
})

for (const by of ['delete', 'set', 'clear'] as const) {
  test(`a loaded value is not stored when ${by} has invalidated its key meanwhile`, async (t) => {
    const { runtime, ref, loads } = await loading({})
    const before = ref.ask('get', 'k')
    await runtime.settle()

    if (by === 'delete') await within(runtime, ref.ask('delete', 'k'))
    else if (by === 'clear') await within(runtime, ref.ask('clear'))
    else await within(runtime, ref.ask('set', { key: 'k', value: 'newer' }))
    const after = ref.ask('get', 'k')
    await runtime.settle()
    loads[0]!.resolve('old')
    loads[1]?.resolve('newer')

    t.is(await within(runtime, before), 'old', 'it began before')
    t.is(await within(runtime, after), 'newer')
    t.is(await within(runtime, ref.ask('get', 'k')), 'newer')
    t.like(await within(runtime, ref.ask('stats')), { discarded: 1 })
  })
}

slowTest('a store, a listener or a source that always fails makes a short log', async (t) => {
  const broken = (): never => {
    throw new Error('no disk')
  }
  const store: CacheStore = { ...brokenStore, get: broken, set: () => Promise.reject(new Error('no disk')) }
  const cases: [string, CacheStore, CacheOptions<string>][] = [
    ['the broken store failed', store, { load: async (key) => key }],
    ['the onEvent callback failed', new MemoryStore(), { load: async (key) => key, onEvent: broken }],
    [
      '"0" is not saved yet',
      new MemoryStore(),
      { save: async () => broken(), writes: new WriteBehind({ delayMs: 1 }) },
    ],
  ]
  for (const [first, kept, options] of cases) {
    const runtime = manualRuntime()
    const lines: string[] = []
    const system = await createSystem({ name: 'a', runtime, log: (_level, _path, line) => lines.push(line) })
    const ref = system.spawn(cache<string>(kept as never, options))
    for (let i = 0; i < 500; i++) {
      if (options.save === undefined) ref.tell('get', `${i}`)
      else ref.tell('set', { key: `${i}`, value: 'new' })
    }
    await runtime.advance(2_000)
    t.is(lines[0], first)
    t.true(lines.length < 20, `${lines.length} lines`)
  }
})

test('a load that fails or finds nothing answers all waiting gets, and the next get loads again', async (t) => {
  const { runtime, ref, loads } = await loading({})
  const waiting = [ref.ask('get', 'k'), ref.ask('get', 'k')]
  await runtime.settle()
  loads[0]!.reject(new Error('source is down'))
  for (const each of waiting) t.regex((await t.throwsAsync(within(runtime, each)))!.message, /source is down/)

  const again = ref.ask('get', 'k')
  await runtime.settle()
  loads[1]!.resolve(undefined)
  t.is(await within(runtime, again), undefined)
  const third = ref.ask('get', 'k')
  await runtime.settle()
  loads[2]!.resolve('there')
  t.is(await within(runtime, third), 'there')
})

test('a load that exceeds loadTimeoutMs fails with CACHE_LOAD_TIMEOUT, and the next get loads again once it has ended', async (t) => {
  const { runtime, ref, loads } = await loading({ loadTimeoutMs: 100 })
  const waiting = t.throwsAsync(ref.ask('get', 'k'))
  await runtime.advance(100)

  t.like(await waiting, { cause: { causeCode: 'CACHE_LOAD_TIMEOUT' } })
  const again = ref.ask('get', 'k')
  await runtime.settle()
  loads[0]!.reject(new Error('aborted'))
  await runtime.settle()
  loads[1]!.resolve('fresh')
  t.is(await within(runtime, again), 'fresh')
  t.is(await within(runtime, ref.ask('get', 'k')), 'fresh')
})

test('a value expires after its own ttlMs, or after that of the cache', async (t) => {
  const { runtime, system } = await stage()
  const ref = system.spawn(cache<number>(new MemoryStore(), { ttlMs: 100 }))
  await within(runtime, ref.ask('set', { key: 'short', value: 1, ttlMs: 50 }))
  await within(runtime, ref.ask('set', { key: 'long', value: 2 }))

  await runtime.advance(60)
  t.is(await within(runtime, ref.ask('get', 'short')), undefined)
  t.is(await within(runtime, ref.ask('get', 'long')), 2)
  await runtime.advance(60)
  t.is(await within(runtime, ref.ask('get', 'long')), undefined)
})

test('an entry that no cache has written is a miss', async (t) => {
  const { runtime, system } = await stage()
  const store = new MemoryStore()
  for (const [key, value] of [
    ['text', 'v'],
    ['null', null],
    ['entry', { value: 'v' }],
  ] as const)
    store.set(key, value, NEVER, 0)
  const ref = system.spawn(cache<string>(store))

  t.deepEqual(await within(runtime, ref.ask('getMany', ['text', 'null', 'entry'])), [undefined, undefined, undefined])
})

test('a get is a miss when the store fails', async (t) => {
  const { runtime, system } = await stage()
  const broken = (): Promise<never> => Promise.reject(new Error('disk gone'))
  const store: CacheStore = {
    name: 'broken',
    time: 'monotonic',
    get: broken,
    set: broken,
    delete: broken,
    clear: broken,
    size: () => 0,
  }
  const ref = system.spawn(cache(store, { load: (key) => `loaded ${key}` }))

  await within(runtime, ref.ask('set', { key: 'k', value: 'v' }))
  t.is(await within(runtime, ref.ask('get', 'k')), 'loaded k')
  t.like(await within(runtime, ref.ask('stats')), { storeFailures: 3 })
})

test('a cache rejects malformed payloads and keeps running', async (t) => {
  const { runtime, system } = await stage()
  const ref = system.spawn(cache<string>(new MemoryStore()))
  await within(runtime, ref.ask('set', { key: 'k', value: 'v' }))

  const wrong = [
    ref.ask('get', 5 as never),
    ref.ask('delete', null as never),
    ref.ask('getMany', 'k' as never),
    ref.ask('invalidate', 't' as never),
    ref.ask('set', 'k' as never),
  ]
  for (const ask of wrong) {
    const error: unknown = await within(
      runtime,
      ask.then(undefined, (reason) => reason),
    )
    t.like(error, { cause: { causeCode: 'INVALID_OPTION' } })
  }
  t.is(await within(runtime, ref.ask('get', 'k')), 'v')
})

test('cache and MemoryStore reject invalid options', (t) => {
  const misspelt = { sizeOf: () => 1, maxEntrys: 1 }

  t.throws(() => new MemoryStore(misspelt), { instanceOf: UnknownOptionError, message: /"maxEntries"/ })
  t.throws(() => cache(new MemoryStore(), { ttlMs: -1 }), { instanceOf: InvalidOptionError })
  t.throws(() => cache(MemoryStore as never), { instanceOf: InvalidOptionError, message: /new MemoryStore/ })
  t.throws(() => cache({ load: () => 1 } as never), { instanceOf: InvalidOptionError, message: /must be a store/ })
  t.throws(() => new MemoryStore({ maxSizeBytes: 100 }), { instanceOf: InvalidOptionError, message: /sizeOf/ })
})

async function stage() {
  const runtime = manualRuntime()
  return { runtime, system: await createSystem({ name: 'test', runtime, log: false }) }
}

/** A cache whose loads end when the test says so. */
async function loading(options: CacheOptions<string>) {
  const { runtime, system } = await stage()
  const loads: { resolve(value: string | undefined): void; reject(error: Error): void }[] = []
  const load = (): Promise<string | undefined> =>
    new Promise((resolve, reject) => {
      loads.push({ resolve, reject })
    })
  return { runtime, loads, ref: system.spawn(cache<string>(new MemoryStore(), { ...options, load })) }
}

const HOUR_MS = 3_600_000

/** A machine whose clock can be set, and a store that outlives its caches, as one on a disk does. */
async function machine() {
  const time = manualRuntime(1)
  let offMs = 0
  const clock = { now: () => time.clock.now(), wall: () => time.clock.wall() + offMs }
  const system = await createSystem({ name: 'a', runtime: { ...time, clock }, log: false })
  const memory = new MemoryStore()
  const store: CacheStore = {
    name: 'disk',
    time: 'wall',
    get: (key, now) => memory.get(key, now),
    set: (key, value, untilMs, now) => memory.set(key, value, untilMs, now),
    delete: (key) => memory.delete(key),
    clear: () => memory.clear(),
    size: () => memory.size(),
  }
  const set = (byMs: number): void => {
    offMs += byMs
  }
  return { time, system, store, set }
}

test('a value expires on time when the wall clock is set back', async (t) => {
  const { time, system, store, set } = await machine()
  const ref = system.spawn(cache<string>(store, { ttlMs: 60_000 }))
  await within(time, ref.ask('set', { key: 'k', value: 'v' }))
  set(-6 * HOUR_MS)
  await time.advance(59_000)
  t.is(await within(time, ref.ask('get', 'k')), 'v')
  await time.advance(2_000)

  t.is(await within(time, ref.ask('get', 'k')), undefined)
})

test('an invalidation removes values that were stored while the wall clock was ahead', async (t) => {
  const { time, system, store, set } = await machine()
  set(6 * HOUR_MS)
  const before = system.spawn(cache<string>(store))
  await within(time, before.ask('set', { key: 'k', value: 'old', tags: ['t'] }))
  await system.stop(before)
  set(-6 * HOUR_MS)
  const after = system.spawn(cache<string>(store))
  await within(time, after.ask('invalidate', ['t']))

  t.is(await within(time, after.ask('get', 'k')), undefined)
})

const ROW_MS = 1_000

interface Rows {
  get: (key: string) => Promise<string>
  set: (row: { key: string; value: string | undefined }) => Promise<void>
}

test('a load continues after the deadline of the get that started it, for the others that wait', async (t) => {
  const { runtime, system, rows } = await loadStage()
  const loaders: Record<string, CacheOptions<string>> = {
    load: { load: (key) => rows.ask('get', key) },
    loadMany: { loadMany: async (keys) => new Map([[keys[0]!, await rows.ask('get', keys[0]!)]]) },
  }
  for (const [name, options] of Object.entries(loaders)) {
    const ref = system.spawn(cache<string>(new MemoryStore(), options))
    const hasty = ref.ask('get', 'k', { timeoutMs: 30 }).catch((error) => error.reason)
    const patient = [ref.ask('get', 'k'), ref.ask('getMany', ['k']), ref.ask('get', 'k', { timeoutMs: 4_000 })]

    t.is(await within(runtime, hasty), 'timeout', name)
    t.deepEqual(await within(runtime, Promise.all(patient)), ['row k', ['row k'], 'row k'], name)
  }
})

test('a refresh in the background continues after the deadline of the get that started it', async (t) => {
  const reads = [
    new RefreshAhead({ lastPart: 1 }),
    new StaleWhileRevalidate({ staleMs: 60_000 }),
    new Grace({ graceMs: 60_000, patienceMs: 10 }),
  ]
  for (const strategy of reads) {
    const { runtime, system, rows } = await loadStage()
    const load = (key: string): Promise<string> => rows.ask('get', key)
    const ref = system.spawn(cache<string>(new MemoryStore(), { load, reads: strategy, ttlMs: 10_000 }))
    await within(runtime, ref.ask('set', { key: 'k', value: 'old' }))
    await runtime.advance(strategy.name === 'refresh-ahead' ? 100 : 10_000)

    t.is(await within(runtime, ref.ask('get', 'k', { timeoutMs: 30 })), 'old', strategy.name)
    await runtime.advance(ROW_MS)
    t.is(await within(runtime, ref.ask('get', 'k')), 'row k', strategy.name)
    t.like(await within(runtime, ref.ask('stats')), { loadFailures: 0 }, strategy.name)
  }
})

test('a save continues after the deadline of the set that started it', async (t) => {
  const { runtime, system, rows, saved } = await loadStage()
  const save = (key: string, value: string | undefined): Promise<void> => rows.ask('set', { key, value })
  const ref = system.spawn(cache<string>(new MemoryStore(), { save }))
  const hasty = ref.ask('set', { key: 'k', value: 'v' }, { timeoutMs: 30 }).catch((error) => error.reason)

  await t.notThrowsAsync(within(runtime, ref.ask('flush')))
  t.is(await hasty, 'timeout')
  t.deepEqual([...saved], [['k', 'v']])
  t.is(await within(runtime, ref.ask('get', 'k')), 'v')
})

test('the owner of a key loads it for all users of a distributed cache, even if one request times out', async (t) => {
  const { runtime, system, rows } = await loadStage()
  const load = (key: string): Promise<string> => rows.ask('get', key)
  for (const isOwners of [true, false]) {
    const owner = system.spawn(cache<string>(new MemoryStore(), isOwners ? { load } : {}))
    const user = (): Ref<Cache<string>> =>
      system.spawn(distributedCache<string>({ caches: { owner }, ...(isOwners ? {} : { load }) }))
    const hasty = user()
      .ask('get', 'k', { timeoutMs: 30 })
      .catch((error) => error.reason)
    const patient = [user().ask('get', 'k'), user().ask('get', 'k')]

    t.deepEqual(await within(runtime, Promise.all([hasty, ...patient])), ['timeout', 'row k', 'row k'])
  }
})

test('a cache keeps running when its loader, store or listener fails', async (t) => {
  const { runtime, system } = await loadStage()
  const fails = (): never => {
    throw new Error('wrong')
  }
  const rejects = (): Promise<never> => Promise.reject(new Error('wrong'))
  const wrongLoaders: Record<string, CacheOptions<string>> = {
    'throws at once': { load: fails },
    rejects: { load: rejects },
    'rejects with nothing': { load: () => Promise.reject() },
    'answers a map that cannot be read': { loadMany: () => ({ get: fails }) as never },
    'answers no map': { loadMany: () => undefined as never },
  }
  for (const [what, options] of Object.entries(wrongLoaders)) {
    const ref = system.spawn(cache<string>(new MemoryStore(), options))
    await within(runtime, ref.ask('set', { key: 'kept', value: 'v' }))
    for (let i = 0; i < 20; i++)
      t.like(await t.throwsAsync(within(runtime, ref.ask('get', 'k'))), { outcome: 'failed' }, what)
    t.is(await within(runtime, ref.ask('get', 'kept')), 'v', what)
  }

  for (const broken of [fails, rejects]) {
    const store: CacheStore = {
      name: 'broken',
      time: 'monotonic',
      get: broken,
      getMany: broken,
      set: broken,
      delete: broken,
      clear: broken,
      size: broken,
    }
    const reads = { name: 'broken', keepMs: 0, judge: fails }
    const ref = system.spawn(cache<string>(store, { load: (key) => `loaded ${key}`, onEvent: broken, reads }))
    t.is(await within(runtime, ref.ask('get', 'k')), 'loaded k')
    t.deepEqual(await within(runtime, ref.ask('getMany', ['a', 'b'])), ['loaded a', 'loaded b'])
    for (const name of ['clear', 'flush'] as const) await within(runtime, ref.ask(name))
    t.is((await within(runtime, ref.ask('stats'))).entries, Number.NaN)
    t.is(await within(runtime, ref.ask('get', 'k')), 'loaded k')
  }
})

test('a loader may return any thenable', async (t) => {
  const { runtime, system } = await loadStage()
  // As query builders do.
  // biome-ignore lint/suspicious/noThenProperty: a thenable on purpose
  const query = { then: (resolve: (value: string) => void) => resolve('row') }
  const ref = system.spawn(cache<string>(new MemoryStore(), { load: () => query as never }))
  t.is(await within(runtime, ref.ask('get', 'k')), 'row')
})

interface Stage {
  readonly runtime: ManualRuntime
  readonly system: ActorSystem
  /** A database of which each answer takes a second. */
  readonly rows: Ref<Rows>
  readonly saved: ReadonlyMap<string, string | undefined>
}

async function loadStage(): Promise<Stage> {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'test', runtime, log: false })
  const saved = new Map<string, string | undefined>()
  const later = (): Promise<void> => new Promise((resolve) => void runtime.scheduler.after(ROW_MS, resolve))
  const database = actor<Rows>(
    'rows',
    () => ({
      get: (key) => later().then(() => `row ${key}`),
      set: ({ key, value }) => later().then(() => void saved.set(key, value)),
    }),
    { interleave: ['get', 'set'] },
  )
  return { runtime, system, rows: system.spawn(database), saved }
}

// Strategies for reads and writes

test('refresh-ahead: a get in the last fifth of the time to live returns at once and starts one load', async (t) => {
  const { runtime, get, source } = await sourceStage({ ttlMs: 100, reads: new RefreshAhead() })
  t.is(await get('k'), 'k1')
  await runtime.advance(79)
  t.is(await get('k'), 'k1')
  t.is(source.loads, 1)

  await runtime.advance(2)
  t.deepEqual([await get('k'), await get('k')], ['k1', 'k2'])
  await runtime.advance(60)
  t.is(await get('k'), 'k2', 'the time of the new one began with it')
  t.is(source.loads, 2)
})

test('stale-while-revalidate: gets return the expired value for staleMs, while one load runs', async (t) => {
  const { runtime, ref, get, source } = await sourceStage({
    ttlMs: 100,
    reads: new StaleWhileRevalidate({ staleMs: 50 }),
  })
  await get('k')
  source.delayMs = 20
  await runtime.advance(120)

  t.deepEqual(await within(runtime, Promise.all([ref.ask('get', 'k'), ref.ask('get', 'k')])), ['k1', 'k1'])
  await runtime.advance(20)
  t.is(await get('k'), 'k2')
  t.like(await within(runtime, ref.ask('stats')), { loads: 2, stale: 2, hits: 3, misses: 1 })

  await runtime.advance(200)
  t.is(await get('k'), 'k3', 'too old to be an answer')
})

test('grace: a get returns the expired value when the load fails, and the next load waits for backoffMs', async (t) => {
  const reads = new Grace({ graceMs: 10_000, backoffMs: 1_000 })
  const { runtime, get, source } = await sourceStage({ ttlMs: 100, reads })
  await get('k')
  await runtime.advance(100)
  source.isDown = true

  for (let i = 0; i < 5; i++) t.is(await get('k'), 'k1')
  t.is(source.loads, 2)
  source.isDown = false
  await runtime.advance(990)
  t.is(await get('k'), 'k1')
  await runtime.advance(20)
  t.is(await get('k'), 'k3')
  source.isDown = true
  await t.throwsAsync(get('other'), { message: /source is down/ }, 'there is no old value')
})

test('grace: a get returns the expired value after patienceMs, and the load continues', async (t) => {
  const reads = new Grace({ graceMs: 10_000, patienceMs: 30 })
  const { runtime, ref, get, source } = await sourceStage({ ttlMs: 100, reads })
  await get('k')
  await runtime.advance(100)
  source.delayMs = 80

  const asked = ref.ask('get', 'k')
  await runtime.advance(30)
  t.is(await asked, 'k1')
  t.is(await get('k'), 'k1', 'nobody waits for it a second time')
  await runtime.advance(60)
  t.is(await get('k'), 'k2')
  t.is(source.loads, 2)
})

test('the first read strategy with a verdict decides', async (t) => {
  const reads = [new StaleWhileRevalidate({ staleMs: 100 }), new Grace({ graceMs: 1_000, backoffMs: 0 })]
  const { runtime, get, source } = await sourceStage({ ttlMs: 100, reads })
  await get('k')
  await runtime.advance(150)
  t.is(await get('k'), 'k1')
  t.is(await get('k'), 'k2')

  await runtime.advance(250)
  t.is(await get('k'), 'k3')
  source.isDown = true
  await runtime.advance(250)
  t.is(await get('k'), 'k3')
})

test('a missing value is remembered for absentTtlMs', async (t) => {
  const { runtime, ref, get, source } = await sourceStage({ ttlMs: 1_000, absentTtlMs: 50 })
  source.has = () => false

  t.deepEqual([await get('k'), await get('k')], [undefined, undefined])
  t.is(source.loads, 1)
  t.like(await within(runtime, ref.ask('stats')), { hits: 1, misses: 1 })
  source.has = () => true
  await runtime.advance(50)
  t.is(await get('k'), 'k2')
})

test('an error of a load is remembered for errorTtlMs', async (t) => {
  const { runtime, get, source } = await sourceStage({ errorTtlMs: 50 })
  source.isDown = true
  await t.throwsAsync(get('k'), { message: /source is down/ })
  source.isDown = false

  await t.throwsAsync(get('k'), { message: /source is down/ })
  await runtime.advance(50)
  t.is(await get('k'), 'k2')
})

test('a tag invalidates all values that have it, including those that are being loaded', async (t) => {
  const { runtime, ref, get, source } = await sourceStage({
    load: async (key) => {
      const value = `${key}${++source.loads}`
      await source.wait()
      return new Loaded(value, { tags: [key.startsWith('a') ? 'a' : 'b', 'all'] })
    },
  })
  await within(runtime, ref.ask('set', { key: 'set', value: 'by hand', tags: ['a'] }))
  t.deepEqual([await get('a'), await get('b')], ['a1', 'b2'])
  source.delayMs = 10
  const early = ref.ask('get', 'a-late')
  await runtime.settle()

  await within(runtime, ref.ask('invalidate', ['a']))
  const late = ref.ask('get', 'a-late')
  t.deepEqual(await within(runtime, Promise.all([early, late])), ['a-late3', 'a-late4'])
  t.deepEqual([await get('a-late'), await get('b')], ['a-late4', 'b2'])
  t.deepEqual([await get('a'), await get('set')], ['a5', 'set6'])
  await within(runtime, ref.ask('set', { key: 'set', value: 'at the same instant', tags: ['a'] }))
  t.is(await get('set'), 'at the same instant')
})

test('a tagged value of an earlier cache is a miss, as it may have been invalidated meanwhile', async (t) => {
  const { runtime, system } = await sourceStage({})
  const store = new MemoryStore()
  const first = system.spawn(cache<string>(store))
  await within(runtime, first.ask('set', { key: 'tagged', value: 'old', tags: ['t'] }))
  await within(runtime, first.ask('set', { key: 'plain', value: 'old' }))
  await within(runtime, system.stop(first))
  await runtime.advance(1)

  const second = system.spawn(cache<string>(store))
  t.deepEqual(await within(runtime, second.ask('getMany', ['tagged', 'plain'])), [undefined, 'old'])
})

test('getMany answers in the order of the keys, and loads all missing ones by one call', async (t) => {
  const calls: string[][] = []
  const { runtime, ref, source } = await sourceStage({
    loadMany: async (keys) => {
      calls.push([...keys])
      await source.wait()
      return new Map(keys.filter((key) => key !== 'none').map((key) => [key, key.toUpperCase()]))
    },
  })
  await within(runtime, ref.ask('set', { key: 'b', value: 'set' }))
  source.delayMs = 10
  const alone = ref.ask('get', 'c')
  await runtime.settle()

  const together = ref.ask('getMany', ['a', 'b', 'none', 'c', 'a', 'd'])
  t.deepEqual(await within(runtime, together), ['A', 'set', undefined, 'c1', 'A', 'D'])
  t.is(await alone, 'c1')
  t.deepEqual(calls, [['a', 'none', 'd']])
  t.deepEqual(await within(runtime, ref.ask('getMany', [])), [])
})

test('a load is aborted when all its gets have timed out, and a value that it still returns is stored', async (t) => {
  const signals: AbortSignal[] = []
  const { runtime, ref, get, source } = await sourceStage({
    load: async (_key, signal) => {
      signals.push(signal)
      await source.wait()
      return `v${signals.length}`
    },
  })
  source.delayMs = 100
  const asked = [ref.ask('get', 'k', { timeoutMs: 20 }), ref.ask('get', 'k', { timeoutMs: 40 })]
  const given = Promise.allSettled(asked)

  await runtime.advance(39)
  t.false(signals[0]!.aborted)
  await runtime.advance(2)
  t.true(signals[0]!.aborted)
  await given
  await runtime.advance(60)
  t.is(await get('k'), 'v1')
  t.like(await within(runtime, ref.ask('stats')), { abandoned: 1, loads: 1, loadFailures: 0 })
})

test('write-through: a set saves before it is answered, in order for each key, and a failed one removes the cached value', async (t) => {
  const { runtime, ref, get, source } = await sourceStage({ save: (key, value) => source.save(key, value) })
  source.delayMs = 10
  const writes = ['1', '2', '3'].map((value) => ref.ask('set', { key: 'k', value }))
  await runtime.advance(10)
  t.is(await writes[0], undefined)
  t.deepEqual(source.saved, ['k=1'])
  await within(runtime, Promise.all(writes))
  t.deepEqual(source.saved, ['k=1', 'k=3'], 'nobody could have seen the one between')
  t.is(await get('k'), '3')

  source.isDown = true
  await t.throwsAsync(within(runtime, ref.ask('set', { key: 'k', value: '4' })), { message: /source is down/ })
  source.isDown = false
  t.is(await get('k'), 'k1', 'nobody knows what the source has: it is asked')
})

slowTest(
  'write-through: 150,000 sets of one key that wait for a save are answered by the next one [release]',
  async (t) => {
    const { runtime, ref, source } = await sourceStage({ save: (key, value) => source.save(key, value) })
    source.delayMs = 10
    const writes = Array.from({ length: 150_000 }, (_, i) => ref.ask('set', { key: 'k', value: `${i}` }))
    await within(runtime, Promise.all(writes))
    t.is(source.saved.at(-1), 'k=149999')
    t.is(source.saved.length, 2)
  },
)

test('write-through: a value that was loaded during a failing save is not stored', async (t) => {
  const { runtime, ref, get, source } = await sourceStage({ save: (key, value) => source.save(key, value) })
  source.delayMs = 10
  const written = ref.ask('set', { key: 'k', value: 'new' })
  await runtime.advance(5)
  const read = ref.ask('get', 'k')
  source.isDown = true
  await runtime.advance(5)
  await t.throwsAsync(written, { message: /source is down/ })
  source.isDown = false

  t.is(await within(runtime, read), 'k1')
  t.is(await get('k'), 'k2', 'the source may have taken the write after it was read')
})

test('write-around: a set saves the value, and the next get loads it', async (t) => {
  const { runtime, ref, get, source } = await sourceStage({
    save: (key, value) => source.save(key, value),
    writes: new WriteAround(),
  })
  t.is(await get('k'), 'k1')
  await within(runtime, ref.ask('set', { key: 'k', value: 'new' }))

  t.deepEqual(source.saved, ['k=new'])
  t.is(await get('k'), 'k2')
})

test('write-behind: a get returns the last write at once, and only that is saved, after failures too', async (t) => {
  const { runtime, ref, get, source } = await sourceStage(
    { save: (key, value) => source.save(key, value), writes: new WriteBehind({ delayMs: 100, maxPending: 3 }) },
    new MemoryStore({ maxEntries: 1 }),
  )
  for (const value of ['1', '2', '3']) await within(runtime, ref.ask('set', { key: 'a', value }))
  await within(runtime, ref.ask('set', { key: 'b', value: 'x' }))
  await within(runtime, ref.ask('set', { key: 'c', value: undefined }))
  t.deepEqual([await get('a'), await get('b'), await get('c')], ['3', 'x', undefined])
  t.is(source.loads, 0)
  await t.throwsAsync(within(runtime, ref.ask('set', { key: 'd', value: 'too many' })), { message: /maxPending/ })

  source.isDown = true
  await runtime.advance(150)
  t.deepEqual(source.saved, [])
  await within(runtime, ref.ask('set', { key: 'a', value: '4' }))
  source.isDown = false
  await within(runtime, ref.ask('flush'))
  t.deepEqual(source.saved.toSorted(), ['a=4', 'b=x', 'c=undefined'])
  t.like(await within(runtime, ref.ask('stats')), { unsaved: 0, saves: 3, saveFailures: 3 })
})

test('write-behind: a cache that stops saves all pending writes first, even if one of them always fails', async (t) => {
  const { runtime, system, ref, source } = await sourceStage({
    save: (key, value) => {
      if (key === 'refused') throw new Error('no such user')
      return source.save(key, value)
    },
    writes: new WriteBehind({ delayMs: 60_000, maxInFlight: 6 }),
  })
  await within(runtime, ref.ask('set', { key: 'refused', value: '1' }))
  const keys = ['a', 'b', 'c', 'd', 'e']
  for (const key of keys) await within(runtime, ref.ask('set', { key, value: '1' }))
  source.delayMs = 5

  await within(runtime, system.stop(ref))
  t.deepEqual(
    source.saved.toSorted(),
    keys.map((key) => `${key}=1`),
  )
})

/** A source that loses the first `lost` saves: no answer ever comes. */
async function losingStage(lost: number, options: Pick<CacheOptions<string>, 'writes' | 'saveTimeoutMs'>) {
  const saved: string[] = []
  const signals: AbortSignal[] = []
  const stage = await sourceStage({
    ...options,
    save: (key, value, signal) => {
      if (signals.push(signal) <= lost) return new Promise(() => {})
      return saved.push(`${key}=${value}`)
    },
  })
  const set = (value: string): Promise<void> => stage.ref.ask('set', { key: 'k', value }, { timeoutMs: 60_000 })
  return { ...stage, saved, signals, set }
}

test('write-behind: a save without an answer is tried again after saveTimeoutMs, with the last value', async (t) => {
  const { runtime, ref, saved, signals, set } = await losingStage(2, {
    writes: new WriteBehind({ delayMs: 10, retryMs: 10 }),
    saveTimeoutMs: 100,
  })
  await within(runtime, set('1'))
  await runtime.advance(20)
  await within(runtime, set('2'))
  await runtime.advance(100)
  t.true(signals[0]!.aborted, 'the request can be ended')
  t.deepEqual(saved, [])
  // The newer value waits four times as long for the lost save. Its own limit is twice as long: the source may be slow.
  await runtime.advance(400 + 200 + 20)
  t.deepEqual(saved, ['k=2'])
  t.like(await within(runtime, ref.ask('stats')), { unsaved: 0, saves: 1, saveFailures: 2 })
})

test('write-behind: a source that always takes longer than saveTimeoutMs gets each write', async (t) => {
  const { runtime, ref, source } = await sourceStage({
    save: (key, value) => source.save(key, value),
    writes: new WriteBehind({ delayMs: 0, retryMs: 10 }),
    saveTimeoutMs: 100,
  })
  source.delayMs = 150
  await within(runtime, ref.ask('set', { key: 'k', value: '1' }))
  await within(runtime, ref.ask('flush'))
  t.like(await within(runtime, ref.ask('stats')), { unsaved: 0, saves: 1 })
})

for (const [when, lost, waitMs] of [
  ['under way when the cache stops', 1, 20],
  ['made by the stop', 1, 0],
  ['lost twice', 2, 20],
] as const)
  test(`write-behind: a stop repeats a save without an answer: ${when}`, async (t) => {
    const { runtime, system, saved, set } = await losingStage(lost, { writes: new WriteBehind({ delayMs: 10 }) })
    for (const value of ['1', '2']) {
      await within(runtime, set(value))
      await runtime.advance(waitMs)
    }
    await within(runtime, system.stop())
    t.deepEqual(saved, ['k=2'])
  })

test('write-through: a save without an answer is answered as unknown, and the next write is saved', async (t) => {
  const { runtime, get, saved, set } = await losingStage(1, { saveTimeoutMs: 100 })
  const first = t.throwsAsync(set('1'))
  const second = set('2')
  await runtime.advance(100)

  t.like(await first, { outcome: 'unknown', reason: 'timeout', cause: { causeCode: 'CACHE_SAVE_TIMEOUT' } })
  await within(runtime, second)
  t.deepEqual(saved, ['k=2'])
  t.is(await get('k'), '2')
})

test('write-through: a save that ends after saveTimeoutMs has the key loaded again', async (t) => {
  const { runtime, ref, get, source } = await sourceStage({
    save: (key, value) => source.save(key, value),
    saveTimeoutMs: 100,
  })
  source.delayMs = 150
  const written = t.throwsAsync(ref.ask('set', { key: 'k', value: 'new' }))
  await runtime.advance(100)
  await written
  source.delayMs = 0
  t.is(await get('k'), 'k1')
  await runtime.advance(50)
  t.is(await get('k'), 'k2', 'the source has another value now')
})

test('write-behind: the source has the last value of each key after any failures', async (t) => {
  const step = fc.record({ key: fc.constantFrom('a', 'b'), waitMs: fc.nat(20), fails: fc.boolean() })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 12 }), async (steps) => {
      const rows = new Map<string, string | undefined>()
      const { runtime, ref, source } = await sourceStage({
        writes: new WriteBehind({ delayMs: 5, retryMs: 3 }),
        save: async (key, value) => {
          await source.wait()
          if (source.isDown) throw new Error('down')
          rows.set(key, value)
        },
      })
      source.delayMs = 7
      const last = new Map<string, string>()
      for (const [i, { key, waitMs, fails }] of steps.entries()) {
        source.isDown = fails
        last.set(key, `${i}`)
        ref.tell('set', { key, value: `${i}` })
        await runtime.advance(waitMs)
      }
      source.isDown = false
      await within(runtime, ref.ask('flush'))
      return [...last].every(([key, value]) => rows.get(key) === value)
    }),
    { numRuns: 30 },
  )
  t.pass()
})

test('ttlJitter spreads the expiry of values that were set together, and delays none', async (t) => {
  const { runtime, ref } = await sourceStage({ load: undefined, ttlMs: 1_000, ttlJitter: 0.5 })
  const keys = Array.from({ length: 40 }, (_, i) => `${i}`)
  for (const key of keys) ref.tell('set', { key, value: key })
  const left: number[] = []
  for (const ms of [499, 251, 251]) {
    await runtime.advance(ms)
    left.push((await within(runtime, ref.ask('getMany', keys))).filter((value) => value !== undefined).length)
  }

  t.is(left[0], 40)
  t.true(left[1]! > 8 && left[1]! < 32, `${left[1]}`)
  t.is(left[2], 0)
})

test('onEvent is called for all that stats counts, with cause and key', async (t) => {
  const events: string[] = []
  const { get, source } = await sourceStage({ onEvent: (cause, key) => events.push(`${cause} ${key}`) })
  await get('k')
  await get('k')
  source.isDown = true
  await t.throwsAsync(get('x'))

  t.deepEqual(events, ['loads k', 'misses k', 'hits k', 'loads x', 'loadFailures x', 'misses x'])
})

test('an onEvent that throws affects neither gets nor sets', async (t) => {
  const saved: unknown[] = []
  const { runtime, ref, get } = await sourceStage({
    save: async (_, value) => saved.push(value),
    onEvent: () => {
      throw new Error('the listener is ill')
    },
  })
  t.is(await get('k'), 'k1')
  await within(runtime, ref.ask('set', { key: 'k', value: 'new' }))
  t.is(await get('k'), 'new')
  t.deepEqual(saved, ['new'])
})

test('a key is a miss after the store has rejected its latest value', async (t) => {
  const sizeOf = (cached: unknown): number => ((cached as { value: string }).value === 'odd' ? Number.NaN : 1)
  const { runtime, ref, get } = await sourceStage({ load: undefined }, new MemoryStore({ sizeOf }))
  await within(runtime, ref.ask('set', { key: 'k', value: 'old' }))

  await within(runtime, ref.ask('set', { key: 'k', value: 'odd' }))
  t.is(await get('k'), undefined)
  await within(runtime, ref.ask('set', { key: 'k', value: 'new' }))
  t.is(await get('k'), 'new')
})

test('invalid value options fail the set or the load that gives them', async (t) => {
  const { runtime, ref, get } = await sourceStage({ load: undefined })
  for (const wrong of [{ ttlMs: Number.NaN }, { tags: 'no list' as never }]) {
    const refused = await t.throwsAsync(within(runtime, ref.ask('set', { key: 'k', value: 'v', ...wrong })))
    t.like(refused, { cause: { causeCode: 'INVALID_OPTION' } })
    t.is(await get('k'), undefined)
  }

  const loaders: CacheOptions<string>[] = [
    { load: async () => new Loaded('v', { ttlMs: Number.NaN }) },
    { loadMany: async () => ({}) as never },
  ]
  for (const options of loaders) {
    const loading = runtime.settle().then(() => sourceStage({ load: undefined, ...options }))
    await t.throwsAsync((await loading).get('k'), { code: 'ASK_FAILED' })
  }
})

test('cache rejects invalid strategies, and writes without save', (t) => {
  const refused: CacheOptions<string>[] = [
    { writes: new WriteBehind() },
    { reads: [new Grace({ graceMs: 1 }), {} as Grace] },
    { ttlJitter: 2 },
  ]
  for (const options of refused) t.throws(() => cache(new MemoryStore(), options), { instanceOf: InvalidOptionError })
  t.throws(() => new Grace({ graceMs: 0 }), { instanceOf: InvalidOptionError })
})

/** A source that takes `delayMs`, or fails, and answers the key with the number of the load. */
class Source {
  loads = 0
  delayMs = 0
  isDown = false
  readonly saved: string[] = []
  has = (): boolean => true
  readonly #sleep: (ms: number) => Promise<void>

  constructor(sleep: (ms: number) => Promise<void>) {
    this.#sleep = sleep
  }

  async wait(): Promise<void> {
    if (this.delayMs > 0) await this.#sleep(this.delayMs)
  }

  async load(key: string): Promise<string | undefined> {
    const value = `${key}${++this.loads}`
    await this.wait()
    if (this.isDown) throw new Error('source is down')
    return this.has() ? value : undefined
  }

  async save(key: string, value: string | undefined): Promise<void> {
    await this.wait()
    if (this.isDown) throw new Error('source is down')
    this.saved.push(`${key}=${value}`)
  }
}

/** A cache over a source; `options` may use that, as they are called later. */
async function sourceStage(
  options: Omit<CacheOptions<string>, 'load'> & { load?: CacheOptions<string>['load'] | undefined },
  store = new MemoryStore(),
) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'test', runtime, log: false })
  const source = new Source((ms) => new Promise((resolve) => void runtime.scheduler.after(ms, resolve)))
  const { load = (key: string) => source.load(key), ...others } = options
  const all: CacheOptions<string> = 'load' in options && options.load === undefined ? others : { ...others, load }
  const ref: Ref<Cache<string>> = system.spawn(cache<string>(store, all))
  const get = (key: string): Promise<string | undefined> => within(runtime, ref.ask('get', key))
  return { runtime, system, source, ref, get }
}
