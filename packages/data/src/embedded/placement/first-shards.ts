/*
 * Each shard is a Raft group, with its own start, timers and commits. So a keyspace may start with one shard, and get the others when
 * it needs them. It then has the same ranges as if it had started with all of them.
 */

import type { Partition } from '../../rows/partition.ts'
import type { ShardMap } from '../../shards/shard-map.ts'

export interface FirstShardsOptions {
  readonly partition: Partition
  readonly shards: number
  /** Whether the keyspace has only one shard until it needs `shards`. */
  readonly startsWithOneShard: boolean
  /** Whether the program has set `shards`. The number then applies to an existing keyspace too. */
  readonly asksForShards: boolean
}

/** Whether the keyspace has fewer than `shards`, because it has started with one, or because that option was raised. */
export function lacksShards(map: ShardMap, { shards, asksForShards, partition }: FirstShardsOptions): boolean {
  const count = map.ranges.length
  if (count === 0 || count >= shards) return false
  return (map.startedWithOneShard === true || asksForShards) && count < partition.starts(shards).length
}

/** Whether it gets the other shards whatever its load: the first split is done, or its options have changed to ask for all of them. */
export function isGettingShards(map: ShardMap, options: FirstShardsOptions): boolean {
  return lacksShards(map, options) && (map.shards.length > 1 || !options.startsWithOneShard)
}

/** The next split of each shard that lacks one. Each divides the missing ranges in half, so 8 shards take three rounds. */
export function firstSplits(
  { ranges }: ShardMap,
  { partition, shards }: FirstShardsOptions,
): readonly { readonly shard: number; readonly at: string }[] {
  const starts = partition.starts(shards)
  return ranges.flatMap(({ from, shard }, i) => {
    const to = ranges[i + 1]?.from
    const inside = starts.filter((start) => start > from && (to === undefined || start < to))
    return inside.length === 0 ? [] : [{ shard, at: inside[inside.length >> 1]! }]
  })
}
