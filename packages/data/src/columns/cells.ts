// `byColumn` stores two things for a row: a cell in the shard that owns the value of its column, and its place in the directory.

/** The stored form of a row, or of one that may come. */
export type Cell = RowCell | ExpectingCell

export interface RowCell {
  /** Encoded. */
  readonly row: Uint8Array
  /** The revision that users see, if it is not the one of the cell: the row had it before it came here. */
  readonly revision?: number
  readonly expiresAtMs?: number
  /** Whether the row may have left. The directory tells. */
  readonly isLeaving?: true
}

/** A row may have arrived. The directory tells. */
export interface ExpectingCell {
  readonly sinceMs: number
}

/** The entry of a key in the directory. */
export interface Place {
  /** The hash of the column's value. */
  readonly at: string
  /** A change that has happened, and is not yet in the cell. */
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

/** The key of the row that has this cell or place. */
export function rowKeyOf(stored: string): string {
  return stored.slice(isCellKey(stored) ? CELL.length + HASH_LENGTH : PLACE.length)
}

export function isCellKey(stored: string): boolean {
  return stored.startsWith(CELL)
}

/** Cells of one value lie together, in the order of their keys. */
export function cellPosition(stored: string): string {
  return stored.slice(CELL.length)
}
