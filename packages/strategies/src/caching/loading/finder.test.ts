import { createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import { within } from '../../testing/within.ts'
import { cache, Grace, Loaded, MemoryStore, StaleWhileRevalidate } from '../index.ts'

async function stage() {
  const runtime = manualRuntime()
  const pause = (ms) => new Promise((resolve) => runtime.scheduler.after(ms, resolve))
  return { runtime, pause, system: await createSystem({ name: 'a', runtime, log: false }) }
}

test('invalidations of other tags neither repeat nor discard a load (C2)', async (t) => {
  const { runtime, system, pause } = await stage()
  const ref = system.spawn(
    cache(new MemoryStore(), { load: () => pause(300).then(() => new Loaded(1, { tags: ['mine'] })) }),
  )
  for (let i = 0; i < 20; i++) {
    ref.tell('get', 'k')
    ref.tell('invalidate', [`other ${i}`])
    await runtime.advance(50)
  }
  t.like(await within(runtime, ref.ask('stats')), { loads: 1, discarded: 0 })
})

test('grace does not fall back on a value whose tag was invalidated during the load (C2)', async (t) => {
  const { runtime, system, pause } = await stage()
  const load = () => pause(10).then(() => Promise.reject(new Error('down')))
  const ref = system.spawn(cache(new MemoryStore(), { load, reads: new Grace({ graceMs: 1_000 }) }))
  ref.tell('set', { key: 'k', value: 'old', ttlMs: 1, tags: ['t'] })
  await runtime.advance(5)
  ref.tell('get', 'k')
  ref.tell('invalidate', ['t'])
  await t.throwsAsync(within(runtime, ref.ask('get', 'k')), { message: /down/ })
})

test('reads of an asynchronous store share one refresh, whose value is stored', async (t) => {
  const { runtime, system, pause } = await stage()
  const store = new MemoryStore()
  const get = store.get.bind(store)
  store.get = async (key, nowMs) => get(key, nowMs)
  const reads = new StaleWhileRevalidate({ staleMs: 10_000 })
  const ref = system.spawn(cache(store, { load: () => pause(100).then(() => 'new'), reads }))
  ref.tell('set', { key: 'k', value: 'old', ttlMs: 1 })
  for (let i = 0; i < 20; i++) {
    await runtime.advance(10)
    ref.tell('get', 'k')
  }
  t.is(await within(runtime, ref.ask('get', 'k')), 'new')
  t.like(await within(runtime, ref.ask('stats')), { loads: 1 })
})

test('every loader that can see its second argument gets a signal', async (t) => {
  const { runtime, system } = await stage()
  const rest = (...all) => all[1]
  const loaders = [
    (_key, signal) => signal,
    (_key, signal = null) => signal,
    (_key = String(), signal = null) => signal,
    (_key, ...others) => others[0],
    rest,
    rest.bind(null),
    new Proxy((_key) => null, { apply: (_target, _this, all) => all[1] }),
    new Function('key', 'return arguments[1]'),
    Object.defineProperty((_key, signal) => signal, 'length', { value: 0 }),
  ]
  for (const load of loaders) {
    const ref = system.spawn(cache(new MemoryStore(), { load, shareValues: true }))
    t.true((await within(runtime, ref.ask('get', 'k'))) instanceof AbortSignal, String(load))
  }
})
