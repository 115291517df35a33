// The section "Rows" of docs/entities.md.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { hash32, SeededRandom } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { query } from '../../index.ts'
import { lmdbRows } from '../../rows/files/lmdb.ts'
import { hashOf } from '../../rows/partition.ts'
import { EntityCluster } from '../../testing/entity-cluster.ts'
import { placed, storedBound } from '../format/placed-keys.ts'
import { byEntity, collectionRows, encodedRowKey, generationOf, partsOfRow } from '../format/row-keys.ts'
import { EntityRow } from '../row/entity-row.ts'

const room = (ctx) => {
  const lines = ctx.rows('lines')
  return {
    append: lines.append,
    fill: ([count, bytes = 0]) => Array.from({ length: count }, (_, i) => lines.append(`${i}`.padEnd(bytes))).at(-1),
    get: query(lines.get),
    keys: query(async (range) => (await lines.list(range)).map(({ key }) => key)),
    forget: ctx.forget,
  }
}

/** Functions cannot be sent, so a message has the index of one. */
const works = []
const sent = (work) => works.push(work) - 1
const puppet = (ctx) => {
  const run = (index) => works[index](ctx.rows('a'), ctx)
  return { run, peek: query(run) }
}

/** Records the operations that a node sends to the storage of a type. */
function spy(cluster) {
  const { shards } = cluster.regionOf().type
  const seen = { listed: 0, writes: [] }
  const [list, write] = [shards.list.bind(shards), shards.write.bind(shards)]
  shards.list = async (...all) => {
    const page = await list(...all)
    seen.listed += page.rows.length
    return page
  }
  shards.write = (shard, fence, batches) => {
    seen.writes.push(batches.flat())
    return write(shard, fence, batches)
  }
  return seen
}

test('a replica of preview 2 gives each row of a collection the position of its entity', async (t) => {
  const text = fc.array(fc.integer({ min: 0, max: 0xffff })).map((units) => String.fromCharCode(...units))
  await fc.assert(
    fc.property(text, text, fc.oneof(text, fc.maxSafeNat()), (entity, collection, key) => {
      const generation = generationOf(hash32(entity), 1)
      const row = placed(collectionRows(entity, generation, collection) + encodedRowKey(key), entity)
      t.deepEqual([hashOf(row.slice(1)), byEntity.positionOf(row)], [hashOf(entity), hashOf(entity)])
      t.deepEqual(partsOfRow(row), { generation, collection, key })
    }),
    { numRuns: 300 },
  )
})

test('collections survive a write of preview 2, and end with its forget', async (t) => {
  const cluster = await EntityCluster.start({ room })
  await cluster.ask('x', 'fill', [3])
  const codec = new DataCodec()
  const { row } = cluster.regionOf().residents.runnerOf('x').activation
  const saved = codec.decode(row.takeChanges([], 0, 0, true).value).slice(0, 7)
  const load = (fields) => new EntityRow(row.type, 'x', { value: codec.encode(fields), revision: 1 })
  const { generation, lastNumbers, hasGarbage } = load(saved).collections
  t.deepEqual([generation, [...lastNumbers], hasGarbage], [row.collections.generation, [['lines', 3]], false])
  t.deepEqual([saved[3].map(([, atMs]) => atMs), load(saved).alarms], [[Number.MAX_SAFE_INTEGER], []])
  t.false(load(saved.with(3, [])).exists)
})

for (const idleMs of [1, 3_600_000])
  slowTest(
    `reads of rows agree with a sorted map, within a turn and before its save, with an idleMs of ${idleMs}`,
    async (t) => {
      const cluster = await EntityCluster.start({ puppet }, { idleMs })
      const random = new SeededRandom(idleMs)
      const pick = (values) => values[random.below(values.length)]
      const KEYS = [0, 1, 2, 20_000, '', '\0', '\0\0', '\x01', 'a', 'a\0', 'a\0b', 'ab', 'b', '\ud800', '\uffff']
      const model = new Map()
      const step = async (rows) => {
        const [key, value] = [pick(KEYS), { n: random.below(1_000) }]
        if (random.below(3) === 0) {
          model.delete(key)
          rows.delete(key)
        } else {
          model.set(key, { ...value })
          rows.put(key, value)
          value.n = -1
        }
        const bounds = pick([{}, { prefix: pick(['a', 'a\0', '\uffff']) }, { start: pick(KEYS), end: pick(KEYS) }])
        const range = { ...bounds, reverse: pick([true, false]), limit: pick([undefined, 0, 1, 3]) }
        const inRange = KEYS.slice(KEYS.indexOf(range.start ?? 0), 'end' in range ? KEYS.indexOf(range.end) : undefined)
          .filter((one) => model.has(one) && (!range.prefix || one.startsWith?.(range.prefix)))
          .map((one) => ({ key: one, value: model.get(one) }))
        t.deepEqual(await rows.list(range), (range.reverse ? inRange.reverse() : inRange).slice(0, range.limit))
        const other = pick(KEYS)
        t.deepEqual(await rows.get(other), model.get(other))
      }
      for (let round = 0; round < 15; round++) {
        const turns = [1, 2, 3].map(() =>
          cluster.send(
            'x',
            'run',
            sent((rows) => step(rows).then(() => step(rows))),
          ),
        )
        t.deepEqual(await cluster.during(Promise.all(turns)), [undefined, undefined, undefined])
        await cluster.world.advance(20)
      }
    },
  )

test('append never reuses a number, and collections and entities share no rows', async (t) => {
  const cluster = await EntityCluster.start({ puppet })
  const run = (work, key = 'x') => cluster.ask(key, 'run', sent(work))
  t.deepEqual(await run((rows) => [rows.append('a'), rows.put(7, 'b'), rows.append('c')]), [1, undefined, 8])
  await run((rows) => rows.delete(8))
  await cluster.restart()
  t.deepEqual(await run((rows, ctx) => [rows.append('d'), ctx.rows('aa').append('e')]), [9, 1])
  t.is(await run((rows) => rows.append('f'), 'xx'), 1)
  t.deepEqual(await run(async (rows) => (await rows.list({ start: -5 })).map(({ value }) => value)), ['a', 'b', 'd'])
})

slowTest('a turn that throws or exceeds a limit saves none of its rows (E2, E9)', async (t) => {
  const cluster = await EntityCluster.start({ puppet })
  const failure = async (work) => {
    const error = await cluster.ask(
      'x',
      'run',
      sent((rows, ctx) => rows.append('lost') && work(rows, ctx)),
    )
    return error.cause.message
  }
  t.regex(await failure(() => JSON.parse('')), /JSON/)
  t.regex(await failure((rows) => rows.put('k', new Uint8Array(15 * 2 ** 20))), /a row in "a" of .*x .*at most 15 MiB/)
  t.regex(await failure((rows) => [1, 2, 3, 4, 5].map(() => rows.append(new Uint8Array(14e6)))), /at most 62 MiB/)
  t.regex(await failure((rows) => Array.from({ length: 50_000 }, () => rows.append(0))), /at most 50,000/)
  t.regex(await failure((rows) => rows.put('k', () => {})), /a row in "a" of .*x cannot be encoded/)
  for (const key of [-1, 0.5, null, 'k'.repeat(1_025), '\0'.repeat(700)])
    t.regex(await failure((rows) => rows.get(key)), /a key in "a"/)
  t.regex(await failure((rows) => rows.list({ before: 1 })), /"before"/)
  t.regex(await failure((_, ctx) => ctx.rows('')), /1 to 64 characters/)
  t.deepEqual(
    await cluster.ask(
      'x',
      'run',
      sent((rows) => rows.list()),
    ),
    [],
  )
  t.is(await cluster.rows(), 0)
})

slowTest('LMDB accepts the longest keys, and bounds of any length', async (t) => {
  const path = mkdtempSync(join(tmpdir(), 'troupe-rows-'))
  t.teardown(() => rmSync(path, { recursive: true }))
  const store = await lmdbRows({ path })
  const tables = store.tables('replica')
  t.teardown(() => store.drop('replica'))
  const entity = '茶'.repeat(512)
  const rowOf = (length) => collectionRows(entity, generationOf(1, 1), 'a') + encodedRowKey('茶'.repeat(length))
  t.throws(() => placed(rowOf(133), entity), { message: /at most 1,900 bytes/ })
  const [longest, bound] = [placed(rowOf(132), entity), storedBound(rowOf(1_000))]
  tables.change(() => tables.rows.set(longest, { value: Uint8Array.of(1), revision: 1 }))
  t.true(await tables.checkpoint(new Uint8Array(0), false))
  t.deepEqual([[...tables.rows.reversed(bound)][0][0], [...tables.rows.entries(bound)]], [longest, []])
})

slowTest('a list without a limit spans pages in both directions, and fails above 15 MiB [release]', async (t) => {
  const cluster = await EntityCluster.start({ room })
  await cluster.ask('x', 'fill', [2_100])
  const all = Array.from({ length: 2_100 }, (_, i) => i + 1)
  t.is(String(await cluster.ask('x', 'keys', {})), String(all))
  t.is(String(await cluster.ask('x', 'keys', { reverse: true })), String(all.reverse()))
  for (let i = 0; i < 8; i++) await cluster.ask('y', 'fill', [2, 1e6])
  t.deepEqual(await cluster.ask('y', 'keys', { limit: 3 }), [1, 2, 3])
  t.regex((await cluster.ask('y', 'keys', {})).message, /exceeds 15 MiB; read the rows in pages/)
})

test('a list ends before maxBytes, but has at least one row', async (t) => {
  const cluster = await EntityCluster.start({ room })
  await cluster.ask('x', 'fill', [5, 10_000])

  t.deepEqual(await cluster.ask('x', 'keys', { maxBytes: 25_000 }), [1, 2])
  t.deepEqual(await cluster.ask('x', 'keys', { maxBytes: 1, reverse: true }), [5])
})

slowTest('an append and a page touch as much storage beside many rows as beside few', async (t) => {
  const cluster = await EntityCluster.start({ room }, { idleMs: 1 })
  const costs = []
  for (const [key, count] of Object.entries({ x: 300, y: 3_000 })) {
    await cluster.ask(key, 'fill', [count, 100])
    await cluster.world.advance(100)
    const seen = spy(cluster)
    await cluster.ask(key, 'append', 'line')
    for (const reverse of [true, false]) await cluster.ask(key, 'keys', { reverse, limit: 50 })
    costs.push([seen.listed, seen.writes.flat().map(({ value }) => value.length < 200)])
  }
  t.deepEqual(costs, [
    [100, [true, true]],
    [100, [true, true]],
  ])
})

slowTest('forget hides all rows at once, and frees them in bounded writes, also across a crash', async (t) => {
  const cluster = await EntityCluster.start({ room })
  await cluster.ask('x', 'fill', [4_500])
  const seen = spy(cluster)
  await cluster.ask('x', 'forget')
  t.deepEqual([await cluster.ask('x', 'keys', {}), await cluster.ask('x', 'get', 4_500)], [[], undefined])
  t.is(await cluster.ask('x', 'append', 'new'), 1)
  await cluster.world.advance(30)
  t.true((await cluster.rows()) > 1_000 && seen.writes.some(({ length }) => length === 1_000))
  t.true(seen.writes.every(({ length }) => length <= 1_003))
  await cluster.restart()
  await cluster.world.advance(3_000)
  t.is(await cluster.rows(), 2, 'the entity and its new row')
  t.is(await cluster.ask('x', 'get', 1), 'new')
  await cluster.ask('x', 'forget')
  await cluster.world.advance(200_000)
  t.is(await cluster.rows(), 0)
})

slowTest('rows stay with their entity through splits and merges, and one large entity blocks no split', async (t) => {
  const cluster = await EntityCluster.start({ room }, { maxShardBytes: 20_000 })
  const shards = () => cluster.regionOf().claims.claimed.size
  await cluster.ask('x', 'fill', [200, 1_000])
  await cluster.world.advance(3_000)
  const keys = Array.from({ length: 30 }, (_, i) => `${i}`)
  for (const key of keys) await cluster.ask(key, 'fill', [10, 300])
  await cluster.world.advance(30_000)
  const most = shards()
  t.true(most >= 5, `${most} shards`)
  for (const key of keys) t.is((await cluster.ask(key, 'keys', {})).length, 10)
  for (const key of keys.slice(1)) await cluster.ask(key, 'forget')
  await cluster.world.advance(120_000)
  t.true(shards() < most)
  t.deepEqual([(await cluster.ask('x', 'keys', {})).length, (await cluster.ask('0', 'keys', {})).length], [200, 10])
})

test('a follower sees a change of rows, and a watcher the end of an entity that has only rows (E11)', async (t) => {
  const ends = []
  const watcher = (ctx) => ({
    watch: () => ctx.watch(ctx.entity({ id: 'room' }, 'x'), 'gone'),
    gone: ({ reason }) => ends.push(reason),
  })
  const cluster = await EntityCluster.start({ room, watcher })
  const views = []
  await cluster.ask('x', 'append', 'a')
  await cluster.ask('watcher/w', 'watch')
  cluster
    .ref('x')
    .follow('keys', {})
    .subscribe((keys) => views.push(keys))
  for (const message of ['append', 'forget']) {
    await cluster.world.advance(100)
    t.deepEqual(ends, [])
    await cluster.ask('x', message)
  }
  await cluster.world.advance(100)
  t.deepEqual([views, ends], [[[1], [1, 2], []], ['stopped']])
})

test('a query saves nothing, also for a follower', async (t) => {
  const cluster = await EntityCluster.start({
    cell: (ctx) => {
      const state = ctx.state({ n: 7 })
      return { plain: () => state.n, peek: query(() => state.n), slow: query(async () => state.n) }
    },
  })
  await cluster.ask('x', 'plain')
  const seen = spy(cluster)
  const followed = cluster.ref('x').follow('peek')[Symbol.asyncIterator]().next()
  t.deepEqual([await cluster.ask('x', 'peek'), await cluster.ask('x', 'slow')], [7, 7])
  t.deepEqual([(await cluster.during(followed)).value, seen.writes], [7, []])
})

test('an effect fails the turn of a query (E8)', async (t) => {
  const cluster = await EntityCluster.start({ puppet })
  const effects = [
    (rows) => rows.append(1),
    (_, ctx) => ctx.alarm('run', { afterMs: 1 }),
    (_, ctx) => ctx.tell(ctx.entity({ id: 'puppet' }, 'y'), 'run'),
    async (_, ctx) => ctx.forget(await ctx.sleep(1)),
  ]
  for (const effect of effects)
    t.regex((await cluster.ask('x', 'peek', sent(effect))).message, /query of .*x.*read-only/)
  t.is(await cluster.rows(), 0)
})
