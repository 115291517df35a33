/** Turns the options of a listing into a range of rows, and a position in that range into a cursor. */
import { InvalidOptionError } from '@troupe/core'
import { storedBound } from '../format/placed-keys.ts'
import { after, encodedRowKey, indexRows, stateRow } from '../format/row-keys.ts'
import { encodedValue, type IndexValue, sortedPrefix, stringPrefix, tagOf } from '../format/sorted-terms.ts'
import { checkedValue, type Indexes, isSorted, termOf } from '../row/indexes.ts'

/** Values of a sorted index. All bounds have the same type, and only values of that type match. `{}` matches all values. */
export interface IndexRange {
  readonly gt?: IndexValue | undefined
  readonly gte?: IndexValue | undefined
  readonly lt?: IndexValue | undefined
  readonly lte?: IndexValue | undefined
  /** Only strings that start with it. */
  readonly prefix?: string | undefined
}

/** A value. For a sorted index also a range, or the first values of an array, of which the last may be a range. */
export type Condition = IndexValue | IndexRange | readonly (IndexValue | IndexRange)[]

export interface Query {
  readonly where?: Readonly<Record<string, unknown>> | undefined
  readonly start?: string | undefined
  readonly end?: string | undefined
  readonly reverse?: boolean | undefined
  readonly cursor?: string | null | undefined
}

/** The rows from `start` to `end`, exclusive. */
export interface Selection {
  /** Whether they are rows of an index, and not those of the entities. */
  readonly isIndex: boolean
  /** All of the rows start with it. */
  readonly prefix: string
  readonly start: string
  readonly end: string
}

const BOUNDS = ['gt', 'gte', 'lt', 'lte', 'prefix'] as const

/** @param call the name of the method, for errors @throws {InvalidOptionError} */
export function select(call: string, indexes: Indexes, query: Query): Selection {
  const { cursor = null, reverse = false } = query
  const all = selectAll(call, indexes, query)
  if (cursor === null || cursor === '') return all
  const row = rowOf(cursor)
  if (row === null || !row.startsWith(all.prefix))
    throw new InvalidOptionError(call, 'cursor', 'the cursor of a page with the same "where"', cursor)
  // A cursor may come from a user, so it can only narrow the range.
  if (reverse) return { ...all, end: min(all.end, storedBound(row)) }
  return { ...all, start: max(all.start, storedBound(`${row}\0`)) }
}

function selectAll(call: string, indexes: Indexes, { where, start, end }: Query): Selection {
  const keysIn = (prefix: string, encoded: (key: string) => string): Selection => ({
    isIndex: where !== undefined,
    prefix,
    start: storedBound(prefix + encoded(start ?? '')),
    end: end === undefined ? after(prefix) : storedBound(prefix + encoded(end)),
  })
  if (where === undefined) return keysIn(stateRow(''), (key) => key)
  const name = nameIn(call, indexes, where)
  const condition = where[name]
  if (isSorted(indexes[name]!)) {
    if (start === undefined && end === undefined) return selectSorted(`${call}({ where })`, name, condition)
    const expected = 'used without "prefix", "start" and "end" if its index is sorted; put the range into "where"'
    throw new InvalidOptionError(call, 'where', expected, where)
  }
  if (Array.isArray(condition) || isRange(condition)) {
    const expected = `a single value; for ranges and an order, declare the index as ${name}: { sortBy: (state) => ... }`
    throw new InvalidOptionError(`${call}({ where })`, name, expected, condition)
  }
  return keysIn(indexRows(termOf(`${call}({ where })`, name, condition)), encodedRowKey)
}

function nameIn(call: string, indexes: Indexes, where: object): string {
  const names = Object.keys(indexes)
  const [name = '', ...others] = Object.keys(where)
  if (names.includes(name) && others.length === 0) return name
  const declared = names.length === 0 ? 'this entity type has no indexes' : names.join(', ')
  throw new InvalidOptionError(call, 'where', `an object that names exactly one index (${declared})`, where)
}

function selectSorted(call: string, name: string, condition: unknown): Selection {
  const given: unknown[] = Array.isArray(condition) ? [...condition] : [condition]
  const range = isRange(given.at(-1)) ? (given.pop() as IndexRange) : {}
  if (given.some(isRange))
    throw new InvalidOptionError(call, name, 'an array in which only the last element is a range', condition)
  const values = given.map((value) => checkedValue(call, name, value))
  const prefix = sortedPrefix(name, values)
  let start = prefix
  let end = after(prefix)
  for (const [bound, value] of boundsOf(call, name, range)) {
    const ofType = prefix + tagOf(value)
    const equal = prefix + (bound === 'prefix' ? stringPrefix(String(value)) : encodedValue(value))
    const [from, to] = {
      gt: [after(equal), after(ofType)],
      gte: [equal, after(ofType)],
      lt: [ofType, equal],
      lte: [ofType, after(equal)],
      prefix: [equal, after(equal)],
    }[bound]
    start = max(start, from!)
    end = min(end, to!)
  }
  return { isIndex: true, prefix, start: storedBound(start), end: storedBound(end) }
}

function isRange(value: unknown): boolean {
  return Object.prototype.toString.call(value) === '[object Object]'
}

/** The bounds that are set. @throws {InvalidOptionError} */
function boundsOf(call: string, name: string, range: IndexRange): (readonly [keyof IndexRange, IndexValue])[] {
  if (!Object.keys(range).every((key) => BOUNDS.some((bound) => bound === key)))
    throw new InvalidOptionError(call, name, `a range with only these fields: ${BOUNDS.join(', ')}`, range)
  const set = BOUNDS.filter((bound) => range[bound] !== undefined)
  const bounds = set.map((bound) => [bound, checkedValue(call, `${name}.${bound}`, range[bound])] as const)
  const types = new Set(bounds.map(([, value]) => typeof value))
  if (range.prefix !== undefined) types.add('string')
  if (types.size > 1)
    throw new InvalidOptionError(call, name, 'a range whose bounds have one type; a prefix is a string', range)
  return bounds
}

/** The key of a row in base64url, with two bytes for each character, because a key need not be valid Unicode. */
export function cursorOf(row: string): string {
  const view = new DataView(new ArrayBuffer(2 * row.length))
  for (let i = 0; i < row.length; i++) view.setUint16(2 * i, row.charCodeAt(i))
  return new Uint8Array(view.buffer).toBase64({ alphabet: 'base64url', omitPadding: true })
}

/** @returns null if the string is not a cursor */
function rowOf(cursor: string): string | null {
  if (!/^[\w-]{1,8192}$/.test(cursor) || cursor.length % 4 === 1) return null
  const bytes = Uint8Array.fromBase64(cursor, { alphabet: 'base64url' })
  let row = ''
  for (let i = 1; i < bytes.length; i += 2) row += String.fromCharCode((bytes[i - 1]! << 8) | bytes[i]!)
  return cursorOf(row) === cursor ? row : null
}

function min(a: string, b: string): string {
  return a < b ? a : b
}

function max(a: string, b: string): string {
  return a > b ? a : b
}
