// [slow]

import { Majority, PrimaryBackup, Synchronous } from '@troupe/strategies/replication'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { MultiWriter } from '../../index.ts'
import { ASK } from '../../testing/simulated.ts'
import { StoreCluster } from '../../testing/store-cluster.ts'

const LOG = 'store-log.groups.1'
const SYNCED = 'store-log.groups.synced'
const LAST = 'the last write'

/** Zeroes the log of a stopped node from the middle of its last write on. */
function zeroEnd({ world }, node, change = (_files) => {}) {
  const files = world.files(node)
  files.get(LOG).fill(0, Buffer.from(files.get(LOG)).lastIndexOf(LAST))
  change(files)
  world.setFiles(node, files)
}

const RECORDS = {
  missing: (files) => files.delete(SYNCED),
  corrupt: (files) => files.get(SYNCED).fill(7),
  'stale after a rollback': (files, earlier) => files.set(SYNCED, earlier),
}

for (const [what, change] of Object.entries(RECORDS))
  slowTest(`a lone node refuses a closed log with a zeroed end if its synced size is ${what}`, async (t) => {
    const cluster = await StoreCluster.start('a')
    const earlier = cluster.world.files('a').get(SYNCED)
    await cluster.during(cluster.on('a').put('key', LAST, ASK))
    await cluster.stop('a')
    zeroEnd(cluster, 'a', (files) => change(files, earlier))
    await cluster.start('a', { minMembers: 1 })
    await t.throwsAsync(cluster.count('a'), { code: 'KEYSPACE_FOLDER', message: /corrupt.*troupe recover FOLDER/ })
  })

for (const replicate of [new Majority(), new PrimaryBackup(), new Synchronous({ copies: 3 })])
  slowTest(`with ${replicate.name}, a zeroed last write beside a lagging node is not lost`, async (t) => {
    const program = { keyspaces: { rows: { replicate } } }
    const cluster = await StoreCluster.start('abc', program)
    await cluster.stop('c')
    await cluster.world.advance(5_000)
    await cluster.during(cluster.on('a').put('key', LAST, ASK))
    for (const node of 'ab') cluster.world.crash(node)
    zeroEnd(cluster, 'b')
    await cluster.start('bc', program)
    await cluster.world.advance(20_000)
    await cluster.start('a', program)
    await cluster.settle()
    t.is((await cluster.during(cluster.on('c').get('key', ASK)))?.value, LAST)
    t.regex(cluster.log.join(), /b: dropped the last/)
  })

slowTest('with multiWriter, a replica gets its dropped write back, and its next writes reach the others', async (t) => {
  const program = { keyspaces: { rows: { replicate: new MultiWriter() } } }
  const cluster = await StoreCluster.start('ab', program)
  const read = async (node) => (await cluster.during(cluster.on(node).get('key', ASK)))?.value
  await cluster.world.advance(5_000)
  for (const value of [LAST, 1, 2, 3]) await cluster.during(cluster.on('a').put('key', value, ASK))
  await cluster.world.advance(200)
  cluster.world.crash('a')
  zeroEnd(cluster, 'a')
  await cluster.start('a', program)
  await cluster.settle()
  t.is(await read('a'), 3)

  await cluster.during(cluster.on('a').put('key', 4, ASK))
  await cluster.world.advance(1_000)
  t.is(await read('b'), 4)
})
