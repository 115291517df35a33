import { createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import { within } from '../../../testing/within.ts'
import { cache, Loaded, tiered } from '../../index.ts'
import { ServerStore } from '../server-store.ts'

/** Caches on a server whose items expire. While it stalls, commands wait, and then run in order. */
async function stage() {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false, askTimeoutMs: 7_200_000 })
  const sleep = (ms) => new Promise((resolve) => runtime.scheduler.after(ms, resolve))
  const items = new Map()
  const deleted = []
  const find = (name) => (items.get(name)?.untilMs > runtime.clock.now() ? items.get(name) : undefined)
  const endOf = (ttlMs) => runtime.clock.now() + (ttlMs ?? Number.POSITIVE_INFINITY)
  let ready = Promise.resolve()
  const commands = {
    get: (names) => names.map((name) => find(name)?.bytes ?? null),
    set: (name, bytes, ttlMs) => items.set(name, { bytes, untilMs: endOf(ttlMs) }),
    add: (name, bytes, ttlMs) => find(name) ?? commands.set(name, bytes, ttlMs),
    prolong: (name, ttlMs) => find(name)?.untilMs < endOf(ttlMs) && commands.set(name, find(name).bytes, ttlMs),
    delete: (names) => names.filter((name) => deleted.push(name) && items.delete(name)).length,
  }
  const server = { isOrdered: true, increment: null }
  for (const [name, run] of Object.entries(commands)) server[name] = (...args) => ready.then(() => run(...args))
  const open = (options, wrap = (store) => store) =>
    system.spawn(cache(wrap(new ServerStore('model', server, { runtime })), options))
  const stall = (ms) => {
    deleted.length = 0
    ready = sleep(ms)
  }
  return { runtime, sleep, deleted, open, stall, names: () => [...items.keys()].filter(find).sort() }
}

for (const [name, wrap] of [
  ['cache', undefined],
  ['tiered cache', (store) => tiered({ maxEntries: 1 }, store, { writeThrough: true })],
])
  test(`after a stall a ${name} deletes only an entry that differs from what it has loaded (C2)`, async (t) => {
    const { runtime, deleted, open, stall } = await stage()
    const rows = { same: { n: 1 }, changed: 1, absent: undefined }
    const [a, b] = [1, 2].map(() => open({ load: (key) => rows[key] }, wrap))
    const read = (ref) => within(runtime, ref.ask('getMany', Object.keys(rows)))
    await read(a)
    rows.changed = 2
    stall(400)
    t.deepEqual(await read(b), Object.values(rows))
    await runtime.advance(3_000)
    t.deepEqual(deleted, ['echanged'])
    t.deepEqual(await read(b), Object.values(rows))
  })

for (const isChanged of [false, true])
  test(`a shared store ${isChanged ? 'discards a changed' : 'keeps an unchanged'} load of 20 minutes (C3)`, async (t) => {
    const { runtime, sleep, open, names } = await stage()
    const load = () => sleep(1_200_000).then(() => new Loaded(1, { tags: ['t'] }))
    const [a, b] = [open({ load, ttlMs: 5_000, loadTimeoutMs: 1_199_000 }), open({})]
    a.tell('get', 'k')
    await runtime.advance(1_000)
    if (isChanged) b.tell('delete', 'k')
    await runtime.advance(1_200_000)
    t.is(await within(runtime, b.ask('get', 'k')), isChanged ? undefined : 1)
    await runtime.advance(15_000)
    t.deepEqual(names(), ['vgeneration', 'vinvalidations'])
  })

test('the version of a failed load is not renewed', async (t) => {
  const { runtime, open, names } = await stage()
  await t.throwsAsync(within(runtime, open({ load: () => Promise.reject(new Error('failed')) }).ask('get', 'k')))
  await runtime.advance(16_000)
  t.deepEqual(names(), ['vgeneration', 'vinvalidations'])
})
