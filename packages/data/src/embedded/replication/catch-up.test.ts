// [slow]

import { Asynchronous, Majority, PrimaryBackup, Synchronous } from '@troupe/strategies/replication'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { counters, MultiWriter, Voting } from '../../index.ts'
import { localData } from '../../local/local-data.ts'
import { ASK } from '../../testing/simulated.ts'
import { SimulatedRows } from '../../testing/simulated-rows.ts'
import { StoreCluster } from '../../testing/store-cluster.ts'
import { CatchUp } from './catch-up.ts'

const STRATEGIES = {
  consensus: () => new Majority(),
  multiWriter: () => new MultiWriter(),
  primaryBackup: () => new PrimaryBackup(),
  synchronous: () => new Synchronous({ copies: 3 }),
  asynchronous: () => new Asynchronous({ copies: 3 }),
  voting: () => new Voting({ validate: () => true }),
}
const ROWS = 20
const FAST = { minLatencyMs: 1, meanLatencyMs: 1.2 }
/** The rows take 8 s. */
const NARROW = { ...FAST, bytesPerSecond: 50_000, capacityBytes: 16_384 }

function programOf(replicate, hasDisk) {
  return { keyspaces: { rows: { replicate } }, ...(!hasDisk && { disk: () => undefined }) }
}

async function fill(cluster, node, prefix = 'k') {
  for (let i = 0; i < ROWS; i++)
    await cluster.during(cluster.on(node).put(`${prefix}${i}`, new Uint8Array(20_000), ASK))
}

function setLinksTo(cluster, node, model) {
  for (const other of 'abcd') if (other !== node) cluster.world.network.setModel(model, other, node)
}

/** A disk that needs 4 s for the rows. */
function slowed(cluster, disk) {
  const replacing = (target, name, method) =>
    new Proxy(target, { get: (_, key) => (key === name ? method : (target[key]?.bind?.(target) ?? target[key])) })
  const wait = (bytes) => new Promise((done) => cluster.system('d').after(bytes.length / 100, done))
  const slowFile = (file) => replacing(file, 'append', (...given) => wait(given[0]).then(() => file.append(...given)))
  return replacing(disk, 'open', (...given) => disk.open(...given).then(slowFile))
}

/** The number of rows in the replica on a node. Each has taken one revision, which `MultiWriter` multiplies. */
async function rowsOn(cluster, node) {
  const { host } = cluster.system(node).extension(localData).keyspaces.get('rows')
  const [[, revision] = [0, 0]] = (await cluster.during(host.ask('$introduce', null))).revisions
  return revision < 65_536 ? revision : Math.floor(revision / 65_536)
}

/** Adds the node d, and starts to move the replica of c there. */
async function drainToNewNode(cluster, program) {
  await cluster.start('d', program)
  await until(cluster, async () => (await cluster.health('d')).isReady)
  await cluster.world.advance(3_000)
  await cluster.during(cluster.store('a').drain('c'))
}

async function until(cluster, isSo) {
  for (const untilMs = cluster.world.nowMs + 120_000; !(await isSo()); await cluster.world.advance(100))
    if (cluster.world.nowMs > untilMs) throw new Error(`the state was not reached: ${cluster.log.join('\n')}`)
}

const statusOn = (cluster, node) => cluster.during(cluster.store(node).status())

// CI runs the first ones, and `npm run test:slow` all.
for (const [name, replicate] of Object.entries(STRATEGIES).slice(0, times(2, 6)))
  for (const hasDisk of [true, false]) {
    const check = ['consensus', 'multiWriter'].includes(name) && hasDisk ? test : slowTest
    const program = programOf(replicate(), hasDisk)
    const setting = `${name}, ${hasDisk ? 'on disks' : 'in memory'}`

    check(`a drain ends only once the new replica has few, large rows (${setting})`, async (t) => {
      const cluster = await StoreCluster.start('abc', program)
      await fill(cluster, 'a')
      if (!hasDisk) setLinksTo(cluster, 'd', NARROW)
      await drainToNewNode(cluster, hasDisk ? { ...program, disk: (disk) => slowed(cluster, disk) } : program)
      await until(cluster, async () => {
        const { nodes } = await statusOn(cluster, 'a')
        return nodes.find((node) => node.name === 'c').copies === 0
      })
      t.is(await rowsOn(cluster, 'd'), ROWS)
    })

    check(`a restarted node is ready only once it has what it missed or lost (${setting})`, async (t) => {
      const cluster = await StoreCluster.start('abc', program)
      await cluster.stop('c')
      await fill(cluster, 'a')
      setLinksTo(cluster, 'c', NARROW)
      await cluster.start('c', program)
      await until(cluster, async () => (await cluster.health('c')).isReady)
      t.is(await rowsOn(cluster, 'c'), ROWS)
    })
  }

for (const name of ['consensus', 'multiWriter', 'asynchronous'])
  test(`a running replica counts as missing while it lags by more than 5 s (${name})`, async (t) => {
    const cluster = await StoreCluster.start('abc', programOf(STRATEGIES[name](), true))
    const leads = async (node) => {
      const { host } = cluster.system(node).extension(localData).keyspaces.get('rows')
      return (await cluster.during(host.ask('leaders', undefined))).length > 0
    }
    const [writer, slow] = (await leads('c')) ? ['c', 'a'] : ['a', 'c']
    setLinksTo(cluster, slow, { ...NARROW, bytesPerSecond: 20_000 })
    await fill(cluster, writer)
    await cluster.world.advance(10_000)
    t.true((await rowsOn(cluster, slow)) < ROWS)
    const { missing, nodes } = await statusOn(cluster, 'b')
    t.true(missing > 0)
    t.deepEqual(
      nodes.filter(({ lagging }) => lagging > 0).map((node) => node.name),
      [slow],
    )
    await until(cluster, async () => (await statusOn(cluster, 'b')).missing === 0)
    t.true((await rowsOn(cluster, slow)) >= ROWS - 5, 'the link carries one row a second')
  })

test('a joining replica does not lower the risk', async (t) => {
  const cluster = await StoreCluster.start('abc')
  await fill(cluster, 'a')
  setLinksTo(cluster, 'c', NARROW)
  cluster.world.wipe('c')
  await cluster.start('c')
  await until(cluster, async () => (await rowsOn(cluster, 'c')) > 0)
  t.like(await statusOn(cluster, 'a'), { atRisk: 1, missing: 1 })
})

test('a node with one of two replicas is not ready while it rebuilds that replica', async (t) => {
  const program = programOf(new Synchronous(), true)
  const cluster = await StoreCluster.start('abc', program)
  await fill(cluster, 'a')
  const [kept, emptied] = (await statusOn(cluster, 'a')).nodes
    .filter(({ copies }) => copies > 0)
    .map(({ name }) => name)
  for (const node of 'abc') if (node !== kept) setLinksTo(cluster, node, NARROW)
  cluster.world.wipe(emptied)
  await cluster.start(emptied, program)
  await cluster.world.advance(2_000)
  t.is((await statusOn(cluster, kept)).unreplicated, 1)
  await until(cluster, async () => (await cluster.health(emptied)).isReady)
  t.is((await statusOn(cluster, emptied)).unreplicated, 0)
})

test('multiWriter reads from a complete replica while the local one is joining', async (t) => {
  const program = programOf(new MultiWriter(), true)
  const cluster = await StoreCluster.start('abc', program)
  await fill(cluster, 'a')
  await cluster.during(cluster.on('a').put('last', 1))
  setLinksTo(cluster, 'd', NARROW)
  await drainToNewNode(cluster, program)
  await cluster.world.advance(2_000)
  t.true((await rowsOn(cluster, 'd')) < ROWS)
  t.is((await cluster.during(cluster.on('d').get('last', ASK)))?.value, 1)
})

for (const alone of 'abc')
  test(`multiWriter in memory keeps the writes of node ${alone} through a partition that removes it`, async (t) => {
    const cluster = await StoreCluster.start('abc', programOf(new MultiWriter({ merge: counters() }), false))
    cluster.world.network.partition([[alone], [...'abc'].filter((node) => node !== alone)])
    for (let i = 0; i < 10; i++) {
      await cluster.during(cluster.on(alone).update('visits', (count = 0) => count + 1))
      await cluster.world.advance(3_000)
    }
    cluster.world.network.heal()
    await cluster.world.advance(30_000)
    for (const node of 'abc') t.is((await cluster.during(cluster.on(node).get('visits'))).value, 10)
  })

for (const name of ['asynchronous', 'multiWriter'])
  for (const hasDisk of [true, false])
    test(`a stopping node first passes on the writes that only it has (${name}, ${hasDisk ? 'disks' : 'memory'})`, async (t) => {
      const cluster = await StoreCluster.start('abc', programOf(STRATEGIES[name](), hasDisk))
      const leaders = []
      for (const node of 'abc') {
        const { host } = cluster.system(node).extension(localData).keyspaces.get('rows')
        if ((await cluster.during(host.ask('leaders', undefined))).length > 0) leaders.push(node)
      }
      const others = [...'abc'].filter((node) => node !== leaders[0])
      for (const node of others)
        cluster.world.network.setModel({ ...NARROW, bytesPerSecond: 200_000 }, leaders[0], node)
      await fill(cluster, leaders[0])
      t.true((await rowsOn(cluster, others[0])) < ROWS)
      await cluster.stop(leaders[0])
      await cluster.world.advance(10_000)
      t.is(await cluster.count(others[0]), ROWS)
    })

slowTest(
  'a new replica that is short of memory gets archived entries, while other writes keep its link busy [release]',
  async (t) => {
    const drives = { a: new SimulatedRows(), b: new SimulatedRows(), c: new SimulatedRows() }
    const program = {
      keyspaces: { rows: {}, busy: { rows: 'memory' } },
      store: (name, system) => ({ rows: drives[name].mount(system), memoryBytes: 128 * 1024 }),
    }
    const cluster = await StoreCluster.start('ab', program)
    for (let i = 0; i < 400; i++) await cluster.during(cluster.on('a').put(`k${i}`, new Uint8Array(2_000), ASK))
    setLinksTo(cluster, 'c', { minLatencyMs: 60, meanLatencyMs: 61 })
    await cluster.start('c', program)

    await until(cluster, async () => {
      await cluster.during(cluster.on('a', 'busy').put('large', new Uint8Array(40_000), ASK))
      const { missing, nodes } = await cluster.during(cluster.on('a').status())
      return missing === 0 && nodes.length === 3
    })
    t.is(await rowsOn(cluster, 'c'), 400)
  },
)

test('a replica is current if it follows a busy source within 5 s, however many entries it lacks', (t) => {
  const catchUp = new CatchUp(false)
  t.false(catchUp.observe(5_000, 0, 0))
  t.false(catchUp.observe(50_000, 4_999, 9_000))
  t.false(catchUp.observe(60_000, 55_000, 10_000), 'the first round has taken too long')
  t.true(catchUp.observe(70_000, 65_000, 11_000))
  t.true(catchUp.observe(70_001, 69_999, 16_000))
  t.false(catchUp.observe(70_001, 69_999, 16_001))
  t.true(catchUp.observe(70_001, 70_001, 30_000))
})
