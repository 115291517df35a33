import { DataCodec } from '@troupe/core/internal/network'
import { isPageFull } from '../rows/limits.ts'
import type { StoredRow } from '../rows/operations.ts'
import { type KeyedRow, type PackedRow, packRow, unpackRow } from '../rows/row.ts'

/** Rows of one keyspace, in no particular order. */
export interface SavedPage {
  readonly keyspace: string
  readonly rows: readonly KeyedRow[]
}

/** Encoding a page takes about 2 ms. */
const PAGE_BYTES = 128 * 1024

const codec = /* @__PURE__ */ new DataCodec()

/** Encodes rows as the contents of the records of a backup. */
export function* pagesOf(keyspace: string, rows: Iterable<readonly [string, StoredRow]>): Generator<Uint8Array, void> {
  let page: PackedRow[] = []
  let bytes = 0
  for (const [key, row] of rows) {
    if (isPageFull(bytes, PAGE_BYTES, row.value)) {
      yield codec.encode([keyspace, page]).slice()
      page = []
      bytes = 0
    }
    page.push(packRow(key, row))
    bytes += key.length + row.value.length + 16
  }
  if (page.length > 0) yield codec.encode([keyspace, page]).slice()
}

/** @param content the decoded content of a record that `pagesOf` has encoded */
export function unpackPage(content: unknown): SavedPage {
  const [keyspace, rows] = content as readonly [string, readonly PackedRow[]]
  return { keyspace, rows: rows.map(unpackRow) }
}
