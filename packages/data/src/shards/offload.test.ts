import test from 'ava'
import { offloads, shares } from './offload.ts'

const CUTS = [
  ['4', 0.25],
  ['8', 0.5],
  ['c', 0.75],
]
const shard = (shard, busy, more = {}) => ({
  shard,
  busy,
  callsPerSecond: 50 * busy,
  cuts: CUTS,
  standbys: [],
  ...more,
})
const node = (node, busy, ...shards) => ({ node, busy, shards })

test('a full node gives half of its shard to the least busy node (P1)', (t) => {
  const nodes = [node('a', 1, shard(1, 1)), node('b', 0.4), node('c', 0)]
  t.deepEqual(offloads(nodes, 3_000), [{ shard: 1, from: 'a', to: 'c', part: { side: 'from', at: '8' } }])
})

test('a whole shard moves to a standby rather than by a copy', (t) => {
  const nodes = [node('a', 1, shard(1, 0.6), shard(2, 0.4, { standbys: ['b'] })), node('b', 0.1), node('c', 0)]
  t.deepEqual(offloads(nodes, 3_000), [{ shard: 2, from: 'a', to: 'b', part: null }])
})

test('a small gap moves work only after a long measurement (P2)', (t) => {
  const nodes = [node('a', 1, shard(1, 0.6), shard(2, 0.4)), node('b', 0.75)]
  t.deepEqual([offloads(nodes, 3_000).length, offloads(nodes, 40_000).length], [0, 1])
})

test('a type with cheap calls does not follow the noise of other work (P2)', (t) => {
  const nodes = [node('a', 1, shard(1, 0.05, { callsPerSecond: 200 })), node('b', 0.8)]
  t.deepEqual(offloads(nodes, 3_000), [])
})

test('a single key that fills its node stays there (P2)', (t) => {
  const nodes = [node('a', 1, shard(1, 0.95, { cuts: [] })), node('b', 0)]
  t.deepEqual([...offloads(nodes, 40_000), ...shares(nodes)], [])
})
