import { createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import { within } from '../../../testing/within.ts'
import { cache, Loaded, tiered } from '../../index.ts'
import { MemcachedStore } from '../memcached.ts'

/** Caches on virtual time, whose clients have only the three required methods. */
async function stage() {
  const runtime = manualRuntime()
  const warnings = []
  const system = await createSystem({
    name: 'a',
    runtime,
    log: (level, _path, line) => level === 'warn' && warnings.push(line),
  })
  const items = new Map()
  const source = { value: 1, loads: 0, loadMs: 1 }
  const load = async () => {
    const loaded = new Loaded(source.value, { tags: ['t'] })
    source.loads++
    await new Promise((resolve) => runtime.scheduler.after(source.loadMs, resolve))
    return loaded
  }
  const open = (wrap = (store) => store) => {
    const link = { isDown: false, isFull: false, calls: 0, expires: 0 }
    const call = async (work) => {
      link.calls++
      if (link.isDown) throw new Error('refused')
      return work()
    }
    const client = {
      get: (key) => call(() => ({ value: items.get(key) ?? null })),
      set: (key, value, { expires }) => {
        link.expires = expires
        return call(() => !link.isFull && items.set(key, value).has(key))
      },
      delete: (key) => call(() => items.delete(key)),
    }
    const ref = system.spawn(cache(wrap(new MemcachedStore({ client, namespace: 'cache:', runtime })), { load }))
    return { link, ref, ask: (...message) => within(runtime, ref.ask(...message)) }
  }
  return { runtime, system, warnings, items, source, open }
}

const inMemory = (store) => tiered({ maxEntries: 10 }, store)

test('a refusing server is counted, logged once for each outage, and bypassed (C3)', async (t) => {
  const { runtime, warnings, open } = await stage()
  const { link, ask } = open()
  for (const outages of [1, 2]) {
    Object.assign(link, { isDown: true, calls: 0 })
    for (let i = 0; i < 30; i++) t.is(await ask('get', `${i}`), 1)
    t.true(link.calls < 15, `${link.calls} calls`)
    await runtime.advance(5_000)
    t.is(warnings.length, outages)
    link.isDown = false
    await runtime.advance(1_200)
    for (let i = 0; i < 2; i++) await ask('get', `back ${outages}`)
    const { hits, storeFailures } = await ask('stats')
    t.true(hits === outages && storeFailures >= 30 * outages)
  }
})

test('a set that the client answers with false is a failure, and removes the old value (C3)', async (t) => {
  const { warnings, open } = await stage()
  const [a, b] = [open(), open()]
  await a.ask('set', { key: 'k', value: 'old' })
  a.link.isFull = true
  await a.ask('set', { key: 'k', value: 'new' })
  t.deepEqual([await b.ask('get', 'k'), (await a.ask('stats')).storeFailures, warnings.length], [1, 1, 1])
})

test('an item outlives its entry although the clock of Memcached has whole seconds (C3)', async (t) => {
  const { link, ask } = (await stage()).open()
  await ask('set', { key: 'k', value: 1, ttlMs: 1_000 })
  t.is(link.expires, 2)
})

for (const message of [['delete', 'k'], ['invalidate', ['t']], ['clear']]) {
  test(`${message[0]} during an outage reaches the other caches within 2 s of its end (C2)`, async (t) => {
    const { runtime, source, open } = await stage()
    const [a, b] = [open(), open()]
    await b.ask('get', 'k')
    a.link.isDown = true
    source.value = 2
    await t.throwsAsync(a.ask(...message), { message: /might keep a previous value forever/ })
    await runtime.advance(10_000)
    a.link.isDown = false
    await runtime.advance(2_000)
    t.is(await b.ask('get', 'k'), 2)
  })

  test(`${message[0]} reaches the memory of another tiered store within a second (C3)`, async (t) => {
    const { runtime, source, open } = await stage()
    const [a, b] = [open(inMemory), open(inMemory)]
    for (const each of [a, b]) await each.ask('get', 'k')
    await runtime.advance(5_000)
    t.deepEqual([await b.ask('get', 'k'), await a.ask('get', 'k'), source.loads], [1, 1, 2])
    source.value = 2
    await a.ask(...message)
    t.is(await a.ask('get', 'k'), 2)
    await runtime.advance(1_000)
    t.is(await b.ask('get', 'k'), 2)
  })
}

test('the eviction of versions revives no invalidated value (C3)', async (t) => {
  const { items, source, open } = await stage()
  const [a, b] = [open(), open()]
  await b.ask('get', 'k')
  source.value = 2
  await a.ask('invalidate', ['t'])
  await a.ask('get', 'other')
  for (const name of items.keys()) if (/tag|invalidations/.test(name)) items.delete(name)
  t.is(await b.ask('get', 'k'), 2)
})

test('invalidations of other tags cost one load if the client cannot increment (C2)', async (t) => {
  const { runtime, source, open } = await stage()
  const [a, b] = [open(), open()]
  source.loadMs = 100
  for (let i = 0; i < 30; i++) {
    a.ref.tell('get', 'k')
    b.ref.tell('invalidate', [`other ${i}`])
    await runtime.advance(30)
  }
  t.is(source.loads, 2)
})

for (const isBack of [true, false])
  test(`a stop ${isBack ? 'sends' : 'logs'} the deletes of an outage`, async (t) => {
    const { runtime, system, warnings, source, open } = await stage()
    const [a, b] = [open(), open()]
    await b.ask('get', 'k')
    a.link.isDown = true
    source.value = 2
    await t.throwsAsync(a.ask('delete', 'k'))
    a.link.isDown = !isBack
    await within(runtime, system.stop(a.ref))
    if (isBack) t.is(await b.ask('get', 'k'), 2)
    else t.regex(warnings.at(-1), /missed changes/)
  })
