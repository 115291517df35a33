// [slow]
import { World } from '@troupe/testkit'
import test from 'ava'
import { firstMap, leaving, type ShardMap } from '../../shards/shard-map.ts'
import { ASK } from '../../testing/simulated.ts'
import { StoreCluster } from '../../testing/store-cluster.ts'
import { consensus } from '../replication/consensus.ts'
import { Controller, type ControllerOptions } from './controller.ts'
import type { HostView } from './hosts.ts'

const hostOf = (node: string): HostView => ({
  ...{ node, uid: node, name: node, version: { id: 'map', epoch: 1 }, problem: null },
  ...{ holdsCopies: true, hasDisk: true, isStarting: false, isConnected: true, isReachable: true, isAvailable: true },
  ...{ copies: 1, priority: 1, behind: [], cpu: null, replaces: [] },
})

test('a leaving replica stays until its group confirms, although the group once had only the others', async (t) => {
  const world = new World({ seed: 1 })
  world.add('a', (node) => node.createSystem({ log: false }))
  const { system } = await world.during(world.boot('a'))
  let voters = ['a.2']
  const replicate = { settle: async (_system, _group, wanted) => wanted.join() === voters.join() }
  const options = { name: 'rows', replicate, leaders: 'together', priority: 1, shards: 1, replaceAfterMs: 60_000 }
  const controller = new Controller(system, options as ControllerOptions, system.log)
  const shard = { number: 1, founders: ['a.2'], copies: [{ node: 'a', id: 'a.2' }], first: null }
  let map: ShardMap = { ...firstMap('map', { copies: 1 }, ['a']), shards: [shard], draining: ['b'] }
  const control = {
    async ask(_name, write) {
      map = write.map
      return { isDone: true }
    },
  }
  const replicasAfterSteps = async () => {
    for (let step = 0; step < 10; step++) {
      controller.place({ map, hosts: [hostOf('a'), hostOf('b')], control }, false)
      await world.advance(200)
    }
    return map.shards[0].copies.map(({ id }) => id)
  }
  t.deepEqual(await replicasAfterSteps(), ['a.2'])

  // Another controller has added a replica, and has then begun to remove it.
  voters = ['a.2', 'b.3']
  map = { ...map, shards: [{ ...shard, copies: [...shard.copies, leaving({ node: 'b', id: 'b.3' })] }] }
  t.deepEqual(await replicasAfterSteps(), ['a.2', 'b.3'])

  voters = ['a.2']
  t.deepEqual(await replicasAfterSteps(), ['a.2'])
})

for (const gapMs of [0, 200, 5_000])
  test(`a drain ${gapMs} ms after the stop of another node keeps the quorum, and finishes when that node is back`, async (t) => {
    const cluster = await StoreCluster.start('abc')
    await cluster.fill('a', 20)
    const replicasOnA = async () =>
      (await cluster.during(cluster.on('b').status())).nodes.find(({ name }) => name === 'a').copies
    await cluster.stop('c')
    await cluster.world.advance(gapMs)

    await cluster.during(cluster.store('b').drain('a'))
    await cluster.world.advance(5_000)

    await cluster.during(cluster.on('b').put('later', 1, ASK))
    t.is(await replicasOnA(), 1)
    await cluster.start('c')
    await cluster.settle()
    t.is(await replicasOnA(), 0)
    t.is(await cluster.count('c'), 21)
  })

const BRIEF_GRACE = { store: () => ({ replaceAfterMs: 2_000 }) }

/** Three nodes, of which `c` has been offline for longer than `replaceAfterMs`. */
async function withLostNode() {
  const cluster = await StoreCluster.start('abc', BRIEF_GRACE)
  await cluster.fill('a', 20)
  await cluster.stop('c')
  await cluster.world.advance(10_000)
  return cluster
}

test('a node keeps its replicas after replaceAfterMs while no other node can take them, and then saves the quorum', async (t) => {
  const cluster = await withLostNode()
  t.is((await cluster.during(cluster.on('a').status())).missing, 2)

  cluster.world.wipe('a')
  await cluster.start('ac', BRIEF_GRACE)
  await cluster.settle()

  t.is(await cluster.count('a'), 20)
})

test('a drain that is undone beside a lost node leaves no move unfinished', async (t) => {
  const cluster = await withLostNode()

  await cluster.during(cluster.store('b').drain('a'))
  await cluster.world.advance(5_000)
  await cluster.during(cluster.store('b').undrain('a'))
  await cluster.world.advance(5_000)

  const { moving, nodes } = await cluster.during(cluster.on('b').status())
  t.deepEqual([moving, nodes.find(({ name }) => name === 'a').copies], [0, 1])
  t.is(await cluster.count('a'), 20)
})

test('a forced removal does not wait for a lost node', async (t) => {
  const cluster = await withLostNode()

  await cluster.during(cluster.store('b').remove('a', { force: true, timeoutMs: 30_000 }))
  await cluster.stop('a')

  t.is(await cluster.count('b'), 20)
})

test('the number of replicas changes without a lost node', async (t) => {
  const cluster = await withLostNode()

  await cluster.restart('ab', { ...BRIEF_GRACE, copies: 1 })
  await cluster.world.advance(10_000)

  await cluster.during(cluster.store('b').remove('c', { timeoutMs: 30_000 }))
  t.is(await cluster.count('b'), 20)
})

test('the controller logs each move of a replica with its reason', async (t) => {
  const program = { keyspaces: { rows: { shards: 4 } } }
  const cluster = await StoreCluster.start('abc', program)

  await cluster.start('d', program)
  await cluster.settle()
  await cluster.during(cluster.store('b').drain('d'))
  await cluster.settle()

  const logged = (line: RegExp) => cluster.infos.filter((text) => line.test(text)).length
  t.is(
    logged(/keyspace "rows": moving a replica of shard \d+ from [abc] to d, because the nodes have unequal numbers/),
    3,
  )
  t.is(logged(/moving a replica of shard \d+ from d to [abc], because its node is being drained/), 3)
})

test('the controller logs a split and a transfer of leadership with their reasons', async (t) => {
  const cluster = await StoreCluster.start('abc', { keyspaces: { rows: { shards: 4, maxShardBytes: 100 } } })

  await cluster.fill('a', 100)
  await cluster.settle()
  cluster.world.crash('b')
  await cluster.world.advance(20_000)

  t.regex(cluster.infos.join('\n'), /splitting shard \d+, because it exceeds maxShardBytes/)
  t.regex(cluster.infos.join('\n'), /moving the leader of shard \d+ from \w to \w, because one node batches/)
})

test('a step of the controller that keeps failing is a problem of its node, until it succeeds', async (t) => {
  let isBroken = false
  const replicate = Object.defineProperty(consensus(), 'hasFixedShards', {
    get() {
      if (isBroken) throw new TypeError('planted')
      return false
    },
  })
  const cluster = await StoreCluster.start('abc', { keyspaces: { rows: { replicate } } })
  const problems = async () =>
    (await cluster.during(cluster.on('b').status())).nodes.flatMap(({ problem }) => problem ?? [])

  isBroken = true
  await cluster.fill('a', 20)
  await cluster.world.advance(20_000)
  t.deepEqual(await problems(), [])
  await cluster.world.advance(30_000)
  t.deepEqual(await problems(), ['the controller cannot balance shards: planted'])
  t.regex(cluster.log.join(), /the controller of keyspace "rows" cannot balance shards/)
  for (const name of 'abc') t.true((await cluster.health(name)).isReady)

  isBroken = false
  await cluster.world.advance(10_000)
  t.deepEqual(await problems(), [])
})
