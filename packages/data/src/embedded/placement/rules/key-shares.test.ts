import test from 'ava'
import * as fc from 'fast-check'
import { evenStarts, fractionOf } from '../../../rows/partition.ts'
import { evenShares } from './key-shares.ts'

/** Applies rounds of moves to idle nodes until none is left. @param owners the node of each first shard */
function settle(count: number, owners: readonly number[]): { rounds: number; widest: number } {
  const names = Array.from({ length: count }, (_, i) => `n${i}`)
  const ranges = evenStarts(owners.length).map((from, i) => ({ from, shard: i, node: names[owners[i]! % count]! }))
  const shardsOf = (node: string) =>
    ranges
      .filter((range) => range.node === node)
      .map(({ shard }) => ({ shard, busy: 0, callsPerSecond: 0, cuts: [], standbys: [] }))
  let rounds = 0
  for (; rounds < 100; rounds++) {
    const nodes = names.map((node) => ({ node, busy: 0, shards: shardsOf(node) }))
    const moves = evenShares(nodes, { ranges, nodes: count, maySplit: true, mayMove: () => true, mayCopy: () => true })
    if (moves.length === 0) break
    for (const { shard, to, part } of moves) {
      const at = ranges.findIndex((range) => range.shard === shard)
      if (part === null) ranges[at]!.node = to
      else ranges.splice(at + 1, 0, { from: part.at, shard: ranges.length, node: to })
    }
  }
  const shares = new Map<string, number>()
  for (const [i, { from, node }] of ranges.entries()) {
    const end = i + 1 === ranges.length ? 1 : fractionOf(ranges[i + 1]!.from)
    shares.set(node, (shares.get(node) ?? 0) + count * (end - fractionOf(from)))
  }
  return { rounds, widest: Math.max(...shares.values()) }
}

test('the moves end, and leave no node with over 1.2 times its share of the keys (P2, P8)', async (t) => {
  const owners = fc.array(fc.nat(23), { minLength: 1, maxLength: 16 })
  const isEven = (count: number, first: number[]): boolean => {
    const { rounds, widest } = settle(count, first)
    return rounds < 100 && widest <= 1.2001
  }
  await t.notThrowsAsync(fc.assert(fc.property(fc.integer({ min: 1, max: 24 }), owners, isEven)))
})

test('each round doubles the nodes in use', (t) => {
  t.like(settle(48, [0, 1, 2, 3]), { rounds: 4 })
})
