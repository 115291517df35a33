// [slow]
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { StoreCluster } from '../../testing/store-cluster.ts'

const TYPES = 30

/** Starts nodes with many keyspaces, and writes to each. */
async function start(cluster, nodes, count) {
  const names = Array.from({ length: count }, (_, i) => `k${i}`)
  await cluster.start(nodes, {
    minMembers: nodes.length,
    keyspaces: Object.fromEntries(names.map((name) => [name, {}])),
  })
  await cluster.during(Promise.all(names.map((name) => cluster.on('a', name).put('key', 1))))
}

/** The messages that the actors of one node handle in a time, for each keyspace. */
async function messagesIn(cluster, ms, count) {
  const before = cluster.system('a').stats().messagesHandled
  await cluster.world.advance(ms)
  return (cluster.system('a').stats().messagesHandled - before) / count
}

test('a node with 30 keyspaces polls each once more, two seconds after a start or a restart', async (t) => {
  const cluster = new StoreCluster()
  for (const run of ['start', 'restart']) {
    await start(cluster, 'a', TYPES)
    await cluster.world.advance(2_000)
    // A poll of one shard takes two messages.
    t.true((await messagesIn(cluster, 1_000, TYPES)) < 3, run)
    t.true((await messagesIn(cluster, 20_000, TYPES)) < 1, run)
    await cluster.stop('a')
  }
})

slowTest('three nodes poll at most once a second, two seconds after a start or a restart', async (t) => {
  const cluster = new StoreCluster()
  for (const run of ['start', 'restart']) {
    await start(cluster, 'abc', 10)
    await cluster.world.advance(2_000)
    t.true((await messagesIn(cluster, 2_000, 10)) < 12, run)
    await cluster.stop('abc')
  }
})
