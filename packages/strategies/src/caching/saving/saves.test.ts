import { actor, createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import { cache, MemoryStore, WriteBehind, WriteThrough } from '../index.ts'

/** A cache in front of a source whose saves take `source.delayOf(value)` ms, and ignore their signal. */
async function stage(options, systemOptions = {}) {
  const runtime = manualRuntime()
  const errors = []
  const log = (level, _path, line) => level === 'error' && errors.push(line)
  const system = await createSystem({ name: 'a', runtime, log, messages: 'encoded', ...systemOptions })
  const pause = (ms) => new Promise((resolve) => runtime.scheduler.after(ms, resolve))
  const source = { rows: new Map(), history: [], delayOf: (_value) => 1, refuses: (_key) => false }
  const save = async (key, value) => {
    await pause(source.delayOf(value))
    if (source.refuses(key)) throw new Error('too many connections')
    source.rows.set(key, value)
    source.history.push(value)
  }
  const handed = new Map()
  const onUnsaved = async (writes) => {
    await pause(20)
    for (const [key, value] of writes) handed.set(key, value)
  }
  const definition = cache(() => new MemoryStore(), { save, onUnsaved, writes: new WriteBehind(), ...options })
  const stop = async (ref?) => {
    const stopped = (ref === undefined ? system.stop() : system.stop(ref)).then(() => ({
      atMs: runtime.clock.now(),
      handed: new Map(handed),
    }))
    await runtime.advance(60_000)
    return stopped
  }
  return { runtime, system, source, errors, pause, definition, stop, ref: system.spawn(definition) }
}

for (const writes of [new WriteThrough(), new WriteBehind({ delayMs: 0, retryMs: 1_000 })]) {
  for (const [what, slowMs, history] of [
    ['a newer value waits for a save that has timed out', 300, ['old', 'new']],
    ['the latest value is saved again after a save that counted as lost', 3_000, ['new', 'old', 'new']],
  ])
    test(`${writes.name}: ${what} (C1)`, async (t) => {
      const { runtime, ref, source } = await stage({ writes, saveTimeoutMs: 100 })
      source.delayOf = (value) => (value === 'old' ? slowMs : 1)
      ref.tell('set', { key: 'k', value: 'old' })
      await runtime.advance(150)
      const written = ref.ask('set', { key: 'k', value: 'new' })
      await runtime.advance(5_000)
      await written
      t.deepEqual(source.history, history)
    })
}

for (const [outageMs, stopTimeoutMs] of [
  [100, 5_000],
  [4_500, 5_000],
  [15_000, 20_000],
])
  test(`a stop of ${stopTimeoutMs} ms saves every write through an outage of ${outageMs} ms (C4)`, async (t) => {
    const { runtime, ref, source, stop } = await stage({}, { stopTimeoutMs })
    for (let i = 0; i < 20; i++) ref.tell('set', { key: `${i}`, value: i })
    await runtime.settle()
    const endMs = runtime.clock.now() + outageMs
    source.refuses = () => runtime.clock.now() < endMs
    const { atMs, handed } = await stop()
    t.deepEqual([source.rows.size, handed.size], [20, 0])
    t.true(atMs < endMs + 200)
  })

test('a stop accepts the answer of a save that takes most of its time (C4)', async (t) => {
  const { runtime, ref, source, stop, errors } = await stage({})
  source.delayOf = () => 4_000
  ref.tell('set', { key: 'k', value: 1 })
  await runtime.settle()
  t.is((await stop()).handed.size, 0)
  t.deepEqual(errors, [])
})

test('a stop hands over refused and hanging writes by key, and waits for onUnsaved (C4)', async (t) => {
  const { runtime, ref, source, stop, errors } = await stage({})
  source.refuses = (key) => key !== 'fine'
  source.delayOf = (value) => (value === 'secret' ? 1e6 : 1)
  const unsaved = new Map([
    ['refused', 1],
    ['removed', undefined],
    ['hang\ning', 'secret'],
  ])
  for (const [key, value] of [...unsaved, ['fine', 2]]) ref.tell('set', { key, value })
  await runtime.settle()
  t.deepEqual((await stop()).handed, unsaved)
  t.deepEqual(errors, ['3 writes could not be saved, and go to onUnsaved. Keys: "refused", "removed", "hang\\ning"'])
})

test('a cache hands over its writes within the shorter stop of its parent (C4)', async (t) => {
  const { runtime, system, source, definition, stop } = await stage({})
  source.refuses = () => true
  const parent = actor('parent', (ctx) => {
    ctx.spawn(definition).tell('set', { key: 'k', value: 1 })
    return {}
  })
  const ref = system.spawn(parent, { stopTimeoutMs: 1_000 })
  await runtime.settle()
  t.deepEqual((await stop(ref)).handed, new Map([['k', 1]]))
})

test('a cache that is killed before its turn to stop still names its unsaved keys (C4)', async (t) => {
  const { runtime, system, source, definition, stop, errors } = await stage({})
  source.refuses = () => true
  const stuck = actor('stuck', (ctx) => {
    ctx.onStop(() => new Promise(() => {}))
    return {}
  })
  const parent = actor('parent', (ctx) => {
    ctx.spawn(definition).tell('set', { key: 'k', value: 1 })
    ctx.spawn(stuck)
    return {}
  })
  const ref = system.spawn(parent, { stopTimeoutMs: 1_000 })
  await runtime.settle()
  await stop(ref)
  t.true(errors.some((line) => line.endsWith('Keys: "k"')))
})

test('a late save is not repaired after somebody else has changed the row (C1)', async (t) => {
  const { runtime, ref, source } = await stage({ writes: new WriteThrough(), saveTimeoutMs: 100 })
  source.delayOf = (value) => (value === 'old' ? 3_000 : 1)
  for (const value of ['old', 'new']) ref.tell('set', { key: 'k', value })
  await runtime.advance(1_000)
  ref.tell('delete', 'k')
  await runtime.advance(5_000)
  t.deepEqual(source.history, ['new', 'old'])
})
