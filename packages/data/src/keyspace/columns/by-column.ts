import { type Clock, InvalidOptionError, type Ref } from '@troupe/core'
import { DataCodec } from '@troupe/core/internal/network'
import { KeyspaceLimitError } from '../../rows/errors.ts'
import type {
  ColumnValue,
  DeleteRequest,
  GetRequest,
  KeyspaceMessages,
  KeyspacePage,
  PageRequest,
  PutRequest,
  Row,
  Versioned,
} from '../../rows/keyspace-messages.ts'
import { checkKey, encodedValue } from '../../rows/limits.ts'
import type { Listing } from '../../rows/operations.ts'
import { evenStarts, hashOf, type Partition } from '../../rows/partition.ts'
import { restOf } from '../../rows/row.ts'
import { type Cell, cellKey, cellPosition, isCellKey, type Place, placeKey, rowKeyOf } from './cells.ts'
import { type Front, frontActor } from './front.ts'
import { type BatchedChange, isSettled, MovingRows, type NewRow, rowOf } from './moving-rows.ts'
import { StoredValues, storedListing } from './stored-values.ts'

/** Implements `ByColumn`. @throws {InvalidOptionError} */
export function byColumn(name: string): Partition {
  if (typeof name !== 'string' || name === '')
    throw new InvalidOptionError('ByColumn', 'column', 'the name of a column', name)
  return {
    name: `column ${name}`,
    isOrdered: false,
    positionOf: (key) => (isCellKey(key) ? cellPosition(key) : hashOf(rowKeyOf(key))),
    starts: evenStarts,
    spanOf: ({ start, end }) =>
      isCellKey(start) ? { from: cellPosition(start), to: cellPosition(end!) } : { from: '', to: null },
    front: (rows, agreed) => frontActor('keyspace-by-column', agreed, (clock) => new ColumnClient(clock, name, rows)),
  }
}

/** The size of a page. */
const PAGE_BYTES = 1024 * 1024

/** Encodes rows, and computes their locations from the column. */
export class ColumnClient implements Front {
  readonly #clock: Clock
  readonly #column: string
  readonly #rows: Ref<KeyspaceMessages<unknown>>
  readonly #codec = new DataCodec()

  constructor(clock: Clock, column: string, rows: Ref<KeyspaceMessages<unknown>>) {
    this.#clock = clock
    this.#column = column
    this.#rows = rows
  }

  #movingRows(timeoutMs: number): MovingRows {
    return new MovingRows(this.#rows, this.#clock, timeoutMs)
  }

  // Rows

  async put(request: PutRequest<unknown>, timeoutMs: number): Promise<number> {
    checkKey(request.key)
    const { at, next } = this.#encoded(request)
    return this.#movingRows(timeoutMs).put(request.key, at, next, request.revision)
  }

  async get({ key }: GetRequest, timeoutMs: number): Promise<Versioned<unknown> | undefined> {
    checkKey(key)
    const found = await this.#movingRows(timeoutMs).get(key)
    return found && { value: this.#codec.decode(found.row), revision: found.revision }
  }

  async delete({ key, revision }: DeleteRequest, timeoutMs: number): Promise<boolean> {
    checkKey(key)
    return this.#movingRows(timeoutMs).delete(key, revision)
  }

  async batch(requests: readonly (PutRequest<unknown> | DeleteRequest)[], timeoutMs: number): Promise<number> {
    const changes = requests.map((request): BatchedChange => {
      const { key, revision } = request
      checkKey(key)
      if (!('value' in request)) return { key, at: null, revision }
      const { at, next } = this.#encoded(request)
      return { key, at, revision, ...next }
    })
    return this.#movingRows(timeoutMs).batch(changes)
  }

  /** Encodes immediately, because the sender may mutate the value later. */
  #encoded({ key, value, ttlMs }: PutRequest<unknown>): { readonly at: string; readonly next: NewRow } {
    const column = this.#columnOf(value)
    if (column === undefined)
      throw new KeyspaceLimitError(
        'column',
        `the value of "${key}" must be an object whose column "${this.#column}" is a string, a number, a boolean or null`,
      )
    const row = encodedValue(this.#codec, { key, value })
    const expiresAtMs = ttlMs === undefined ? {} : { expiresAtMs: this.#clock.wall() + ttlMs }
    return { at: placeOf(column), next: { row, ...expiresAtMs } }
  }

  /** @returns undefined if the row has no usable value in the column */
  #columnOf(row: unknown): ColumnValue | undefined {
    if (typeof row !== 'object' || row === null) return undefined
    const value: unknown = Object.hasOwn(row, this.#column) ? Reflect.get(row, this.#column) : undefined
    if (value === undefined || value === null) return null
    const isPlain = typeof value === 'string' || typeof value === 'boolean' || typeof value === 'number'
    return isPlain && !Number.isNaN(value) ? value : undefined
  }

  // Listings

  page({ column, ...listing }: PageRequest, timeoutMs: number): Promise<KeyspacePage<unknown>> {
    const values = new StoredValues(this.#rows, this.#clock, timeoutMs)
    const rows = this.#movingRows(timeoutMs)
    return column === undefined
      ? this.#pageOfAll(values, rows, listing)
      : this.#pageOfColumn(values, rows, listing, column)
  }

  async #pageOfColumn(
    values: StoredValues,
    movingRows: MovingRows,
    listing: Listing,
    column: ColumnValue,
  ): Promise<KeyspacePage<unknown>> {
    const at = placeOf(column)
    const page = await values.page<Cell>(storedListing(listing, cellKey(at, '')))
    const found = await Promise.all(
      page.rows.map(async ({ key: stored, ...cell }) => {
        const key = rowKeyOf(stored)
        if (isSettled(cell)) return { key, ...rowOf(cell) }
        const row = await movingRows.get(key)
        movingRows.clean(key, at, cell)
        return row && { key, ...row }
      }),
    )
    const rows = found
      .filter((row) => row !== undefined)
      .map(({ key, row, revision }) => ({ key, value: this.#codec.decode(row), revision }))
      // The row may have moved, and other values may have the same hash.
      .filter(({ value }) => this.#columnOf(value) === column)
    const { next } = page
    if (next === null) return { rows, next }
    return { rows, next: { ...restOf(listing, nextRow(next)), column } }
  }

  /** Lists from the directory, which has each key exactly once, even while its row moves. */
  async #pageOfAll(values: StoredValues, movingRows: MovingRows, listing: Listing): Promise<KeyspacePage<unknown>> {
    const { rows: places, next } = await values.page<Place>(storedListing(listing, placeKey('')))
    const rows: Row<unknown>[] = []
    let bytes = 0
    for (let from = 0, count = FIRST_ROWS; from < places.length; from += count) {
      if (from > 0) count = Math.max(1, Math.floor((PAGE_BYTES * from) / Math.max(bytes, 1)))
      const some = places.slice(from, from + count)
      const found = await Promise.all(
        some.map(async ({ key: stored, ...place }) => {
          const key = rowKeyOf(stored)
          const row = await movingRows.get(key, place)
          return row && { key, ...row }
        }),
      )
      for (const one of found) {
        if (one === undefined) continue
        bytes += one.row.length
        rows.push({ key: one.key, value: this.#codec.decode(one.row), revision: one.revision })
      }
      const last = rowKeyOf(some.at(-1)!.key)
      const isFull = bytes >= PAGE_BYTES && from + some.length < places.length
      if (isFull) return { rows, next: restOf(listing, listing.reverse ? last : `${last}\0`) }
    }
    if (next === null) return { rows, next }
    return { rows, next: restOf(listing, nextRow(next)) }
  }
}

/** The number of rows in the first read, before their size is known. */
const FIRST_ROWS = 16

/** The row key at which a listing of stored keys continues. */
function nextRow({ reverse, start, end }: Listing): string {
  return rowKeyOf(reverse ? end! : start)
}

/** The hash of a column value, including its type. */
function placeOf(value: ColumnValue): string {
  return hashOf(`${typeof value} ${value}`)
}
