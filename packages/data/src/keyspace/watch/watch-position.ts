import { InvalidOptionError } from '@troupe/core'

/** The position of a watcher in the changes of one shard: after a revision, and after `taken` changes of the next one. */
export interface Cursor {
  after: number
  taken: number
}

/** The keys that a watch covers. */
export interface Watched {
  /** The name of the keyspace. */
  readonly name: string
  /** The first key. */
  readonly start: string
  /** The end key, exclusive; null for none. */
  readonly end: string | null
}

/** The progress of a watcher. */
export interface Position {
  /** The id of the keyspace; null if the watcher had no cursor in some shard yet, or was listing rows. */
  readonly id: string | null
  /** The `lastNumber` of its map. A shard without a cursor was created later if its number is higher, and was removed otherwise. */
  readonly lastNumber: number
  readonly cursors: readonly (Readonly<Cursor> & { readonly shard: number })[]
  /** Transfers whose source it has read to the end, and whose target it has not reached. */
  readonly given: readonly number[]
}

const FORMAT = 1

export function encodePosition({ name, start, end }: Watched, { id, lastNumber, cursors, given }: Position): string {
  const packed = cursors.map(({ shard, after, taken }) => [shard, after, taken])
  return JSON.stringify([FORMAT, name, start, end, id, lastNumber, packed, given])
}

/** @throws {InvalidOptionError} unless it is the position of a watch of the same keys */
export function decodePosition(watched: Watched, saved: string): Position {
  const invalid = (expected: string): Error => new InvalidOptionError('watch', 'after', expected, saved)
  const [format, name, start, end, id, lastNumber, cursors, given] = listIn(saved)
  const isCursors = Array.isArray(cursors) && cursors.every((cursor) => isCounts(cursor) && cursor.length === 3)
  if (
    format !== FORMAT ||
    !isCursors ||
    !isCounts(given) ||
    typeof lastNumber !== 'number' ||
    (id !== null && typeof id !== 'string')
  )
    throw invalid('the position() of an earlier watch')
  if (name !== watched.name) throw invalid(`a position in the keyspace "${watched.name}"`)
  if (start !== watched.start || end !== watched.end) throw invalid('the position of a watch on the same keys')
  return { id, lastNumber, cursors: cursors.map(([shard, after, taken]) => ({ shard, after, taken })), given }
}

/** @returns an empty list for anything else */
function listIn(json: string): readonly unknown[] {
  try {
    const value: unknown = JSON.parse(json)
    return Array.isArray(value) ? value : []
  } catch {
    return []
  }
}

function isCounts(value: unknown): value is readonly number[] {
  return Array.isArray(value) && value.every((one) => Number.isSafeInteger(one) && one >= 0)
}
