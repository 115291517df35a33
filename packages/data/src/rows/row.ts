import type { Listing, StoredRow } from './operations.ts'

export interface KeyedRow extends StoredRow {
  readonly key: string
}

/** A row in a snapshot or a backup. */
export type PackedRow = readonly [key: string, value: Uint8Array, revision: number, expiresAtMs?: number]

export function packRow(key: string, { value, revision, expiresAtMs }: StoredRow): PackedRow {
  return expiresAtMs === undefined ? [key, value, revision] : [key, value, revision, expiresAtMs]
}

export function unpackRow([key, value, revision, expiresAtMs]: PackedRow): KeyedRow {
  return expiresAtMs === undefined ? { key, value, revision } : { key, value, revision, expiresAtMs }
}

export function storedRow(value: Uint8Array, revision: number, expiresAtMs: number | undefined): StoredRow {
  return expiresAtMs === undefined ? { value, revision } : { value, revision, expiresAtMs }
}

/** Whether a row has expired, though it may not be deleted yet. */
export function isExpired({ expiresAtMs }: StoredRow, nowMs: number): boolean {
  return expiresAtMs !== undefined && expiresAtMs <= nowMs
}

/** The order of rows: by the UTF-16 code units of their keys. */
export function compareKeys(a: string, b: string): number {
  return a < b ? -1 : a === b ? 0 : 1
}

/** The rest of a listing. @param at its first key, or the exclusive end of a reverse listing */
export function restOf<L extends Listing>(listing: L, at: string): L {
  return { ...listing, ...(listing.reverse ? { end: at } : { start: at }) }
}

/** The memory of a listed row's objects. */
const LISTED_BYTES = 128

/** The size of a row in a listing. */
export function bytesOfListed(key: string, { value }: { readonly value: Uint8Array }): number {
  return LISTED_BYTES + key.length + value.length
}
