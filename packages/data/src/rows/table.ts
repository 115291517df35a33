import { bulkLoad } from 'sorted-btree/extended/bulkLoad.js'
import { BTree } from './b-tree.ts'
import type { StoredRow } from './operations.ts'
import { compareKeys } from './row.ts'

/** A map sorted by key, in UTF-16 code units. Entries must not change during iteration. */
export interface Table<V> {
  get(key: string): V | undefined
  set(key: string, value: V): void
  /** Like `set`, for a key that is greater than all others. A table may do this faster. */
  append?(key: string, value: V): void
  delete(key: string): void
  clear(): void
  /** The entries from this key on. */
  entries(start: string): Iterable<readonly [key: string, value: V]>
  /** The entries before this key, in descending order; null for all. */
  reversed(end: string | null): Iterable<readonly [key: string, value: V]>
  /** Returns a snapshot of the current entries, which later changes do not affect. */
  frozen(): Iterable<readonly [key: string, value: V]>
  /** Returns about one key in `step`, evenly spread. A table may do this without reading all entries. */
  sample?(step: number): readonly string[]
}

/** The tables of one replica of a shard. */
export interface RowTables {
  readonly rows: Table<StoredRow>
  /** The expiry time of each row, followed by its key. */
  readonly expiries: Table<true>
  /** Keys that have changed since the transfer of their span started. An entry is the transfer number, the revision and the key. */
  readonly changed: Table<true>
  /** Tables may be changed only inside `run`. @throws {DiskFullError} and then on every later call */
  change<T>(run: () => T): T
}

/** Stores the rows of a node's replicas. */
export interface RowStore {
  /** Returns new, empty tables. All tables of the replica except its previous ones are deleted. */
  tables(replica: string): RowTables
  /** Deletes the tables of a replica. */
  drop(replica: string): void
}

export function memoryTables(): RowTables {
  return { rows: new MemoryTable(), expiries: new MemoryTable(), changed: new MemoryTable(), change: (run) => run() }
}

/** A B+ tree. A frozen view is copy-on-write. */
export class MemoryTable<V> implements Table<V> {
  #built: BTree<string, V> = new BTree<string, V>(undefined, compareKeys)
  /** The entries that were appended to an empty tree, as from a snapshot. The next other use builds the tree from them. */
  #keys: string[] = []
  #values: V[] = []

  get #tree(): BTree<string, V> {
    if (this.#keys.length === 0) return this.#built
    this.#built = bulkLoad(this.#keys, this.#values, this.#built.maxNodeSize, compareKeys)
    this.#keys = []
    this.#values = []
    return this.#built
  }

  append(key: string, value: V): void {
    if (this.#built.size > 0) {
      this.#built.set(key, value)
      return
    }
    this.#keys.push(key)
    this.#values.push(value)
  }

  get(key: string): V | undefined {
    return this.#tree.get(key)
  }

  set(key: string, value: V): void {
    this.#tree.set(key, value)
  }

  delete(key: string): void {
    this.#tree.delete(key)
  }

  clear(): void {
    this.#tree.clear()
  }

  entries(start: string): Iterable<readonly [string, V]> {
    return this.#tree.entries(start)
  }

  reversed(end: string | null): Iterable<readonly [string, V]> {
    return this.#tree.entriesReversed(end ?? undefined, undefined, true)
  }

  frozen(): Iterable<readonly [string, V]> {
    return this.#tree.clone().entries()
  }

  sample(step: number): readonly string[] {
    return sampleOf(this.entries(''), step)
  }
}

export function sampleOf(entries: Iterable<readonly [string, unknown]>, step: number): readonly string[] {
  const keys: string[] = []
  let i = 0
  for (const [key] of entries) if (i++ % step === 0) keys.push(key)
  return keys
}

const DIGIT = 2 ** 14

/** Encodes an integer from 0 to 2 ** 53 as four characters that sort like the numbers. */
export function ordered(number: number): string {
  return String.fromCharCode(
    number / DIGIT ** 2 / DIGIT,
    (number / DIGIT ** 2) % DIGIT,
    (number / DIGIT) % DIGIT,
    number % DIGIT,
  )
}

/** Decodes the number at an offset in a key. */
export function numberAt(key: string, at: number): number {
  let number = 0
  for (let i = at; i < at + 4; i++) number = number * DIGIT + key.charCodeAt(i)
  return number
}
