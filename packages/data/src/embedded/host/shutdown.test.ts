// [slow]
import { internalsOf, statusParts } from '@troupe/core/internal/operations'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { ASK } from '../../testing/simulated.ts'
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

const UNREPLACED = { members: () => [], isReplaced: () => false, stepDown: () => true }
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
  const options = { disk: {}, replicate: {} }
  const shutdown = new Shutdown(
    { resolve() {} },
    { refresh: () => answered },
    editor,
    { now: () => 0 },
    options,
    UNREPLACED,
  )
  shutdown.step(() => ({ map, hosts }))
  await answered
  return map.shards[0].copies[0].isLeaving === true
}

test('a stopping node does not take the rebuild of a lost replica for its own replacement', async (t) => {
  t.false(await leavesAmong(['a', 'b', 'c']))
  t.true(await leavesAmong(['a', 'b', 'c', 'd']))
})

test('the last voter of a shard waits for its handover, although the demoted replicas are back', async (t) => {
  const nodes = [...'abcd']
  const demoted = ['b', 'c'].map((node) => ({ ...replicaOn(node), isLeaving: true, isDemoted: true }))
  const shard = { number: 1, copies: [replicaOn('a'), ...demoted, { ...replicaOn('d'), isJoining: true }] }
  const map = { epoch: 1, control: { number: 0, copies: nodes.map(replicaOn) }, shards: [shard], draining: [] }
  const hosts = nodes.map((node) => ({ node, name: node, isAvailable: true, isConnected: true, isReachable: true }))
  const answered = Promise.resolve(new Set(nodes))
  const replies = []
  const reply = { resolve: (isDone) => replies.push(isDone) }
  const options = { disk: {}, replicate: {} }
  const peers = { refresh: () => answered }
  new Shutdown(reply, peers, { propose() {} }, { now: () => 0 }, options, UNREPLACED).step(() => ({ map, hosts }))
  await answered
  t.deepEqual(replies, [])
})

test('a stopping node keeps its vote while the other voters are a quorum, although one of them is draining', async (t) => {
  const nodes = [...'abcde']
  const copies = [...[...'abc'].map(replicaOn), { ...replicaOn('d'), isJoining: true }]
  const control = { number: 0, copies: nodes.map(replicaOn) }
  let map = { epoch: 1, control, shards: [{ number: 1, copies }], draining: ['b'] }
  const hosts = nodes.map((node) => ({ node, name: node, isAvailable: true, isConnected: true, isReachable: true }))
  const answered = Promise.resolve(new Set(nodes))
  const editor = { propose: (_, change) => (map = change(map)) }
  let nowMs = 0
  const options = { disk: {}, replicate: { canDemote: true } }
  const shutdown = new Shutdown(
    { resolve() {} },
    { refresh: () => answered },
    editor,
    { now: () => nowMs },
    options,
    UNREPLACED,
  )
  nowMs = 4_000
  shutdown.step(() => ({ map, hosts }))
  await answered

  t.false(map.shards[0].copies.some(({ isDemoted }) => isDemoted))
})

const ROWS = 30
const BYTES = new Uint8Array(150_000)

/** One shard, whose copy takes over 30 s. @returns also the names of its three nodes, and of the other ones */
async function withSlowCopies(names) {
  const cluster = await StoreCluster.start(names)
  for (let i = 0; i < ROWS; i++) await cluster.during(cluster.on('a').put(`k${i}`, BYTES, ASK))
  const nodes = await untilWhole(cluster)
  const namesWith = (count) => nodes.filter(({ copies }) => copies === count).map(({ name }) => name)
  const [holders, spares] = [namesWith(1), namesWith(0)]
  for (const from of holders) for (const to of spares) cluster.world.shapeLink(from, to, { bytesPerSecond: 150_000 })
  return { cluster, world: cluster.world, holders, spares }
}

async function stopAsDocker(cluster, name, graceMs = 10_000) {
  void cluster.system(name).stop()
  await cluster.world.advance(graceMs)
  cluster.world.crash(name)
}

slowTest('two quick scale-ins keep the quorum, although the platform kills the second node after 10 s', async (t) => {
  const { cluster, world, holders, spares } = await withSlowCopies('abcde')
  const [first, second, last] = holders
  await cluster.stop(first)
  await stopAsDocker(cluster, second)

  await cluster.during(cluster.on(last).put('later', 1, ASK))
  t.like(await cluster.during(cluster.on(last).status()), { withoutMajority: 0, atRisk: 1 })

  await world.advance(100_000)
  world.crash(last)
  t.is(await cluster.count(spares[0]), ROWS + 1)
})

/** The ids of the replicas on a node that lead their shards. */
async function leadersOn(cluster, name) {
  const system = cluster.system(name)
  const { actors } = system.inspect({ below: '/user/keyspace-host-rows', depth: 1 })
  const replicas = actors.filter(({ path }) => /copy-[1-9]/.test(path))
  const asked = replicas.map(({ path }) => internalsOf(system).actorAt(path).ask('status'))
  const statuses = await cluster.during(Promise.all(asked))
  return statuses.filter(({ role }) => role === 'leader').map(({ id }) => id)
}

slowTest('a stopping leader is not succeeded by a replica that is moving to another node', async (t) => {
  const program = { keyspaces: { rows: { shards: 8 } } }
  const cluster = await StoreCluster.start('abc', program)
  for (let i = 0; i < 4 * ROWS; i++) await cluster.during(cluster.on('a').put(`k${i}`, BYTES, ASK))
  await untilWhole(cluster)
  for (const from of 'abc') cluster.world.shapeLink(from, 'd', { bytesPerSecond: 100_000 })
  await cluster.start('d', program)
  await cluster.world.advance(5_000)
  const [part] = [...cluster.system('a').extension(statusParts)].filter(({ name }) => name === 'rows')
  const { shards } = await cluster.during(part.read())
  const leaving = shards.flatMap(({ copies }) => copies.filter(({ isLeaving }) => isLeaving).map(({ id }) => id))
  let stopping = null
  for (const name of 'abc') if ((await leadersOn(cluster, name)).length > 4) stopping = name

  await cluster.stop(stopping)
  await cluster.world.advance(100)

  const leaders = []
  for (const name of 'abc'.replace(stopping, '')) leaders.push(...(await leadersOn(cluster, name)))
  t.is(leaders.length, shards.length)
  t.true(leaving.length > 1)
  t.deepEqual(
    leaders.filter((id) => leaving.includes(id)),
    [],
  )
})

slowTest('a stopping leader gives up its vote in one step, without an election before it', async (t) => {
  const { cluster, holders } = await withSlowCopies('abcde')
  let leader = null
  for (const name of holders) if ((await leadersOn(cluster, name)).length > 0) leader = name
  const [first, last] = holders.filter((name) => name !== leader)
  await cluster.stop(first)
  await stopAsDocker(cluster, leader, 6_000)

  await t.notThrowsAsync(cluster.during(cluster.on(last).put('later', 1, ASK)))
})

slowTest('a restart during the rebuild after a scale-in keeps the quorum, and the replica [release]', async (t) => {
  const { cluster, world, holders } = await withSlowCopies('abcd')
  const [first, second, last] = holders
  await cluster.stop(first)
  await world.advance(95_000)
  await stopAsDocker(cluster, second)
  await cluster.during(cluster.on(last).put('later', 1, ASK))

  await cluster.start(second)
  await world.advance(80_000)
  world.crash(last)
  t.is(await cluster.count(second), ROWS + 1)
})

slowTest('nodes that return without their votes are not ready before the last voter may stop [release]', async (t) => {
  const { cluster, world, holders } = await withSlowCopies('abcde')
  const [first, second, last] = holders
  await cluster.stop(first)
  await stopAsDocker(cluster, second)

  await cluster.start(first + second)
  for (const name of [first, second])
    while (!(await cluster.health(name)).isReady && world.nowMs < 300_000) await world.advance(500)
  await stopAsDocker(cluster, last)

  t.is(await cluster.count(second), ROWS)
})
