import type { TestRunner } from '@troupe/core/testing'
import type { ShardingStrategy } from '../../sharding/strategy.ts'
import { type Rules, testRules } from './rules.ts'

/**
 * Tests the rules of a `ShardingStrategy`, which partitions keys.
 *
 * ```ts
 * shardingContract(test, 'by tenant', () => new ByTenant(['a', 'b', 'c']))
 * ```
 * @param make creates equal strategies, as each node of a cluster does
 */
export function shardingContract(test: TestRunner, name: string, make: () => ShardingStrategy): void {
  testRules(test, name, RULES, make)
}

const LETTERS = [...'09AZabmnz/~', 'é', '🎭']
/** In ascending order. */
const KEYS: readonly string[] = [
  '',
  '__proto__',
  'x'.repeat(600),
  ...LETTERS.flatMap((first) => [first, ...LETTERS.map((second) => first + second)]),
].sort()

const RULES: Rules<() => ShardingStrategy> = {
  'has at least one shard, and lists each shard once': (make) => {
    const { shards } = make()
    return shards.length > 0 && new Set(shards).size === shards.length ? null : `its shards are [${shards.join(', ')}]`
  },

  'assigns any string to one of its shards': (make) => {
    const strategy = make()
    const stray = KEYS.find((key) => !strategy.shards.includes(strategy.owner(key)))
    return stray === undefined ? null : `the owner of ${JSON.stringify(stray)} is ${strategy.owner(stray)}`
  },

  'assigns a key to the same shard on every node, whatever was asked before': (make) => {
    const one = make()
    const other = make()
    const owners = new Map(KEYS.map((key) => [key, one.owner(key)]))
    const moved = KEYS.toReversed().find(
      (key) => other.owner(key) !== owners.get(key) || one.owner(key) !== owners.get(key),
    )
    return moved === undefined ? null : `${JSON.stringify(moved)} has more than one owner`
  },

  'covers each key of a scan with one range on its owner, in key order, if it has ranges': (make) => {
    const strategy = make()
    for (const start of ['', ...LETTERS])
      for (const end of [null, ...LETTERS.filter((letter) => letter > start)]) {
        const problem = scanProblem(strategy, start, end)
        if (problem !== null) return `in the scan from ${JSON.stringify(start)} to ${JSON.stringify(end)}, ${problem}`
      }
    return null
  },
}

function scanProblem(strategy: ShardingStrategy, start: string, end: string | null): string | null {
  const ranges = strategy.ranges?.(start, end)
  if (ranges === undefined) return null
  if (ranges.some((range, i) => i > 0 && range.start < ranges[i - 1]!.start)) return 'the ranges are not sorted'
  for (const key of KEYS) {
    const shards = ranges.filter((range) => isIn(key, range.start, range.end)).map(({ shard }) => shard)
    const expected = isIn(key, start, end) ? [strategy.owner(key)] : []
    if (shards.join() !== expected.join())
      return `${JSON.stringify(key)} is read from [${shards}] instead of [${expected}]`
  }
  return null
}

function isIn(key: string, start: string, end: string | null): boolean {
  return start <= key && (end === null || key < end)
}
