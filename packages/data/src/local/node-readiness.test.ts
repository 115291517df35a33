// [slow]
import { readinessOf } from '@troupe/core/internal/operations'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { keyspace } from '../index.ts'
import { ASK } from '../testing/simulated.ts'
import { type Program, StoreCluster } from '../testing/store-cluster.ts'

const ROWS = 30
const IN_MEMORY: Program = { disk: () => undefined, store: () => ({ inMemory: true }) }

/** A copy of the rows takes 30 s. */
async function filled(names: string, program: Program = {}): Promise<StoreCluster> {
  const cluster = await StoreCluster.start(names, program)
  for (let i = 0; i < ROWS; i++) await cluster.during(cluster.on('a').put(`k${i}`, new Uint8Array(50_000), ASK))
  cluster.world.network.setModel({ bytesPerSecond: 50_000 })
  return cluster
}

for (const [where, program] of [
  ['on disk', {}],
  ['in memory', IN_MEMORY],
] as const) {
  test(`a new node that opens a type ${where} late is ready only with the replicas of the stopped one`, async (t) => {
    const cluster = await filled('abc', program)
    await cluster.stop('a')
    await cluster.start('d', { ...program, opensAfterMs: 20_000 })
    await cluster.untilReady('d')

    t.like(await cluster.during(cluster.on('b').status()), { missing: 0, atRisk: 0 })
  })

  slowTest(`a second new node waits for a stop that begins after its start, with data ${where}`, async (t) => {
    const sharded = { ...program, keyspaces: { rows: { shards: 4 } } }
    const cluster = await filled('abc', sharded)
    await cluster.start('d', sharded)
    await cluster.untilReady('d')
    await cluster.start('e', sharded)
    const stopped = cluster.world.sleep(5_000).then(() => cluster.world.stop('a'))
    await cluster.untilReady('e')

    const { nodes, atRisk } = await cluster.during(cluster.on('b').status())
    t.is(nodes.find(({ lastName }) => lastName === 'a')?.copies ?? 0, 0)
    t.is(atRisk, 0)
    await cluster.during(stopped)
  })
}

for (const opensAfterMs of [3_000, 8_000])
  test(`a new node that opens a kept type after ${opensAfterMs} ms still waits for a rebuild on another node`, async (t) => {
    const cluster = await filled('abc')
    await cluster.stop('a')
    await cluster.start('d')
    await cluster.world.advance(5_000)
    await cluster.start('e', { opensAfterMs })
    await cluster.untilReady('e')

    t.like(await cluster.during(cluster.on('b').status()), { missing: 0, atRisk: 0 })
  })

test('the successor of a single node is not ready before it has opened and copied the type', async (t) => {
  const cluster = await filled('a')
  await cluster.start('b', { minMembers: 1, opensAfterMs: 10_000 })
  await cluster.untilReady('b')

  t.is((await cluster.during(cluster.on('a').status())).unreplicated, 0)
})

test('a probe does not pass over a type that is opened while it runs', async (t) => {
  const cluster = await filled('a', IN_MEMORY)
  await cluster.start('b', { ...IN_MEMORY, minMembers: 1, keyspaces: {} })
  await cluster.world.advance(5_000)
  const probe = readinessOf(cluster.system('b'), {})
  keyspace(cluster.system('b'), 'rows', { shards: 1 })

  t.false((await cluster.during(probe)).every(({ isReady }) => isReady))
})

test('a node whose program opens no type is ready at once beside a complete cluster', async (t) => {
  const cluster = await filled('abc')
  await cluster.start('d', { keyspaces: {} })
  t.true((await cluster.untilReady('d')) < 3_000)
})

slowTest('a type that the program never opens delays its node by a minute at most', async (t) => {
  const cluster = await filled('abc', IN_MEMORY)
  await cluster.stop('a')
  await cluster.start('d', { ...IN_MEMORY, keyspaces: {} })
  await t.notThrowsAsync(cluster.untilReady('d', 65_000))
})

test('a node in service stays ready while it copies a type that it opens later', async (t) => {
  const cluster = await filled('abc')
  await cluster.start('d', { keyspaces: {} })
  await cluster.untilReady('d')
  await cluster.world.advance(5_000)
  await cluster.stop('a')

  keyspace(cluster.system('d'), 'rows', { shards: 1 })
  for (let i = 0; i < 20; i++, await cluster.world.advance(1_000)) t.true(await cluster.isReady('d'))
})

test('an empty node with a new name is not ready while the shard map has no quorum', async (t) => {
  const cluster = await filled('abc')
  for (const name of 'ab') cluster.world.crash(name)
  await cluster.world.advance(20_000)
  await cluster.start('de')
  await cluster.world.advance(60_000)
  t.is(cluster.system('d').members.find(({ name }) => name === 'd')?.state, 'up')
  t.false(await cluster.isReady('d'))

  await cluster.start('a')
  await t.notThrowsAsync(cluster.untilReady('d'))
})

for (const [what, keyspaces] of [
  ['opens', { rows: {}, later: {} }],
  ['does not open', { rows: {} }],
] as const)
  test(`a cold start in order passes a known node without files of a type that it ${what}`, async (t) => {
    const program = { minMembers: 1, keyspaces: { rows: {}, later: {} } }
    const cluster = await StoreCluster.start('abcd')
    await cluster.stop('b')
    for (const name of 'acd') keyspace(cluster.system(name), 'later', { shards: 1 })
    await cluster.world.advance(30_000)
    await cluster.stop('acd')

    await cluster.start('a', program)
    await cluster.untilReady('a')
    await cluster.start('b', { ...program, keyspaces })
    await cluster.world.advance(5_000)
    await t.notThrowsAsync(cluster.untilReady('b', 10_000))
  })

slowTest('an empty node waits a minute at most for the quorum of a type that it does not open', async (t) => {
  const cluster = await filled('acd')
  await cluster.stop('acd')
  await cluster.start('a', { minMembers: 1 })
  await cluster.untilReady('a')
  await cluster.start('b', { minMembers: 1, keyspaces: {} })
  await cluster.world.advance(10_000)
  t.false(await cluster.isReady('b'))
  await t.notThrowsAsync(cluster.untilReady('b', 60_000))
})
