// [slow]

import { Synchronous } from '@troupe/strategies/replication'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { type Keyspace, keyspace, store } from '../../index.ts'
import { type Program, StoreCluster } from '../../testing/store-cluster.ts'

const SMALL: Program = { minMembers: 1 }
const SOON = { timeoutMs: 3_000 } as const

async function filled(names: string, program: Program = SMALL): Promise<StoreCluster> {
  const cluster = await StoreCluster.start(names, program)
  await cluster.fill('a', 10)
  await cluster.world.advance(15_000)
  return cluster
}

const put = (cluster: StoreCluster, node: string, key: string): Promise<unknown> =>
  cluster.during(cluster.on(node).put(key, 1, SOON))
const missingOn = async (cluster: StoreCluster, node: string): Promise<number> =>
  (await cluster.during(cluster.on(node).status())).missing

for (const [what, rows] of [
  ['consensus', {}],
  ['synchronous', { replicate: new Synchronous() }],
] as const)
  test(`each of two nodes takes writes while the other one restarts, with ${what}`, async (t) => {
    const program = { ...SMALL, keyspaces: { rows } }
    const cluster = await filled('ab', program)
    for (const [stopped, other] of ['ab', 'ba']) {
      await cluster.stop(stopped)
      await put(cluster, other, `without-${stopped}`)
      await cluster.start(stopped, program)
      await cluster.untilReady(stopped, 10_000)
    }
    t.is(await cluster.count('b'), 12)
  })

test('a crash of one of two nodes stops writes, also after a graceful restart', async (t) => {
  const cluster = await filled('ab')
  await cluster.restart('b', SMALL)
  await cluster.untilReady('b')
  cluster.world.crash('b')
  await t.throwsAsync(put(cluster, 'a', 'alone'))
})

test('a stopping node waits for a successor whose program opens the type just then', async (t) => {
  const cluster = await filled('a')
  await cluster.start('b', { ...SMALL, keyspaces: {} })
  await cluster.untilReady('b')
  const stopped = cluster.world.stop('a')
  await cluster.world.advance(500)
  cluster.world.network.setModel({ minLatencyMs: 150, meanLatencyMs: 150 })
  const rows = keyspace<number>(cluster.system('b'), 'rows', { shards: 1 })
  await cluster.during(stopped)
  cluster.world.network.setModel({})

  await t.notThrowsAsync(cluster.during(rows.put('alone', 1, SOON)))
})

test('the last of three nodes takes writes after two have stopped together', async (t) => {
  const cluster = await filled('abc', SMALL)
  await cluster.stop('ab')
  await t.notThrowsAsync(put(cluster, 'c', 'alone'))
})

slowTest('the last of five nodes has all shards after four have stopped together', async (t) => {
  const cluster = await filled('abcde', { ...SMALL, keyspaces: { rows: { shards: 5 } } })
  await cluster.stop('abcd')
  t.is(await cluster.count('e'), 10)
})

for (const order of ['abc', 'acb', 'bac', 'bca', 'cab', 'cba'])
  slowTest(`nodes that have stopped one after the other keep one history if they start as ${order}`, async (t) => {
    const cluster = await filled('abc', SMALL)
    for (const name of 'abc') {
      await put(cluster, 'c', `before-${name}`)
      await cluster.stop(name)
    }

    const started: string[] = []
    for (const name of order) {
      await cluster.start(name, SMALL)
      await cluster.untilReady(name, 30_000)
      started.push(name)
      // Only the last node has all writes.
      if (!started.includes('c')) await t.throwsAsync(cluster.count(name, 'rows', 3_000))
    }
    await cluster.settle()
    t.is(await cluster.count('a'), 13)
    t.like(await cluster.during(cluster.on('a').status()), { missing: 0, atRisk: 0 })
  })

test('three nodes shrink to one if the first one is removed', async (t) => {
  const cluster = await filled('abc')
  await cluster.stop('a')
  await cluster.during(cluster.store('c').remove('a', { force: true }))
  await cluster.stop('b')
  await t.notThrowsAsync(put(cluster, 'c', 'alone'))
})

test('any two of three nodes serve after all have stopped together', async (t) => {
  const cluster = await filled('abc')
  await cluster.stop('abc')
  await cluster.start('ab', SMALL)
  t.is(await cluster.count('a'), 10)
})

for (const [old, next] of [
  ['a', 'x'],
  ['ab', 'xy'],
])
  test(`a cluster of ${old.length} keeps its size when each new machine starts first`, async (t) => {
    const cluster = await filled(old)
    for (const [i, name] of [...next].entries()) {
      await cluster.start(name, SMALL)
      await cluster.untilReady(name)
      await cluster.stop(old[i])
      await put(cluster, name, name)
    }
    await cluster.world.advance(100_000)

    t.is(await cluster.count('x'), 10 + next.length)
    const { missing, nodes } = await cluster.during(cluster.on('x').status())
    t.is(missing, 0)
    t.deepEqual(nodes.map(({ name }) => name).sort(), [...next])
  })

slowTest('a cluster that has grown misses a stopped node', async (t) => {
  const cluster = await filled('ab')
  await cluster.start('c', SMALL)
  await cluster.world.advance(700_000)
  await cluster.stop('a')
  await cluster.world.advance(100_000)
  t.true((await missingOn(cluster, 'b')) > 0)
})

slowTest('a node that restarts soon after the arrival of another one keeps its replicas', async (t) => {
  const cluster = await filled('ab')
  await cluster.start('c', SMALL)
  await cluster.untilReady('c')
  await cluster.restart('a', SMALL)
  await cluster.world.advance(100_000)
  cluster.world.crash('a')
  await cluster.world.advance(100_000)
  t.true((await missingOn(cluster, 'b')) > 0)
})

for (const [what, own] of [
  ['that lists only itself', ['sim://a']],
  ['without seeds', []],
] as const)
  test(`a replaced seed ${what} joins the cluster that dials it, and starts alone within seconds`, async (t) => {
    const world = new World({ seed: 1 })
    const rows = new Map<string, Keyspace<number>>()
    for (const name of 'abc')
      world.add(name, async (node) => {
        const seeds = name === 'a' ? own : ['sim://a']
        const system = await node.createSystem({ seeds, membership: true, log: false })
        store(system, { disk: node.disk })
        rows.set(name, keyspace(system, 'rows', { shards: 1 }))
      })
    await world.during(world.boot('a'))
    await world.during(rows.get('a')!.put('first', 1))
    for (const name of 'bc') await world.during(world.boot(name))
    await world.advance(10_000)

    for (const awayMs of [0, 4_000, 30_000]) {
      world.wipe('a')
      await world.advance(awayMs)
      await world.during(world.boot('a'))
      await world.during(rows.get('a')!.put(`after-${awayMs}`, 1, { timeoutMs: 30_000 }), 60_000)
      t.is((await world.during(rows.get('b')!.get(`after-${awayMs}`)))?.value, 1)
      await world.advance(30_000)
    }
  })

slowTest('the only stand-in of a single node warns that writes need it, and a drain ends that', async (t) => {
  const cluster = await filled('a')
  const warnings = (): readonly string[] => cluster.log.filter((line) => line.includes('"troupe drain b"'))
  await cluster.start('b', { ...SMALL, keyspaces: { other: {} } })
  await cluster.world.advance(200_000)
  t.is(warnings().length, 1)

  await cluster.during(cluster.store('a').drain('b'))
  await cluster.world.advance(10_000)
  cluster.world.crash('b')
  await t.notThrowsAsync(put(cluster, 'a', 'alone'))
})

const GATEWAY: Program = { ...SMALL, keyspaces: {} }

async function withGateway(afterMs: number): Promise<StoreCluster> {
  const cluster = await filled('a')
  await cluster.start('b', GATEWAY)
  await cluster.untilReady('b')
  await cluster.world.advance(afterMs)
  return cluster
}

test('a single server outlasts the crash of a node that has opened no type for ten minutes, also after its restart', async (t) => {
  const cluster = await withGateway(630_000)
  t.deepEqual(cluster.log, [])
  for (const key of ['first', 'second']) {
    cluster.world.crash('b')
    await t.notThrowsAsync(put(cluster, 'a', key))
    t.is(await missingOn(cluster, 'a'), 0)
    await cluster.start('b', GATEWAY)
    await cluster.untilReady('b')
    await cluster.world.advance(20_000)
  }
})

slowTest('a single server that stops first starts again without the folder of such a node', async (t) => {
  const cluster = await withGateway(630_000)
  for (const name of 'ab') await cluster.stop(name)
  cluster.world.wipe('b')
  await cluster.start('a', SMALL)
  t.is(await cluster.count('a'), 10)
})

slowTest('such a node takes no replicas of a type whose creation it has witnessed', async (t) => {
  const cluster = new StoreCluster()
  await cluster.start('b', GATEWAY)
  await cluster.start('a', SMALL)
  await cluster.world.advance(30_000)
  await cluster.fill('a', 10)
  const { nodes } = await cluster.during(cluster.on('a').status())
  t.deepEqual(
    nodes.filter(({ copies }) => copies > 0).map(({ name }) => name),
    ['a'],
  )
})

slowTest('such a node gets replicas again when it opens the type', async (t) => {
  const cluster = await withGateway(630_000)
  await cluster.restart('b', SMALL)
  await cluster.untilReady('b')
  await cluster.stop('a')
  t.is(await cluster.count('b'), 10)
})

slowTest('a node that opens no type keeps the data of a single server that stops within ten minutes', async (t) => {
  const cluster = await withGateway(570_000)
  await cluster.stop('a')
  cluster.world.wipe('a')
  await cluster.world.advance(700_000)
  await cluster.restart('b', SMALL)
  t.is(await cluster.count('b'), 10)
})
