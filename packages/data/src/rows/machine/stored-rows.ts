import type { Span, StoredRow } from '../operations.ts'
import { isIn, type Ownership } from '../ownership.ts'
import type { Partition } from '../partition.ts'
import { compareKeys } from '../row.ts'
import { numberAt, ordered, type RowTables, sampleOf, type Table } from '../table.ts'

/** The totals of the rows, which a checkpoint stores beside them. */
export interface Totals {
  readonly count: number
  readonly bytes: number
  readonly keyLength: number
  readonly greatest: string
}

/** The rows of a shard, with their expiry times and total size. Some rows may belong to another shard. */
export class StoredRows {
  readonly #partition: Partition
  readonly #ownership: Ownership
  readonly #rows: Table<StoredRow>
  readonly #expiries: Table<true>
  #count = 0
  #bytes = 0
  #keyLength = 0
  /** No row has a greater key. A snapshot has its rows in order, so none of them needs a search. */
  #greatest = ''

  constructor(partition: Partition, ownership: Ownership, { rows, expiries }: RowTables) {
    this.#partition = partition
    this.#ownership = ownership
    this.#rows = rows
    this.#expiries = expiries
  }

  /** The number of rows, and the total of their key characters and value bytes. */
  get size(): { readonly rows: number; readonly bytes: number } {
    return { rows: this.#count, bytes: this.#bytes }
  }

  /** The total of the key characters. */
  get keyLength(): number {
    return this.#keyLength
  }

  get totals(): Totals {
    return { count: this.#count, bytes: this.#bytes, keyLength: this.#keyLength, greatest: this.#greatest }
  }

  /** The tables were reopened with rows. */
  restore({ count, bytes, keyLength, greatest }: Totals): void {
    this.#count = count
    this.#bytes = bytes
    this.#keyLength = keyLength
    this.#greatest = greatest
  }

  owns(key: string): boolean {
    return this.#ownership.at(this.#partition.positionOf(key)).isOwned
  }

  get(key: string): StoredRow | undefined {
    return this.#rows.get(key)
  }

  entries(start: string): Iterable<readonly [string, StoredRow]> {
    return this.#rows.entries(start)
  }

  reversed(end: string | null): Iterable<readonly [string, StoredRow]> {
    return this.#rows.reversed(end)
  }

  frozen(): Iterable<readonly [string, StoredRow]> {
    return this.#rows.frozen()
  }

  /** @param row null deletes the row @returns the previous row */
  set(key: string, row: StoredRow | null): StoredRow | undefined {
    const isLast = key > this.#greatest
    const old = isLast ? undefined : this.#rows.get(key)
    if (old !== undefined) {
      this.#count--
      this.#keyLength -= key.length
      this.#bytes -= key.length + old.value.length
      if (old.expiresAtMs !== undefined) this.#expiries.delete(expiryOf(key, old.expiresAtMs))
    }
    if (row === null) {
      if (old !== undefined) this.#rows.delete(key)
      return old
    }
    if (isLast) this.#greatest = key
    if (isLast && this.#rows.append !== undefined) this.#rows.append(key, row)
    else this.#rows.set(key, row)
    this.#count++
    this.#keyLength += key.length
    this.#bytes += key.length + row.value.length
    if (row.expiresAtMs !== undefined) this.#expiries.set(expiryOf(key, row.expiresAtMs), true)
    return old
  }

  /** @returns at most `limit` owned rows that have expired, and the next expiry time; null for none */
  expired(nowMs: number, limit: number): { readonly keys: readonly string[]; readonly nextMs: number | null } {
    const keys: string[] = []
    for (const [expiry] of this.#expiries.entries('')) {
      const key = expiry.slice(4)
      // Another shard owns this row, and deletes it.
      if (!this.owns(key)) continue
      const atMs = numberAt(expiry, 0)
      if (atMs > nowMs || keys.length === limit) return { keys, nextMs: atMs }
      keys.push(key)
    }
    return { keys, nextMs: null }
  }

  /** @returns the median position of a sample of the owned rows; null for fewer than two positions */
  middle(): string | null {
    const step = Math.ceil((this.#count + 1) / SAMPLES)
    const keys = this.#rows.sample?.(step) ?? sampleOf(this.#rows.entries(''), step)
    const positions = keys.filter((key) => this.owns(key)).map((key) => this.#partition.positionOf(key))
    positions.sort(compareKeys)
    const middle = positions[positions.length >> 1]
    return middle === undefined || middle === positions[0] ? null : middle
  }

  clear(): void {
    this.#rows.clear()
    this.#expiries.clear()
    this.#greatest = ''
    this.#count = 0
    this.#keyLength = 0
    this.#bytes = 0
  }

  /**
   * Deletes some rows of a span that is not owned.
   *
   * @param after the first key of this step
   * @returns the first key of the next step; null if nothing is left
   */
  clearSpan(span: Span, after: string): string | null {
    const keys: string[] = []
    let steps = 0
    let next: string | null = null
    for (const [key] of this.#rows.entries(after)) {
      if (steps++ === CLEAR_STEPS || keys.length === CLEAR_ROWS) {
        next = key
        break
      }
      if (isIn(span, this.#partition.positionOf(key))) keys.push(key)
    }
    for (const key of keys) this.set(key, null)
    return next
  }
}

const SAMPLES = 1_000

/** Each limit takes about 5 ms to reach. */
const CLEAR_ROWS = 2_000
const CLEAR_STEPS = 20_000

function expiryOf(key: string, atMs: number): string {
  return ordered(Math.min(Math.max(0, Math.ceil(atMs)), Number.MAX_SAFE_INTEGER)) + key
}
