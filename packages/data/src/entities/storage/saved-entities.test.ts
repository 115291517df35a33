// The section "List entities" of docs/entities.md.
import { protocol } from '@troupe/core'
import test from 'ava'
import { slowTest } from '../../../../../scripts/testing/slow-suite.ts'
import { entity } from '../../index.ts'
import { hashOf } from '../../rows/partition.ts'
import { EntityCluster, FRONT } from '../../testing/entity-cluster.ts'
import { byEntity, indexRow } from '../format/row-keys.ts'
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

test('an index changes with the turn, and leaves no row behind', async (t) => {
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

test('an index that an update adds covers an entity from its next activation', async (t) => {
  const index = {}
  const cluster = await EntityCluster.start({ run }, { actor: { index } })
  for (const key of ['a', 'b']) await cluster.ask(key, 'set', 'on')
  Object.assign(index, INDEXED.actor.index)
  await cluster.restart()
  await cluster.ask('b', 'get')
  t.deepEqual(await keysOf(cluster, { where: { status: 'on' } }), ['b'])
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

test('a replica of bd99a459 gives a row of an index the position of its entity', (t) => {
  for (const key of ['', 'ada', 'a\0', '\uffff'.repeat(512)]) {
    const row = indexRow(termOf('test', 'status', 'on'), key)
    t.deepEqual([hashOf(row.slice(1)), byEntity.positionOf(row)], [hashOf(key), hashOf(key)])
  }
})
