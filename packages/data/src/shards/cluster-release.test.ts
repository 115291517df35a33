import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { memoryEngine, store } from '../index.ts'
import { StoreCluster } from '../testing/store-cluster.ts'
import { clusterRelease } from './cluster-release.ts'

const KEPT = { store: () => ({ keepRelease: '0.2' }) }
const RAISED = { name: '0.3', canRollBack: true, rollbackTo: '0.5', waitingFor: [] }
const waitingFor = (...names) => ({ name: '0.2', canRollBack: true, rollbackTo: '0.2', waitingFor: names })

const releaseOn = async (cluster, node) => (await cluster.during(cluster.store(node).status())).release
const allowsOn = (cluster, node) => cluster.system(node).extension(clusterRelease).allows('backup-2')

function backupOf(cluster, node = 'a') {
  const read = async () => {
    const chunks = []
    for await (const chunk of cluster.store(node).backup()) chunks.push(chunk)
    return chunks
  }
  return cluster.during(read())
}

test('a lone node raises its release once it runs without keepRelease, and never lowers it', async (t) => {
  const cluster = await StoreCluster.start('a', KEPT)
  await cluster.world.advance(15_000)
  t.deepEqual(await releaseOn(cluster, 'a'), waitingFor('a'))
  t.false(allowsOn(cluster, 'a'))

  await cluster.restart('a', { minMembers: 1 })
  await cluster.world.advance(15_000)
  t.deepEqual(await releaseOn(cluster, 'a'), RAISED)

  await cluster.restart('a', { minMembers: 1, ...KEPT })
  await cluster.settle()
  t.true(allowsOn(cluster, 'a'))
  t.regex(cluster.log.join('\n'), /"keepRelease" has no effect: the cluster has release 0\.3/)
})

slowTest(
  'a node that is down holds back the release, also after a full restart and for a new keyspace [release]',
  async (t) => {
    const cluster = await StoreCluster.start('abc', KEPT)
    const updated = { keyspaces: { added: {}, rows: {} } }
    await cluster.stop('abc')
    await cluster.start('ab', updated)
    await cluster.world.advance(40_000)
    await cluster.fill('a', 1, 'added')
    t.deepEqual(await releaseOn(cluster, 'a'), waitingFor('c'))

    await cluster.start('c', updated)
    await cluster.world.advance(25_000)
    for (const node of 'abc') t.true(allowsOn(cluster, node))
  },
)

slowTest('a data node holds back the release of keyspaces that it has not joined', async (t) => {
  const cluster = await StoreCluster.start('ab', KEPT)
  await cluster.start('c', { ...KEPT, keyspaces: {}, disk: () => undefined })
  for (const node of 'ab') {
    await cluster.restart(node)
    await cluster.settle()
  }
  await cluster.world.advance(20_000)
  t.deepEqual(await releaseOn(cluster, 'a'), waitingFor('c'))

  await cluster.stop('c')
  await cluster.world.advance(20_000)
  t.deepEqual(await releaseOn(cluster, 'a'), RAISED)
})

test('with an engine, a stopped node holds back the release until it returns updated', async (t) => {
  const cluster = new StoreCluster()
  const program = (keepRelease) => ({
    minMembers: 1,
    lateMs: 100,
    disk: () => undefined,
    store: (node) => ({ copies: undefined, engine: cluster.world.nodes.get(node).outside(memoryEngine), keepRelease }),
  })
  await cluster.start('a', program('0.2'))
  await cluster.settle()
  await cluster.start('b', program('0.3'))
  await cluster.settle()
  await cluster.stop('a')
  await cluster.world.advance(15_000)
  t.deepEqual(await releaseOn(cluster, 'b'), waitingFor('a'))

  await cluster.start('a', program(undefined))
  await cluster.settle()
  t.deepEqual(await releaseOn(cluster, 'b'), RAISED)
  t.throws(() => store(cluster.system('a'), { keepRelease: '0.1' }), { message: /keepRelease.*"0\.2" or "0\.3"/ })
})

slowTest('a node without keyspaces writes a backup in the format of the cluster', async (t) => {
  const formatWith = async (program) => {
    const cluster = await StoreCluster.start('ab', program)
    await cluster.start('c', { keyspaces: {} })
    await cluster.world.advance(15_000)
    const [signature] = await backupOf(cluster, 'c')
    return signature.at(-1)
  }
  t.deepEqual([await formatWith(KEPT), await formatWith({})], [1, 2])
})

slowTest('a backup has the format of its release, and is restored only into that release or a later one', async (t) => {
  const kept = await StoreCluster.start('a', KEPT)
  const raised = await StoreCluster.start('a')
  t.deepEqual(await releaseOn(raised, 'a'), RAISED)
  const newer = await backupOf(raised)
  await t.throwsAsync(kept.during(kept.store('a').restore(() => newer, { timeoutMs: 1_000 })), {
    message: /nothing was restored: the backup needs a cluster of release 0\.3; start a with that release/,
  })

  await kept.fill('a', 3)
  const older = await backupOf(kept)
  t.deepEqual([older[0].at(-1), newer[0].at(-1)], [1, 2])
  await raised.during(raised.store('a').restore(() => older))
  t.is(await raised.count('a'), 3)
})
