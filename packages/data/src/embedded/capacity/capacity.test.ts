import { buffer } from 'node:stream/consumers'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { StoreCluster } from '../../testing/store-cluster.ts'

const MIB = 1024 * 1024
const ROOMY = { usedBytes: 0, limitBytes: 1e12 }
/** About 300 rows fill three quarters of it. */
const smallHeap = () => ({ heap: { usedBytes: 0, limitBytes: 100_000 }, resident: ROOMY })

/** Puts rows until one is refused. @returns the number of rows, and the error */
async function fill(cluster, node, from = 0) {
  for (let rows = from; rows < 1_000; rows += 5) {
    const batch = Array.from({ length: 5 }, (_, i) => ({ key: `k${rows + i}`, value: i }))
    const error = await cluster.during(cluster.on(node).batch(batch)).then(
      () => null,
      (error) => error,
    )
    if (error !== null) return { rows, error }
    await cluster.world.advance(300)
  }
  throw new Error('nothing was refused')
}

const put = (cluster, node) => cluster.during(cluster.on(node).put('one more', 1))

slowTest(
  'a node warns of low memory, then refuses new data, serves the rest, and recovers after deletes',
  async (t) => {
    const cluster = await StoreCluster.start('a', { memory: () => smallHeap })
    const { rows, error } = await fill(cluster, 'a')
    t.like(error, { code: 'KEYSPACE_LIMIT', reason: 'full' })
    t.regex(error.message, /^keyspace "rows" refuses .* node "a" is out of memory .*delete data, add nodes, or restart/)
    t.deepEqual(
      cluster.log.map((line) => line.split(': ')[1]),
      ['this node is low on memory', 'this node is out of memory for data'],
    )
    t.like(await cluster.health('a'), { isReady: true })
    t.regex((await cluster.health('a')).problem, /out of memory/)
    t.is(await cluster.count('a'), rows)
    t.true((await cluster.during(buffer(cluster.store('a').backup()))).length > rows)

    for (let i = 0; i < rows / 2; i++) await cluster.during(cluster.on('a').delete(`k${i}`))
    await cluster.settle()
    await t.notThrowsAsync(put(cluster, 'a'))
  },
)

slowTest('one replica that is out of memory stops the growth from all nodes, until it is drained', async (t) => {
  const cluster = await StoreCluster.start('abc', { memory: (node) => (node === 'c' ? smallHeap : undefined) })
  const { rows, error } = await fill(cluster, 'a')
  t.regex(error.message, /node "c" is out of memory/)
  t.true(rows < 400, `${rows} rows exceed the heap`)
  await cluster.world.advance(3_000)
  await t.throwsAsync(put(cluster, 'b'), { code: 'KEYSPACE_LIMIT' })

  await cluster.start('d')
  await cluster.during(cluster.store('a').drain('c'))
  await cluster.settle()
  await t.notThrowsAsync(put(cluster, 'a'))
})

slowTest("the application's own memory does not make the store refuse a little data", async (t) => {
  const busy = { usedBytes: 950 * MIB, limitBytes: 1_000 * MIB }
  const cluster = await StoreCluster.start('a', { memory: () => () => ({ heap: busy, resident: busy }) })
  await cluster.fill('a', 100)
  await cluster.settle()
  t.deepEqual(cluster.log, [])
})

slowTest(
  'a full container refuses new data, and accepts it after deletes although the process has not shrunk',
  async (t) => {
    const resident = { usedBytes: 50_000, limitBytes: 100_000 }
    const cluster = await StoreCluster.start('a', { memory: () => () => ({ heap: null, resident }) })
    await cluster.fill('a', 200)
    resident.usedBytes = 91_000
    await cluster.world.advance(100)
    await t.throwsAsync(put(cluster, 'a'), { message: /its process uses .* restart the node with more memory/ })
    for (let i = 0; i < 100; i++) await cluster.during(cluster.on('a').delete(`k${i}`))
    await cluster.settle()
    await t.notThrowsAsync(put(cluster, 'a'))
  },
)

/** Nodes whose disks have a size, which a test changes. The files of the store count against it. */
async function withDisks(names) {
  const sizes = Object.fromEntries([...names].map((name) => [name, 6 * MIB]))
  const cluster = new StoreCluster()
  const usedOn = (node) => [...cluster.world.files(node).values()].reduce((sum, { length }) => sum + length, 0)
  const room = (node) => async () => ({ freeBytes: Math.max(0, sizes[node] - usedOn(node)), totalBytes: sizes[node] })
  await cluster.start(names, {
    minMembers: names.length,
    disk: (own, node) => Object.assign(own, { room: room(node) }),
  })
  await cluster.settle()
  const resize = async (changes) => {
    Object.assign(sizes, changes)
    await cluster.world.advance(100)
    for (const node of names) await cluster.health(node)
    await cluster.world.advance(3_000)
  }
  return { cluster, resize }
}

slowTest('full disks stop the growth once a shard has no quorum with room, until space is freed', async (t) => {
  const { cluster, resize } = await withDisks('abc')
  await cluster.fill('a', 10)
  await resize({ a: 1 })
  t.regex((await cluster.health('a')).problem, /out of disk space/)
  await t.notThrowsAsync(put(cluster, 'a'))
  await resize({ b: 1 })
  await t.throwsAsync(put(cluster, 'c'), { code: 'KEYSPACE_LIMIT', message: /out of disk space/ })
  t.true(await cluster.during(cluster.on('c').delete('one more')))
  await resize({ a: 6 * MIB })
  await t.notThrowsAsync(put(cluster, 'c'))
})

slowTest('a small store keeps accepting data beside other files that nearly fill its disk', async (t) => {
  const { cluster, resize } = await withDisks('a')
  await resize({ a: MIB / 4 })
  await cluster.fill('a', 100)
  await cluster.settle()
  t.deepEqual(cluster.log, [])
})
