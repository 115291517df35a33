/** Converts keys, rows and commits to the parameters of statements, and their results back. */
import type { Listing, Settlement, StoredRow } from '../../rows/operations.ts'
import { storedRow } from '../../rows/row.ts'
import type { Listed, ShardListing, SpaceCommit } from '../engine.ts'
import { isRoot, rootOf } from '../splits.ts'
import { type CommitKind, listAll } from './statements.ts'

/** The size of a value from which a statement sends its values in binary. */
const BINARY_BYTES = 64 * 1024
const BYTEA_OID = 17
/** Sorts after every key, because no key has room for so many of these characters. */
export const END: string = '\uffff'.repeat(1_025)

export type Row = readonly [value: string, revision: number, expiresAtMs: number | null]
export type Page = readonly [rows: [string, ...Row][], following: string | null, fence: number, revision: number]

interface EncodedCommit extends CommitKind {
  /** The parameters of `commitOf`. */
  readonly values: readonly unknown[]
  readonly changes: readonly { readonly batch: number; readonly key: string }[]
}

export function encodeCommit({ space, commit }: SpaceCommit, isUnicode: boolean): EncodedCommit {
  const { serial, nowMs, shards, batches } = commit
  const slots = new Map(shards.map(({ shard }, i) => [shard, i + 1]))
  const changes = batches.flatMap(({ shard, changes }, batch) =>
    changes.map(({ key, value, revision, expiresAtMs, settles }) => {
      return { slot: slots.get(shard), batch, key, bytes: bytesOf(key), value, revision, expiresAtMs, settles }
    }),
  )
  const values = [
    ...[space, serial, nowMs],
    ...columnsOf(shards, 'shard', 'fence', 'revision', 'next'),
    ...columnsOf(changes, 'slot', 'batch', 'bytes'),
    valuesOf(changes),
    ...columnsOf(changes, 'revision', 'expiresAtMs'),
  ]
  const settling = changes.flatMap(({ settles }, i) => (settles === undefined ? [] : { ...settles, number: i + 1 }))
  if (settling.length > 0) values.push(...columnsOf(settling, 'number'), ...settlementColumns(settling, isUnicode))
  return { values, settles: settling.length > 0, hasParts: shards.some(({ shard }) => !isRoot(shard)), changes }
}

/** The expression that reads an array with a page of each listing's root. */
export function pagesOf(
  schema: string,
  space: number,
  listings: readonly ShardListing[],
  maxBytes: number,
): { readonly expression: string; readonly values: unknown[] } {
  const rows = listings.map(({ shard, listing }) => ({ shard: rootOf(shard), ...boundsOf(listing) }))
  const sizes = listings.map(({ listing }) => Math.min(maxBytes, listing.maxBytes ?? maxBytes))
  const columns = columnsOf(rows, 'shard', 'start', 'end', 'reverse', 'limit')
  if (listings.length > 1) return { expression: listAll(schema), values: [space, ...columns, maxBytes, sizes] }
  // Planning the statement for many listings takes as long as reading a page.
  const expression = `json_build_array(${schema}.troupe_list($1, $2, $3, $4, $5, $6, $7))`
  return { expression, values: [space, ...columns.flat(), ...sizes] }
}

export function boundsOf({ start, end, reverse, limit }: Listing): {
  start: Uint8Array
  end: Uint8Array
  reverse: boolean
  limit: number
} {
  return { start: bytesOf(start), end: bytesOf(end ?? END), reverse, limit }
}

export function listedOf([rows, following, fence, revision]: Page): Listed {
  return {
    rows: rows.map(([key, ...row]) => [keyOf(key), rowOf(row)]),
    following: following === null ? null : keyOf(following),
    fence,
    revision,
  }
}

/** Neither a strange token nor a strange error may fail the statement, which would hold up other saves. */
export function settlementColumns(settlements: readonly Settlement[], isUnicode: boolean): readonly unknown[] {
  const storable = (error: string): string => {
    const text = error.replaceAll('\0', '\ufffd')
    return isUnicode ? text : text.replace(/[\u0080-\uffff]/g, escaped)
  }
  return [
    settlements.map(({ token }) => (/^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/.test(token) ? token : null)),
    settlements.map(({ failure }) => failure && storable(failure.error)),
    settlements.map(({ failure }) => failure?.isTemporary),
  ]
}

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
}

export function columnsOf<T>(rows: readonly T[], ...names: readonly (keyof T)[]): readonly unknown[] {
  return names.map((name) => rows.map((row) => row[name]))
}

/**
 * A parameter of the type `bytea[]`. `pg` sends an array as hexadecimal text, which takes long to write and to parse, but it sends a
 * `Buffer` in the binary format. So large values get the format of PostgreSQL's `array_send`.
 */
export function valuesOf(rows: readonly { readonly value: Uint8Array | null }[]): unknown {
  const values = rows.map(({ value }) => value)
  if (values.every((value) => value === null || value.length < BINARY_BYTES)) return values
  // The number of dimensions, whether there may be nulls, the type, the length, and the first index.
  const head = [1, 1, BYTEA_OID, values.length, 1].map(int32Of)
  return Buffer.concat([
    ...head,
    ...values.flatMap((value) => (value === null ? [int32Of(-1)] : [int32Of(value.length), value])),
  ])
}

function int32Of(number: number): Uint8Array {
  const bytes = Buffer.allocUnsafe(4)
  bytes.writeInt32BE(number)
  return bytes
}

export function bytesOf(key: string): Uint8Array {
  return Buffer.from(key, 'utf16le').swap16()
}

export function keyOf(base64: string): string {
  return Buffer.from(base64, 'base64').swap16().toString('utf16le')
}

/** The value is copied, because a small `Buffer` would keep its whole slab in memory. */
export function rowOf([base64, revision, expiresAtMs]: Row): StoredRow {
  return storedRow(Uint8Array.fromBase64(base64), revision, expiresAtMs ?? undefined)
}
