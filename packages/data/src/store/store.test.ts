import { createSystem, InvalidOptionError, NameTakenError, protocol } from '@troupe/core'
import { World } from '@troupe/testkit'
import test from 'ava'
import { entities, entity, keyspace, store } from '../index.ts'
import { StoreCluster } from '../testing/store-cluster.ts'

const counter = entity(protocol<{ add: () => number }>('counter'), (ctx) => {
  const state = ctx.state({ count: 0 })
  return { add: () => ++state.count }
})

test('keyspaces and entities use the disk of the store', async (t) => {
  const world = new World({ seed: 1 })
  const counts: unknown[] = []
  world.add('a', async (node) => {
    const system = await node.createSystem({ membership: { foundAfterMs: 100 } })
    const data = store(system, { disk: node.disk, copies: 1 })
    counts.push(await keyspace<number>(system, 'rows').update('k', (count = 0) => count + 1))
    counts.push(await entities(system, counter).get('k').ask('add', undefined, { timeoutMs: 60_000 }))
    counts.push(Object.keys((await data.status()).keyspaces))
  })
  await world.during(world.boot('a'), 60_000)
  world.crash('a')
  await world.during(world.boot('a'), 60_000)
  t.deepEqual(counts, [1, 1, ['rows', 'counter'], 2, 2, ['rows', 'counter']])
})

test('store rejects options after the first keyspace, and a name clash names its owner [real time]', async (t) => {
  const system = await createSystem({ name: 'a' })
  t.teardown(() => system.stop())
  entities(system, counter)
  t.throws(() => store(system, { copies: 1 }), { instanceOf: InvalidOptionError, message: /"counter" is joined/ })
  t.throws(() => keyspace(system, 'counter'), { instanceOf: NameTakenError, message: /^the entity type "counter"/ })
})

test('one drain empties a node in all keyspaces, also in one that it has joined in a later run', async (t) => {
  const cluster = await StoreCluster.start('abcd', { keyspaces: { first: { shards: 4 } } })
  for (const node of 'abcd') {
    await cluster.restart(node, { keyspaces: { first: { shards: 4 }, second: { shards: 4 } } })
    await cluster.settle()
  }
  const data = cluster.store('a')
  const replicas = async () => {
    await cluster.settle()
    const { nodes } = await cluster.during(data.status())
    return Object.fromEntries(nodes.map(({ name, copies }) => [name, copies]))
  }
  await cluster.during(data.drain('d'))
  t.deepEqual(await replicas(), { a: 8, b: 8, c: 8, d: 0 })
  await cluster.during(data.undrain('d'))
  t.deepEqual(await replicas(), { a: 6, b: 6, c: 6, d: 6 })
  await t.throwsAsync(cluster.during(data.drain('e')), { instanceOf: InvalidOptionError, message: /\(a\)/ })
})

test('the other nodes serve all rows after two of five have stopped at the same moment', async (t) => {
  const cluster = await StoreCluster.start('abcde', { minMembers: 3, keyspaces: { rows: { shards: 10 } } })
  await cluster.fill('a', 100)
  // Replicas are placed in the order of the ids, so the first two nodes have shards in common.
  const [first, second, third] = (await cluster.during(cluster.store('a').status())).nodes.map(({ name }) => name)
  await cluster.stop(`${first}${second}`)
  t.is(await cluster.count(third!, 'rows', 20_000), 100)
})
