import type { Listing, Page } from '../../rows/operations.ts'
import { isIn } from '../../rows/ownership.ts'
import { restOf } from '../../rows/row.ts'
import { CLOSED, type Listed, type Read, type ShardKey, type ShardListing, type ShardState } from '../engine.ts'
import { Queue, type Queued } from '../queue.ts'
import { isRoot, rootOf, spanOf } from '../splits.ts'
import type { EngineSpace } from './engine-space.ts'

/** The size of the answer to a read, and of a page. */
const MAX_READ_BYTES = 2 * 1024 * 1024
/** Reads share a query up to this number of keys. */
const MAX_READ_KEYS = 2_048
/** Listings share a query up to this number, and this many such queries run concurrently. */
const MAX_LISTINGS = 64
const LIST_QUEUES = 4
/** The size of a page after one that had only the rows of other shards. */
const SKIPPING_ROWS = 256
/** The database returns the first row of a read, however large it is. With this key in front it returns no large row. */
const NO_ROW: ShardKey = [0, '']

/** The first rows of a read, and the state of their shard at that moment; null if the shard does not exist. */
export interface ShardRows {
  readonly state: ShardState | null
  readonly rows: Read['rows']
}

interface PendingRead extends Queued {
  readonly shard: number
  readonly keys: readonly string[]
  resolve(result: ShardRows): void
}

interface PendingList extends Queued, ShardListing {
  resolve(result: Listed): void
}

/** Reads the rows of a space. Concurrent reads of many shards share one query, and so do listings. */
export class ShardReads {
  readonly #space: EngineSpace
  readonly #reads: Queue<PendingRead>
  /** The reads whose first row exceeds `MAX_READ_BYTES`. Other reads do not wait for them. */
  readonly #largeReads: Queue<PendingRead>
  readonly #lists: readonly Queue<PendingList>[]

  constructor(space: EngineSpace) {
    const { lease } = space
    this.#space = space
    this.#reads = new Queue(lease, (reads) => this.#readSmall(reads))
    this.#largeReads = new Queue(lease, (reads) => this.#read(reads, []))
    this.#lists = Array.from(
      { length: LIST_QUEUES },
      () => new Queue(lease, (lists) => this.#list(lists), MAX_LISTINGS),
    )
  }

  /** Also reads a closed shard, whose rows the caller must not use. */
  get(shard: number, keys: readonly string[], untilMs?: number): Promise<ShardRows> {
    return new Promise((resolve, reject) => this.#reads.add({ shard, keys, untilMs, resolve, reject }))
  }

  list(shard: number, listing: Listing, untilMs?: number): Promise<Page> {
    return isRoot(shard) ? this.#listRoot(shard, listing, untilMs) : this.#listPart(shard, listing, untilMs)
  }

  /** Skips the rows of the other parts of the root. The listing of one entity's rows meets none. */
  async #listPart(shard: number, listing: Listing, untilMs?: number): Promise<Page> {
    const { partition, ranges } = this.#space
    const span = spanOf(shard, ranges.length)
    for (let rest = listing; ;) {
      const page = await this.#listRoot(shard, rest, untilMs)
      const rows = page.rows.filter(([key]) => isIn(span, partition.positionOf(key)))
      if (rows.length === 0 && page.next !== null) {
        rest = { ...restOf(rest, page.next), limit: Math.max(listing.limit, SKIPPING_ROWS) }
        continue
      }
      const next = nextOf(listing, rows[listing.limit]?.[0] ?? null) ?? page.next
      return { rows: rows.slice(0, listing.limit), next, spans: [span], revision: page.revision }
    }
  }

  /** The rows of a shard's root, with the revision of the shard itself. */
  async #listRoot(shard: number, listing: Listing, untilMs?: number): Promise<Page> {
    const { rows, following, fence, revision } = await new Promise<Listed>((resolve, reject) =>
      this.#lists[shard % LIST_QUEUES]!.add({ shard, listing, untilMs, resolve, reject }),
    )
    const { ranges } = this.#space
    if (fence === CLOSED) throw this.#space.closed()
    const root = rootOf(shard)
    const spans = [{ from: ranges[root - 1]!.from, to: ranges[root]?.from ?? null }]
    return { rows, next: nextOf(listing, following), spans, revision }
  }

  listBacklogMs(shard: number): number {
    return this.#lists[shard % LIST_QUEUES]!.backlogMs
  }

  /** @returns the listings that have no answer yet */
  async #list(lists: readonly PendingList[]): Promise<readonly PendingList[]> {
    const { lease, id } = this.#space
    const pages = await lease.breakers.call(
      'list',
      (database) => database.list(id, lists, MAX_READ_BYTES),
      lastDeadline(lists),
    )
    for (const [i, page] of pages.entries()) lists[i]!.resolve(page)
    return lists.slice(pages.length)
  }

  /** @returns the reads that have no answer yet */
  async #readSmall(reads: readonly PendingRead[]): Promise<readonly PendingRead[]> {
    const first = reads.find(({ keys }) => keys.length > 0)
    const unanswered = await this.#read(reads, first === undefined ? [] : [NO_ROW])
    if (first === undefined || unanswered[0] !== first) return unanswered
    this.#largeReads.add(first)
    return unanswered.slice(1)
  }

  /** @param padding keys to read first, without a result @returns the reads that have no answer yet */
  async #read(reads: readonly PendingRead[], padding: readonly ShardKey[]): Promise<readonly PendingRead[]> {
    const id = this.#space.id
    const shards = [...new Set(reads.map(({ shard }) => shard))]
    const keys: ShardKey[] = [...padding]
    for (const read of reads) if (keys.length < MAX_READ_KEYS) for (const key of read.keys) keys.push([read.shard, key])
    const found = await this.#space.lease.breakers.call(
      'read',
      (database) => database.read(id, shards, keys, MAX_READ_BYTES),
      lastDeadline(reads),
    )
    const states = new Map(shards.map((shard, i) => [shard, found.shards[i]!]))
    const unanswered: PendingRead[] = []
    let next = padding.length
    for (const read of reads) {
      const rows = found.rows.slice(next, next + read.keys.length)
      next += read.keys.length
      if (rows.length > 0 || read.keys.length === 0) read.resolve({ state: states.get(read.shard)!, rows })
      else unanswered.push(read)
    }
    return unanswered
  }
}

/** The `next` of a page that ends before a key. */
function nextOf({ reverse }: Listing, following: string | null): string | null {
  // The smallest string after a key is the key followed by a zero character.
  return following !== null && reverse ? `${following}\0` : following
}

function lastDeadline(requests: readonly Queued[]): number {
  return requests.reduce((last, { untilMs = Number.POSITIVE_INFINITY }) => Math.max(last, untilMs), 0)
}
