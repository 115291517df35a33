import { createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import { within } from '../../testing/within.ts'
import { cache, MemoryStore, tiered, WriteAround, WriteBehind, WriteThrough } from '../index.ts'
import { ServerStore } from '../stores/server-store.ts'

const fail = () => Promise.reject(new Error('down'))

/** Makes some methods of a store fail while `outage.isOn`. */
function failingIn(outage, store, names) {
  const guarded = names.map((name) => [name, (...args) => (outage?.isOn ? fail() : store[name](...args))])
  return { ...store, ...Object.fromEntries(guarded) }
}

/** A disk whose changes take 5 ms. @returns opens it for a process */
function disk(_runtime, sleep, outage) {
  const entries = new MemoryStore()
  const store = {
    name: 'disk',
    time: 'wall',
    get: (key, nowMs) => entries.get(key, nowMs),
    set: (key, value, expiresAtMs, nowMs) => sleep(5).then(() => entries.set(key, value, expiresAtMs, nowMs)),
    delete: (key) => sleep(5).then(() => entries.delete(key)),
    clear: () => sleep(5).then(() => entries.clear()),
  }
  return () => failingIn(outage, store, ['set', 'delete', 'clear'])
}

function server(runtime, _sleep, outage) {
  const items = new Map()
  const find = (name) => (items.get(name)?.untilMs > runtime.clock.now() ? items.get(name) : undefined)
  const set = async (name, bytes, ttlMs) => items.set(name, { bytes, untilMs: runtime.clock.now() + (ttlMs ?? 1e12) })
  const commands = {
    isOrdered: true,
    increment: null,
    get: async (names) => names.map((name) => find(name)?.bytes ?? null),
    set,
    add: async (name, bytes, ttlMs) => find(name) ?? set(name, bytes, ttlMs),
    prolong: async (name, ttlMs) => find(name) && set(name, find(name).bytes, ttlMs),
    delete: async (names) => names.filter((name) => items.delete(name)).length,
    async *clear(isKept) {
      yield
      if (outage?.isOn) await fail()
      for (const name of items.keys()) if (!isKept(name)) items.delete(name)
    },
  }
  return () => new ServerStore('model', failingIn(outage, commands, ['get', 'set', 'add', 'delete']), { runtime })
}

const overMemory = (below) => (runtime, sleep, outage) => {
  const open = below(runtime, sleep, outage)
  return () => tiered({ maxEntries: 10 }, open(), { writeThrough: true })
}
const stores = { disk, server, 'tiered disk': overMemory(disk), 'tiered server': overMemory(server) }

/** A save of 'new' commits after `commitMs`, and never returns: its process has crashed. */
async function stage(makeStore, options, commitMs) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const sleep = (ms) => new Promise((resolve) => runtime.scheduler.after(ms, resolve))
  const open = makeStore(runtime, sleep)
  const crashed = Promise.withResolvers()
  let row = 'first'
  const save = async (_key, value) => {
    await sleep(commitMs)
    row = value
    if (value !== 'new') return
    crashed.resolve()
    await new Promise(() => {})
  }
  const start = () => system.spawn(cache(open(), { load: () => row, save, saveTimeoutMs: 60_000, ...options }))
  const ref = start()
  await within(runtime, ref.ask('set', { key: 'k', value: 'old' }, { timeoutMs: 60_000 }), 60_000)
  await runtime.advance(commitMs + 100)
  await within(runtime, ref.ask('get', 'k'))
  await runtime.advance(100)
  ref.tell('set', { key: 'k', value: 'new' })
  return { runtime, start, ref, crash: () => within(runtime, crashed.promise, 60_000) }
}

for (const [name, makeStore] of Object.entries(stores)) {
  for (const writes of [new WriteThrough(), new WriteAround(), new WriteBehind({ delayMs: 0 })])
    test(`${name}, ${writes.name}: a crash in a save leaves no old value (C10)`, async (t) => {
      const { runtime, start, crash } = await stage(makeStore, { writes }, 1)
      await crash()
      t.is(await within(runtime, start().ask('get', 'k')), 'new')
    })

  for (const writes of [new WriteThrough(), new WriteAround()])
    test(`${name}, ${writes.name}: a read during a long save leaves no old value for a crash (C10)`, async (t) => {
      const { runtime, start, ref, crash } = await stage(makeStore, { writes }, 20_000)
      await runtime.advance(19_000)
      await within(runtime, ref.ask('delete', 'k'))
      const readers = name.endsWith('server') ? [ref, start()] : [ref]
      for (const reader of readers) t.is(await within(runtime, reader.ask('get', 'k')), 'old')
      await crash()
      t.is(await within(runtime, start().ask('get', 'k')), 'new')
    })
}

test('a cache on disk without a loader serves the previous value during a save', async (t) => {
  const { runtime, ref } = await stage(disk, { load: undefined }, 1_000)
  await runtime.advance(500)
  t.is(await within(runtime, ref.ask('get', 'k')), 'old')
})

for (const name of ['server', 'tiered server'])
  for (const first of ['quick', 'crashing'])
    test(`${name}: the end of another cache's save leaves no old value for a crash, ${first} first (C10)`, async (t) => {
      const runtime = manualRuntime()
      const system = await createSystem({ name: 'a', runtime, log: false })
      const sleep = (ms) => new Promise((resolve) => runtime.scheduler.after(ms, resolve))
      const open = stores[name](runtime, sleep)
      let row = 'old'
      const save = async (_key, value) => {
        await sleep(value === 'quick' ? 100 : 1_000)
        row = value
        if (value === 'crashing') await new Promise(() => {})
      }
      const start = () => system.spawn(cache(open(), { load: () => row, save }))
      for (const value of new Set([first, 'quick', 'crashing'])) {
        start().tell('set', { key: 'k', value })
        await runtime.advance(10)
      }
      await runtime.advance(500)
      t.is(await within(runtime, start().ask('get', 'k')), 'quick')
      await runtime.advance(1_000)
      t.is(await within(runtime, start().ask('get', 'k')), 'crashing')
    })

const failing = {
  disk: () => ({ name: 'disk', time: 'wall', get: fail, set: fail, delete: fail }),
  server: (runtime) => new ServerStore('model', { get: fail, set: fail, add: fail, delete: fail }, { runtime }),
}

for (const [name, open] of Object.entries(failing))
  test(`a failing ${name} refuses a write before its save, unless values expire (C10)`, async (t) => {
    const runtime = manualRuntime()
    const system = await createSystem({ name: 'a', runtime, log: false })
    const saved = []
    const set = (value, options) =>
      system
        .spawn(cache(open(runtime), { save: () => void saved.push(value), ...options }))
        .ask('set', { key: 'k', value })
    const refusal = await within(
      runtime,
      set('forever').catch((error) => error),
    )
    await within(runtime, set('expiring', { ttlMs: 1_000 }))
    t.like(refusal, { outcome: 'failed', cause: { causeCode: 'CACHE_STORE' } })
    t.deepEqual(saved, ['expiring'])
  })

/** A cache that has stored 'old', and whose store then fails. */
async function beforeOutage(makeStore, options = {}, write = {}) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const outage = { isOn: false }
  const open = makeStore(runtime, (ms) => new Promise((resolve) => runtime.scheduler.after(ms, resolve)), outage)
  const start = () => {
    const ref = system.spawn(cache(open(), options))
    const outcomeOf = ({ outcome, cause }) => `${outcome} ${cause?.causeCode ?? cause?.code}`
    return (name, payload) => within(runtime, ref.ask(name, payload).catch(outcomeOf))
  }
  const ask = start()
  await ask('set', { key: 'k', value: 'old', tags: ['t'], ...write })
  await ask('flush')
  outage.isOn = true
  return { runtime, outage, start, ask }
}

const changes = { delete: 'k', clear: undefined, set: { key: 'k', value: 'new' } }

for (const [name, makeStore] of Object.entries(stores)) {
  test(`${name}: a change fails in an outage, unless values expire, and succeeds afterwards (C10)`, async (t) => {
    const all = name.endsWith('server') ? { ...changes, invalidate: ['t'] } : changes
    for (const [change, payload] of Object.entries(all)) {
      const expiring = await beforeOutage(makeStore, { ttlMs: 60_000 })
      t.is(await expiring.ask(change, payload), undefined, change)

      const { runtime, outage, start, ask } = await beforeOutage(makeStore)
      t.is(await ask(change, payload), 'failed CACHE_STORE', change)
      outage.isOn = false
      await runtime.advance(1_000)
      t.is(await ask(change, payload), undefined, change)
      t.not(await start()('get', 'k'), 'old', change)
    }
  })

  test(`${name}: a write-behind is saved in an outage, but not acknowledged (C10)`, async (t) => {
    const saved = []
    const { ask } = await beforeOutage(makeStore, { writes: new WriteBehind(), save: (_, value) => saved.push(value) })
    t.is(await ask('set', changes.set), 'unknown CACHE_STORE')
    await ask('flush')
    t.deepEqual(saved, ['old', 'new'])
  })

  test(`${name}: an entry without an expiry counts although its cache has a ttlMs (C10)`, async (t) => {
    const options = { ttlMs: 60_000, save() {} }
    const { outage, start, ask } = await beforeOutage(makeStore, options, { ttlMs: Infinity, tags: [] })
    t.deepEqual(
      [await ask('delete', 'other'), await ask('set', changes.set)],
      ['failed CACHE_STORE', 'failed CACHE_STORE'],
    )

    outage.isOn = false
    await start()('set', { key: 'j', value: 'old', ttlMs: Infinity })
    const reader = start()
    t.is(await reader('get', 'j'), 'old')
    outage.isOn = true
    t.is(await reader('delete', 'j'), 'failed CACHE_STORE')
  })
}
