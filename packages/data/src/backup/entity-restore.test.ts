import { buffer } from 'node:stream/consumers'
import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import { entities, entity, job, memoryEngine, store } from '../index.ts'
import { EntityCluster } from '../testing/entity-cluster.ts'

const PATIENT = { timeoutMs: 60_000 }

/** An entity with one of everything. `calls` gets the names of its alarms and jobs. */
const cartOf = (calls) => (ctx) => {
  const state = ctx.state({ status: 'open', n: 0 })
  if (state.status === 'poison') throw new Error('cannot start')
  const lines = ctx.rows('lines')
  return {
    set: (status) => (state.status = status),
    add: () => ++state.n,
    slowAdd: async (ms) => {
      await ctx.sleep(ms)
      return ++state.n
    },
    put: ([key, value]) => lines.put(key, value),
    append: (value) => lines.append(value),
    remind: ([name, afterMs]) => ctx.alarm(name, { afterMs }),
    start: () => ctx.job('work'),
    old: () => void calls.push('old'),
    new: () => void calls.push('new'),
    work: job(() => {
      calls.push('work')
      return new Promise(() => {})
    }),
    forget: () => ctx.forget(),
    read: async () => ({ ...state, lines: (await lines.list()).map(({ key, value }) => [key, value]) }),
  }
}
const INDEXED = { index: { status: ({ status }) => status } }

const backupOf = async (cluster) => [await cluster.during(buffer(store(cluster.system).backup()))]
const restore = (cluster, name, backup, options) =>
  cluster.during(store(cluster.system).restoreEntity(cluster.ref(name), () => backup, options))

for (const hasEngine of [false, true])
  slowTest(`one entity gets its state, rows, alarms and index back${hasEngine ? ' on an engine' : ''}`, async (t) => {
    const calls = []
    const world = new World({ seed: 1 })
    const nodes = []
    for (const name of 'ab')
      world.add(name, async (node) => {
        const engine = hasEngine ? node.outside(memoryEngine) : null
        const system = await node.createSystem(
          engine ? { membership: engine.membership } : { seeds: node.others, membership: { minMembers: 2 } },
        )
        const data = store(system, engine ? { engine } : { disk: node.disk })
        nodes.push({ data, carts: entities(system, entity(protocol('cart'), cartOf(calls), INDEXED), { shards: 1 }) })
      })
    await world.start()
    const during = (work) => world.during(work, 120_000)
    const ask = (key, name, payload) => during(nodes[0].carts.get(key).ask(name, payload, PATIENT))
    const listed = async (status) => {
      const keys = []
      for await (const { key } of nodes[0].carts.list({ where: { status } })) keys.push(key)
      return keys
    }
    for (const key of ['ada', 'adam']) await ask(key, 'append', 'tea')
    await ask('ada', 'set', 'paid')
    await ask('ada', 'remind', ['old', 20_000])
    const backup = [await during(buffer(nodes[0].data.backup()))]

    // One of the nodes runs the entity, and the other does not.
    for (const { data, carts } of nodes) {
      await ask('ada', 'forget')
      await ask('ada', 'set', 'broken')
      await ask('ada', 'put', [7, 'junk'])
      await ask('ada', 'remind', ['new', 20_000])
      await ask('adam', 'add')
      const restored = await during(data.restoreEntity(carts.get('ada'), () => backup))
      t.like(restored, { rows: 1, alarms: 1, events: 0, omittedEvents: 0 })
      t.deepEqual(await ask('ada', 'read'), { status: 'paid', n: 0, lines: [[1, 'tea']] })
      t.is(await ask('ada', 'append', 'milk'), 2)
    }
    t.deepEqual([await during(listed('paid')), await during(listed('broken'))], [['ada'], []])
    t.like(await ask('adam', 'read'), { n: 2, lines: [[1, 'tea']] })
    await world.advance(30_000)
    t.deepEqual(calls, ['old'])
  })

slowTest('a restored entity is in an index that is newer than its backup', async (t) => {
  const index = {}
  const cluster = await EntityCluster.start({ cart: cartOf([]) }, { actor: { index } })
  await cluster.ask('ada', 'set', 'paid')
  const backup = await backupOf(cluster)
  Object.assign(index, INDEXED.index)
  await cluster.restart()
  await cluster.ask('ada', 'set', 'broken')
  await restore(cluster, 'ada', backup)
  t.is(await cluster.during(cluster.entitiesOf().count({ where: { status: 'paid' } })), 1)
})

slowTest('a restore falls between two turns, tells followers, and repeats no request', async (t) => {
  const cluster = await EntityCluster.start({ cart: cartOf([]) })
  await cluster.ask('ada', 'add')
  const backup = await backupOf(cluster)
  t.is(await cluster.ask('ada', 'add', undefined, { id: 'once' }), 2)
  const seen = []
  const following = cluster.ref('ada').follow('read')
  following.subscribe(({ n }) => seen.push(n))
  await cluster.world.advance(100)
  const answers = Promise.all(Array.from({ length: 3 }, () => cluster.send('ada', 'slowAdd', 1_000)))
  await cluster.world.advance(100)
  await restore(cluster, 'ada', backup)
  t.deepEqual(await cluster.during(answers), [3, 2, 3])
  t.is(await cluster.ask('ada', 'add', undefined, { id: 'once' }), 2)
  t.is((await cluster.ask('ada', 'read')).n, 3)
  await restore(cluster, 'ada', backup)
  await cluster.world.advance(100)
  t.deepEqual(seen.slice(-2), [3, 1])
  t.deepEqual(cluster.log, [])
})

slowTest('a restore repairs an entity that cannot start or hangs, and starts its job again', async (t) => {
  const calls = []
  const cluster = await EntityCluster.start({ cart: cartOf(calls) })
  await cluster.ask('ada', 'start')
  await cluster.world.advance(100)
  const backup = await backupOf(cluster)
  const hanging = cluster.send('ada', 'slowAdd', 50_000)
  await cluster.world.advance(100)
  await restore(cluster, 'ada', backup)
  t.like(await cluster.during(hanging), { outcome: 'unknown' })
  await cluster.world.advance(100)
  t.deepEqual(calls, ['work', 'work'])

  await cluster.ask('ada', 'set', 'poison')
  await cluster.restart()
  t.regex((await cluster.ask('ada', 'read')).message, /cannot start/)
  await restore(cluster, 'ada', backup)
  await cluster.world.advance(3_000)
  t.like(await cluster.ask('ada', 'read'), { status: 'open' })
})

slowTest('an interrupted restore shows none of its rows, and leaves none behind', async (t) => {
  const cluster = await EntityCluster.start({ cart: cartOf([]) })
  for (let i = 0; i < 3; i++) await cluster.ask('ada', 'append', new Uint8Array(600_000))
  const backup = await backupOf(cluster)
  await cluster.ask('ada', 'forget')
  await cluster.ask('ada', 'append', 'tea')
  await cluster.world.advance(1_000)
  const rows = await cluster.rows()
  let reads = 0
  const cutTheSecondTime = () => (++reads === 2 ? [backup[0].subarray(0, -5)] : backup)
  await t.throwsAsync(cluster.during(store(cluster.system).restoreEntity(cluster.ref('ada'), cutTheSecondTime)), {
    message: /incomplete/,
  })
  t.true((await cluster.rows()) > rows + 1)
  t.deepEqual((await cluster.ask('ada', 'read')).lines, [[1, 'tea']])
  await cluster.restart()
  await cluster.world.advance(5_000)
  t.is(await cluster.rows(), rows)

  t.like(await restore(cluster, 'ada', backup), { rows: 3 })
  await cluster.world.advance(1_000)
  t.is(await cluster.rows(), rows + 2)
})

slowTest('a restore brings back the latest events under their numbers, and counts the others', async (t) => {
  const cluster = await EntityCluster.start({
    log: (ctx) => {
      const events = ctx.events({ n: 0 }, (state) => void state.n++)
      return {
        add: (bytes) => void events.add(new Uint8Array(bytes)),
        read: async () => [events.state.n, (await events.read()).map(({ number, event }) => [number, event.length])],
      }
    },
  })
  for (const bytes of [900_000, 900_001, 900_002]) await cluster.ask('a', 'add', bytes)
  const backup = await backupOf(cluster)
  for (const bytes of [4, 5]) await cluster.ask('a', 'add', bytes)
  t.like(await restore(cluster, 'a', backup), { events: 2, omittedEvents: 1 })
  await cluster.ask('a', 'add', 6)
  t.deepEqual((await cluster.ask('a', 'read')).flat(2), [4, 2, 900_001, 3, 900_002, 4, 6])
  t.is(await cluster.rows(), 4)
})

slowTest('restoreEntity names a wrong entity or source', async (t) => {
  const cluster = await EntityCluster.start({ cart: cartOf([]) })
  await cluster.ask('ada', 'add')
  const backup = await backupOf(cluster)
  const data = store(cluster.system)
  const wrong = [
    [{ type: 'cart', key: 'bob' }, () => backup, /bob was not restored: the backup does not have that entity/],
    [{ type: 'carts', key: 'ada' }, () => backup, /"type" must be an entity type that this node has joined \(cart\)/],
    ['cart/ada', () => backup, /"entity" must be/],
    [cluster.ref('ada'), 'shop.backup', /"from" must be/],
    [cluster.ref('ada'), new Date(0), /no scheduled backups/],
  ]
  for (const [name, from, message] of wrong)
    await t.throwsAsync(cluster.during(data.restoreEntity(name, from)), { message })
})
