import type { ActorSystem, Ref } from '@troupe/core'
import { neverRefused } from '@troupe/core/internal'
import { type Named, titleOf } from '../../rows/errors.ts'
import type { Span } from '../../rows/operations.ts'
import type { RowsClient } from '../../shards/group-client.ts'
import type { Relief } from '../../shards/relief.ts'
import { groupName, type Range, replicaId, type ShardMap, type SpanTransfer } from '../../shards/shard-map.ts'
import type { Clearance } from '../../shards/shards.ts'
import { sleep } from '../../time/sleep.ts'
import type { Replication } from '../replication/replication.ts'
import { type ControlClient, changeMap } from './control-group.ts'
import { drainShards } from './drains.ts'
import { type FirstShardsOptions, firstSplits, lacksShards } from './first-shards.ts'
import { cancelTransfer, type ShardClient, transferSpan } from './span-transfer.ts'

export interface SplitMergeOptions extends Named, ResizeLimits, FirstShardsOptions {
  readonly replicate: Replication
}

type ShardRef = Ref<RowsClient>

/** A merged shard is removed after this time, in which watchers read its last changes. */
const LAST_CHANGES_MS = 2_000
/** The pause of a transfer that waits for running jobs. */
const DRAIN_POLL_MS = 200
/** A shard that could not be split is tried again when its number of rows has changed by this fraction. */
const RETRY_CHANGE = 0.25

/**
 * Splits large or busy shards, and merges small ones: one at a time, unless the splits have fallen behind the growth of the data. It
 * runs on the leader of the control group. The next leader completes interrupted transfers.
 */
export class SplitMerge {
  readonly #system: ActorSystem
  readonly #options: SplitMergeOptions
  /** The number of rows of each shard that had no middle, because most of its rows share one position. */
  readonly #indivisible = new Map<number, number>()
  /** The numbers of the transfers that this node is working on. */
  readonly #running = new Set<number>()
  readonly #failed: (source: number, error: unknown) => void
  /** The shards whose split is no longer optional. */
  #oversized: ReadonlySet<number> = new Set()
  #hasWarned = false

  /** @param failed called when a transfer was interrupted. The next step resumes it */
  constructor(system: ActorSystem, options: SplitMergeOptions, failed: (source: number, error: unknown) => void) {
    this.#system = system
    this.#options = options
    this.#failed = failed
  }

  /**
   * Takes the next step. Call it repeatedly.
   *
   * @param needsMoreShards whether a keyspace that lacks shards needs them, whatever its size
   * @param surplus the only shards that may merge into a neighbour; null for all
   */
  async step(
    control: ControlClient,
    map: ShardMap,
    loads: readonly ShardLoad[],
    needsMoreShards: boolean,
    surplus: ReadonlySet<number> | null,
  ): Promise<void> {
    if (this.#options.replicate.hasFixedShards === true)
      return this.#warnOfCount(
        map,
        'its replication strategy cannot split or merge shards; to change their number, copy the rows to a new keyspace',
      )
    this.#oversized = new Set(
      loads.filter(({ bytes }) => bytes > OVERSIZED * this.#options.bytes).map(({ shard }) => shard),
    )
    for (const transfer of map.transfers) this.#resume(control, map, transfer)
    // The rows of a rebalancing replica would be copied twice. But the move of a pinned shard may never end.
    const pinned = new Set(loads.filter(({ isPinned }) => isPinned).map(({ shard }) => shard))
    const isCalm = map.shards.every(
      ({ number, copies }) => pinned.has(number) || copies.every(({ isLeaving }) => isLeaving !== true),
    )
    const known = loads
      .filter(({ shard }) => map.shards.some(({ number }) => number === shard) && !isTransferring(map, shard))
      .filter(({ shard }) => !pinned.has(shard) || this.#oversized.has(shard))
    if (!isCalm) return
    if (lacksShards(map, this.#options)) {
      // The write rate does not count: more shards on the same node only make smaller batches.
      const isLarge = known.some(({ bytes }) => bytes > FIRST_SPLIT * this.#options.bytes)
      if (needsMoreShards || isLarge) await this.#splitFirstShards(control, map, known)
      return
    }
    // Such a shard must not keep others from being split, and each search for its middle reads all of its rows.
    const mayDivide = ({ shard, rows }: ShardLoad): boolean => {
      const before = this.#indivisible.get(shard) ?? 0
      return Math.abs(rows - before) >= before * RETRY_CHANGE
    }
    const large = toSplit(map, known.filter(mayDivide), this.#options)
    if (large.length > 0) return this.#split(control, map, large)
    if (map.transfers.length > 0) return
    const merge = toMerge(map, known, this.#options, surplus)
    if (merge !== null) return changeMap(control, (latest) => mergeStarted(latest, ...merge))
    const asked = map.askedShards ?? map.shards.filter(({ first }) => first !== null).length
    if (asked > this.#options.shards && known.length === map.shards.length)
      this.#warnOfCount(map, 'they are too large or too busy to merge; they will merge when that changes')
  }

  #warnOfCount({ shards: { length } }: ShardMap, why: string): void {
    const { shards, asksForShards, partition } = this.#options
    if (this.#hasWarned || !asksForShards || length === 0 || length === shards || partition.isOrdered) return
    this.#hasWarned = true
    this.#system.log.warn(`${titleOf(this.#options)} has ${length} shards although "shards" is ${shards}: ${why}`)
  }

  /** @param loads of the shards that take part in no transfer */
  async #splitFirstShards(control: ControlClient, map: ShardMap, loads: readonly ShardLoad[]): Promise<void> {
    if (loads.some(({ isRestoring }) => isRestoring)) return
    const splits = firstSplits(map, this.#options)
      .filter(({ shard }) => loads.some((load) => load.shard === shard))
      .slice(0, Math.max(0, MAX_SPLITS - map.transfers.length))
    if (splits.length === 0) return
    await changeMap(control, (latest) => {
      const started = splits.reduce((next, { shard, at }) => splitStarted(next, shard, at), latest)
      return started === latest ? latest : { ...started, askedShards: this.#options.shards }
    })
  }

  async #split(control: ControlClient, map: ShardMap, loads: readonly ShardLoad[]): Promise<void> {
    for (const { shard, rows } of loads) {
      const middle = await this.#with(map, [shard], ([client]) => client!.read({ kind: 'middle' }))
      this.#indivisible.set(shard, middle === null ? rows : 0)
      if (typeof middle === 'string') await changeMap(control, (latest) => splitStarted(latest, shard, middle))
    }
  }

  #resume(control: ControlClient, map: ShardMap, transfer: SpanTransfer): void {
    if (this.#running.has(transfer.transfer)) return
    this.#running.add(transfer.transfer)
    this.#complete(control, map, transfer)
      .catch((error) => this.#failed(transfer.source, error))
      .finally(() => this.#running.delete(transfer.transfer))
  }

  async #complete(control: ControlClient, map: ShardMap, transfer: SpanTransfer): Promise<void> {
    const onOwned = (): Promise<void> => changeMap(control, (latest) => spanMoved(latest, transfer))
    const clearance = async (): Promise<Clearance> => {
      // The claims of both shards end.
      const shards = [transfer.source, transfer.target]
      const answer = await drainShards(this.#system, this.#options.name, shards, !this.#oversized.has(transfer.source))
      if (answer === 'draining') await sleep(this.#system, DRAIN_POLL_MS)
      return answer
    }
    const isMoved = await this.#with(map, [transfer.source, transfer.target], async ([source, target]) => {
      if (await transferSpan(transfer, source!, target!, { onOwned, clearance, clock: this.#system.clock })) return true
      return !(await cancelTransfer(transfer, source!, target!))
    })
    const isEmptied = isMoved && !spanMoved(map, transfer).ranges.some(({ shard }) => shard === transfer.source)
    if (isEmptied) await sleep(this.#system, LAST_CHANGES_MS)
    await changeMap(control, (latest) => transferEnded(latest, transfer, isMoved))
  }

  /** Runs work with temporary clients of some shards. */
  async #with<T>(
    map: ShardMap,
    shards: readonly number[],
    work: (clients: readonly ShardClient[]) => Promise<T>,
  ): Promise<T> {
    const { name, replicate } = this.#options
    const refs = shards.map(
      (shard): ShardRef => this.#system.spawn(neverRefused(replicate.client(groupName(name, map, shard)))),
    )
    try {
      return await work(
        refs.map((ref) => ({
          write: (operation) => ref.ask('write', operation),
          read: (query) => ref.ask('read', query),
        })),
      )
    } finally {
      await Promise.all(refs.map((ref) => this.#system.stop(ref)))
    }
  }
}

export function isTransferring({ transfers }: Pick<ShardMap, 'transfers'>, shard: number): boolean {
  return transfers.some(({ source, target }) => source === shard || target === shard)
}

/** Measured by the leader of a shard. */
export interface ShardLoad {
  readonly shard: number
  readonly rows: number
  readonly bytes: number
  readonly writesPerSecond: number
  readonly readsPerSecond: number
  /** Whether a restore has locked the shard. */
  readonly isRestoring?: boolean
  /** See `ShardWork`. */
  readonly isPinned?: boolean
}

export interface ResizeLimits {
  /** A shard is split when it exceeds this size, or this write rate. */
  readonly bytes: number
  readonly writesPerSecond: number
  /** Merges never reduce the number of shards below this. */
  readonly shards: number
}

/** Neighbours are merged if together they stay below this fraction of each limit. It is far below 1, so that no split follows. */
const SMALL = 0.25

/** The only shard of a keyspace is split at this fraction of the size limit, while that is cheap. */
const FIRST_SPLIT = 1 / 64

/** A shard of this many times the size limit does not wait for the split of another one. */
const OVERDUE = 1.25
/** A shard of this many times the size limit is split even if that aborts jobs. Otherwise overlapping jobs would let it grow for ever. */
const OVERSIZED = 2
/** Concurrent splits share the event loop with the requests. */
const MAX_SPLITS = 8

/** The shards to split now, in the order of their need. A shard with a single row cannot be split. */
function toSplit(map: ShardMap, loads: readonly ShardLoad[], limits: ResizeLimits): readonly ShardLoad[] {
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
  limits: SplitMergeOptions,
  surplus: ReadonlySet<number> | null,
): readonly [source: number, target: number] | null {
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
    if (isSmall) return [next, shard]
  }
  return null
}

/** Starts splitting a shard at a position. The new shard has its replicas on the same nodes. */
function splitStarted(map: ShardMap, number: number, at: string): ShardMap {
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
  part: Relief['part'],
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
function mergeStarted(map: ShardMap, source: number, target: number): ShardMap {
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
function spanMoved(map: ShardMap, moved: SpanTransfer): ShardMap {
  if (!map.transfers.some(({ transfer }) => transfer === moved.transfer)) return map
  return { ...map, ranges: reassigned(map.ranges, moved.span, moved.target) }
}

/** Ends a transfer, and removes shards that then own nothing and take part in no other transfer. @param isMoved whether the target owns the span */
function transferEnded(map: ShardMap, ended: SpanTransfer, isMoved: boolean): ShardMap {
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
