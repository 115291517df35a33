import { isDeepStrictEqual } from 'node:util'
import { DataCodec } from '@troupe/core/internal/network'
import test from 'ava'
import * as fc from 'fast-check'
import { query } from '../../index.ts'
import { EntityCluster } from '../../testing/entity-cluster.ts'
import { EntityCodec } from './codec.ts'
import { survey } from './storable.ts'
import { decodeValue, encodeValue, treeOf } from './stored-values.ts'

/** It decodes as 0.5.0 does. */
const plain = new DataCodec()
const codec = new EntityCodec({ storedCodec: plain, decode: (bytes) => plain.decode(bytes) })
const encode = (value) => encodeValue({ codec, wrapsValues: false }, value).slice()

/** A text that differs unless two values have the same content and the same shared objects. */
function shapeOf(value, numbers = new Map()) {
  if (typeof value !== 'object' || value === null) return `${typeof value} ${Object.is(value, -0) ? '-0' : value}`
  if (numbers.has(value)) return `#${numbers.get(value)}`
  numbers.set(value, numbers.size)
  const entries = value instanceof Map || value instanceof Set ? [...value.entries()] : Object.entries(value)
  const items = entries.map((entry) => entry.map((part) => shapeOf(part, numbers)).join(': '))
  return `${value.constructor?.name} ${value.length ?? value.getTime?.()} {${items.join()}}`
}

const MAKERS = [() => ({}), () => [], () => new Map(), () => new Set(), () => Object.create(null), () => new Date(5)]
const PRIMITIVES = [-0, 0, undefined, null, 2n ** 70n, 'text', Number.NaN]

test('a stored value keeps its shared objects, cycles, holes and prototypes (E10)', async (t) => {
  const edges = fc.array(fc.tuple(fc.nat(), fc.nat(), fc.nat()), { maxLength: 25 })
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...MAKERS), { maxLength: 8 }), edges, (makers, links) => {
      const objects = [{}, ...makers.map((make) => make()), Buffer.from('ab')]
      const values = [...objects, ...objects, ...PRIMITIVES]
      objects[0].first = objects[1]
      for (const [from, to, key] of links) {
        const [container, value] = [objects[from % objects.length], values[to % values.length]]
        if (container instanceof Map) container.set(values[key % values.length], value)
        else if (container instanceof Set) container.add(value)
        else if (Array.isArray(container)) container[key % 4] = value
        else if (!(container instanceof Date || Buffer.isBuffer(container))) container[['b', 'a', '1'][key % 3]] = value
      }
      const bytes = encode(objects[0])
      const loaded = decodeValue(codec, bytes)
      return shapeOf(loaded) === shapeOf(objects[0]) && isDeepStrictEqual(encode(loaded), bytes)
    }),
    { numRuns: 300 },
  )
  t.pass()
})

test('0.5.0 reads a shared object as two copies, and refuses a cycle instead of saving a part of it', (t) => {
  const line = { count: 1 }
  const many = Object.fromEntries(Array.from({ length: 300 }, (_, i) => [`k${i}`, line]))
  // A lone surrogate needs the other decoder, and a marked item beside a big integer the other encoder.
  for (const value of [{ lines: [line], last: line }, many, { '\ud800': line, line, big: 1n, bytes: Buffer.of(1) }]) {
    t.deepEqual(plain.decode(encode(value)), value)
    t.deepEqual(Object.keys(plain.decode(encode(value))), Object.keys(value))
  }
  const root = { name: 'root', children: [] }
  root.children.push({ parent: root })
  t.throws(() => plain.decode(encode(root)), { code: 'MALFORMED_FRAME' })
  t.deepEqual(plain.decode(treeOf(encode(root))), { name: 'root', children: [{ parent: {} }] })
  t.deepEqual(encode({ line }), plain.encode({ line }))
})

test('a survey that knows the objects of a large state notices a new repeat', (t) => {
  const state = { items: [{}, {}, {}] }
  const { objects } = survey(state)
  t.true(survey(state, objects).isTree)
  state.items[2] = state.items[0]
  t.false(survey(state, objects).isTree)
})

class Money {
  cents = 1
}
const bytes = new Uint8Array(4)
const UNSTORABLE = {
  'an instance of Money': () => new Money(),
  'an instance of URL': () => new URL('https://example.com'),
  'an instance of Lines': () => new (class Lines extends Array {})(),
  'an instance of TypeError': () => new TypeError('no'),
  'a function': () => () => {},
  'a symbol': () => Symbol(),
  'an object with the getter': () => ({
    get total() {
      return 1
    },
  }),
  'an object whose property': () => Object.defineProperty({}, 'hidden', { value: 1 }),
  'an object with a symbol': () => ({ [Symbol()]: 1 }),
  'an array with named properties': () => 'a'.match(/a/),
  'a Map with named properties': () => Object.assign(new Map(), { total: 1 }),
  'bytes that share': () => [bytes, bytes.subarray(2)],
}

test('a value that would not come back the same fails the turn that stores it, anywhere (E10)', async (t) => {
  const keeper = (ctx) => {
    const { state, add } = ctx.events({ turns: 0, value: null }, () => {})
    const places = {
      state: (value) => (state.value = value),
      event: add,
      row: (value) => ctx.rows('rows').put('key', value),
      alarm: (value) => ctx.alarm('$ring', { afterMs: 1 }, value),
    }
    return {
      store([place, what]) {
        state.turns++
        places[place]({ part: UNSTORABLE[what]() })
      },
      turns: query(() => state.turns),
      $ring: () => {},
    }
  }
  const cluster = await EntityCluster.start({ keeper })
  for (const place of ['state', 'event', 'row', 'alarm'])
    for (const what of Object.keys(UNSTORABLE)) {
      const message = new RegExp(`\\.part(\\[1])? is ${what}`)
      t.regex((await cluster.ask(place + what, 'store', [place, what])).message, message)
      t.is(await cluster.ask(place + what, 'turns'), 0)
    }
})

test('shared objects stay shared over an eviction, a restart and a migration (E10)', async (t) => {
  let version = 1
  const pair = () => {
    const one = {}
    return { a: one, b: one }
  }
  const isShared = ({ a, b }) => a === b
  const tree = (ctx) => {
    const initial = { ...pair(), children: [], ...(version === 2 && { added: 0 }) }
    const { state, add, read } = ctx.events(initial, () => {}, { version, migrate: (saved) => saved })
    const rows = ctx.rows('rows')
    return {
      grow() {
        state.children.push({ parent: state, ref: ctx.entity({ id: 'tree' }, 'other') })
        add(pair())
        rows.put('key', pair())
        ctx.alarm('$ring', { afterMs: 1e9 }, pair())
      },
      check: query(async () => [
        state.children.every(({ parent, ref }) => parent === state && ref.key === 'other'),
        ...[state, (await read())[0].event, await rows.get('key'), ctx.alarms()[0].payload].map(isShared),
      ]),
      $ring: () => {},
    }
  }
  const cluster = await EntityCluster.start({ tree }, { idleMs: 100 })
  await cluster.ask('x', 'grow')
  const migrate = () => {
    version = 2
    return cluster.restart()
  }
  const evict = () => cluster.world.advance(5_000)
  for (const interrupt of [() => {}, evict, () => cluster.restart(), migrate, evict]) {
    await interrupt()
    t.deepEqual(await cluster.ask('x', 'check'), [true, true, true, true, true])
  }
  t.deepEqual(cluster.log, [])
})

test('a query that changes the state fails, and a change from a callback is not blamed on a query', async (t) => {
  let callback = () => 0
  const campaign = (ctx) => {
    const state = ctx.state({ coupons: ['A', 'B'] })
    callback = () => state.coupons.push('C')
    return {
      next: query(() => state.coupons.shift()),
      later: query(async () => (await null) ?? state.coupons.shift()),
      all: query(() => state.coupons.join('')),
    }
  }
  const cluster = await EntityCluster.start({ campaign })
  for (const name of ['next', 'later']) t.regex((await cluster.ask('x', name)).message, /remove query/)
  t.is(await cluster.ask('x', 'all'), 'AB')
  callback()
  t.is(await cluster.ask('x', 'all'), 'ABC')
  await cluster.restart()
  t.is(await cluster.ask('x', 'all'), 'ABC')
})

test('the handler for giving up gets a payload with a cycle', async (t) => {
  const cell = (ctx) => {
    const state = ctx.state({ isCycle: null })
    return {
      start() {
        const payload = {}
        payload.self = payload
        ctx.alarm('$ring', { afterMs: 1, attempts: 1, onGiveUp: '$failed' }, payload)
      },
      $ring: () => Promise.reject(new Error('no')),
      $failed: ({ payload }) => (state.isCycle = payload.self === payload),
      isCycle: query(() => state.isCycle),
    }
  }
  const cluster = await EntityCluster.start({ cell })
  await cluster.ask('x', 'start')
  await cluster.world.advance(3_000)
  t.true(await cluster.ask('x', 'isCycle'))
})
