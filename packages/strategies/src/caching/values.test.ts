import { isDeepStrictEqual } from 'node:util'
import { createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import { within } from '../testing/within.ts'
import { cache, distributedCache, Loaded, MemoryStore, tiered, WriteBehind } from './index.ts'

/** Each makes a cache with these options, and a distributed one has its loader at the owner or at the reader. */
const setups = {
  memory: (system, options) => system.spawn(cache(new MemoryStore(), options)),
  tiered: (system, options) => system.spawn(cache(tiered({ maxEntries: 10 }, new MemoryStore()), options)),
  distributed(system, options) {
    const a = system.spawn(cache(new MemoryStore(), { ...options, lendMs: 100 }))
    return system.spawn(distributedCache({ caches: { a }, nearAfter: 1, shareValues: options.shareValues ?? false }))
  },
  'distributed, loaded by the reader'(system, { load, loadMany, shareValues = false, ...options }) {
    const a = system.spawn(cache(new MemoryStore(), { ...options, shareValues }))
    return system.spawn(
      distributedCache({ caches: { a }, shareValues, ...(load && { load }), ...(loadMany && { loadMany }) }),
    )
  },
}

async function stage(setup, options) {
  const runtime = manualRuntime()
  const ref = setup(await createSystem({ name: 'a', runtime, log: false }), options)
  return { runtime, ref, ask: (name, payload?) => within(runtime, ref.ask(name, payload)) }
}

class Line {
  parts = [1]
  get count() {
    return this.parts.length
  }
}
class Rows extends Array {}
class Counter {
  #count = 0
  next() {
    return ++this.#count
  }
}

const DAY = Temporal.PlainDate.from('2027-03-01')

function rich() {
  const value = {
    list: Object.assign([{ n: 1 }], { total: { n: 1 } }),
    line: new Line(),
    rows: Rows.from([{ n: 1 }]),
    bare: Object.assign(Object.create(null), { n: 1 }),
    map: new Map([['k', { n: 1 }]]),
    set: new Set([1]),
    date: new Date(1),
    bytes: Buffer.from('tea'),
    floats: Float32Array.of(1),
    url: new URL('https://host/a'),
    error: Object.assign(new TypeError('no'), { code: 'A' }),
    day: DAY,
  }
  return Object.assign(value, { self: value })
}

function spoil(value) {
  for (const part of [value.list[0], value.list.total, value.rows[0], value.bare, value.map.get('k')]) part.n++
  value.line.parts.push(2)
  value.set.add(2)
  value.date.setTime(2)
  value.bytes.fill(0)
  value.floats.fill(0)
  value.url.pathname = 'b'
  value.error.code = 'B'
  value.self.added = true
}

for (const [name, setup] of Object.entries(setups)) {
  test(`${name}: no reader sees the changes of another reader or of the loader (C9)`, async (t) => {
    const loaded = rich()
    const { runtime, ref, ask } = await stage(setup, { load: async () => loaded })
    const coalesced = await within(runtime, Promise.all([ref.ask('get', 'k'), ref.ask('getMany', ['k', 'k'])]))
    const check = (value) => {
      t.true(isDeepStrictEqual(value, rich()))
      t.deepEqual([value.self === value, value.line.count, value.url.pathname], [true, 1, '/a'])
      spoil(value)
    }
    spoil(loaded)
    coalesced.flat().forEach(check)
    for (let i = 0; i < 3; i++) check(await ask('get', 'k'))
  })

  test(`${name}: no reader and no save sees the changes of the writer or of a save (C9)`, async (t) => {
    const saved = []
    const save = (_key, value) => {
      saved.push(value.line.count)
      spoil(value)
    }
    const { ask } = await stage(setup, { save, writes: new WriteBehind({ delayMs: 60_000 }) })
    const value = rich()
    await ask('set', { key: 'k', value })
    spoil(value)
    spoil(await ask('get', 'k'))
    await ask('flush')
    t.true(isDeepStrictEqual([await ask('get', 'k'), saved], [rich(), [1]]))
  })

  test(`${name}: a value that cannot be copied is refused, unless values are shared (C9)`, async (t) => {
    const value = { counter: new Counter() }
    const copying = await stage(setup, { load: () => value, save: () => t.fail() })
    const refusal = { message: /Counter with hidden state.*shareValues/ }
    await t.throwsAsync(copying.ask('get', 'k'), refusal)
    await t.throwsAsync(copying.ask('set', { key: 'k', value }), refusal)
    const sharing = await stage(setup, { load: () => value, shareValues: true })
    t.is(await sharing.ask('get', 'k'), value)
  })

  test(`${name}: a number names the same row or tag as its string (C11)`, async (t) => {
    let loads = 0
    const loadMany = () => {
      const row = new Loaded(++loads, { tags: [7] })
      return new Map([1, 2n, '3'].map((id) => [id, row]))
    }
    const { ask } = await stage(setup, { loadMany })
    for (const [i, tag] of [7, '7', 7n].entries()) {
      for (let round = 0; round < 2; round++) t.deepEqual(await ask('getMany', ['1', '2', '3']), Array(3).fill(i + 1))
      await ask('invalidate', [tag])
    }
    for (const [given, invalidated] of [
      [8, '8'],
      ['8', 8n],
    ]) {
      await ask('set', { key: 'page', value: 'old', tags: [given] })
      await ask('invalidate', [invalidated])
      t.is(await ask('get', 'page'), undefined)
    }
  })

  test(`${name}: a numeric key, and an id that is an object, are refused (C11)`, async (t) => {
    const { ask } = await stage(setup, { loadMany: () => new Map([[{ id: 1 }, 'row']]) })
    for (const [message, payload] of [
      ['get', 1],
      ['getMany', [1]],
      ['delete', 1],
      ['set', { key: 1, value: 1 }],
      ['set', { key: '1', value: 1, tags: [{ id: 1 }] }],
      ['invalidate', [{ id: 1 }]],
      ['get', '1'],
    ])
      await t.throwsAsync(ask(message, payload), { message: /string/ })
  })
}

test('an instance whose copy would throw or reach the original is refused (C9)', async (t) => {
  class Order {
    lines = [1]
    #sum() {
      return this.lines.length
    }
    total() {
      return this.#sum()
    }
  }
  class Cart {
    items = []
    add = (item) => this.items.push(item)
  }
  const observed = Object.defineProperty(new Line(), 'size', { get: () => 1 })
  const { ask } = await stage((system) => system.spawn(cache(new MemoryStore())), {})
  for (const value of [new Order(), new Cart(), observed])
    await t.throwsAsync(ask('set', { key: 'k', value }), { message: /hidden state.*shareValues/ })

  // Decimal libraries give each instance its constructor.
  const decimal = Object.assign(new Line(), { constructor: Line })
  await ask('set', { key: 'k', value: decimal })
  t.deepEqual(await ask('get', 'k'), decimal)
})

test('the error for a wrong key advises String, and that for tags names the wrong one (C11)', async (t) => {
  const { ask } = await stage(setups.memory, {})
  await t.throwsAsync(ask('get', 7), { message: /String\(key\)/ })
  const tags = ['a', DAY]
  await t.throwsAsync(ask('invalidate', tags), { message: /PlainDate/ })
  await t.throwsAsync(ask('set', { key: 'k', value: 1, tags }), { message: /PlainDate/ })
})
