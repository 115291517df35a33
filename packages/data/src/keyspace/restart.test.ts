// Restarts and listings of a keyspace of one node.

import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { ByHash } from '../index.ts'
import { ASK, simulated } from '../testing/simulated.ts'

test('a single node serves after a restart without waiting for an election', async (t) => {
  const { world, on, during } = await simulated(['a'], () => ({ shards: 4 }), true, { foundAfterMs: 0 })
  await during(on('a').put('key', 1, ASK))
  await world.advance(3_000)
  world.crash('a')
  await during(world.boot('a'))
  const startMs = world.nowMs
  t.is(await during(on('a').update('key', (n) => n + 1, ASK)), 2)
  t.true(world.nowMs - startMs < 150, `${world.nowMs - startMs} ms`)
})

test('a quiet shard saves a snapshot of the rows that only its log has', async (t) => {
  const { world, on, during } = await simulated(['a'], () => ({}))
  // The first two make a snapshot, and the others are too few for the next one of a busy shard.
  for (let i = 0; i < 5; i++) await during(on('a').put(`key ${i}`, new Uint8Array(500_000), ASK))
  await world.advance(1_000)
  const disk = world.nodes.get('a').disk
  const snapshots = async () => (await during(disk.list())).filter((name) => name.includes('snapshot'))
  const before = await snapshots()
  await world.advance(10_000)
  t.is((await snapshots()).filter((name) => !before.includes(name)).length, 1)
})

test('a page is full also when one shard has far more than its share of the rows', async (t) => {
  const { on, during } = await simulated(['a'], () => ({ shards: 8 }))
  const { positionOf } = new ByHash()
  const all = Array.from({ length: 1_500 }, (_, i) => `key ${i}`)
  const keys = all.filter((key, i) => positionOf(key) < '2' || i % 50 === 0).sort()
  await during(Promise.all(keys.map((key) => on('a').put(key, 0, ASK))))
  for (const reverse of [false, true]) {
    const { rows } = await during(on('a').ref.ask('page', { start: '', end: null, reverse, limit: 100 }, ASK))
    t.deepEqual(
      rows.map(({ key }) => key),
      (reverse ? keys.toReversed() : keys).slice(0, 100),
    )
  }
})

slowTest('a busy shard saves a snapshot after 8 MiB of entries', async (t) => {
  const { world, on, during } = await simulated(['a'], () => ({}))
  for (let i = 0; i < 9; i++) await during(on('a').put(`key ${i}`, new Uint8Array(1_000_000), ASK))
  await world.advance(1_000)
  t.true((await during(world.nodes.get('a').disk.list())).some((name) => name.includes('snapshot')))
})
