/*
 * The row keys of entities. All rows of an entity have the same position, so that one write changes them atomically.
 *
 * Replicas compute positions when they apply a write, and all must agree. So each kind of row has one of the three forms that
 * preview 2 can place: `e` + key, `a` + 4 characters + key, or `v` + 1 character + key + 4 characters. Any
 * other row must be `placed`.
 */
import { hash32 } from '@troupe/core'
import { KeyspaceLimitError } from '../../rows/errors.ts'
import { lengthWithin, rangeOf } from '../../rows/limits.ts'
import { evenStarts, hashOf, type Partition } from '../../rows/partition.ts'
import { numberAt, ordered } from '../../rows/table.ts'
import { placed, SUFFIX_LENGTH } from './placed-keys.ts'
import { SORTED } from './sorted-terms.ts'

/** The length of an `ordered` number. */
const NUMBER_LENGTH = 4
const STATE = 'e'
/** The prefix of the alarm index. */
export const ALARMS = 'a'
/** The prefix of the rows of collections. */
const COLLECTIONS = 'r'
/** The prefix of the rows of unsorted indexes. */
const INDEXES = 'i'
const BESIDE = 'v'
/** The prefix of the dead letters that a handler has refused. The second character of an event row, the length of its key, is smaller. */
export const DEAD_LETTERS: string = `${BESIDE}\u03fd`
/** The prefix of the other dead letters, which the status reports. */
export const FAILED_LETTERS: string = `${BESIDE}\u03fe`
/** The prefix of side rows, which sorts after dead letters. */
export const SIDE_ROWS: string = `${BESIDE}\u03ff`
/** The prefix of the outbox, which sorts after side rows. */
export const OUTBOX: string = `${BESIDE}\u0400`
/** The prefix of request ids, which sorts after the outbox. */
export const IDS: string = `${BESIDE}\u0401`

export const byEntity: Partition = {
  name: 'entities',
  isOrdered: false,
  positionOf: (row) => positionOf(keyOf(row)),
  starts: evenStarts,
}

/** The key of the entity that a row belongs to. */
export function keyOf(row: string): string {
  if (row.startsWith(COLLECTIONS)) return row.slice(2, 2 + row.charCodeAt(1))
  if (row.startsWith(INDEXES)) return rowKeyAt(row, 2 + row.charCodeAt(1)) as string
  if (row.startsWith(SORTED)) return keyOfSorted(row)
  if (row.startsWith(BESIDE)) return row.slice(2, -NUMBER_LENGTH)
  return row.slice(row.startsWith(ALARMS) ? 5 : 1)
}

export function positionOf(key: string): string {
  return hashOf(key)
}

export function stateRow(key: string): string {
  return STATE + key
}

/** Index rows sort by time. */
export function alarmRow(atMs: number, key: string): string {
  return ALARMS + ordered(atMs) + key
}

/** The time of an `alarmRow`. */
export function alarmTimeOf(row: string): number {
  return numberAt(row, ALARMS.length)
}

/** The events of an entity are adjacent, because the key length separates them from those of other keys. */
export function eventRow(key: string, number: number): string {
  return BESIDE + String.fromCharCode(key.length) + key + ordered(number)
}

/** The number of an `eventRow`. */
export function eventNumberOf(row: string): number {
  return numberAt(row, row.length - NUMBER_LENGTH)
}

/** Earlier versions have stored some parts of an entity's row in a side row. */
export function sideRow(key: string): string {
  return SIDE_ROWS + key + ordered(0)
}

export function outboxRow(key: string, number: number): string {
  return OUTBOX + key + ordered(number)
}

export function deadLetterRow(key: string, number: number, isRefused: boolean): string {
  return (isRefused ? DEAD_LETTERS : FAILED_LETTERS) + key + ordered(number)
}

/** Ids with the same 53-bit hash share a row. */
export function idRow(key: string, id: string): string {
  return IDS + key + ordered(hash32(id) * 2 ** 21 + (hash32(id, 0x9e3779b9) >>> 11))
}

/** The range of the `idRow`s of an entity. It also has those of keys that continue with a control character. */
export function idRows(key: string): { readonly start: string; readonly end: string } {
  return { start: IDS + key + ordered(0), end: `${IDS + key + ordered(Number.MAX_SAFE_INTEGER)}\0` }
}

/** The key of a row within its collection. */
export type RowKey = string | number

const NUMBER = '\x01'
const STRING = '\x02'
const GENERATION_LENGTH = 8

/** The prefix of the rows in all collections of an entity. */
export function rowsOfEntity(key: string): string {
  return COLLECTIONS + String.fromCharCode(key.length) + key
}

export function generationOf(fence: number, number: number): string {
  return ordered(fence) + ordered(number)
}

/** The prefix of the rows that an entity has saved between two calls of `forget`. */
export function generationRows(key: string, generation: string): string {
  return rowsOfEntity(key) + generation
}

/** The prefix of the rows of a collection. It is followed by an `encodedRowKey`, and the result is `placed`. */
export function collectionRows(key: string, generation: string, name: string): string {
  return generationRows(key, generation) + String.fromCharCode(name.length) + name
}

/** Keeps the order of keys, with numbers first. No result is a prefix of another, so a suffix does not affect the order. */
export function encodedRowKey(key: RowKey): string {
  return typeof key === 'number' ? NUMBER + ordered(key) : `${STRING}${key.replaceAll('\0', '\0\x01')}\0\0`
}

/** Decodes the key at an offset in the row of a collection or an index. */
export function rowKeyAt(row: string, at: number): RowKey {
  if (row[at] === NUMBER) return numberAt(row, at + 1)
  return decodedString(row.slice(at, -SUFFIX_LENGTH))
}

function decodedString(encoded: string): string {
  return encoded.slice(1, -2).replaceAll('\0\x01', '\0')
}

/** @returns null if the row is not in a collection */
export function partsOfRow(
  row: string,
): { readonly generation: string; readonly collection: string; readonly key: RowKey } | null {
  if (!row.startsWith(COLLECTIONS)) return null
  const generationAt = 2 + row.charCodeAt(1)
  const nameAt = generationAt + GENERATION_LENGTH + 1
  const keyAt = nameAt + row.charCodeAt(nameAt - 1)
  const generation = row.slice(generationAt, nameAt - 1)
  return { generation, collection: row.slice(nameAt, keyAt), key: rowKeyAt(row, keyAt) }
}

/** The prefix of the index rows of all entities with one term of an unsorted index. */
export function indexRows(term: string): string {
  return INDEXES + String.fromCharCode(term.length) + term
}

/** @throws {KeyspaceLimitError} */
export function indexRow(term: string, key: string): string {
  return term.startsWith(SORTED) ? sortedRow(term, key) : placed(indexRows(term) + encodedRowKey(key), key)
}

/** The limits of PostgreSQL and LMDB, with room for the longer row that a node of preview 3 derives from the same term. */
const MAX_SORTED_LENGTH = 1_310
const MAX_SORTED_BYTES = 1_940

/** A length before the term would disturb the order, so the row ends with the length of the encoded key. */
function sortedRow(term: string, key: string): string {
  const encoded = encodedRowKey(key)
  const row = term + encoded + String.fromCharCode(encoded.length)
  if (row.length <= MAX_SORTED_LENGTH && lengthWithin(row, MAX_SORTED_BYTES) === row.length) return placed(row, key)
  throw new KeyspaceLimitError(
    'key',
    `an indexed value of the entity "${key}" is too long; at most 1,300 characters and 1,900 bytes of UTF-8 are allowed, ` +
      "including the entity's key and the name of the index",
  )
}

function keyOfSorted(row: string): string {
  const end = row.length - SUFFIX_LENGTH - 1
  return decodedString(row.slice(end - row.charCodeAt(end), end))
}

/** The smallest string after all rows with a prefix. */
export function after(prefix: string): string {
  return rangeOf(prefix).end!
}
