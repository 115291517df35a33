// The stored form of a shard: a header, the shard's rows, its history, and the keys that have changed during a transfer.
import type { ChangeRecord, Incoming, Outgoing, Piece, StoredRow } from '../operations.ts'
import { type KeyedRow, type PackedRow, packRow, unpackRow } from '../row.ts'
import { recordsIn, sizeOf } from './history-pages.ts'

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
  PackedRow | readonly [kind: typeof HISTORY, record: ChangeRecord] | readonly [kind: typeof CHANGED, entry: string]

/** A shard at one moment. */
export interface FrozenShard {
  readonly header: Header
  readonly rows: Iterable<readonly [string, StoredRow]>
  /** The pages of the history, and the records after them. */
  readonly pages: Iterable<readonly [string, Uint8Array]>
  readonly records: readonly ChangeRecord[]
  readonly changed: Iterable<readonly [string, true]>
}

/** @param ended called when the snapshot was read, or was abandoned */
export function* packSnapshot(shard: FrozenShard, ended: () => void): Generator<Header | Part> {
  try {
    yield shard.header
    for (const [key, row] of shard.rows) yield packRow(key, row)
    for (const record of recordsIn(shard.pages)) yield [HISTORY, record]
    for (const record of shard.records) yield [HISTORY, record]
    for (const [entry] of shard.changed) yield [CHANGED, entry]
  } finally {
    ended()
  }
}

/** Releases the views of a row file, also those that were not read. */
export function release({ rows, pages, changed }: FrozenShard): void {
  for (const view of [rows, pages, changed]) view[Symbol.iterator]().return?.()
}

export function valueBytesOf(part: Part): number {
  if (part[0] === HISTORY) return sizeOf(part[1])
  return part[0] === CHANGED ? 0 : part[1].length
}

export function unpackPart(part: Part): KeyedRow | { readonly record: ChangeRecord } | { readonly changed: string } {
  if (part[0] === HISTORY) return { record: part[1] }
  if (part[0] === CHANGED) return { changed: part[1] }
  return unpackRow(part)
}
