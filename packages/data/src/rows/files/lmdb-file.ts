import type * as lmdb from 'lmdb'
import { checked } from './encodings.ts'
import type { FileEntry, FileView, RowFile } from './row-file.ts'

export type Engine = Pick<typeof lmdb, 'open' | 'ABORT'>

/** An environment, with the undocumented place where lmdb-js keeps a cursor for the next range. */
type Root = lmdb.RootDatabase<Uint8Array, string> & {
  readonly db?: {
    readonly availableCursor?: { close(): void } | null
    readonly cursorTxn?: { readonly isDone?: boolean }
  }
}

/** Identifies one state of a file. */
export interface Stamp {
  readonly sizeBytes: number
  /** The time of its last change, in nanoseconds. */
  readonly modified: string
  /** A random string that the file contains too. */
  readonly token: string
}

/** Node's file system. An import would keep bundlers from building `troupe/data` for browsers. */
export function fs(): typeof import('node:fs') {
  return process.getBuiltinModule('node:fs')
}

/** LMDB allows keys of 4,026 bytes with this page size. */
const PAGE_BYTES = 8_192
const MAX_KEY_BYTES = 4_000
/** A string of this length fits, whatever its characters. */
const SAFE_KEY_LENGTH = Math.floor(MAX_KEY_BYTES / 3)
/** One transaction takes a few milliseconds. */
const STEP = { changes: 512, appends: 2_048, bytes: 2 * 1024 * 1024 } as const
/** The key of the token. It is before those of all tables, and after the byte 5, where lmdb-js ends a reverse range. */
const TOKEN = 'a'
const TOKEN_AT = 6
const APPEND = { append: true } as const

/** One LMDB environment, and its seal in a file beside it. */
export class LmdbFile implements RowFile {
  readonly name: string
  sizeBytes = 0
  readonly #engine: Engine
  readonly #sealOf: (stamp: Stamp, note: Uint8Array) => Uint8Array
  /** Null until it is needed. */
  #root: Root | null = null
  /** Whether `#root` was opened for writing. */
  #isWritable = false
  #isSealed = false
  /** The random string that the last commit has put into the file; null before the first one. */
  #token: string | null = null
  /** Whether the current synchronous run of code has compared the file with `#token`. */
  #isVerified = false
  /** The error of a write after which the file is in doubt. */
  #damage: Error | null = null
  #views = 0
  /** `closing`: it waits for its views. LMDB crashes the process if it is used after it was closed. */
  #phase: 'open' | 'closing' | 'closed' = 'open'

  /** @param sealOf encodes a seal */
  constructor(engine: Engine, path: string, sealOf: (stamp: Stamp, note: Uint8Array) => Uint8Array) {
    this.name = path
    this.#engine = engine
    this.#sealOf = sealOf
  }

  static async measure(path: string): Promise<Omit<Stamp, 'token'>> {
    const { size, mtimeNs } = await fs().promises.stat(path, { bigint: true })
    return { sizeBytes: Number(size), modified: String(mtimeNs) }
  }

  static async remove(path: string): Promise<void> {
    for (const name of [`${path}-seal`, path, `${path}-lock`]) await fs().promises.rm(name, { force: true })
  }

  /** @returns whether this is the file of that stamp */
  continueFrom({ sizeBytes, token }: Stamp): boolean {
    this.sizeBytes = sizeBytes
    this.#isSealed = true
    this.#token = token
    try {
      this.#verify(this.#open(false))
      return true
    } catch {
      return false
    }
  }

  /** Another program may cut or overwrite the file at any time. LMDB would then crash, or return old rows with valid checksums. */
  #verify(database: Root): void {
    if (this.#damage !== null) throw this.#damage
    // Views keep reading a file that was deleted on purpose.
    if (this.#isVerified || this.#token === null || this.#phase !== 'open') return
    this.#checkSize()
    const bytes = database.getBinary(TOKEN)
    if (bytes === undefined || String.fromCharCode(...bytes.subarray(TOKEN_AT)) !== this.#token)
      throw new Error('another program has changed it')
    this.#isVerified = true
    void Promise.resolve().then(() => {
      this.#isVerified = false
    })
  }

  #checkSize(): void {
    if (this.sizeBytes > 0 && fs().statSync(this.name).size < this.sizeBytes) throw new Error('it was cut or replaced')
  }

  get #database(): Root {
    // Only a writer creates the file.
    const database = this.#open(this.sizeBytes === 0)
    this.#verify(database)
    return database
  }

  #open(isWritable: boolean): Root {
    if (this.#phase === 'closed') throw new Error(`${this.name} is closed`)
    if (this.#root !== null && (this.#isWritable || !isWritable)) return this.#root
    void this.#closeRoot()
    // LMDB would create an empty file, or crash on a short one.
    this.#checkSize()
    // `seal` syncs, and does that outside the event loop. With `eventTurnBatching`, a failed commit rejects a promise that cannot be
    // caught (kriszyp/lmdb-js, issue 368).
    this.#root = this.#engine.open({
      path: this.name,
      readOnly: !isWritable,
      noSubdir: true,
      noSync: true,
      overlappingSync: false,
      eventTurnBatching: false,
      pageSize: PAGE_BYTES,
      encoding: 'binary',
      keyEncoder: { writeKey, readKey },
    } as lmdb.RootDatabaseOptionsWithPath)
    this.#isWritable = isWritable
    return this.#root
  }

  /** A writable environment keeps 3.5 MiB of lists, and the pages of its largest transaction. So files are read-only between writes. */
  #freeBuffers(): void {
    if (this.#isWritable && this.#views === 0 && this.#phase === 'open') void this.#closeRoot()
  }

  async #closeRoot(): Promise<void> {
    const root = this.#root
    this.#root = null
    // lmdb-js would leak this cursor. But closing it reads its transaction, which the end of a view may have freed.
    const { availableCursor, cursorTxn } = root?.db ?? {}
    if (cursorTxn !== undefined && cursorTxn.isDone !== true) availableCursor?.close()
    await root?.close()
  }

  get(key: string): Uint8Array | undefined {
    return fits(key) ? this.#database.getBinary(key) : undefined
  }

  has(key: string): boolean {
    return fits(key) && this.#database.doesExist(key)
  }

  entries(start: string): Iterable<FileEntry> {
    return this.#from(start, {})
  }

  *#from(start: string, options: lmdb.RangeOptions): Generator<FileEntry> {
    const isCut = start.length > SAFE_KEY_LENGTH
    for (const { key, value } of this.#database.getRange({ ...options, start: start.slice(0, SAFE_KEY_LENGTH) }))
      if (!isCut || key >= start) yield [key, value]
    // A view is read over many turns.
    if (this.#root !== null) this.#verify(this.#root)
  }

  *reversed(end: string): Generator<FileEntry> {
    // A range includes its start. For an end that is too long, it starts after all keys that begin like it.
    const start = end.length < SAFE_KEY_LENGTH ? end : after(end.slice(0, SAFE_KEY_LENGTH))
    for (const { key, value } of this.#database.getRange({ reverse: true, start })) if (key < end) yield [key, value]
  }

  keyAfter(start: string, count: number): string | undefined {
    const [key] = this.#database.getKeys({ start, offset: count, limit: 1 })
    return key
  }

  view(): FileView {
    // The environment cannot be reopened for a write while it has a view.
    const database = this.#open(true)
    // biome-ignore lint/correctness/useHookAtTopLevel: a method of LMDB, not a hook of React
    const transaction = database.useReadTransaction()
    let isReleased = false
    this.#views++
    return {
      entries: (start) => this.#from(start, { transaction }),
      release: () => {
        if (isReleased) return
        isReleased = true
        transaction.done()
        // The file was sealed or deleted before, so a failure to close it loses nothing.
        if (--this.#views === 0 && this.#phase === 'closing') this.#close().catch(() => {})
        else this.#freeBuffers()
      },
    }
  }

  async unseal(): Promise<void> {
    if (!this.#isSealed) return
    await withFile(`${this.name}-seal`, 'w', (seal) => seal.sync())
    this.#isSealed = false
  }

  async write(changes: Iterable<readonly [string, Uint8Array | null]>, isAppend: boolean): Promise<void> {
    const source = changes[Symbol.iterator]()
    try {
      for (let isDone = false; !isDone; ) {
        const step = takeStep(source, isAppend ? STEP.appends : STEP.changes)
        isDone = step.isLast
        this.#commit(step.changes, isAppend)
        if (isDone) this.#dropFreeList()
        await process.getBuiltinModule('node:timers/promises').setImmediate()
      }
    } catch (error) {
      // Negative codes are LMDB's own, as for a corrupt list of free pages. The others come from the operating system.
      if (error instanceof Error && 'code' in error && Number(error.code) < 0) this.#damage = error
      throw error
    } finally {
      source.return?.()
      this.#freeBuffers()
    }
    this.sizeBytes = (await LmdbFile.measure(this.name)).sizeBytes
  }

  #commit(changes: readonly (readonly [string, Uint8Array | null])[], isAppend: boolean): void {
    const database = this.#open(true)
    this.#verify(database)
    const token = process.getBuiltinModule('node:crypto').randomUUID()
    const mark = new Uint8Array(TOKEN_AT + token.length)
    mark.set(new TextEncoder().encode(token), TOKEN_AT)
    database.transactionSync(() => {
      database.putSync(TOKEN, checked(TOKEN, mark))
      for (const [key, bytes] of changes) {
        if (bytes === null) database.removeSync(key)
        else if (isAppend) database.putSync(key, bytes, APPEND)
        else database.putSync(key, bytes)
      }
    })
    this.#token = token
  }

  /** lmdb-js keeps its list of free pages after a commit, and would leak it when the environment is closed. An abort frees it. */
  #dropFreeList(): void {
    this.#root!.transactionSync(() => this.#engine.ABORT)
  }

  async seal(note: Uint8Array): Promise<void> {
    const token = this.#token!
    await withFile(this.name, 'r+', (file) => file.sync())
    this.#checkSize()
    const stamp = { ...(await LmdbFile.measure(this.name)), token }
    this.#isSealed = true
    // No sync: a seal that is lost or torn only costs a rebuild.
    await fs().promises.writeFile(`${this.name}-seal`, this.#sealOf(stamp, note))
  }

  async close(isRemoved: boolean): Promise<void> {
    if (this.#phase !== 'open') return
    this.#phase = 'closing'
    if (this.#views === 0) await this.#close()
    // Views keep reading a deleted file. Later, its name may belong to another one.
    if (isRemoved) await LmdbFile.remove(this.name)
  }

  async #close(): Promise<void> {
    if (this.#phase === 'closed') return
    this.#phase = 'closed'
    await this.#closeRoot()
  }
}

/** Collects the changes of one transaction. */
function takeStep(
  source: Iterator<readonly [string, Uint8Array | null]>,
  maxChanges: number,
): { readonly changes: readonly (readonly [string, Uint8Array | null])[]; readonly isLast: boolean } {
  const changes: (readonly [string, Uint8Array | null])[] = []
  for (let bytes = 0; changes.length < maxChanges && bytes < STEP.bytes; ) {
    const next = source.next()
    if (next.done === true) return { changes, isLast: true }
    changes.push(next.value)
    bytes += next.value[1]?.length ?? 0
  }
  return { changes, isLast: false }
}

async function withFile(
  path: string,
  flags: string,
  work: (file: import('node:fs/promises').FileHandle) => Promise<void>,
): Promise<void> {
  const file = await fs().promises.open(path, flags)
  try {
    await work(file)
  } finally {
    await file.close()
  }
}

/** The smallest string after all that have a prefix. Its first character is that of a table. */
function after(prefix: string): string {
  const kept = prefix.replace(/\uffff+$/, '')
  return kept.slice(0, -1) + String.fromCharCode(kept.charCodeAt(kept.length - 1) + 1)
}

function fits(key: string): boolean {
  return key.length <= SAFE_KEY_LENGTH || new TextEncoder().encode(key).length <= MAX_KEY_BYTES
}

/** One to three bytes per UTF-16 unit, like UTF-8, so that byte order equals unit order. */
function writeKey(key: string | Uint8Array, target: Uint8Array, start: number): number {
  // lmdb-js passes the end of a reverse range as bytes.
  if (typeof key !== 'string') {
    target.set(key, start)
    return start + key.length
  }
  let at = start
  for (let i = 0; i < key.length; i++) {
    const unit = key.charCodeAt(i)
    if (unit < 0x80) target[at++] = unit
    else if (unit < 0x800) {
      target[at++] = 0xc0 | (unit >> 6)
      target[at++] = 0x80 | (unit & 0x3f)
    } else {
      target[at++] = 0xe0 | (unit >> 12)
      target[at++] = 0x80 | ((unit >> 6) & 0x3f)
      target[at++] = 0x80 | (unit & 0x3f)
    }
  }
  return at
}

function readKey(bytes: Uint8Array, start: number, end: number): string {
  const units: number[] = []
  for (let at = start; at < end; ) {
    const first = bytes[at++]!
    if (first < 0x80) units.push(first)
    else if (first < 0xe0) units.push(((first & 0x1f) << 6) | (bytes[at++]! & 0x3f))
    else units.push(((first & 0xf) << 12) | ((bytes[at++]! & 0x3f) << 6) | (bytes[at++]! & 0x3f))
  }
  return String.fromCharCode(...units)
}
