// The section "List entities" of docs/entities.md.
import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { entity } from '../../index.ts'
import { hashOf } from '../../rows/partition.ts'
import { EntityCluster, FRONT } from '../../testing/entity-cluster.ts'
import { byEntity, indexRow, keyOf } from '../format/row-keys.ts'
import { sortedTerm } from '../format/sorted-terms.ts'
import { termOf } from '../row/indexes.ts'

const run = (ctx) => {
  const state = ctx.state({ status: null })
  return {
    set: (status) => (state.status = status),
    get: () => state.status,
    forget: ctx.forget,
  }
}
const INDEXED = { actor: { index: { status: (state) => state.status } } }

async function listOf(cluster, options, type) {
  const all = async () => {
    const listed = []
    for await (const one of cluster.entitiesOf(type).list(options)) listed.push(one)
    return listed
  }
  return cluster.during(all())
}

const keysOf = async (...all) => (await listOf(...all)).map(({ key }) => key)

slowTest('list yields saved entities in the order of their keys, from any node, and starts none', async (t) => {
  const log = (ctx) => ({ add: () => ctx.rows('lines').append(1) })
  let starts = 0
  const counted = (ctx) => ++starts && run(ctx)
  const cluster = await EntityCluster.start({ run: counted, log }, { nodes: ['a', 'b'], shards: 3, idleMs: 1 })
  for (const key of ['b', 'a2', 'a1', '', 'gone']) await cluster.ask(key, 'set', key)
  await cluster.ask('gone', 'forget')
  await cluster.ask('only read', 'get')
  await cluster.ask('log/x', 'add')
  await cluster.world.advance(100)
  const before = starts
  t.deepEqual(await keysOf(cluster), ['', 'a1', 'a2', 'b'])
  t.deepEqual(await keysOf(cluster, 'a'), ['a1', 'a2'])
  t.deepEqual(await keysOf(cluster, { start: 'a2', end: 'b' }), ['a2'])
  for (const reverse of [false, true]) t.deepEqual(await keysOf(cluster, { start: 'b', end: 'a', reverse }), [])
  t.is((await keysOf(cluster, { prefix: undefined, end: undefined, where: undefined, limit: undefined })).length, 4)
  t.deepEqual(await listOf(cluster, { prefix: 'a', reverse: true, limit: 1 }), [
    { key: 'a2', state: { status: 'a2' }, stateVersion: 1 },
  ])
  t.deepEqual(await listOf(cluster, {}, 'log'), [{ key: 'x', state: undefined, stateVersion: 1 }])
  t.is(starts, before)

  for (const node of ['a', 'b']) cluster.world.crash(node)
  await t.throwsAsync(listOf(cluster, { timeoutMs: 500 }), { code: 'KEYSPACE_UNAVAILABLE' })
  await t.throwsAsync(listOf(cluster, { signal: AbortSignal.abort(new Error('enough')) }), { message: 'enough' })
  const stopped = t.throwsAsync(cluster.entitiesOf('run', FRONT).list().next(), { name: 'SystemStoppedError' })
  await cluster.during(Promise.all([cluster.system.stop(), stopped]))
})

slowTest('an index changes with the turn, and leaves no row behind', async (t) => {
  const cluster = await EntityCluster.start({ run }, { shards: 2, idleMs: 1, ...INDEXED })
  const where = (status, more) => keysOf(cluster, { where: { status }, ...more })
  for (const [key, status] of Object.entries({ 'a\0': 'on', a: 'on', b: 'on', c: 1, d: '1', e: false, f: 'once' }))
    await cluster.ask(key, 'set', status)
  t.deepEqual(
    [await where('on'), await where(1), await where('1'), await where(false)],
    [['a', 'a\0', 'b'], ['c'], ['d'], ['e']],
  )
  t.deepEqual(await where('on', { prefix: 'a', reverse: true }), ['a\0', 'a'])
  await cluster.ask('a', 'set', 1)
  await cluster.ask('b', 'set', null)
  await cluster.ask('c', 'forget')
  t.deepEqual([await where('on'), await where(1)], [['a\0'], ['a']])
  for (const key of await keysOf(cluster)) await cluster.ask(key, 'forget')
  await cluster.world.advance(200_000)
  t.is(await cluster.rows(), 0)
})

slowTest('a listing has each entity once, in several pages and while shards split', async (t) => {
  const cluster = await EntityCluster.start({ run }, { maxShardBytes: 15_000, ...INDEXED })
  const keys = Array.from({ length: 250 }, (_, i) => `${1_000 + i}`)
  await cluster.during(Promise.all(keys.map((key) => cluster.send(key, 'set', 'on'))))
  const layouts = new Set()
  for (let round = 0; layouts.size < 3 && round < 40; round++) {
    layouts.add(cluster.regionOf().type.router.layout.ranges.length)
    t.is(String(await keysOf(cluster, { where: { status: 'on' } })), String(keys))
    t.is(String(await keysOf(cluster, { reverse: true })), String(keys.toReversed()))
    await cluster.world.advance(330)
  }
  t.is(layouts.size, 3)
})

test('an entity still runs if a new index rejects its saved state, and a turn can correct the value (E8)', async (t) => {
  const index = {}
  const cluster = await EntityCluster.start({ run }, { actor: { index } })
  const long = 'x'.repeat(257)
  await cluster.ask('a', 'set', long)
  Object.assign(index, INDEXED.actor.index)
  await cluster.restart()
  t.is(await cluster.ask('a', 'get'), long)
  t.regex(cluster.log.join(), /\/run\/a cannot be indexed.*at most 256 characters/)
  await cluster.ask('a', 'set', 'on')
  t.deepEqual(await keysOf(cluster, { where: { status: 'on' } }), ['a'])
})

test('a value that no index can hold fails its turn, and a wrong listing is refused (E9)', async (t) => {
  const cluster = await EntityCluster.start({ run }, INDEXED)
  await cluster.ask('a', 'set', 'on')
  for (const value of [{}, Number.NaN, 'x'.repeat(257)])
    t.regex((await cluster.ask('a', 'set', value)).message, /index of .*\/a.*at most 256 characters/)
  t.regex((await cluster.ask('茶'.repeat(512), 'set', '茶'.repeat(200))).message, /at most 1,900 bytes/)
  t.deepEqual(await keysOf(cluster, { where: { status: 'on' } }), ['a'])
  for (const where of [{}, { state: 'on' }, { status: 'on', other: 1 }])
    await t.throwsAsync(listOf(cluster, { where }), { message: /one index \(status\)/ })
  await t.throwsAsync(listOf(cluster, { status: 'on' }), { name: 'UnknownOptionError' })
  t.throws(() => entity(protocol('run'), run, { index: { status: 'status' } }), { name: 'InvalidOptionError' })
})

test('a replica of preview 2 gives a row of an index the position of its entity', (t) => {
  for (const key of ['', 'ada', 'a\0', '\uffff'.repeat(512)]) {
    for (const term of [termOf('test', 'status', 'on'), sortedTerm('status', ['on\0', -1])]) {
      const row = indexRow(term, key)
      t.deepEqual([hashOf(row.slice(1)), byEntity.positionOf(row)], [hashOf(key), hashOf(key)])
    }
  }
})

const SORTED = { actor: { index: { status: { sortBy: (state) => state.status }, plain: () => 'all' } } }
const pageOf = (cluster, options) => cluster.during(cluster.entitiesOf().page(options))
const countOf = (cluster, options) => cluster.during(cluster.entitiesOf().count(options))

async function setAll(cluster, values) {
  await cluster.during(Promise.all(Object.entries(values).map(([key, value]) => cluster.send(key, 'set', value))))
}

/** The keys of each page. */
async function pagesOf(cluster, options) {
  const pages = []
  let cursor = null
  do {
    const page = await pageOf(cluster, { ...options, cursor })
    pages.push(page.items.map(({ key }) => key))
    cursor = page.cursor
  } while (cursor !== null)
  return pages
}

test('the rows of a sorted index compare like their values, and then like their keys', async (t) => {
  const text = fc
    .array(fc.constantFrom('\0', '\x01', 'a', '\ud800', '\uffff'), { maxLength: 3 })
    .map((all) => all.join(''))
  const value = fc.oneof(
    fc.boolean(),
    fc.double({ noNaN: true, noDefaultInfinity: true }),
    fc.integer({ min: -2, max: 2 }),
    text,
  )
  const entry = fc.tuple(fc.array(value, { minLength: 1, maxLength: 3 }), text)
  const compare = (a, b) => Number(a > b) - Number(a < b)
  const compareArrays = ([a, ...restA], [b, ...restB]) => {
    if (a === undefined || b === undefined) return compare(a !== undefined, b !== undefined)
    return compare(typeof a, typeof b) || compare(a, b) || compareArrays(restA, restB)
  }
  const rowOf = ([values, key]) => indexRow(sortedTerm('name', values), key)
  const holds = (a, b) =>
    keyOf(rowOf(a)) === a[1] && compare(rowOf(a), rowOf(b)) === (compareArrays(a[0], b[0]) || compare(a[1], b[1]))
  const zeros = [
    [[0], 'a'],
    [[-0], 'a'],
  ]
  await t.notThrowsAsync(fc.assert(fc.property(entry, entry, holds), { numRuns: 1_000, examples: [zeros] }))
})

slowTest('a sorted index lists and counts ranges in the order of its values', async (t) => {
  const cluster = await EntityCluster.start({ run }, { shards: 3, ...SORTED })
  await setAll(cluster, { a: 10, b: 9, c: -0.5, d: 10, e: 'ab', f: 'b', g: 'a', h: true, omitted: null })
  await setAll(cluster, { i: ['open', 2], j: ['open', 1], k: ['paid', 0], l: ['opened', 5], partial: ['open', null] })
  const cases = [
    [{}, 'hcbadgefjilk'],
    [10, 'ad'],
    [{ gt: 9 }, 'ad'],
    [{ gte: 9, lt: undefined }, 'bad'],
    [{ lt: 10 }, 'cb'],
    [{ gt: -1, lte: 10 }, 'cbad'],
    [{ gt: 10, lt: 9 }, ''],
    [{ prefix: 'a' }, 'ge'],
    [{ prefix: 'open' }, 'jil'],
    [['open'], 'ji'],
    [['open', { gt: 1 }], 'i'],
    [['open', 1], 'j'],
  ]
  for (const [status, expected] of cases) {
    const where = { status }
    t.deepEqual(await keysOf(cluster, { where }), [...expected], JSON.stringify(status))
    t.deepEqual(await keysOf(cluster, { where, reverse: true }), [...expected].reverse())
    t.is(await countOf(cluster, { where }), expected.length)
  }
  t.deepEqual([await countOf(cluster), await countOf(cluster, { where: { plain: 'all' }, prefix: 'p' })], [13, 1])
  for (const limit of [0, 2]) t.is(await countOf(cluster, { where: { status: {} }, limit }), limit)

  await cluster.ask('a', 'set', 0)
  t.deepEqual(await keysOf(cluster, { where: { status: { gte: 0 } } }), ['a', 'b', 'd'])
  for (const key of await keysOf(cluster)) await cluster.ask(key, 'forget')
  await cluster.world.advance(200_000)
  t.is(await cluster.rows(), 0)
})

test('a cursor continues a listing in either direction, also after its entity is deleted', async (t) => {
  const cluster = await EntityCluster.start({ run }, { shards: 2, ...SORTED })
  await setAll(cluster, { a: 2, b: 1, c: 1, d: 1 })
  const where = { status: {} }
  const joined = async (options) => (await pagesOf(cluster, { limit: 2, ...options })).map((keys) => keys.join(''))
  t.deepEqual(await joined({ where }), ['bc', 'da'])
  t.deepEqual(await joined({ where, reverse: true, limit: 3 }), ['adc', 'b'])
  t.deepEqual(await joined({ where: { plain: 'all' }, start: 'b' }), ['bc', 'd'])
  t.deepEqual(await joined({ reverse: true }), ['dc', 'ba'])
  t.deepEqual(await joined({ where: { status: 3 } }), [''])

  const { cursor } = await pageOf(cluster, { where, limit: 1, cursor: '' })
  t.is(encodeURIComponent(cursor), cursor)
  await cluster.ask('b', 'forget')
  t.deepEqual((await pageOf(cluster, { where, limit: 1, cursor })).items, [
    { key: 'c', state: { status: 1 }, stateVersion: 1 },
  ])
  // The cursor is before this range, and must not widen it.
  t.is((await pageOf(cluster, { where: { status: { gt: 1 } }, cursor })).items.length, 1)
  for (const wrong of [
    { where: { status: 2 }, cursor },
    { cursor },
    { where, cursor: 'ä' },
    { where, cursor: 'abcde' },
  ])
    await t.throwsAsync(pageOf(cluster, wrong), { code: 'INVALID_OPTION', message: /cursor of a page/ })
})

test('a page reads about as many rows as it has, and a count reads no state', async (t) => {
  const cluster = await EntityCluster.start({ run }, { shards: 2, ...SORTED })
  await setAll(cluster, Object.fromEntries(Array.from({ length: 300 }, (_, i) => [i, i])))
  const { shards } = cluster.regionOf().type
  const read = { get: 0, list: 0 }
  for (const method of ['get', 'list']) {
    const original = shards[method].bind(shards)
    shards[method] = async (...all) => {
      const result = await original(...all)
      read[method] += result.rows.length
      return result
    }
  }
  const { items } = await pageOf(cluster, { where: { status: { lt: 200 } }, reverse: true, limit: 5 })
  t.is(String(items.map(({ key }) => key)), '199,198,197,196,195')
  t.deepEqual(read, { get: 6, list: 12 })
  t.is(await countOf(cluster, { where: { status: { gte: 50 } } }), 250)
  t.is(read.get, 6)
})

test('a wrong range is refused with the remedy, and a wrong sorted value fails its turn (E9)', async (t) => {
  const cluster = await EntityCluster.start({ run }, SORTED)
  const refused = [
    [{ where: { plain: { gt: 'a' } } }, /declare the index as plain: \{ sortBy/],
    [{ where: { status: { min: 1 } } }, /gt, gte, lt, lte, prefix/],
    [{ where: { status: { gt: 1, lt: '5' } } }, /one type/],
    [{ where: { status: { prefix: 1 } } }, /a prefix is a string/],
    [{ where: { status: { gt: Number.NaN } } }, /finite number/],
    [{ where: { status: new Date(0) } }, /finite number/],
    [{ where: { status: undefined } }, /finite number/],
    [{ where: { status: [{ gt: 1 }, 2] } }, /only the last element/],
    [{ where: { status: 1 }, prefix: 'a' }, /put the range into "where"/],
    [{ limit: 0 }, /limit/],
  ]
  for (const [options, message] of refused)
    await t.throwsAsync(pageOf(cluster, options), { code: 'INVALID_OPTION', message })
  for (const value of [[], Array(9).fill(1), ['x'.repeat(200), 'x'.repeat(57)], [[1]], 1n])
    t.regex((await cluster.ask('a', 'set', value)).message, /index of .*\/a.*at most 256 characters/)
  t.regex((await cluster.ask('茶'.repeat(512), 'set', '茶'.repeat(200))).message, /1,900 bytes/)
  t.is(await countOf(cluster), 0)
  for (const status of [{ sortBy: 'status' }, { sortBy: () => 1, reverse: true }, null])
    t.throws(() => entity(protocol('run'), run, { index: { status } }), { message: /sortBy: function/ })
})
