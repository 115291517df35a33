/* Splits large or busy shards, and merges small ones: one at a time, unless the splits have fallen behind the growth of the data. */
import type { ShardMap } from '../../../shards/shard-map.ts'
import { firstSplits, lacksShards } from '../first-shards.ts'
import type { Merge, Split } from '../move.ts'
import {
  isRestoring,
  isTransferring,
  pinnedShards,
  type ShardLoad,
  type SizeLimits,
  type Snapshot,
} from '../snapshot.ts'
import { surplusShards } from './load.ts'

/** Neighbours are merged if together they stay below this fraction of each limit. It is far below 1, so that no split follows. */
const SMALL = 0.25

/** The only shard of a keyspace is split at this fraction of the size limit, while that is cheap. */
const FIRST_SPLIT = 1 / 64

/** A shard of this many times the size limit does not wait for the split of another one. */
const OVERDUE = 1.25
/** A shard of this many times the size limit is split even if that aborts jobs. Otherwise overlapping jobs would let it grow without limit. */
const OVERSIZED = 2
/** Concurrent splits share the event loop with the requests. */
const MAX_SPLITS = 8
/** A shard that could not be split is tried again when its number of rows has changed by this fraction. */
const RETRY_CHANGE = 0.25

export function size(snapshot: Snapshot): readonly (Split | Merge)[] {
  const { map, limits, indivisible } = snapshot
  if (limits.replicate.hasFixedShards === true || !areReplicasSettled(snapshot)) return []
  const known = resizable(snapshot)
  if (lacksShards(map, limits)) return toFirstShards(snapshot, known)
  // Such a shard must not keep others from being split, and each search for its middle reads all of its rows.
  const mayDivide = ({ shard, rows }: ShardLoad): boolean => {
    const before = indivisible.get(shard) ?? 0
    return Math.abs(rows - before) >= before * RETRY_CHANGE
  }
  const splits = toSplit(map, known.filter(mayDivide), limits).map(
    ({ shard, bytes }): Split => ({
      kind: 'split',
      shard,
      at: null,
      reason: bytes > limits.bytes ? 'large' : 'write-rate',
    }),
  )
  if (splits.length > 0 || map.transfers.length > 0) return splits
  const merge = toMerge(map, known, limits, surplusShards(snapshot))
  return merge === null ? [] : [merge]
}

/** Explains why a keyspace keeps another number of shards than its program asks for. @returns null if it does not */
export function whyOtherCount(snapshot: Snapshot): string | null {
  const { map, limits } = snapshot
  const { length } = map.shards
  if (!limits.asksForShards || length === 0 || length === limits.shards || limits.partition.isOrdered) return null
  if (limits.replicate.hasFixedShards === true)
    return 'its replication strategy cannot split or merge shards; to change their number, copy the rows to a new keyspace'
  const asked = map.askedShards ?? map.shards.filter(({ first }) => first !== null).length
  if (asked <= limits.shards || lacksShards(map, limits) || map.transfers.length > 0) return null
  const isFinal = areReplicasSettled(snapshot) && resizable(snapshot).length === length && size(snapshot).length === 0
  return isFinal ? 'they are too large or too busy to merge; they will merge when that changes' : null
}

/** Whether the split of a shard is no longer optional. */
export function isOversized({ bytes }: ShardLoad, limits: SizeLimits): boolean {
  return bytes > OVERSIZED * limits.bytes
}

/** The rows of a rebalancing or demoted replica would be copied twice. But the move of a pinned shard may never end. */
function areReplicasSettled({ map, loads }: Snapshot): boolean {
  const pinned = pinnedShards(loads)
  return map.shards.every(
    ({ number, copies }) => pinned.has(number) || copies.every(({ isLeaving, isDemoted }) => !isLeaving && !isDemoted),
  )
}

function resizable({ map, loads, limits }: Snapshot): readonly ShardLoad[] {
  return loads
    .filter(({ shard }) => map.shards.some(({ number }) => number === shard) && !isTransferring(map, shard))
    .filter((load) => load.isPinned !== true || isOversized(load, limits))
}

function toFirstShards({ map, limits, needsMoreShards }: Snapshot, known: readonly ShardLoad[]): readonly Split[] {
  // The write rate does not count: more shards on the same node only make smaller batches.
  const isLarge = known.some(({ bytes }) => bytes > FIRST_SPLIT * limits.bytes)
  if (!(needsMoreShards || isLarge) || isRestoring(known)) return []
  return firstSplits(map, limits)
    .filter(({ shard }) => known.some((load) => load.shard === shard))
    .slice(0, Math.max(0, MAX_SPLITS - map.transfers.length))
    .map((split) => ({ ...split, kind: 'split', reason: 'first-shards' }))
}

/** The shards to split now, in the order of their need. A shard with a single row cannot be split. */
function toSplit(map: ShardMap, loads: readonly ShardLoad[], limits: SizeLimits): readonly ShardLoad[] {
  const excess = ({ bytes, writesPerSecond, rows }: ShardLoad): number =>
    rows < 2 ? 0 : Math.max(bytes / limits.bytes, writesPerSecond / limits.writesPerSecond)
  const due = loads.filter((load) => excess(load) > 1).sort((a, b) => excess(b) - excess(a))
  const first = map.transfers.length === 0 ? due.splice(0, 1) : []
  const overdue = due.filter(({ bytes }) => bytes > OVERDUE * limits.bytes)
  return [...first, ...overdue].slice(0, Math.max(0, MAX_SPLITS - map.transfers.length))
}

/** Two small shards with neighbouring ranges; null if there are none. */
function toMerge(
  { ranges, shards }: ShardMap,
  loads: readonly ShardLoad[],
  limits: SizeLimits,
  surplus: ReadonlySet<number> | null,
): Merge | null {
  if (shards.length <= limits.shards) return null
  const loadOf = new Map(loads.map((load) => [load.shard, load]))
  // The bounds of the first shards go last, so that the remaining shards are of equal size.
  const starts = new Set(limits.partition.starts(limits.shards))
  const bounds = ranges.slice(1).map(({ from, shard: next }, i) => ({ from, shard: ranges[i]!.shard, next }))
  for (const { shard, next } of bounds.sort((a, b) => Number(starts.has(a.from)) - Number(starts.has(b.from)))) {
    const a = loadOf.get(shard)
    const b = loadOf.get(next)
    if (surplus?.has(next) === false || next === shard || a === undefined || b === undefined) continue
    const isSmall =
      a.bytes + b.bytes < SMALL * limits.bytes && a.writesPerSecond + b.writesPerSecond < SMALL * limits.writesPerSecond
    if (isSmall) return { kind: 'merge', shard: next, into: shard, reason: 'small' }
  }
  return null
}
