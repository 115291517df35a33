import { MAX_VALUE_BYTES } from '../../rows/limits.ts'
import type { Listing, Page, Span, StoredRow } from '../../rows/operations.ts'
import { overlap } from '../../rows/ownership.ts'
import { restOf } from '../../rows/row.ts'
import { rangeAt, type ShardMap } from '../../shards/shard-map.ts'

export interface MergedPage {
  readonly rows: readonly (readonly [key: string, row: StoredRow])[]
  /** The listing that continues this one; null at the end. */
  readonly next: Listing | null
}

export const ALL_POSITIONS: Span = { from: '', to: null }

/**
 * A page from hash-partitioned shards. Each shard is asked for its share plus a margin, because asking all for a whole page would
 * read each row once per shard.
 *
 * @param pageOf asks a shard for at most this many rows
 * @returns null as `mergedPage` does
 */
export async function pageOfAll(
  map: Pick<ShardMap, 'ranges'>,
  listing: Listing,
  span: Span,
  pageOf: (shard: number, limit: number) => Promise<Page>,
): Promise<MergedPage | null> {
  const { limit } = listing
  const shards = shardsIn(map, span)
  const widths = widthsOf(map)
  const total = shards.reduce((sum, shard) => sum + widths.get(shard)!, 0)
  const shares = shards.map((shard) => {
    const expected = (limit * widths.get(shard)!) / total
    // Three standard deviations. Positions that are not hashes allow no estimate.
    return expected > 0 ? Math.min(limit, Math.ceil(expected + 3 * Math.sqrt(expected))) : limit
  })
  const pages = await Promise.all(shards.map((shard, i) => pageOf(shard, shares[i]!)))
  const page = mergedPage(listing, pages, span)
  const isShort = page !== null && page.next !== null && page.rows.length < limit
  if (!isShort || !pages.some(({ rows }, i) => rows.length === shares[i])) return page
  // A shard has more than its share of these rows.
  return mergedPage(listing, await Promise.all(shards.map((shard) => pageOf(shard, limit))), span)
}

/** The number of hashes that each shard owns. */
function widthsOf({ ranges }: Pick<ShardMap, 'ranges'>): ReadonlyMap<number, number> {
  const hashAt = (i: number): number =>
    i === ranges.length ? 2 ** 32 : Number(`0x${ranges[i]!.from.slice(0, 8) || 0}`)
  const widths = new Map<number, number>()
  for (const [i, { shard }] of ranges.entries()) widths.set(shard, (widths.get(shard) ?? 0) + hashAt(i + 1) - hashAt(i))
  return widths
}

/**
 * Merges the pages of several shards in order, up to the first key at which one of them has more rows.
 *
 * @param span the span that contains the listed rows
 * @returns null if the shards did not own the span exactly once, because part of it moved meanwhile. Ask them again then
 */
function mergedPage(listing: Listing, pages: readonly Page[], span: Span): MergedPage | null {
  const spans = pages.flatMap((page) => page.spans)
  if (!coverOnce(span, spans)) return null
  const { reverse, limit } = listing
  const isBefore = (a: string, b: string): boolean => (reverse ? a > b : a < b)
  const open = pages.flatMap(({ next }) => (next === null ? [] : [next]))
  const until = open.reduce<string | null>((first, one) => (first === null || isBefore(one, first) ? one : first), null)
  // `start` is inclusive and `end` is exclusive, so a reverse listing includes its continuation key.
  const isIncluded = (key: string): boolean => until === null || (reverse ? key >= until : key < until)
  // Loops and indexes: `flatMap` and destructuring here would take a third of the time of a listing.
  const rows: MergedPage['rows'][number][] = []
  for (const page of pages) for (const row of page.rows) if (isIncluded(row[0])) rows.push(row)
  rows.sort((a, b) => (isBefore(a[0], b[0]) ? -1 : 1))
  if (rows.length <= limit) return { rows, next: until === null ? null : restOf(listing, until) }
  return cut(listing, rows, limit)
}

/** The first rows of a page, as far as they fit in a message. Each shard may have added a large row. */
export function fittingPage(listing: Listing, page: MergedPage): MergedPage {
  let bytes = 0
  for (let i = 0; i < page.rows.length; i++) {
    bytes += page.rows[i]![1].value.length
    if (bytes > MAX_VALUE_BYTES && i > 0) return cut(listing, page.rows, i)
  }
  return page
}

function cut(listing: Listing, rows: MergedPage['rows'], count: number): MergedPage {
  const last = rows[count - 1]![0]
  return { rows: rows.slice(0, count), next: restOf(listing, listing.reverse ? last : `${last}\0`) }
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

/** The shards that own a part of a span. */
function shardsIn({ ranges }: Pick<ShardMap, 'ranges'>, span: Span): readonly number[] {
  const owners = ranges.filter(({ from }, i) => overlap({ from, to: ranges[i + 1]?.from ?? null }, span))
  return [...new Set(owners.map(({ shard }) => shard))]
}

/** The shard where a listing starts, if positions follow key order. */
export function firstShardOf(map: ShardMap, { start, end, reverse }: Listing): number {
  const { ranges } = map
  const range = reverse ? ranges.findLast(({ from }) => end === null || from < end) : ranges[rangeAt(map, start)]
  return (range ?? ranges[0]!).shard
}

/**
 * The page of one shard, if positions follow key order. It ends with the span in which it started.
 *
 * @returns null if another shard owns its start
 */
export function orderedPage(listing: Listing, page: Page): MergedPage | null {
  const { start, end, reverse } = listing
  const span = page.spans.find(({ from, to }) =>
    reverse
      ? end === null
        ? to === null
        : from < end && (to === null || end <= to)
      : from <= start && (to === null || start < to),
  )
  if (span === undefined) return null
  const rows = page.rows.filter(([key]) => key >= span.from && (span.to === null || key < span.to))
  const isWithin = page.next !== null && (reverse ? page.next > span.from : span.to === null || page.next < span.to)
  if (isWithin) return { rows, next: restOf(listing, page.next!) }
  const border = reverse ? span.from : span.to
  const isOver = border === null || (reverse ? border <= start : end !== null && border >= end)
  return { rows, next: isOver ? null : restOf(listing, border) }
}
