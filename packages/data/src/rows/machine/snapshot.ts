// The stored form of a shard: a header, the shard's rows, its history, and the keys that have changed during a transfer.
import type { ChangeRecord, Incoming, Outgoing, Piece, StoredRow } from '../operations.ts'
import { type KeyedRow, type PackedRow, packRow, unpackRow } from '../row.ts'

export const VERSION = 1

/** The first row of a snapshot. */
export interface Header {
  readonly version: number
  readonly revision: number
  readonly pieces: readonly Piece[]
  readonly outgoing: readonly Outgoing[]
  readonly incoming: readonly Incoming[]
  /** The history has all changes after this revision. */
  readonly since: number
  /** Absent if the shard was never claimed. */
  readonly fence?: number
}

const HISTORY = 0
const CHANGED = 1

/** A part of a snapshot after its header. */
export type Part =
  | PackedRow
  | readonly [kind: typeof HISTORY, record: ChangeRecord]
  | readonly [kind: typeof CHANGED, entry: string]

export function* packSnapshot(
  header: Header,
  rows: Iterable<readonly [string, StoredRow]>,
  history: readonly ChangeRecord[],
  changed: Iterable<readonly [string, true]>,
): Generator<Header | Part> {
  yield header
  for (const [key, row] of rows) yield packRow(key, row)
  for (const record of history) yield [HISTORY, record]
  for (const [entry] of changed) yield [CHANGED, entry]
}

export function unpackPart(part: Part): KeyedRow | { readonly record: ChangeRecord } | { readonly changed: string } {
  if (part[0] === HISTORY) return { record: part[1] }
  if (part[0] === CHANGED) return { changed: part[1] }
  return unpackRow(part)
}
