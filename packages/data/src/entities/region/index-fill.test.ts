// [slow]
// The section "New and changed indexes" of docs/entities.md.
import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { entities, entity, memoryEngine, store } from '../../index.ts'
import { EntityCluster } from '../../testing/entity-cluster.ts'
import { indexRow, positionOf } from '../format/row-keys.ts'
import { sortedTerm } from '../format/sorted-terms.ts'
import { IndexFill } from './index-fill.ts'

const BY_TOTAL = { total: { sortBy: (state) => state.total } }

/** A cluster whose program the test changes with `deploy`. `starts` has the key of each activation since the last deploy. */
async function shop(count, options = {}) {
  const index = {}
  const starts = []
  let declare = (ctx) => ctx.state({ total: 0 })
  const order = (ctx) => {
    if (ctx.fence > 0) starts.push(ctx.key)
    const state = declare(ctx)
    return { set: (total) => (state.total = total) }
  }
  const cluster = await EntityCluster.start({ order }, { actor: { index }, ...options })
  await cluster.during(Promise.all(Array.from({ length: count }, (_, i) => cluster.send(`${i}`, 'set', i + 1))))
  const deploy = async (indexes, state = declare) => {
    for (const name of Object.keys(index)) delete index[name]
    Object.assign(index, indexes)
    declare = state
    starts.length = 0
    await cluster.restart(options.nodes)
  }
  const countOf = (where, more) => cluster.during(cluster.entitiesOf().count({ where, ...more }))
  return { cluster, starts, deploy, countOf }
}

test('a new index fills itself without a message, and leaves no entity in memory', async (t) => {
  const { cluster, deploy } = await shop(5, { shards: 2 })
  await deploy({ ...BY_TOTAL, isEven: ({ total }) => total % 2 === 0 })
  await cluster.world.advance(3_000)
  const orders = cluster.entitiesOf()
  const { items } = await cluster.during(orders.page({ where: { total: { gt: 2 } }, reverse: true }))
  t.is(String(items.map(({ key }) => key)), '4,3,2')
  t.is(await cluster.during(orders.count({ where: { isEven: true } })), 2)
  t.is(cluster.regionOf().residents.counts().active, 0)
  t.deepEqual(cluster.log, [])
})

test('a changed index is filled again, and only the entities whose value has changed start', async (t) => {
  const { starts, deploy, countOf } = await shop(4)
  await deploy({ isLarge: ({ total }) => total > 3 })
  t.is(await countOf({ isLarge: true }), 1)
  await deploy({ isLarge: ({ total }) => total > 2 })
  t.is(await countOf({ isLarge: true }), 2)
  t.deepEqual(starts, ['2'])
})

test('a fill applies the defaults and the migration of the new program', async (t) => {
  const { deploy, countOf } = await shop(3)
  await deploy({ region: ({ region }) => region }, (ctx) => ctx.state({ total: 0, region: 'eu' }))
  t.is(await countOf({ region: 'eu' }), 3)
  const migrate = (saved) => ({ ...saved, total: saved.total * 100 })
  const index = { isLarge: ({ total }) => total >= 200 || null }
  await deploy(index, (ctx) => ctx.state({ total: 0, region: 'eu' }, { version: 2, migrate }))
  t.is(await countOf({ isLarge: true }), 2)
})

test('an unchanged index follows a migration, and only the entities whose value has changed start', async (t) => {
  const { starts, deploy, countOf } = await shop(4)
  await deploy(BY_TOTAL)
  t.is(await countOf({ total: { gte: 100 } }), 0)
  const migrate = ({ total }) => {
    if (total === 1) throw new Error('this entity alone fails')
    return { total: total > 2 ? total * 100 : total }
  }
  await deploy(BY_TOTAL, (ctx) => ctx.state({ total: 0 }, { version: 2, migrate }))
  t.is(await countOf({ total: { gte: 100 } }), 2)
  t.deepEqual(starts.toSorted(), ['2', '3'])
})

test('a restart starts no entity for an index that omits it, and reads no entity after a fill', async (t) => {
  const { cluster, starts, deploy, countOf } = await shop(4)
  let calls = 0
  const index = { isLarge: ({ total }) => (++calls && total > 3) || null }
  await deploy(index)
  t.is(await countOf({ isLarge: true }), 1)
  t.deepEqual(starts, ['3'])
  for (let restarts = 0; restarts < 2; restarts++) {
    await cluster.world.advance(3_000)
    calls = 0
    await deploy(index)
    t.is(await countOf({ isLarge: true }), 1)
    t.is(calls, 0)
  }
})

test('an index is filled again after a rollback has removed entities from it', async (t) => {
  const { cluster, deploy, countOf } = await shop(3)
  await deploy(BY_TOTAL)
  t.is(await countOf({ total: {} }), 3)
  await deploy({})
  for (const key of ['0', 'new']) await cluster.ask(key, 'set', 50)
  await deploy(BY_TOTAL)
  t.deepEqual([await countOf({ total: 50 }), await countOf({ total: {} })], [2, 4])
})

test('a listing skips the index rows that a node of preview 3 has left, and a fill deletes them', async (t) => {
  const { cluster, deploy, countOf } = await shop(2)
  await deploy(BY_TOTAL)
  t.is(await countOf({ total: {} }), 2)
  const [{ shard }] = cluster.regionOf().claims.claimed.values()
  const orphans = ['0', 'gone'].map((key) => ({
    key: indexRow(sortedTerm('total', [7]), key),
    value: new Uint8Array(),
  }))
  await cluster.during(shard.type.shards.write(shard.number, shard.fence, [orphans]))
  const { items } = await cluster.during(cluster.entitiesOf().page({ where: { total: {} } }))
  t.is(String(items.map(({ key }) => key)), '0,1')
  await deploy({})
  await cluster.world.advance(3_000)
  await deploy(BY_TOTAL)
  t.is(await countOf({ total: {} }), 2)
})

test('a query fails while its index lacks an entity that cannot start (E8)', async (t) => {
  const { cluster, deploy, countOf } = await shop(3)
  const failingFor = (total) => (ctx) => {
    const migrate = (saved) => (saved.total === total ? saved.missing.field : saved)
    return ctx.state({ total: 0 }, { version: 2, migrate })
  }
  await deploy(BY_TOTAL, failingFor(2))
  const SOON = { timeoutMs: 3_000 }
  await t.throwsAsync(countOf({ total: {} }, SOON), { message: /order\/1 cannot be indexed/ })
  t.regex(cluster.log.join(), /1 entities of "order", such as "1", could not start/)
  await deploy(BY_TOTAL, failingFor(null))
  t.is(await countOf({ total: {} }), 3)
  // A rollback cannot read these states.
  await deploy({ other: () => 1 }, (ctx) => ctx.state({ total: 0 }))
  await t.throwsAsync(countOf({ other: 1 }, SOON), { code: 'KEYSPACE_UNAVAILABLE' })
})

test('a query waits for a setup that recovers, and an index that throws holds back no other', async (t) => {
  const { cluster, deploy, countOf } = await shop(3)
  let isDown = true
  await deploy(BY_TOTAL, (ctx) => ctx.state(isDown ? null : { total: 0 }))
  const counted = cluster.entitiesOf().count({ where: { total: {} } })
  await cluster.world.advance(5_000)
  isDown = false
  t.is(await cluster.during(counted), 3)
  await deploy({ ...BY_TOTAL, odd: ({ total }) => (total === 2 ? total.missing.field : 1) })
  await t.throwsAsync(countOf({ odd: 1 }, { timeoutMs: 3_000 }), { message: /order\/1 cannot be indexed/ })
  t.is(await countOf({ total: {} }), 3)
})

test('a query waits while the nodes that run the entities have another function for its index', async (t) => {
  const { cluster, deploy } = await shop(2, { nodes: ['a', 'b'], shards: 1 })
  await deploy(BY_TOTAL)
  await cluster.ask('0', 'set', 1)
  const updated = ['a', 'b'].find((node) => cluster.regionOf(node).claims.claimed.size === 0)
  const index = { total: { sortBy: (state) => 100 * state.total } }
  cluster.regionOf(updated).type.definition = entity(protocol('order'), () => ({}), { index })
  const counted = cluster.entitiesOf(undefined, updated).count({ where: { total: 100 }, timeoutMs: 500 })
  await t.throwsAsync(cluster.during(counted), { message: /must declare the indexes alike/ })
})

test('a listing waits again when a program without its index takes a shard', async (t) => {
  const { cluster, deploy } = await shop(150, { shards: 1 })
  await deploy(BY_TOTAL)
  const listing = cluster.entitiesOf().list({ where: { total: {} }, timeoutMs: 5_000 })
  await cluster.during(listing.next())
  const region = cluster.regionOf()
  region.reload({ ...region.type.definition, index: {} })
  await cluster.ask('149', 'set', 500)
  await t.throwsAsync(cluster.during(Array.fromAsync(listing)), { code: 'KEYSPACE_UNAVAILABLE' })
})

test('indexed rejects while the nodes that run the entities lack the index', async (t) => {
  const { cluster } = await shop(1, { nodes: ['a', 'b'] })
  Object.assign(cluster.regionOf('front').type, {
    definition: entity(protocol('order'), () => ({}), { index: BY_TOTAL }),
  })
  await t.throwsAsync(cluster.during(cluster.entitiesOf().indexed({ timeoutMs: 500 })), {
    code: 'KEYSPACE_UNAVAILABLE',
    message: /must declare the indexes/,
  })
})

slowTest('a fill survives the crash of its node, and loses no concurrent change [release]', async (t) => {
  const { cluster, starts, deploy, countOf } = await shop(450, { nodes: ['a', 'b', 'c'] })
  await deploy(BY_TOTAL)
  while (starts.length === 0) await cluster.world.advance(1)
  t.true(starts.length < 450)
  const changes = Array.from({ length: 45 }, (_, i) => cluster.send(`${i * 10}`, 'set', -1))
  cluster.world.crash(['a', 'b', 'c'].find((node) => cluster.regionOf(node).claims.claimed.size > 0))
  await cluster.during(Promise.all(changes))
  t.deepEqual([await countOf({ total: -1 }), await countOf({ total: { gt: 0 } })], [45, 405])
})

test('a new index fills itself on an engine, also for a node that runs no entities', async (t) => {
  const world = new World({ seed: 1, mode: 'fifo' })
  const joined = new Map()
  let index = {}
  for (const name of ['a', 'front'])
    world.add(name, async (node) => {
      const engine = node.outside(memoryEngine)
      const system = await node.createSystem({ membership: engine.membership, log: false })
      store(system, { engine })
      const setup = (ctx) => {
        const state = ctx.state({ total: 0 })
        return { set: (total) => (state.total = total) }
      }
      const order = entity(protocol('order'), setup, { index })
      joined.set(name, entities(system, order, { shards: 4, runsEntities: name === 'a' }))
    })
  await world.start()
  const during = (work) => world.during(work, 300_000)
  const set = (i) =>
    joined
      .get('a')
      .get(`${i}`)
      .ask('set', 20 - i, { timeoutMs: 60_000 })
  await during(Promise.all(Array.from({ length: 10 }, (_, i) => set(i))))
  index = BY_TOTAL
  for (const name of joined.keys()) world.crash(name)
  await during(Promise.all([...joined.keys()].map((name) => world.boot(name))))
  const orders = joined.get('front')
  await during(orders.indexed())
  const first = await during(orders.page({ where: { total: { gt: 12 } }, limit: 5 }))
  const second = await during(orders.page({ where: { total: { gt: 12 } }, limit: 5, cursor: first.cursor }))
  t.is([...first.items, ...second.items].map(({ key }) => key).join(''), '76543210')
  t.is(second.cursor, null)
})

slowTest('indexed waits for the rows of a restore, although the shards were claimed before it', async (t) => {
  const { cluster: old } = await shop(4)
  const chunks = []
  const collect = async () => {
    for await (const chunk of store(old.system).backup()) chunks.push(chunk)
  }
  await old.during(collect())
  for (const nodes of [['a'], ['a', 'b', 'c']]) {
    const order = (ctx) => ctx.state({ total: 0 }) && {}
    const cluster = await EntityCluster.start({ order }, { actor: { index: BY_TOTAL }, shards: 2, nodes })
    const orders = cluster.entitiesOf(undefined, 'a')
    // A slow download: the shards are claimed again while they are locked.
    async function* read() {
      await cluster.world.sleep(2_000)
      yield* chunks
    }
    const count = async () => {
      await store(cluster.systems.get('a')).restore(read)
      await orders.indexed()
      return orders.count({ where: { total: {} } })
    }
    t.is(await cluster.during(count()), 4)
  }
})

test('a shard with a single position finds its marker in a bounded number of steps', (t) => {
  for (const from of ['', '00000001', '7fffffff', '9e3779b9', 'fffffffe']) {
    const to = (Number(`0x0${from}`) + 1).toString(16).padStart(8, '0')
    let steps = 0
    const owns = (key) => {
      if (++steps > 10_000) throw new Error('the search continues')
      return from <= positionOf(key) && positionOf(key) < to
    }
    t.true(owns(new IndexFill({ spans: [{ from, to }], owns }, null, BY_TOTAL).marker))
  }
})
