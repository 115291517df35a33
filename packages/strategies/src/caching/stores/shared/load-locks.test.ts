import { createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import { within } from '../../../testing/within.ts'
import { cache, StaleWhileRevalidate, tiered } from '../../index.ts'
import { ServerStore } from '../server-store.ts'

/** Caches on one server. A command takes 2 ms, and a load 10 ms. */
async function stage() {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: () => {} })
  const sleep = (ms) => new Promise((resolve) => runtime.scheduler.after(ms, resolve))
  const items = new Map()
  const state = { value: 1, loads: 0, isFull: false }
  const write = (name, bytes) => {
    if (state.isFull) throw new Error('OOM')
    items.set(name, bytes)
  }
  const server = {
    isOrdered: true,
    get: (names) => sleep(2).then(() => names.map((name) => items.get(name) ?? null)),
    set: (name, bytes) => sleep(2).then(() => write(name, bytes)),
    add: (name, bytes) => sleep(2).then(() => write(name, items.get(name) ?? bytes)),
    delete: (names) => sleep(2).then(() => names.filter((name) => items.delete(name)).length),
    increment: null,
  }
  const load = () => {
    state.loads++
    return sleep(10).then(() => state.value)
  }
  const open = (count, { tier, ...options } = {}) =>
    Array.from({ length: count }, () => {
      const below = new ServerStore('model', server, { runtime })
      const store = tier === undefined ? below : tiered({ maxEntries: 10 }, below, tier)
      return system.spawn(cache(store, { load, ttlMs: 5_000, ...options }))
    })
  /** @returns the duration of the slowest get, in ms */
  const read = (caches) => {
    const startMs = runtime.clock.now()
    const reading = Promise.all(caches.map((ref) => ref.ask('get', 'k')))
    return within(
      runtime,
      reading.then(() => runtime.clock.now() - startMs),
    )
  }
  return { runtime, system, items, state, open, read }
}

test('a load does not wait for a lock that a full server has refused', async (t) => {
  const { runtime, state, open, read } = await stage()
  const caches = open(1)
  await read(caches)
  await runtime.advance(6_000)
  state.isFull = true
  t.true((await read(caches)) < 30)
})

test('tiered caches that load a key together all keep their value', async (t) => {
  const { runtime, state, open, read } = await stage()
  const caches = open(12, { tier: {} })
  t.true((await read(caches)) < 30)
  await runtime.advance(1_500)
  await read(caches)
  t.is(state.loads, 12)
})

test('write-through tiers that refresh a key together all keep their value', async (t) => {
  const { runtime, state, open, read } = await stage()
  const caches = open(12, { tier: { writeThrough: true }, reads: new StaleWhileRevalidate({ staleMs: 60_000 }) })
  for (let i = 0; i < 3; i++) await read(caches)
  await runtime.advance(6_000)
  state.loads = 0
  await read(caches)
  await runtime.advance(1_500)
  await read(caches)
  t.is(state.loads, 12)
})

test('caches that load an absent key together do not queue for its lock', async (t) => {
  const { state, open, read } = await stage()
  state.value = undefined
  t.true((await read(open(12))) < 30)
})

test('a cache that stops after a miss releases its lock first', async (t) => {
  const { runtime, system, items, open } = await stage()
  const [ref] = open(1)
  const locksAtStop = async () => {
    await ref.ask('get', 'k')
    await system.stop()
    return [...items.keys()].filter((name) => name.includes('lock:'))
  }
  t.deepEqual(await within(runtime, locksAtStop()), [])
})
