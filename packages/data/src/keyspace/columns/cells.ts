// `ByColumn` stores two records for a row: a cell in the shard that owns its column value, and a directory entry (`Place`).

/** A stored row, or a placeholder for a row that may arrive. */
export type Cell = RowCell | ExpectingCell

export interface RowCell {
  /** The encoded row. */
  readonly row: Uint8Array
  /** The revision that users see, if it differs from the cell's: the row had it before it moved here. */
  readonly revision?: number
  readonly expiresAtMs?: number
  /** Whether the row may have moved away. The directory is authoritative. */
  readonly isLeaving?: true
}

/** A placeholder for a row that may have arrived. The directory is authoritative. */
export interface ExpectingCell {
  readonly sinceMs: number
}

/** The directory entry of a key. */
export interface Place {
  /** The hash of the column's value. */
  readonly at: string
  /** A committed change that is not yet written to the cell. */
  readonly arrival?: Arrival
}

export interface Arrival {
  /** Absent if the row was deleted. */
  readonly row?: Uint8Array
  readonly expiresAtMs?: number
  /** The cell that the row has left. */
  readonly from?: { readonly at: string; readonly revision: number }
}

const HASH_LENGTH = 8
const CELL = 'r'
const PLACE = 'd'

/** @param at the hash of the column's value */
export function cellKey(at: string, key: string): string {
  return CELL + at + key
}

export function placeKey(key: string): string {
  return PLACE + key
}

/** The row key of a cell or a directory entry. */
export function rowKeyOf(stored: string): string {
  return stored.slice(isCellKey(stored) ? CELL.length + HASH_LENGTH : PLACE.length)
}

export function isCellKey(stored: string): boolean {
  return stored.startsWith(CELL)
}

/** Cells with the same column value are adjacent, in key order. */
export function cellPosition(stored: string): string {
  return stored.slice(CELL.length)
}
