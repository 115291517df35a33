import type { Clock } from '@troupe/core'
import type { ExportPage, RowOperation, RowQuery, SourceState, TargetState, Transfer } from '../../rows/operations.ts'
import type { Clearance } from '../../shards/shards.ts'

/** Requests to a shard. Writes and reads must be linearizable. A rejection leaves the transfer where it is. */
export interface ShardClient {
  write(operation: RowOperation): Promise<unknown>
  read(query: RowQuery): Promise<unknown>
}

export interface TransferOptions {
  /**
   * Called when the target owns the span, before the source deletes its rows. Requests for the span wait until the map names the
   * target.
   */
  readonly onOwned?: () => Promise<void>
  /** Asked before the source stops serving the span. With `draining` the transfer copies the latest changes, and asks again. */
  readonly clearance?: () => Promise<Clearance>
  /** Default 200, which keeps each shard busy for about 2 ms per page. */
  readonly pageRows?: number
  /** With a clock, pages also grow while the shards answer slowly. */
  readonly clock?: Pick<Clock, 'now'>
}

/** An idle shard moves a page in a small part of this time. */
const PAGE_MS = 20
const MAX_GROWTH = 16

/** A page has this many rows for each one that changes meanwhile. Pages of a fixed size would never catch up with a bulk load. */
const LEAD = 3

/**
 * The number of rows in the next page.
 *
 * @param tookMs the time that the previous page took
 * @param changes the number of rows that have changed between the last two pages
 */
function nextLimit(usual: number, tookMs: number, changes: number): number {
  const needed = Math.max(usual * Math.ceil(tookMs / PAGE_MS), LEAD * changes)
  return Math.min(usual * MAX_GROWTH, Math.max(usual, needed))
}

/**
 * Moves a span from one shard to another while both are in use. When the source stops serving the span, only the changes during one
 * page are left to move. Call it again if it rejects or its node fails: it resumes, even while another node runs the same
 * transfer.
 *
 * @returns whether the source has given the span to the target; false if the transfer was cancelled or refused, the source did not own the
 * whole span, or another transfer of the span is newer or in progress
 */
export async function transferSpan(
  transfer: Transfer,
  source: ShardClient,
  target: ShardClient,
  { onOwned, clearance, pageRows = 200, clock }: TransferOptions = {},
): Promise<boolean> {
  const begin = async (): Promise<SourceState> => (await source.write({ kind: 'begin', ...transfer })) as SourceState
  const id = { transfer: transfer.transfer }
  let from = await begin()
  let to: TargetState = 'clearing'
  let isAnnounced = false
  let limit = pageRows
  let recordedBefore: number | undefined
  while (from === 'copying' || from === 'fenced' || from === 'forgetting') {
    if (to === 'refused' && from === 'copying') {
      // Another node may be further ahead.
      from = await begin()
      if (from === 'copying') return false
    } else if (from === 'forgetting' || to === 'owned' || to === 'refused') {
      // After the fence, the target refuses a transfer only if it has owned the span and already passed it to a third shard.
      if (!isAnnounced) await onOwned?.()
      isAnnounced = true
      from = (await source.write({ kind: 'forget', ...id })) as SourceState
    } else if (to === 'clearing') to = (await target.write({ kind: 'receive', ...transfer })) as TargetState
    else {
      const { after } = to
      const startMs = clock?.now() ?? 0
      const page = (await source.read({ kind: 'export', ...id, after, limit })) as ExportPage | null
      if (page === null) {
        // Another node is further ahead.
        from = await begin()
        continue
      }
      const { rows, next, revision, isLast, recorded = 0 } = page
      if (revision !== null)
        to = (await target.write({ kind: 'own', ...id, after, next, rows, revision })) as TargetState
      else if (next !== after) to = (await target.write({ kind: 'import', ...id, after, next, rows })) as TargetState
      limit = nextLimit(pageRows, (clock?.now() ?? 0) - startMs, recorded - (recordedBefore ?? recorded))
      recordedBefore = recorded
      if (!isLast || revision !== null) continue
      const answer = (await clearance?.()) ?? 'granted'
      if (answer === 'refused') return false
      if (answer === 'granted') from = (await source.write({ kind: 'fence', ...id })) as SourceState
    }
  }
  return from === 'moved'
}

/**
 * Cancels a transfer, and deletes its rows on the target. Call it again if it rejects.
 *
 * @returns false if the source has already given up the span. The transfer must then be completed
 */
export async function cancelTransfer(transfer: Transfer, source: ShardClient, target: ShardClient): Promise<boolean> {
  let from: SourceState
  do from = (await source.write({ kind: 'cancel', ...transfer })) as SourceState
  while (from === 'cancelling')
  if (from !== 'refused') return false
  let to: TargetState
  do to = (await target.write({ kind: 'discard', ...transfer })) as TargetState
  while (to === 'clearing')
  return true
}
