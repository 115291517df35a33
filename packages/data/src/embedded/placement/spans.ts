/* The changes of a shard map by which a span goes to another shard: in a split, a merge, or a move of work. */
import type { Span } from '../../rows/operations.ts'
import type { Offload } from '../../shards/offload.ts'
import { type Range, replicaId, type ShardMap, type SpanTransfer } from '../../shards/shard-map.ts'
import { isTransferring } from './snapshot.ts'

/** Starts splitting a shard at a position. The new shard has its replicas on the same nodes. */
export function splitStarted(map: ShardMap, number: number, at: string): ShardMap {
  const span = spanOf(map, number, at)
  const shard = map.shards.find((one) => one.number === number)
  if (span === null || shard === undefined || isTransferring(map, number)) return map
  const nodes = shard.copies.filter(({ isLeaving }) => isLeaving !== true).map(({ node }) => node)
  return withNewShard(map, number, span, nodes)
}

/** Starts transferring a part of a shard, or all of it, to a new shard on some nodes. The first one becomes its leader. */
export function handoverStarted(
  map: ShardMap,
  number: number,
  part: Offload['part'],
  nodes: readonly string[],
): ShardMap {
  const range = map.ranges.find(({ shard }) => shard === number)
  if (range === undefined || part?.at === range.from || isTransferring(map, number)) return map
  const rest = spanOf(map, number, part?.at ?? range.from)
  if (rest === null) return map
  return withNewShard(map, number, part?.side === 'before' ? { from: range.from, to: part.at } : rest, nodes)
}

function withNewShard(map: ShardMap, source: number, span: Span, nodes: readonly string[]): ShardMap {
  const target = map.lastNumber + 1
  const copies = nodes.map((node, i) => ({ node, id: replicaId(node, target + 1 + i) }))
  const lastNumber = target + copies.length + 1
  const created = { number: target, founders: copies.map(({ id }) => id), copies, first: null }
  const transfer: SpanTransfer = { transfer: lastNumber, span, source, target }
  return { ...map, lastNumber, shards: [...map.shards, created], transfers: [...map.transfers, transfer] }
}

/** Starts transferring one whole range of a shard to its neighbour. */
export function mergeStarted(map: ShardMap, source: number, target: number): ShardMap {
  const range = map.ranges.find(({ shard }) => shard === source)
  const span = range === undefined ? null : spanOf(map, source, range.from)
  if (span === null || map.transfers.length > 0) return map
  const lastNumber = map.lastNumber + 1
  return { ...map, lastNumber, transfers: [...map.transfers, { transfer: lastNumber, span, source, target }] }
}

/** The part of a shard's range from `at` on. */
function spanOf({ ranges }: ShardMap, shard: number, at: string): Span | null {
  const i = ranges.findIndex(
    (range, i) => range.shard === shard && range.from <= at && at < (ranges[i + 1]?.from ?? END),
  )
  return i === -1 ? null : { from: at, to: ranges[i + 1]?.from ?? null }
}

/** Sorts after every position that a key can have. */
const END = '\uffff'.repeat(600)

/** Routes requests for the span of a transfer to its target, while the source still deletes its rows. */
export function spanMoved(map: ShardMap, moved: SpanTransfer): ShardMap {
  if (!map.transfers.some(({ transfer }) => transfer === moved.transfer)) return map
  return { ...map, ranges: reassigned(map.ranges, moved.span, moved.target) }
}

/** Ends a transfer, and removes shards that then own nothing and take part in no other transfer. @param isMoved whether the target owns the span */
export function transferEnded(map: ShardMap, ended: SpanTransfer, isMoved: boolean): ShardMap {
  if (!map.transfers.some(({ transfer }) => transfer === ended.transfer)) return map
  const ranges = isMoved ? reassigned(map.ranges, ended.span, ended.target) : map.ranges
  const transfers = map.transfers.filter(({ transfer }) => transfer !== ended.transfer)
  const isUsed = (number: number): boolean =>
    ranges.some(({ shard }) => shard === number) || isTransferring({ transfers }, number)
  return { ...map, ranges, transfers, shards: map.shards.filter(({ number }) => isUsed(number)) }
}

function reassigned(ranges: readonly Range[], { from, to }: Span, shard: number): readonly Range[] {
  const behind = to === null ? undefined : ranges.findLast((range) => range.from <= to)
  const next = [
    ...ranges.filter((range) => range.from < from),
    { from, shard },
    ...(to === null || behind === undefined ? [] : [{ from: to, shard: behind.shard }]),
    ...ranges.filter((range) => to !== null && range.from > to),
  ]
  return next.filter((range, i) => range.shard !== next[i - 1]?.shard)
}
