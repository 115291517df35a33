import { InvalidOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { withoutPrefix } from '../../rows/limits.ts'
import type { Listing } from '../../rows/operations.ts'
import { bytesOfChange } from '../../shards/shards.ts'
import type { EntityRows, RowRange } from '../api/entity.ts'
import { placed, storedBound } from '../format/placed-keys.ts'
import { after, collectionRows, encodedRowKey, type RowKey, rowKeyAt } from '../format/row-keys.ts'
import { decodeValue, encodeValue } from '../format/stored-values.ts'
import { overlaid, RowChanges } from '../row/collections.ts'
import type { Life } from '../runner/life.ts'
import { checkListed, checkRowKey, checkValue, encoded } from '../turn/limits.ts'

const MAX_NAME_LENGTH = 64

const isBound = (value: unknown): string | null =>
  typeof value === 'string' || (typeof value === 'number' && !Number.isNaN(value)) ? null : 'a string or a number'

const RANGE = {
  prefix: is.anything,
  start: isBound,
  end: isBound,
  reverse: is.boolean,
  limit: is.integer(0),
  maxBytes: is.integer(1),
} as const

/** One collection of an entity, for one incarnation. Its methods can be destructured. @throws {InvalidOptionError} */
export function rowsOf(life: Life, name: string): EntityRows<unknown> {
  if (typeof name !== 'string' || name === '' || name.length > MAX_NAME_LENGTH)
    throw new InvalidOptionError('ctx.rows', 'name', `a string of 1 to ${MAX_NAME_LENGTH} characters`, name)
  const collection = new Collection(life, name)
  return {
    get: (key) => collection.get(key),
    put: (key, value) => collection.put(key, value),
    delete: (key) => collection.delete(key),
    append: (value) => collection.append(value),
    list: (range = {}) => collection.list(range),
  }
}

/** A read sees the storage, then the applied turns that are not saved yet, and then the current turn. */
class Collection {
  readonly #life: Life
  readonly #name: string

  constructor(life: Life, name: string) {
    this.#life = life
    this.#name = name
  }

  /** Null while the entity has no rows. */
  get #generation(): string | null {
    const { openTurn, activation } = this.#life
    return openTurn?.rows?.generation ?? activation.row.collections?.generation ?? null
  }

  get #lastNumber(): number {
    const { openTurn, activation } = this.#life
    return openTurn?.rows?.lastNumbers.get(this.#name) ?? activation.row.collections?.lastNumbers.get(this.#name) ?? 0
  }

  #rowOf(generation: string, key: RowKey): string {
    const entity = this.#life.activation.key
    return placed(collectionRows(entity, generation, this.#name) + encodedRowKey(key), entity)
  }

  get(key: RowKey): Promise<unknown> {
    this.#checkKey(key)
    const { openTurn, activation, background } = this.#life
    const { shard, type, row } = activation
    const generation = this.#generation
    if (generation === null) return Promise.resolve(undefined)
    const stored = this.#rowOf(generation, key)
    const decoded = (value: Uint8Array | null): unknown => (value === null ? undefined : decodeValue(type.codec, value))
    const unsaved = openTurn?.rows?.changes.get(stored) ?? row.collections?.unsaved.get(stored)
    if (unsaved !== undefined) return Promise.resolve(decoded(unsaved.value))
    return background.untilStop(async () =>
      decoded(
        await new Promise((resolve) => shard.load({ row: stored, loaded: (one) => resolve(one?.value ?? null) })),
      ),
    )
  }

  put(key: RowKey, value: unknown): void {
    this.#checkKey(key)
    const { type, row } = this.#life.activation
    const what = `a row in "${this.#name}"`
    const bytes = encoded(row, what, () => encodeValue(type, value).slice())
    checkValue(row, what, bytes)
    const changes = this.#change(key, bytes)
    if (typeof key === 'number' && key > this.#lastNumber) changes.lastNumbers.set(this.#name, key)
  }

  append(value: unknown): number {
    const number = this.#lastNumber + 1
    this.put(number, value)
    return number
  }

  delete(key: RowKey): void {
    this.#checkKey(key)
    if (this.#generation !== null) this.#change(key, null)
  }

  #change(key: RowKey, value: Uint8Array | null): RowChanges {
    const life = this.#life
    const generation = this.#generation ?? life.activation.shard.nextGeneration()
    const row = this.#rowOf(generation, key)
    const turn = life.turnFor('a change of rows')
    turn.rows ??= new RowChanges(generation)
    turn.rows.changes.set(row, { key: row, value })
    return turn.rows
  }

  list(range: RowRange): Promise<{ key: RowKey; value: unknown }[]> {
    checkOptions('rows.list', range, RANGE)
    const { start, end } = withoutPrefix('rows.list', range)
    const { maxBytes = Number.POSITIVE_INFINITY } = range
    const { openTurn, activation, background } = this.#life
    const { shard, type, key, row } = activation
    const generation = this.#generation
    if (generation === null) return Promise.resolve([])
    const prefix = collectionRows(key, generation, this.#name)
    const listing = {
      start: storedBound(start === undefined ? prefix : prefix + encodedBound(start)),
      end: end === undefined ? after(prefix) : storedBound(prefix + encodedBound(end)),
      reverse: range.reverse ?? false,
      limit: range.limit ?? Number.POSITIVE_INFINITY,
    } satisfies Listing
    if (listing.start >= listing.end) return Promise.resolve([])
    const unsaved = new Map<string, Uint8Array | null>()
    for (const changes of [row.collections?.unsaved, openTurn?.rows?.changes])
      for (const change of changes?.values() ?? [])
        if (change.key >= listing.start && change.key < listing.end) unsaved.set(change.key, change.value)
    return background.untilStop(async () => {
      const rows: { key: RowKey; value: unknown }[] = []
      let bytes = 0
      for await (const page of overlaid(listing, unsaved, (next) => shard.listings.page(key, next))) {
        for (const [stored, value] of page) {
          bytes += bytesOfChange(stored, value.length)
          if (bytes > maxBytes && rows.length > 0) return rows
          rows.push({ key: rowKeyAt(stored, prefix.length), value: decodeValue(type.codec, value) })
          checkListed(row, this.#name, rows.length, bytes)
        }
      }
      return rows
    })
  }

  #checkKey(key: unknown): void {
    checkRowKey(this.#life.activation.row, this.#name, key)
  }
}

function encodedBound(bound: RowKey): string {
  return encodedRowKey(typeof bound === 'number' ? Math.min(2 ** 53, Math.max(0, Math.ceil(bound))) : bound)
}
