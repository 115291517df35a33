import { hash } from 'node:crypto'
import { closeSync, existsSync, openSync, readSync, rmSync, statfsSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { type DiskLock, FileInUseError, InvalidOptionError } from '@troupe/core'
import { FrameTooLargeError, fileMode, is, NewerFormatError, requireOptions } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import { nodeDisk } from '@troupe/core/node-disk'
import type { Database, open as openLmdb, RootDatabase } from 'lmdb'
import { LmdbMissingError } from '../../lmdb-missing.ts'
import { exactKey } from './exact-key.ts'
import type { CacheStore } from './store.ts'

export interface LmdbStoreOptions {
  /** The folder, which is created if it is missing. Only one store can have it open. */
  readonly path: string
  /** Maximum number of entries. Default 1,000,000. */
  readonly maxEntries?: number
  /**
   * Maximum size of the file with its index, at least 4 MiB. Entries can take two fifths of it, because LMDB never
   * writes in place. Default 1 GiB.
   */
  readonly maxSizeBytes?: number
}

const MIB = 1024 * 1024
/** The limit of LMDB is 1,978 bytes, and a UTF-16 unit takes at most 3. */
const MAX_KEY_LENGTH = 650
/** Files of preview 1 have keys with lone surrogates up to this length. Longer ones were confused with others. */
const MAX_EARLIER_LENGTH = 62
/** Stored beside the two databases with the first entry. Files of preview 1 have none. */
const FORMAT = 1
/** The header of a value: checksum, number in the order of insertion, expiry on the wall clock. */
const HEAD_BYTES = 20
const PAGE_BYTES = 4_096
/** Longer entries have their own pages. */
const MAX_INLINE_BYTES = 2_000
/** The part of the file for entries. LMDB writes changes to free pages, and reuses the old ones two commits later. */
const FILLED = 0.4
/** The part of the file that one commit may write. Further writes wait for the next one. */
const COMMITTED = 1 / 16
/** The size is measured after this many writes, and estimated between. */
const MEASURE_EVERY = 1_000

/**
 * A cache on disk that survives restarts. It uses LMDB, which is memory-mapped and reads without a system call. A full
 * store evicts the entries that were written first. Writes are committed in batches. A crash may lose the last ones,
 * and leaves none half done. A damaged entry is a miss; it is counted and removed. Keys longer than 650 characters and
 * values larger than a sixteenth of the file are not stored.
 *
 * On a full disk, `set` rejects with the operating system's error. Once space is available, the store removes the stale entries
 * that it could not overwrite. If more than 1,000 entries are affected, the whole store is cleared. If the process exits before
 * this cleanup, the next process starts with an empty cache.
 *
 * Entries use the machine's wall clock. Setting the clock back does not extend an entry's lifetime. If the clock was more than a
 * minute ahead when an entry was stored, that entry is a miss after the next restart.
 */
export class LmdbStore<V = unknown> implements CacheStore<V> {
  readonly name = 'lmdb'
  readonly time = 'wall'
  readonly #root: RootDatabase
  /** A second store would return values that this one has not yet replaced in the file. */
  readonly #lock: DiskLock
  readonly #entries: Database<Uint8Array, string>
  readonly #order: Database<string, number>
  readonly #codec = new DataCodec()
  readonly #maxEntries: number
  readonly #maxSizeBytes: number
  /** Maximum size of the entries: less when the file is nearly full. */
  #maxEntryBytes = 0
  #sequence = 0
  #size: number
  #sizeBytes = 0
  #writes = 0
  #damaged = 0
  /** Bytes that are not committed yet, and the number of writes that wait for others. */
  #pendingBytes = 0
  #waiting = 0
  #last: Promise<unknown> = Promise.resolve()
  /** The changes of pending writes, by key: LMDB itself returns the earlier entry until their commit. */
  readonly #unwritten = new Map<string, Unwritten>()
  /** Calls of `clear` that are pending: without them, no earlier entry is valid. */
  #clearing = 0
  /** Calls of {@link #commit} that have not ended, and what to do when all have. */
  #open = 0
  #whenIdle: (() => void) | null = null
  #closed: Promise<void> | null = null
  #saysFormat: boolean
  readonly #outdated: OutdatedKeys

  private constructor(root: RootDatabase, lock: DiskLock, { path, maxEntries, maxSizeBytes }: LmdbStoreOptions) {
    this.#root = root
    this.#lock = lock
    const format: unknown = root.get('format')
    if (typeof format === 'number' && format > FORMAT) throw new NewerFormatError(path, format, FORMAT)
    this.#saysFormat = format !== undefined
    this.#outdated = new OutdatedKeys(path, Number(root.get(REMOVED) ?? 0))
    this.#entries = root.openDB({ name: 'cached', encoding: 'binary' })
    this.#order = root.openDB({ name: 'order' })
    this.#maxEntries = maxEntries ?? 1_000_000
    this.#maxSizeBytes = maxSizeBytes ?? 1_024 * MIB
    this.#size = this.#entries.getCount()
    for (const last of this.#order.getKeys({ reverse: true, limit: 1 })) this.#sequence = last
    this.#measure()
  }

  /**
   * Opens a store with its earlier entries. A file that LMDB cannot use is deleted, and counts as damaged.
   *
   * @throws {LmdbMissingError} when the package lmdb is not installed
   * @throws {InvalidOptionError} when the folder cannot be used
   * @throws {NewerFormatError | FileInUseError}
   */
  static async open<V = unknown>(options: LmdbStoreOptions): Promise<LmdbStore<V>> {
    const optional = { maxEntries: is.integer(1), maxSizeBytes: is.integer(4 * MIB) }
    requireOptions('LmdbStore', options, { path: is.string }, optional)
    const { open } = await import('lmdb').catch((cause) => {
      throw new LmdbMissingError({ cause })
    })
    const { path } = options
    let lock: DiskLock | null = null
    try {
      lock = await nodeDisk(path).lock!('cache')
      if (OutdatedKeys.areIn(path)) discard(path)
      if (isWhole(path)) {
        const store = await LmdbStore.#start<V>(open, lock, options)
        if (store !== null) return store
      }
      discard(path)
      const store = (await LmdbStore.#start<V>(open, lock, options))!
      store.#damaged++
      return store
    } catch (error) {
      await lock?.release()
      if (error instanceof NewerFormatError || error instanceof FileInUseError) throw error
      const why = Error.isError(error) ? error.message : String(error)
      throw new InvalidOptionError('LmdbStore', 'path', `a writable folder (${why})`, path)
    }
  }

  /** @returns null if the file has invalid pages */
  static async #start<V>(
    open: typeof openLmdb,
    lock: DiskLock,
    options: LmdbStoreOptions,
  ): Promise<LmdbStore<V> | null> {
    checkRoom(options.path)
    // `noSubdir`: it takes a path with a dot for that of a file, unless it is told. `eventTurnBatching`: with it, a commit that
    // fails rejects a promise that nobody can catch, and Node ends the process (kriszyp/lmdb-js, issue 368).
    const settings = { path: options.path, noSubdir: false, eventTurnBatching: false, permissionsMode: fileMode() }
    const root = open(settings)
    try {
      return new LmdbStore<V>(root, lock, options)
    } catch (error) {
      await root.close()
      if (/MDB_(CORRUPTED|PAGE_NOTFOUND|INVALID)/.test(String(error))) return null
      throw error
    }
  }

  /** The size of all entries with their index, in bytes. */
  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** The number of damaged entries found since it was opened. A damaged file counts as one. */
  get damaged(): number {
    return this.#damaged
  }

  get(key: string, nowMs: number): V | undefined {
    if (key.length > MAX_KEY_LENGTH) return undefined
    const unwritten = this.#unwritten.get(key)
    // A copy, as byte strings of the value are parts of it: a caller that changes them must not change what is saved.
    if (unwritten !== undefined)
      return unwritten.entry === null ? undefined : this.#valueOf(unwritten.entry.slice(), nowMs)
    if (this.#clearing > 0 || this.#outdated.has(key)) return undefined
    const bytes = this.#entries.get(wire(key)) ?? this.#earlier(key)
    if (bytes === undefined) return undefined
    const { buffer, byteOffset, length } = bytes
    const head = new DataView(buffer, byteOffset, length)
    if (length < HEAD_BYTES || head.getUint32(0) !== checksum(key, bytes)) {
      this.#damaged++
      // If that fails, it is found damaged again.
      this.#commit(key, null, () => this.#removeKey(key)).catch(() => {})
      return undefined
    }
    return this.#valueOf(bytes, nowMs)
  }

  /** @returns null for a value that is too large */
  #encode(value: V): Uint8Array | null {
    try {
      return this.#codec.encode(value, Math.floor(this.#maxSizeBytes * COMMITTED))
    } catch (error) {
      if (error instanceof FrameTooLargeError) return null
      throw error
    }
  }

  #valueOf(entry: Uint8Array, nowMs: number): V | undefined {
    const { buffer, byteOffset } = entry
    const expiresAtMs = new DataView(buffer, byteOffset).getFloat64(12)
    return expiresAtMs <= nowMs ? undefined : (this.#codec.decode(entry.subarray(HEAD_BYTES)) as V)
  }

  async set(key: string, value: V, expiresAtMs: number): Promise<boolean> {
    const encoded = this.#encode(value)
    if (key.length > MAX_KEY_LENGTH || encoded === null) {
      await this.delete(key)
      return false
    }
    const bytes = new Uint8Array(HEAD_BYTES + encoded.length)
    const head = new DataView(bytes.buffer)
    head.setFloat64(12, expiresAtMs)
    bytes.set(encoded, HEAD_BYTES)
    await this.#commit(key, bytes, () => {
      if (!this.#saysFormat) this.#root.putSync('format', FORMAT)
      this.#saysFormat = true
      this.#removeKey(key)
      head.setFloat64(4, ++this.#sequence)
      head.setUint32(0, checksum(key, bytes))
      this.#entries.putSync(wire(key), bytes)
      this.#order.putSync(this.#sequence, wire(key))
      this.#size++
      this.#sizeBytes += sizeOf(key, bytes.length)
      if (++this.#writes % MEASURE_EVERY === 0) this.#measure()
      this.#makeRoom()
    })
    return true
  }

  async delete(key: string): Promise<boolean> {
    return key.length <= MAX_KEY_LENGTH && this.#commit(key, null, () => this.#removeKey(key))
  }

  async clear(): Promise<void> {
    await this.#commit(null, null, () => this.#removeAll())
  }

  size(): number {
    return this.#size
  }

  /** Commits all pending writes and closes the files. Do not use the store after that. */
  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    // LMDB ends the process if it is read after it was closed, as a failed write does.
    if (this.#open > 0) {
      const { promise, resolve } = Promise.withResolvers<void>()
      this.#whenIdle = resolve
      await promise
    }
    // `close` of LMDB waits for the last commit to reach the disk, for ever if that has failed. An empty one succeeds.
    await this.#root.transaction(() => {}).catch(() => {})
    await this.#root.close().finally(() => this.#lock.release())
  }

  /**
   * Runs writes in order, with many in one commit.
   *
   * @param key the key that is changed; null for all
   * @param entry its new entry; null if it is removed
   */
  async #commit<T>(key: string | null, entry: Uint8Array | null, write: () => T): Promise<T> {
    const bytes = entry?.length ?? 0
    const unwritten: Unwritten = { entry }
    if (key !== null) this.#unwritten.set(key, unwritten)
    else {
      this.#clearing++
      this.#unwritten.clear()
    }
    const isMuch = this.#pendingBytes > 0 && this.#pendingBytes + bytes > this.#maxSizeBytes * COMMITTED
    const before = this.#waiting > 0 || isMuch ? this.#last : null
    this.#pendingBytes += bytes
    if (before !== null) this.#waiting++
    this.#open++
    const done = before === null ? this.#transaction(key, write) : before.then(() => this.#transaction(key, write))
    this.#last = done.catch(() => {})
    try {
      return await done
    } finally {
      if (key === null) this.#clearing--
      else if (this.#unwritten.get(key) === unwritten) this.#unwritten.delete(key)
      this.#pendingBytes -= bytes
      if (before !== null) this.#waiting--
      if (--this.#open === 0) this.#whenIdle?.()
    }
  }

  /** @throws {Error} what the system says, such as ENOSPC, when the commit has failed: nothing of it is stored */
  async #transaction<T>(key: string | null, write: () => T): Promise<T> {
    let revision = 0
    try {
      const result = await this.#root.transaction(() => {
        revision = this.#outdated.revision
        if (!this.#outdated.isEmpty) this.#removeOutdated()
        return write()
      })
      this.#outdated.removed(revision)
      return result
    } catch (error) {
      if (key === null || this.#entries.get(wire(key)) !== undefined || this.#earlier(key) !== undefined)
        this.#outdated.add(key)
      this.#saysFormat = false
      this.#size = this.#entries.getCount()
      this.#measure()
      // Rejects with the reason of the system, sometimes later than `error`, and ends the process if nobody listens.
      await (error as { readonly commitError?: Promise<never> }).commitError
      throw error
    }
  }

  // Only within a transaction

  #removeOutdated(): void {
    const { revision, areAll, keys } = this.#outdated
    // An earlier write of the same commit has removed them, and others may have stored new entries since.
    if (this.#root.get(REMOVED) === revision) return
    if (areAll) this.#removeAll()
    else for (const key of keys) this.#removeKey(key)
    this.#root.putSync(REMOVED, revision)
  }

  #removeAll(): void {
    this.#entries.clearSync()
    this.#order.clearSync()
    this.#size = 0
    this.#sizeBytes = 0
  }

  #makeRoom(): void {
    while (this.#size > this.#maxEntries || this.#sizeBytes > this.#maxEntryBytes) {
      const [oldest] = this.#order.getRange({ limit: 1 })
      if (oldest === undefined) return
      this.#remove(oldest.value)
      // A damaged entry has no valid number.
      this.#order.removeSync(oldest.key)
    }
  }

  #removeKey(key: string): boolean {
    const earlier = earlierWire(key)
    const isThere = earlier !== null && this.#remove(earlier)
    return this.#remove(wire(key)) || isThere
  }

  #remove(stored: string): boolean {
    const bytes = this.#entries.get(stored)
    if (bytes === undefined) return false
    this.#entries.removeSync(stored)
    if (bytes.length >= HEAD_BYTES) this.#order.removeSync(new DataView(bytes.buffer, bytes.byteOffset).getFloat64(4))
    this.#size--
    this.#sizeBytes -= sizeOf(stored, bytes.length)
    return true
  }

  #earlier(key: string): Uint8Array | undefined {
    const earlier = earlierWire(key)
    return earlier === null ? undefined : this.#entries.get(earlier)
  }

  /** Asks LMDB for the size, which takes 0.3 ms. */
  #measure(): void {
    this.#sizeBytes = 0
    for (const db of [this.#entries, this.#order]) {
      const stats = db.getStats() as Readonly<Record<string, number>>
      const pages = stats.treeBranchPageCount! + stats.treeLeafPageCount! + stats.overflowPages!
      this.#sizeBytes += pages * stats.pageSize!
    }
    // A large entry needs adjacent free pages, or else the file grows. Fewer entries leave more of them.
    const { lastPageNumber, pageSize } = this.#root.getStats() as Readonly<Record<string, number>>
    const reached = ((lastPageNumber! + 1) * pageSize!) / this.#maxSizeBytes
    this.#maxEntryBytes = this.#maxSizeBytes * (reached > 0.95 ? FILLED / 2 : reached > 0.85 ? 0.75 * FILLED : FILLED)
  }
}

interface Unwritten {
  /** Null for a removed one. */
  readonly entry: Uint8Array | null
}

/** Maximum number of outdated keys. With more, all entries are outdated: removing 1,000 takes 4 ms of each commit. */
const MAX_OUTDATED = 1_000

/**
 * Keys whose last change could not be written, although the file has an earlier entry. They are misses, and are removed with
 * the next successful commit. Until then a file in the folder says that the next start has to begin empty: an empty file
 * takes no room on a full disk.
 */
class OutdatedKeys {
  readonly keys: Set<string> = new Set()
  /** Whether all entries of the file are outdated. Then `keys` is empty. */
  areAll = false
  /** Grows with each failed change. The file has the revision whose keys were removed last. */
  revision: number
  readonly #folder: string
  #isMarked = false

  constructor(folder: string, revision: number) {
    this.#folder = folder
    this.revision = revision
  }

  static areIn(folder: string): boolean {
    return existsSync(join(folder, MARK))
  }

  get isEmpty(): boolean {
    return !this.areAll && this.keys.size === 0
  }

  has(key: string): boolean {
    return this.areAll || this.keys.has(key)
  }

  /** @param key null for all keys */
  add(key: string | null): void {
    this.revision++
    if (key !== null && !this.areAll) this.keys.add(key)
    if (key === null || this.keys.size > MAX_OUTDATED) {
      this.areAll = true
      this.keys.clear()
    }
    if (this.#isMarked) return
    this.#isMarked = true
    try {
      writeFileSync(join(this.#folder, MARK), '', { mode: fileMode() })
    } catch {
      // LMDB keeps using the deleted file until it is closed.
      discard(this.#folder)
    }
  }

  /** A commit has removed the keys of that revision. Those that were added since wait for the next one. */
  removed(revision: number): void {
    if (this.isEmpty || revision !== this.revision) return
    this.areAll = false
    this.keys.clear()
    rmSync(join(this.#folder, MARK), { force: true })
    this.#isMarked = false
  }
}

const MARK = 'outdated'
/** Stored beside the two databases, like the format. */
const REMOVED = 'removed'

/** Includes the key, because a misplaced page has valid entries of other keys. */
function checksum(key: string, bytes: Uint8Array): number {
  return crc32(bytes.subarray(4), crc32(key))
}

/** The approximate size of an entry in pages that are two thirds full, with its number. */
function sizeOf(key: string, bytes: number): number {
  const index = 1.5 * (2 * key.length + 40)
  return index + (bytes > MAX_INLINE_BYTES ? Math.ceil((bytes + 16) / PAGE_BYTES) * PAGE_BYTES : 1.5 * bytes)
}

/** LMDB has no empty keys, and replaces lone surrogates. */
function wire(key: string): string {
  const exact = exactKey(key)
  return exact === null ? `k${key}` : `h${hash('sha256', exact)}`
}

/** The name of an entry in files of preview 1 if it was different, else null. */
function earlierWire(key: string): string | null {
  return key.length <= MAX_EARLIER_LENGTH && exactKey(key) !== null ? `k${key}` : null
}

/** The start of a meta page, as 32-bit words in the byte order of the machine. */
const MAGIC = 0xbeefc0de
const MAGIC_AT = 6
const PAGE_BYTES_AT = 12
/** This offset counts words of 64 bits. */
const LAST_PAGE_AT = 18
/** The format of the package lmdb 3. */
const VERSION = 2

/**
 * Whether LMDB can open the file of a folder. It maps the file and trusts the two meta pages at its start: a truncated
 * or foreign file would end the process.
 */
function isWhole(folder: string): boolean {
  const file = join(folder, 'data.mdb')
  if (!existsSync(file)) return true
  const { size } = statSync(file)
  if (size === 0) return true
  const first = wordsAt(file, 0)
  if (first[MAGIC_AT] !== MAGIC || first[MAGIC_AT + 1] !== VERSION) {
    // Without the magic number there is nothing to open. Files of other versions are left to LMDB.
    return first.includes(MAGIC)
  }
  const pageBytes = first[PAGE_BYTES_AT]!
  const pages = [first, wordsAt(file, pageBytes)].map((words) => new BigUint64Array(words.buffer)[LAST_PAGE_AT]! + 1n)
  return pages.every((count) => BigInt(size) >= count * BigInt(pageBytes))
}

/** Far more than new files take. */
const ROOM_BYTES = 256 * 1024

/** LMDB maps a new lock file before that has room on the disk. Without any, the process would end with SIGBUS. */
function checkRoom(folder: string): void {
  if (existsSync(join(folder, 'lock.mdb'))) return
  const { bavail, blocks, bsize } = statfsSync(folder)
  // File systems without a size have no blocks.
  if (blocks > 0 && bavail * bsize < ROOM_BYTES) throw new Error("the cache's disk is full; free some space")
}

/** Deletes the file, so that the cache starts empty. */
function discard(folder: string): void {
  for (const name of ['data.mdb', 'lock.mdb', MARK]) rmSync(join(folder, name), { force: true })
}

/** Bytes beyond the end of the file are 0. */
function wordsAt(file: string, position: number): Uint32Array<ArrayBuffer> {
  const words = new Uint32Array(64)
  const descriptor = openSync(file, 'r')
  try {
    readSync(descriptor, words, 0, words.byteLength, position)
  } finally {
    closeSync(descriptor)
  }
  return words
}
