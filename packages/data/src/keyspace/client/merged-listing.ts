import type { Cache, MemoryBudget } from '../../rows/files/memory-budget.ts'
import { MIB } from '../../rows/limits.ts'
import type { Listing, Page, Span } from '../../rows/operations.ts'
import { overlap } from '../../rows/ownership.ts'
import { bytesOfListed, restOf } from '../../rows/row.ts'
import type { Range } from '../../shards/shard-map.ts'
import type { MergedPage } from './pages.ts'

export const ALL_POSITIONS: Span = { from: '', to: null }

/** The shards that a listing reads. */
export interface ListedShards {
  readonly ranges: readonly Range[]
  /** Contains the positions of the listed rows. */
  readonly span: Span
  read(shard: number, listing: Listing): Promise<Page>
}

type Row = Page['rows'][number]

/** One round of reads asks all shards together for this size. */
const ROUND_BYTES = 4 * MIB
/** A page that has a row is returned after this many rounds, or once 1 MiB is read, even if it is short. */
const MAX_ROUNDS = 3
/** A shard that is read again is asked for this many times more rows. */
const GROWTH = 4

/**
 * The pages of a listing over hash-partitioned shards. It keeps the rows that it has read beyond a page for the next one, so each row
 * is read once. These rows count against the memory budget, which may drop them.
 */
export class MergedListing implements Cache {
  #budget: MemoryBudget | null
  /** Null before the first page, during a page, and after a drop. */
  #merge: Merge | null = null

  /** @param budget null if no page follows the first one, or the node has no budget */
  constructor(budget: MemoryBudget | null = null) {
    this.#budget = budget
  }

  /** @returns null if positions have moved between the shards meanwhile. Ask again then */
  async page(listing: Listing, shards: ListedShards): Promise<MergedPage | null> {
    const merge = this.#merge?.continues(listing, shards.ranges) === true ? this.#merge : new Merge(listing, shards)
    this.#merge = null
    const page = await merge.page(listing, shards)
    if (page?.next != null) this.#merge = merge
    this.#budget?.chargeCache(this, this.#merge?.bytes ?? 0)
    return page
  }

  /** With `messages: 'encoded'`, each page begins a new merge. */
  toJSON(): undefined {}

  drop(): void {
    this.#merge = null
  }

  /** Call it when no page follows. */
  close(): void {
    this.drop()
    this.#budget?.chargeCache(this, 0)
    this.#budget = null
  }
}

/** The position of a merge in one shard. */
interface Cursor {
  readonly shard: number
  /** The rows that are read, but that a row of another shard may still precede. */
  rows: readonly Row[]
  /** As in a `Page`; undefined before the first read. */
  next: string | null | undefined
  /** The positions that the shard owned at the first read. */
  spans: readonly Span[]
  /** The number of rows in its last read, or in its first one. */
  limit: number
  /** Whether its rows exceed its part of a round. They are then read one at a time, when they are needed. */
  hasLargeRows: boolean
}

/**
 * Merges the rows of several shards in key order.
 *
 * Invariant: each shard has owned the same positions in all its reads, and these cover the span once. So no row is missed or repeated.
 */
class Merge {
  /** The size of the rows that are read and not returned. */
  bytes = 0
  readonly #ranges: readonly Range[]
  readonly #cursors: readonly Cursor[]
  readonly #shardBytes: number
  /** The rows that are not returned, without a gap and in order. */
  #ready: Row[] = []
  /** The listing of the next page. */
  #rest: Listing
  /** The size of the largest row that was read alone; 0 before the first. */
  #largestBytes = 0

  constructor(listing: Listing, { ranges, span }: ListedShards) {
    this.#ranges = ranges
    this.#rest = listing
    this.#cursors = [...sharesOf(ranges, span, listing.limit)].map(([shard, limit]) => ({
      shard,
      rows: [],
      next: undefined,
      spans: [],
      limit,
      hasLargeRows: false,
    }))
    this.#shardBytes = Math.ceil(ROUND_BYTES / this.#cursors.length)
  }

  continues({ start, end, reverse }: Listing, ranges: readonly Range[]): boolean {
    const rest = this.#rest
    return ranges === this.#ranges && start === rest.start && end === rest.end && reverse === rest.reverse
  }

  async page(listing: Listing, shards: ListedShards): Promise<MergedPage | null> {
    if (this.#cursors.length === 0) return null
    for (let round = 0; this.#needsRows(listing.limit, round); round++) {
      if (!(await this.#read(listing, shards))) return null
      this.#merge()
    }
    const rows = this.#ready.splice(0, listing.limit)
    for (const row of rows) this.bytes -= bytesOfListed(row[0], row[1])
    const following = this.#ready[0]?.[0]
    // `start` is inclusive and `end` is exclusive.
    const at = following === undefined ? this.#open[0]?.next : listing.reverse ? `${following}\0` : following
    if (at == null) return { rows, next: null }
    this.#rest = restOf(listing, at)
    return { rows, next: this.#rest }
  }

  #needsRows(limit: number, round: number): boolean {
    if (this.#ready.length >= limit && this.#cursors[0]!.next !== undefined) return false
    if (this.#ready.length > 0 && (round >= MAX_ROUNDS || this.bytes >= MIB)) return false
    return this.#cursors.some(({ next }) => next !== null)
  }

  /** The shards that have more rows. The first one holds up the merge. */
  get #open(): readonly Cursor[] {
    const open = this.#cursors.filter(({ next }) => next !== null)
    return open.sort((a, b) => (this.#isBefore(a.next ?? '', b.next ?? '') ? -1 : a.next === b.next ? 0 : 1))
  }

  #isBefore(a: string, b: string): boolean {
    return this.#rest.reverse ? a > b : a < b
  }

  /** One round of reads. @returns false if positions have moved */
  async #read(listing: Listing, { span, read }: ListedShards): Promise<boolean> {
    const isFirst = this.#cursors[0]!.next === undefined
    const due = this.#due()
    const pages = await Promise.all(
      due.map((cursor, i) => read(cursor.shard, this.#requestOf(cursor, listing, i === 0))),
    )
    for (const [i, cursor] of due.entries()) {
      const page = pages[i]!
      if (!isFirst && !areEqual(cursor.spans, page.spans)) return false
      this.#take(cursor, page)
    }
    const spans = this.#cursors.flatMap((cursor) => cursor.spans)
    return !isFirst || coverOnce(span, spans)
  }

  /** The shards to read now: the first one, and those that will hold up the merge soon, as far as their rows fit. */
  #due(): readonly Cursor[] {
    let roomBytes = 2 * ROUND_BYTES - this.bytes
    return this.#open.filter((cursor, i) => {
      if (i > 0 && cursor.rows.length >= cursor.limit / 2) return false
      roomBytes -= this.#maxBytesOf(cursor)
      return i === 0 || roomBytes >= 0
    })
  }

  #requestOf(cursor: Cursor, listing: Listing, isFirst: boolean): Listing {
    const { start, end, reverse } = cursor.next == null ? listing : restOf(listing, cursor.next)
    if (cursor.hasLargeRows) cursor.limit = 1
    else if (cursor.next !== undefined) cursor.limit = Math.max(1, Math.min(listing.limit, GROWTH * cursor.limit))
    const request = { start, end, reverse, limit: cursor.limit }
    // The first shard must return a row of any size, or the merge would not advance.
    const isUnlimited = this.#cursors.length === 1 || (isFirst && cursor.hasLargeRows)
    return isUnlimited ? request : { maxBytes: this.#maxBytesOf(cursor), ...request }
  }

  #maxBytesOf({ hasLargeRows }: Cursor): number {
    return hasLargeRows ? Math.max(this.#shardBytes, this.#largestBytes || ROUND_BYTES) : this.#shardBytes
  }

  #take(cursor: Cursor, { rows, next, spans }: Page): void {
    let bytes = 0
    for (const row of rows) bytes += bytesOfListed(row[0], row[1])
    if (cursor.hasLargeRows) this.#largestBytes = Math.max(this.#largestBytes, bytes)
    this.bytes += bytes
    cursor.hasLargeRows = rows.length === 0 || (rows.length === 1 && bytes > this.#shardBytes)
    cursor.rows = cursor.rows.concat(rows)
    cursor.next = next
    cursor.spans = spans
  }

  /** Sorts the rows that precede the unread rows of all shards. */
  #merge(): void {
    const until = this.#open[0]?.next ?? null
    const { reverse } = this.#rest
    const isUnready = (row: Row): boolean => until !== null && (reverse ? row[0] < until : row[0] >= until)
    const rows: Row[] = []
    for (const cursor of this.#cursors) {
      const end = cursor.rows.findIndex(isUnready)
      const count = end === -1 ? cursor.rows.length : end
      for (let i = 0; i < count; i++) rows.push(cursor.rows[i]!)
      cursor.rows = cursor.rows.slice(count)
    }
    // Indexes: destructuring here would take a third of the time of a listing.
    rows.sort(reverse ? (a, b) => (a[0] > b[0] ? -1 : 1) : (a, b) => (a[0] < b[0] ? -1 : 1))
    this.#ready = this.#ready.concat(rows)
  }
}

/** The number of rows of a page that each shard in a span is expected to have, plus three standard deviations. */
function sharesOf(ranges: readonly Range[], span: Span, limit: number): ReadonlyMap<number, number> {
  const hashAt = (i: number): number =>
    i === ranges.length ? 2 ** 32 : Number(`0x${ranges[i]!.from.slice(0, 8) || 0}`)
  const widths = new Map<number, number>()
  let total = 0
  for (const [i, { shard, from }] of ranges.entries()) {
    if (!overlap({ from, to: ranges[i + 1]?.from ?? null }, span)) continue
    const width = hashAt(i + 1) - hashAt(i)
    widths.set(shard, (widths.get(shard) ?? 0) + width)
    total += width
  }
  const shareOf = (width: number): number => {
    const expected = (limit * width) / total
    // Positions that are not hashes allow no estimate.
    return expected > 0 ? Math.min(limit, Math.ceil(expected + 3 * Math.sqrt(expected))) : Math.max(1, limit)
  }
  return new Map([...widths].map(([shard, width]) => [shard, shareOf(width)]))
}

function areEqual(a: readonly Span[], b: readonly Span[]): boolean {
  return a.length === b.length && a.every(({ from, to }, i) => from === b[i]!.from && to === b[i]!.to)
}

/** Whether each position of a span is in exactly one of the others. */
function coverOnce(whole: Span, spans: readonly Span[]): boolean {
  const sorted = spans.filter((span) => overlap(whole, span)).sort((a, b) => (a.from < b.from ? -1 : 1))
  let end: string | null = null
  for (const [i, { from, to }] of sorted.entries()) {
    if (i === 0 ? from > whole.from : from !== end) return false
    end = to
  }
  return sorted.length > 0 && (end === null || (whole.to !== null && end >= whole.to))
}
