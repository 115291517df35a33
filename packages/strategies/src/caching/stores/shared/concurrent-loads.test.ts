import { createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import { within } from '../../../testing/within.ts'
import { cache } from '../../index.ts'
import { ServerStore } from '../server-store.ts'
import { ENTRY, VERSION } from './server-client.ts'
import { nameOfKey, nameOfLock } from './versions.ts'

/** Caches on one server. All loads of a cache take equally long, and read the source at their start, or with `readsLate` at their end. */
async function stage(isOrdered, canCommit) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime })
  const sleep = (ms) => new Promise((resolve) => runtime.scheduler.after(ms, resolve))
  const items = new Map()
  const source = { value: 1, loads: 0 }
  const open = ({ loadMs, storeMs, readsLate = false, shape = (value) => value }) => {
    const commit = async (key, [version], bytes) => {
      await sleep(storeMs)
      if (`${items.get(VERSION + nameOfKey(key))}` !== version) return false
      items.set(ENTRY + key, bytes)
      for (const name of [nameOfKey(key), nameOfLock(key, version)]) items.delete(VERSION + name)
      return true
    }
    const server = {
      isOrdered,
      ...(canCommit && { canCommit, commit }),
      get: async (names) => names.map((name) => items.get(name) ?? null),
      async set(name, bytes) {
        if (name.startsWith(ENTRY)) await sleep(storeMs)
        items.set(name, bytes)
      },
      async add(name, bytes) {
        if (!isOrdered && name.includes('lock:')) await sleep(3)
        if (!items.has(name)) items.set(name, bytes)
      },
      delete: async (names) => names.filter((name) => items.delete(name)).length,
      increment: null,
    }
    const load = async () => {
      const { value } = source
      source.loads++
      await sleep(loadMs)
      return shape(readsLate ? source.value : value)
    }
    const ref = system.spawn(cache(new ServerStore('model', server, { runtime }), { load }))
    const seen = []
    return { ref, seen, read: async () => seen.push(await ref.ask('get', 'k')) }
  }
  /** The source changes between the starts of two loads, and the server is not told. */
  const race = async (first, second) => {
    const reading = first.read()
    await runtime.advance(1)
    source.value = 2
    await within(runtime, Promise.all([reading, second.read()]))
    await runtime.advance(300)
    for (const each of [second, first]) await within(runtime, each.read())
    await runtime.advance(300)
  }
  return { runtime, items, source, open, race }
}

for (const [server, isOrdered, canCommit] of [
  ['an ordered server', true, false],
  ['an unordered server', false, false],
  ['a server with scripts', true, true],
]) {
  test(`loads that end together on ${server} agree on one value, and leave no lock (C2)`, async (t) => {
    for (let loadMs = 14; loadMs <= 26; loadMs++) {
      const { items, source, open, race } = await stage(isOrdered, canCommit)
      const [a, b] = [open({ loadMs, storeMs: 5 }), open({ loadMs: 19, storeMs: 2 })]
      await race(a, b)
      t.is(new Set([...a.seen, ...b.seen]).size, 1, `with a load of ${loadMs} ms, a read ${a.seen} and b ${b.seen}`)
      t.is(source.loads, 2)
      t.false([...items.keys()].some((name) => name.includes('lock:')))
    }
  })

  test(`a load invalidates the value of a cache that stalls while it stores on ${server} (C2)`, async (t) => {
    const { open, race } = await stage(isOrdered, canCommit)
    const [a, b] = [open({ loadMs: 10, storeMs: 240 }), open({ loadMs: 20, storeMs: 1 })]
    await race(a, b)
    t.deepEqual({ a: a.seen, b: b.seen }, { a: [1, 2], b: [2, 2] })
  })

  /** The load of `a` is discarded, and ends during one of `b`. @returns what `a` reads then, and twice after the end of the other load */
  const overlap = async ({ runtime, source, open }, changed) => {
    const [a, b] = [open({ loadMs: 20, storeMs: 1, readsLate: true }), open({ loadMs: 40, storeMs: 1 })]
    const discarded = a.read()
    await runtime.advance(5)
    await within(runtime, b.ref.ask('delete', 'k'))
    const stored = b.read()
    await runtime.advance(5)
    source.value = changed
    await within(runtime, Promise.all([discarded, stored]))
    for (let i = 0; i < 2; i++) {
      await runtime.advance(100)
      await within(runtime, a.read())
    }
    return a.seen
  }

  test(`a reader does not go back from a discarded load to the older one of another cache on ${server} (C2)`, async (t) => {
    const staged = await stage(isOrdered, canCommit)
    t.deepEqual(await overlap(staged, 2), [2, 2, 2])
    t.is(staged.source.loads, 3)
  })

  test(`a discarded load costs no further one on ${server} if another cache stores the same value (C5)`, async (t) => {
    const staged = await stage(isOrdered, canCommit)
    t.deepEqual(await overlap(staged, 1), [1, 1, 1])
    t.is(staged.source.loads, 2)
  })

  test(`busy caches on ${server} get warm after a change, although each load returns another value (C5)`, async (t) => {
    const { runtime, source, open } = await stage(isOrdered, canCommit)
    const shape = (value) => [value, runtime.clock.now()]
    const caches = [20, 27, 35].map((loadMs) => open({ loadMs, storeMs: 1, shape }))
    const readFor = async (ms) => {
      for (let at = 0; at < ms; at += 2) {
        for (const each of caches) void each.read()
        await runtime.advance(2)
      }
    }
    await readFor(10)
    await within(runtime, caches[0].ref.ask('delete', 'k'))
    await readFor(200)
    const { loads } = source
    await readFor(100)
    t.is(source.loads, loads)
    // After the discarded loads, each round satisfies at least one cache.
    t.true(loads <= 3 * 4, `${loads} loads`)
  })
}
