import { DataCodec } from '@troupe/core'
import type { StoredRow } from '../rows/operations.ts'

export type SavedRow = readonly [key: string, value: Uint8Array, revision: number, expiresAtMs?: number]

/** Rows of one keyspace, in no particular order. */
export type SavedPage = readonly [keyspace: string, rows: readonly SavedRow[]]

/** Encoding a page takes about 2 ms. */
const PAGE_BYTES = 128 * 1024

const codec = /* @__PURE__ */ new DataCodec()

/** Encodes rows as the contents of the records of a backup. */
export function* pagesOf(keyspace: string, rows: Iterable<readonly [string, StoredRow]>): Generator<Uint8Array, void> {
  let page: SavedRow[] = []
  let bytes = 0
  for (const [key, { value, revision, expiresAtMs }] of rows) {
    page.push(expiresAtMs === undefined ? [key, value, revision] : [key, value, revision, expiresAtMs])
    bytes += key.length + value.length + 16
    if (bytes < PAGE_BYTES) continue
    yield codec.encode([keyspace, page]).slice()
    page = []
    bytes = 0
  }
  if (page.length > 0) yield codec.encode([keyspace, page]).slice()
}
