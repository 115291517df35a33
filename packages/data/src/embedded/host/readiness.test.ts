// [slow]
import test from 'ava'
import { ASK } from '../../testing/simulated.ts'
import { StoreCluster } from '../../testing/store-cluster.ts'

const ROWS = 30
const BYTES = new Uint8Array(50_000)

async function filled(names, program = {}) {
  const cluster = await StoreCluster.start(names, program)
  for (let i = 0; i < ROWS; i++) await cluster.during(cluster.on('a').put(`k${i}`, BYTES, ASK))
  return cluster
}

/** Starts an empty node, to which a copy of the rows takes 30 s, and waits as a platform does. @returns the time until it was ready */
async function add(cluster, name, program = {}) {
  const { world } = cluster
  const startMs = world.nowMs
  const others = [...world.nodes.keys()]
  await cluster.start(name, program)
  for (const other of others) world.shapeLink(other, name, { bytesPerSecond: 50_000 })
  while (!(await cluster.health(name)).isReady && world.nowMs < startMs + 200_000) await world.advance(500)
  return world.nowMs - startMs
}

async function replicasOn(cluster, node, name) {
  const { nodes } = await cluster.during(cluster.on(node).status())
  return nodes.find(({ lastName }) => lastName === name)?.copies ?? 0
}

test('a new node is ready once it has replaced an absent one of another name, also before replaceAfterMs', async (t) => {
  const program = { store: () => ({ replaceAfterMs: 3_600_000 }) }
  const cluster = await filled('abc', program)

  for (const [old, next] of ['ad', 'be']) {
    await cluster.stop(old)
    const readyMs = await add(cluster, next, program)
    t.true(readyMs > 20_000 && readyMs < 100_000, `${readyMs} ms`)
  }
  await cluster.stop('c')

  t.is(await cluster.count('d', 'rows', 120_000), ROWS)
})

test('an update that starts each new node first keeps the quorum', async (t) => {
  const cluster = await filled('abc')

  for (const [old, next] of ['ad', 'be', 'cf']) {
    await add(cluster, next)
    await cluster.stop(old)
    await cluster.during(cluster.on(next).put('k0', BYTES, ASK))
  }

  t.is((await cluster.during(cluster.on('f').status())).withoutMajority, 0)
})

test('a new node beside a complete cluster is ready without any data', async (t) => {
  t.true((await add(await filled('abc'), 'd')) < 10_000)
})

test('two new nodes become ready although the third has crashed during the start', async (t) => {
  const cluster = new StoreCluster()
  await cluster.start('abc')
  while ((await cluster.during(cluster.on('a').status())).shards === 0) await cluster.world.advance(10)
  cluster.world.crash('c')

  await t.notThrowsAsync(cluster.settle())
})

/** One shard on four nodes. @returns also the names of its three nodes, and of the other one */
async function withSpare() {
  const cluster = await StoreCluster.start('abcd')
  await cluster.fill('a', ROWS)
  const { nodes } = await cluster.during(cluster.on('a').status())
  const namesWith = (count) => nodes.filter(({ copies }) => copies === count).map(({ name }) => name)
  return { cluster, holders: namesWith(1), spare: namesWith(0)[0] }
}

test('a restart within a minute copies nothing, and the other nodes stay ready', async (t) => {
  const { cluster, holders, spare } = await withSpare()

  await cluster.stop(holders[0])
  await cluster.world.advance(60_000)
  t.true((await cluster.health(spare)).isReady)
  await cluster.start(holders[0])
  await cluster.settle()

  t.is(await replicasOn(cluster, spare, spare), 0)
})

test('a change of the controller does not delay the rebuild after a scale-in', async (t) => {
  const { cluster, holders, spare } = await withSpare()
  await cluster.stop(holders[0])
  await cluster.world.advance(70_000)

  // The controller is on one of these two, and each pause lasts long enough for an election.
  for (const name of [holders[1], holders[2]]) {
    cluster.world.pause(name)
    await cluster.world.advance(3_000)
    cluster.world.resume(name)
    await cluster.world.advance(3_000)
  }
  await cluster.world.advance(38_000)

  t.is(await replicasOn(cluster, spare, holders[0]), 0)
})
