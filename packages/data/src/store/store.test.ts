import { createSystem, InvalidOptionError, protocol } from '@troupe/core'
import { NameTakenError } from '@troupe/core/internal/kernel'
import { nodeDisk } from '@troupe/core/node-disk'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { entities, entity, keyspace, store } from '../index.ts'
import { KeyspaceUnavailableError } from '../rows/errors.ts'
import { memoryTables } from '../rows/table.ts'
import { StoreCluster } from '../testing/store-cluster.ts'

const counter = entity(protocol<{ add: () => number }>('counter'), (ctx) => {
  const state = ctx.state({ count: 0 })
  return { add: () => ++state.count }
})

test('store refuses a disk in place of its options', async (t) => {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  t.throws(() => store(system, nodeDisk('unused')), { code: 'INVALID_OPTION', message: /store\(system, \{ disk \}\)/ })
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

test.serial(
  'store rejects options after the first keyspace, and a name clash names its owner [real time]',
  async (t) => {
    const system = await createSystem({ name: 'a' })
    t.teardown(() => system.stop())
    entities(system, counter, { inMemory: true })
    t.throws(() => store(system, { copies: 1 }), {
      instanceOf: InvalidOptionError,
      message: /"counter" is already joined/,
    })
    t.throws(() => keyspace(system, 'counter'), { instanceOf: NameTakenError, message: /^entity type "counter"/ })
  },
)

slowTest('one drain empties a node in all keyspaces, also in one that it has joined in a later run', async (t) => {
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

slowTest('a drain counts as moving until the replica of the shard map has moved too', async (t) => {
  const cluster = await StoreCluster.start('abc', { copies: 1 })
  await cluster.start('d', { copies: 1 })
  await cluster.settle()
  const data = cluster.store('a')
  const { name } = (await cluster.during(data.status())).nodes.find(({ name, copies }) => name !== 'd' && copies === 0)
  cluster.world.setDisk('d', { isStalled: true })
  await cluster.during(data.drain(name))
  await cluster.world.advance(2_000)
  t.is((await cluster.during(data.status())).moving, 1)
  cluster.world.setDisk('d', { isStalled: false })
  await cluster.settle()
})

slowTest('the other nodes serve all rows after two of five have stopped at the same moment', async (t) => {
  const cluster = await StoreCluster.start('abcde', { minMembers: 3, keyspaces: { rows: { shards: 10 } } })
  await cluster.fill('a', 100)
  // Replicas are placed in the order of the ids, so the first two nodes have shards in common.
  const [first, second, third] = (await cluster.during(cluster.store('a').status())).nodes.map(({ name }) => name)
  await cluster.stop(`${first}${second}`)
  t.is(await cluster.count(third!, 'rows', 20_000), 100)
})

for (const stopping of [2, 3])
  slowTest(`each shard keeps three replicas when ${stopping} of four nodes stop at the same moment`, async (t) => {
    const cluster = await StoreCluster.start('abcd', { keyspaces: { rows: { shards: 4 } } })
    await cluster.fill('a', 40)
    await cluster.stop('abc'.slice(0, stopping))
    await cluster.world.advance(5_000)
    const { nodes } = await cluster.during(cluster.on('d').status())
    t.is(
      nodes.reduce((sum, { copies }) => sum + copies, 0),
      12,
    )
    if (stopping === 2) t.is(await cluster.count('d', 'rows', 20_000), 40)
  })

slowTest('a cluster grows from one node to three and shrinks to one, which remove allows only by force', async (t) => {
  const program = { minMembers: 1, keyspaces: { rows: { shards: 2 }, more: {} } }
  const cluster = await StoreCluster.start('a', program)
  await cluster.fill('a', 50)
  await cluster.start('bc', program)
  await cluster.settle()
  const data = cluster.store('c')
  await t.throwsAsync(cluster.during(data.remove('a')), {
    message: /3 replicas of each row and only 2 of its nodes would be left/,
  })
  t.false((await cluster.during(data.status())).nodes.some(({ isDraining }) => isDraining))
  for (const node of 'ab') {
    await cluster.during(data.remove(node, { force: true }))
    await cluster.stop(node)
  }
  await t.throwsAsync(cluster.during(data.remove('c', { force: true })), { message: /add a node first/ })
  await cluster.restart('c', program)
  t.is(await cluster.count('c'), 50)
  await cluster.settle()
  t.like(await cluster.during(cluster.store('c').status()), { missing: 0, moving: 0 })
})

slowTest('remove replaces a lost node by its name after all others have restarted, and forgets it', async (t) => {
  const cluster = await StoreCluster.start('abc')
  await cluster.fill('a', 50)
  await cluster.stop('abc')
  await cluster.start('abd')
  await cluster.world.advance(10_000)
  await cluster.during(cluster.store('a').remove('c'))
  await cluster.settle()
  const { nodes, missing } = await cluster.during(cluster.store('a').status())
  t.deepEqual([nodes.map(({ name, copies }) => `${name} ${copies}`).sort(), missing], [['a 1', 'b 1', 'd 1'], 0])
})

slowTest('a move that cannot end shows its phase and its cause, and remove refuses without a majority', async (t) => {
  const cluster = await StoreCluster.start('abc', { copies: 1, keyspaces: { rows: { shards: 3 } } })
  cluster.world.crash('c')
  await cluster.world.advance(5_000)
  const data = cluster.store('a')
  await t.throwsAsync(cluster.during(data.remove('c')), {
    instanceOf: KeyspaceUnavailableError,
    message: /troupe recover/,
  })
  await cluster.during(data.drain('c'))
  await cluster.world.advance(35_000)
  for (const node of 'ab') {
    const { moves } = await cluster.during(cluster.store(node).status())
    t.like(moves, [{ keyspace: 'rows', phase: 'adding', error: 'the replicas on c are offline' }])
  }
  t.is(cluster.log.filter((line) => line.includes('is stuck in phase "adding"')).length, 1)
  await cluster.start('c', { copies: 1, keyspaces: { rows: { shards: 3 } } })
  await cluster.settle()
  await cluster.world.advance(1_000)
  t.deepEqual((await cluster.during(data.status())).moves, [])
})

for (const copies of [3, 2])
  slowTest(
    `a replica that differs from ${copies - 1} others is ${copies === 3 ? 'rebuilt' : 'reported'}`,
    async (t) => {
      const tables = []
      const rows = { tables: () => tables[tables.push(memoryTables()) - 1], drop: () => {} }
      const cluster = new StoreCluster()
      await cluster.start('a', { copies, keyspaces: { rows: { rows } } })
      await cluster.start('bc'.slice(0, copies - 1), { copies })
      await cluster.settle()
      // The last row is on the second page.
      await cluster.fill('a', 4_500)
      await cluster.world.advance(1_000)
      const row = tables.at(-1).rows.get('k999')
      tables
        .at(-1)
        .rows.set('k999', { ...row, value: row.value.map((byte, i, all) => byte ^ Number(i === all.length - 1)) })
      await cluster.world.advance(110_000)
      const { nodes, missing } = await cluster.during(cluster.store('b').status())
      if (copies === 2) t.regex(nodes.map(({ problem }) => problem).join(), /differ, and no majority agrees/)
      else {
        t.is(cluster.log.filter((line) => line.includes('on a differs from the others and is being rebuilt')).length, 1)
        t.deepEqual([tables.at(-1).rows.get('k999')?.value, missing], [row.value, 0])
      }
    },
  )

slowTest(
  '20 idle keyspaces cause at most twice the events of 2, and a node that is lost is still replaced [release]',
  async (t) => {
    const events = async (count) => {
      const keyspaces = Object.fromEntries(
        Array.from({ length: count }, (_, i) => [`k${i}`, { replaceAfterMs: 5_000 }]),
      )
      const cluster = await StoreCluster.start('abcd', { keyspaces })
      await cluster.fill('a', 1, 'k0')
      await cluster.world.advance(12_000)
      const before = cluster.world.trace.count
      await cluster.world.advance(30_000)
      return { cluster, events: cluster.world.trace.count - before }
    }
    const [few, many] = [await events(2), await events(20)]
    t.log(few.events, many.events)
    t.true(many.events < 2 * few.events)
    const { cluster } = few
    cluster.world.crash('d')
    await cluster.world.advance(20_000)
    t.is((await cluster.during(cluster.store('a').status())).missing, 0)
  },
)
