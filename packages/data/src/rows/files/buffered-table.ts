import { BTree } from '../b-tree.ts'
import { CorruptFileError } from '../corrupt-file.ts'
import { compareKeys } from '../row.ts'
import { MemoryTable, type Table } from '../table.ts'
import type { Encoding } from './encodings.ts'
import type { Change, FileEntry, FileView, RowFile } from './row-file.ts'

type Entry<V> = readonly [key: string, value: V]

/** The file that the tables of a replica share. */
export interface SharedFile {
  /** Null while all entries are in memory. @throws {DiskFailedError} after it was found corrupt, or was closed */
  current(): RowFile | null
  /** Reports an error of a read. @throws {DiskFailedError} always */
  failed(cause: unknown): never
}

/** The changes of a table up to a moment, while they are being written. */
export interface Flush {
  /** The changes, in the order of their keys. */
  changes(): Iterable<Change>
  /** All entries of the table at that moment, for a new file. @param old the file that the changes apply to */
  entries(old: FileView | null): Iterable<FileEntry>
  /** Flushes end in the order in which they began. @param isWritten whether the file has the changes now */
  end(isWritten: boolean): void
}

/** The memory of a deleted key beside its characters. */
const DELETED_BYTES = 60
/** A scan that has skipped this many deleted keys at its start remembers where they end. */
const MIN_GAP = 16

/** The difference between a table and its file. A key is in at most one of the trees. */
class Changes<V> {
  readonly written: MemoryTable<V> = new MemoryTable()
  readonly deleted: BTree<string, true> = new BTree<string, true>(undefined, compareKeys)
  bytes = 0
  readonly #encoding: Encoding<V>

  constructor(encoding: Encoding<V>) {
    this.#encoding = encoding
  }

  set(key: string, value: V): void {
    this.forget(key)
    this.written.set(key, value)
    this.bytes += 2 * key.length + this.#encoding.memoryOf(value)
  }

  append(key: string, value: V): void {
    this.written.append(key, value)
    this.bytes += 2 * key.length + this.#encoding.memoryOf(value)
  }

  delete(key: string, mayBeInFile: boolean): void {
    this.forget(key)
    this.written.delete(key)
    if (!mayBeInFile) return
    this.deleted.set(key, true)
    this.bytes += 2 * key.length + DELETED_BYTES
  }

  isDeleted(key: string): boolean {
    return this.deleted.size > 0 && this.deleted.get(key) === true
  }

  forget(key: string): void {
    const old = this.written.get(key)
    if (old !== undefined) this.bytes -= 2 * key.length + this.#encoding.memoryOf(old)
    else if (this.deleted.size > 0 && this.deleted.delete(key)) this.bytes -= 2 * key.length + DELETED_BYTES
  }
}

/**
 * A table in a file, whose latest changes are in memory. A key that changes often is written to the file once for each flush.
 *
 * The changes hide the file's entries for the same keys until their flush has ended, so a flush that is partly written is invisible.
 */
export class BufferedTable<V> implements Table<V> {
  readonly #file: SharedFile
  readonly #encoding: Encoding<V>
  /** All changes that the file may lack. */
  #changes: Changes<V>
  /** For each flush in progress, the changes since it began. */
  readonly #later: Changes<V>[] = []
  /** Ranges in which all of the file's keys are hidden: the end by the start. A queue deletes its first keys, and scans from there. */
  readonly #gaps = new BTree<string, string>(undefined, compareKeys)

  constructor(file: SharedFile, encoding: Encoding<V>) {
    this.#file = file
    this.#encoding = encoding
    this.#changes = new Changes(encoding)
  }

  /** The memory of the changes. */
  get bytes(): number {
    return this.#changes.bytes
  }

  get(key: string): V | undefined {
    const file = this.#file.current()
    const value = this.#changes.written.get(key)
    if (value !== undefined || file === null || this.#changes.isDeleted(key)) return value
    try {
      const bytes = file.get(this.#encoding.prefix + key)
      return bytes === undefined ? undefined : this.#encoding.decode(bytes)
    } catch (error) {
      return this.#file.failed(error)
    }
  }

  set(key: string, value: V): void {
    this.#changes.set(key, value)
    for (const later of this.#later) later.set(key, value)
  }

  append(key: string, value: V): void {
    if (this.#later.length > 0 || this.#changes.deleted.size > 0) this.set(key, value)
    else this.#changes.append(key, value)
  }

  delete(key: string): void {
    const mayBeInFile = this.#later.length > 0 || this.#isInFile(key)
    this.#changes.delete(key, mayBeInFile)
    for (const later of this.#later) later.delete(key, true)
  }

  #isInFile(key: string): boolean {
    const file = this.#file.current()
    try {
      return file?.has(this.#encoding.prefix + key) ?? false
    } catch (error) {
      return this.#file.failed(error)
    }
  }

  clear(): void {
    for (const key of Array.from(this.entries(''), ([key]) => key)) this.delete(key)
  }

  entries(start: string): Iterable<Entry<V>> {
    const file = this.#file.current()
    const written = this.#changes.written.entries(start)
    return file === null ? written : merged(written, this.#storedFrom(file, start), 1)
  }

  reversed(end: string | null): Iterable<Entry<V>> {
    const file = this.#file.current()
    const { written, deleted } = this.#changes
    if (file === null) return written.reversed(end)
    const { prefix } = this.#encoding
    const before = end === null ? String.fromCharCode(prefix.charCodeAt(0) + 1) : prefix + end
    return merged(
      written.reversed(end),
      without(this.#stored(file.reversed(before)), deleted.entriesReversed(end ?? undefined), -1),
      -1,
    )
  }

  /** @param count the number of entries. A view that has another number fails at its end, because the file has lost some */
  frozen(count?: number): Iterable<Entry<V>> {
    const view = this.#file.current()?.view()
    const stored = without(
      this.#stored(view?.entries(this.#encoding.prefix) ?? []),
      this.#changes.deleted.clone().entries(),
      1,
    )
    return releasing(this.#counted(merged(this.#changes.written.frozen(), stored, 1), count), view)
  }

  *#counted(entries: Iterable<Entry<V>>, count: number | undefined): Generator<Entry<V>> {
    let found = 0
    for (const entry of entries) {
      found++
      yield entry
    }
    if (count !== undefined && found !== count)
      this.#file.failed(new CorruptFileError(`it has ${found} rows instead of ${count}`))
  }

  sample(step: number): readonly string[] {
    const keys = [...this.#changes.written.sample(step)]
    const file = this.#file.current()
    const { prefix } = this.#encoding
    try {
      for (let at = file?.keyAfter(prefix, 0); at?.startsWith(prefix); at = file!.keyAfter(at, step))
        if (!this.#changes.isDeleted(at.slice(1))) keys.push(at.slice(1))
    } catch (error) {
      this.#file.failed(error)
    }
    return keys
  }

  beginFlush(): Flush {
    const written = this.#changes.written.frozen()
    const deleted = this.#changes.deleted.clone()
    const later = new Changes(this.#encoding)
    this.#later.push(later)
    const { prefix } = this.#encoding
    return {
      changes: () => this.#encoded(merged<V | true>(written, deleted.entries(), 1), deleted),
      entries: (old) => {
        const all = merged(written, without(this.#stored(old?.entries(prefix) ?? []), deleted.entries(), 1), 1)
        return this.#encoded(all, null) as Iterable<FileEntry>
      },
      end: (isWritten) => {
        this.#later.shift()
        if (!isWritten) return
        this.#changes = later
        this.#gaps.clear()
      },
    }
  }

  *#encoded(entries: Iterable<Entry<V | true>>, deleted: BTree<string, true> | null): Generator<Change> {
    for (const [key, value] of entries) {
      const stored = this.#encoding.prefix + key
      const isDeleted = value === true && deleted?.get(key) === true
      yield [stored, isDeleted ? null : this.#encoding.encode(value as V)]
    }
  }

  *#storedFrom(file: RowFile, start: string): Generator<Entry<V>> {
    const [gapStart = start, gapEnd = start] = this.#gaps.getPairOrNextLower(start) ?? []
    const isInGap = start < gapEnd
    const from = isInGap ? gapEnd : start
    let skipped = 0
    let last = from
    for (const entry of this.#stored(file.entries(this.#encoding.prefix + from))) {
      last = entry[0]
      if (this.#changes.isDeleted(last)) {
        skipped++
        continue
      }
      if (skipped >= MIN_GAP) this.#gaps.set(isInGap ? gapStart : start, last)
      skipped = Number.NEGATIVE_INFINITY
      yield entry
    }
    if (skipped >= MIN_GAP) this.#gaps.set(isInGap ? gapStart : start, last)
  }

  /** Decodes the entries up to the first one of another table. */
  *#stored(entries: Iterable<FileEntry>): Generator<Entry<V>> {
    try {
      for (const [stored, bytes] of entries) {
        if (!stored.startsWith(this.#encoding.prefix)) return
        yield [stored.slice(1), this.#encoding.decode(bytes)]
      }
    } catch (error) {
      this.#file.failed(error)
    }
  }
}

/** The entries of a sorted list whose keys are not in a second one. */
function* without<V>(
  entries: Iterable<Entry<V>>,
  deleted: Iterator<Entry<true>>,
  direction: 1 | -1,
): Generator<Entry<V>> {
  let next = deleted.next()
  for (const entry of entries) {
    while (next.done !== true && compareKeys(next.value[0], entry[0]) * direction < 0) next = deleted.next()
    if (next.done === true || next.value[0] !== entry[0]) yield entry
  }
}

/** Joins two sorted lists. For a key that is in both, the first list wins. */
function* merged<V>(first: Iterable<Entry<V>>, second: Iterable<Entry<V>>, direction: 1 | -1): Generator<Entry<V>> {
  const firsts = first[Symbol.iterator]()
  let next = firsts.next()
  for (const entry of second) {
    let order = -1
    while (next.done !== true) {
      order = compareKeys(next.value[0], entry[0]) * direction
      if (order > 0) break
      yield next.value
      next = firsts.next()
      if (order === 0) break
    }
    if (order !== 0) yield entry
  }
  for (; next.done !== true; next = firsts.next()) yield next.value
}

/** Releases a view when the iteration ends, or is ended, even before it has begun. */
function releasing<T>(source: Generator<T>, view: FileView | undefined): IterableIterator<T> {
  let isReleased = false
  const iterator: IterableIterator<T> = {
    next() {
      // A reader must not take a view that was released under it for one that has no more entries.
      if (isReleased) throw new Error('the view of the rows was released')
      let isDone = true
      try {
        const next = source.next()
        isDone = next.done === true
        return next
      } finally {
        if (isDone) view?.release()
      }
    },
    return() {
      isReleased = true
      const result = source.return(undefined)
      view?.release()
      return result
    },
    [Symbol.iterator]: () => iterator,
  }
  return iterator
}
