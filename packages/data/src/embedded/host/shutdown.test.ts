// [slow]
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { StoreCluster } from '../../testing/store-cluster.ts'
import { Shutdown } from './shutdown.ts'

const SLOW_DISK = { minSyncMs: 40, meanSyncMs: 150, minLatencyMs: 15, meanLatencyMs: 40 }

/** Waits for what the manual names as the condition for the next stop. @returns the nodes, in the order of their ids */
async function untilWhole(cluster) {
  for (const untilMs = cluster.world.nowMs + 60_000; cluster.world.nowMs < untilMs; await cluster.world.advance(50)) {
    const all = await cluster.during(
      Promise.all([...cluster.world.nodes.keys()].map((name) => cluster.on(name).status())),
    )
    if (all.every(({ isReady, missing, moving }) => isReady && missing + moving === 0)) return all[0].nodes
  }
  throw new Error('replicas stay missing')
}

async function withSlowNewcomers() {
  const cluster = await StoreCluster.start('a')
  await cluster.fill('a', 20)
  await cluster.start('bc', { minMembers: 1 })
  for (const name of 'bc') cluster.world.setDisk(name, SLOW_DISK)
  return cluster
}

/** Replicas are placed in the order of the ids, so the two nodes that go share a shard. */
async function fiveNodes() {
  const cluster = await StoreCluster.start('abcde', { minMembers: 3, keyspaces: { rows: { shards: 5 } } })
  await cluster.fill('a', 20)
  const names = (await untilWhole(cluster)).map(({ name }) => name).join('')
  return { cluster, world: cluster.world, going: names.slice(0, 2), staying: names.slice(2) }
}

slowTest('replicas are missing while new nodes still read their folders', async (t) => {
  const nodes = await untilWhole(await withSlowNewcomers())
  t.deepEqual(
    nodes.map(({ copies }) => copies),
    [1, 1, 1],
  )
})

slowTest('a stopping node hands over to nodes that still read their folders', async (t) => {
  const cluster = await withSlowNewcomers()
  await cluster.world.advance(300)
  await cluster.stop('a')
  t.is(await cluster.count('b'), 20)
})

slowTest('a handover takes the time that slow disks need [release]', async (t) => {
  const { cluster, world, going, staying } = await fiveNodes()
  for (const name of 'abcde') world.setDisk(name, SLOW_DISK)
  await cluster.stop(going)
  t.is(await cluster.count(staying[0]), 20)
})

slowTest('a handover waits for nodes that answer late', async (t) => {
  const { cluster, world, going, staying } = await fiveNodes()
  for (const name of staying) {
    world.pause(name)
    world.at(world.nowMs + 2_500, () => world.resume(name))
  }
  await cluster.stop(going)
  t.is(await cluster.count(staying[0]), 20)
})

slowTest('a handover without progress ends with a warning [release]', async (t) => {
  const { cluster, world, going, staying } = await fiveNodes()
  for (const name of staying) world.setDisk(name, { isStalled: true })
  const startMs = world.nowMs
  await cluster.stop(going)
  t.true(world.nowMs - startMs < 50_000)
  t.regex(cluster.log.join('\n'), /stopping before other nodes have taken over/)
})

const replicaOn = (node) => ({ node, id: `${node}.1` })

/** Stops `a` while `c` rebuilds the third replica of a shard. @returns whether `a` gives up its own replica */
async function leavesAmong(nodes) {
  const control = { number: 0, copies: ['a', 'b', 'c'].map(replicaOn) }
  const shard = { number: 1, copies: [replicaOn('a'), replicaOn('b'), { ...replicaOn('c'), isJoining: true }] }
  let map = { epoch: 1, control, shards: [shard], draining: [] }
  const hosts = nodes.map((node) => ({ node, name: node, isAvailable: true, isConnected: true, isReachable: true }))
  const answered = Promise.resolve(new Set(nodes))
  const editor = {
    propose(_, change) {
      map = change(map)
    },
  }
  const shutdown = new Shutdown({ resolve() {} }, { refresh: () => answered }, editor, { now: () => 0 }, true, null)
  shutdown.step(() => ({ map, hosts }))
  await answered
  return map.shards[0].copies[0].isLeaving === true
}

test('a stopping node does not take the rebuild of a lost replica for its own replacement', async (t) => {
  t.false(await leavesAmong(['a', 'b', 'c']))
  t.true(await leavesAmong(['a', 'b', 'c', 'd']))
})
