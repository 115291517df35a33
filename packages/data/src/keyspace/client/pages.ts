import { MAX_VALUE_BYTES } from '../../rows/limits.ts'
import type { Listing, Page, StoredRow } from '../../rows/operations.ts'
import { restOf } from '../../rows/row.ts'
import { rangeAt, type ShardMap } from '../../shards/shard-map.ts'

export interface MergedPage {
  readonly rows: readonly (readonly [key: string, row: StoredRow])[]
  /** The listing that continues this one; null at the end. */
  readonly next: Listing | null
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
