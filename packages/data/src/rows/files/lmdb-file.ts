import { fileMode } from '@troupe/core/internal/kernel'
import type * as lmdb from 'lmdb'
import { CorruptFileError, isShortage } from '../corrupt-file.ts'
import { CheckedCommit, type Committed, EMPTY } from './pages/checked-commit.ts'
import { CheckedPages } from './pages/checked-pages.ts'
import { Cursor, lookUp } from './pages/cursor.ts'
import { Key, PAGE_BYTES, type Root, readKey, writeKey } from './pages/page.ts'
import type { PageCache } from './pages/page-cache.ts'
import type { Change, FileEntry, FileView, RowFile } from './row-file.ts'

export type Engine = Pick<typeof lmdb, 'open' | 'ABORT'>

type Environment = lmdb.RootDatabase<Uint8Array, string>

/** Identifies one state of a file. */
export interface Stamp {
  readonly sizeBytes: number
  /** The time of its last change, in nanoseconds. */
  readonly modified: string
  /** The checksums of its pages. */
  readonly checksums: Uint8Array
  readonly freeSum: number
}

/** Node's file system. An import would keep bundlers from building `troupe/data` for browsers. */
export function fs(): typeof import('node:fs') {
  return process.getBuiltinModule('node:fs')
}

/** One transaction takes a few milliseconds. */
const STEP = { changes: 512, appends: 2_048, bytes: 2 * 1024 * 1024 } as const
const APPEND = { append: true } as const

const sought = /* @__PURE__ */ new Key()

/**
 * One LMDB file, and its seal in a file beside it.
 *
 * LMDB writes the file, and is open only for that. Reads do not go through it: they verify each page, and LMDB would crash the process
 * on a corrupt one.
 */
export class LmdbFile implements RowFile {
  readonly name: string
  sizeBytes: number
  readonly #engine: Engine
  readonly #sealOf: (stamp: Stamp, note: Uint8Array) => Uint8Array
  readonly #descriptor: number
  readonly #read = fs().readSync
  readonly #pages: CheckedPages
  #committed: Committed = EMPTY
  /** Null between writes, unless it has a transaction for a view. It keeps 3.5 MiB of lists, and the pages of its largest transaction. */
  #environment: Environment | null = null
  #isWriting = false
  #isSealed: boolean
  /** From the first write after it, each view has a read transaction, which keeps LMDB from reusing its pages. */
  readonly #views = new Map<FileView, lmdb.Transaction | null>()
  /** `closing`: it waits for its views. */
  #phase: 'open' | 'closing' | 'closed' = 'open'

  /**
   * @param sealOf encodes a seal
   * @param stamp the state of an existing file; null to create one
   * @throws {CorruptFileError} if this is not the file of that stamp
   */
  constructor(
    engine: Engine,
    path: string,
    cache: PageCache,
    sealOf: (stamp: Stamp, note: Uint8Array) => Uint8Array,
    stamp: Stamp | null,
  ) {
    this.name = path
    this.sizeBytes = stamp?.sizeBytes ?? 0
    this.#engine = engine
    this.#sealOf = sealOf
    this.#isSealed = stamp !== null
    this.#descriptor = fs().openSync(path, stamp === null ? 'w+' : 'r', fileMode())
    this.#pages = new CheckedPages(this.#readAt.bind(this), cache, stamp?.checksums)
    try {
      if (stamp !== null) this.#committed = { entries: this.#pages.readMeta().entries, freeSum: stamp.freeSum }
    } catch (error) {
      fs().closeSync(this.#descriptor)
      throw error instanceof CorruptFileError ? new CorruptFileError('its file does not belong to its seal') : error
    }
  }

  static async measure(path: string): Promise<Pick<Stamp, 'sizeBytes' | 'modified'>> {
    const { size, mtimeNs } = await fs().promises.stat(path, { bigint: true })
    return { sizeBytes: Number(size), modified: String(mtimeNs) }
  }

  static async remove(path: string): Promise<void> {
    for (const name of [`${path}-seal`, path, `${path}-lock`]) await fs().promises.rm(name, { force: true })
  }

  // Reading

  #readAt(target: Uint8Array, start: number, end: number, offset: number): void {
    // The descriptor may belong to another file by now.
    if (this.#phase === 'closed') throw new Error(`${this.name} is closed`)
    for (let at = start; at < end;) {
      let count: number
      try {
        count = this.#read(this.#descriptor, target, at, end - at, offset + at - start)
      } catch (cause) {
        throw isShortage(cause) ? cause : new CorruptFileError((cause as Error).message, { cause })
      }
      if (count === 0) throw new CorruptFileError('it is truncated')
      at += count
    }
  }

  #cursorAt(key: string, root: Root = this.#committed.entries): Cursor {
    return new Cursor(this.#pages, root, sought.set(key))
  }

  get(key: string): Uint8Array | undefined {
    return lookUp(this.#pages, this.#committed.entries, sought.set(key))
  }

  has(key: string): boolean {
    return this.#cursorAt(key).isExact
  }

  *entries(start: string, root?: Root): Generator<FileEntry> {
    const cursor = this.#cursorAt(start, root)
    for (let isThere = cursor.move(0); isThere; isThere = cursor.move(1)) yield [cursor.key, cursor.value]
  }

  *reversed(end: string): Generator<FileEntry> {
    for (const cursor = this.#cursorAt(end); cursor.move(-1);) yield [cursor.key, cursor.value]
  }

  keyAfter(start: string, count: number): string | undefined {
    const cursor = this.#cursorAt(start)
    return cursor.move(count) ? cursor.key : undefined
  }

  verify(start: string, bytes: number): string | null {
    this.#pages.uncache()
    const cursor = this.#cursorAt(start)
    for (let left = bytes, isThere = cursor.move(0); isThere; isThere = cursor.move(1)) {
      if (left <= 0) return cursor.key
      const { leaf, node } = cursor
      left -= leaf.overflow(node) === null ? leaf.endOf(node) - node : cursor.value.length
    }
    return null
  }

  view(): FileView {
    const root = this.#committed.entries
    const view: FileView = {
      entries: (start) => this.entries(start, root),
      release: () => {
        this.#views.get(view)?.done()
        this.#views.delete(view)
        this.#closeUnused()
      },
    }
    this.#views.set(view, null)
    return view
  }

  // Writing

  async unseal(): Promise<void> {
    if (!this.#isSealed) return
    await withFile(`${this.name}-seal`, 'w', syncFile)
    this.#isSealed = false
  }

  async write(changes: Iterable<Change>, isAppend: boolean): Promise<void> {
    const source = changes[Symbol.iterator]()
    this.#isWriting = true
    try {
      for (let isDone = false; !isDone;) {
        const step = takeStep(source, isAppend ? STEP.appends : STEP.changes)
        isDone = step.isLast
        this.#commit(step.changes, isAppend)
        // lmdb-js keeps its list of free pages after a commit, and would leak it when the environment is closed. An abort frees it.
        if (isDone) this.#environment!.transactionSync(() => this.#engine.ABORT)
        await process.getBuiltinModule('node:timers/promises').setImmediate()
      }
    } catch (cause) {
      // Negative codes are LMDB's own. The others come from the operating system.
      const isInternal = cause instanceof Error && 'code' in cause && Number(cause.code) < 0
      throw isInternal ? new CorruptFileError(cause.message, { cause }) : cause
    } finally {
      source.return?.()
      this.#isWriting = false
      this.#closeUnused()
    }
  }

  #commit(changes: readonly Change[], isAppend: boolean): void {
    this.#checkPath()
    const check = new CheckedCommit(this.#pages, this.#committed, changes, isAppend)
    const environment = this.#open()
    for (const [view, transaction] of this.#views) {
      // biome-ignore lint/correctness/useHookAtTopLevel: a method of LMDB, not a hook of React
      if (transaction === null) this.#views.set(view, environment.useReadTransaction())
    }
    environment.transactionSync(() => {
      for (const [key, bytes] of changes) {
        if (bytes === null) environment.removeSync(key)
        else if (isAppend) environment.putSync(key, bytes, APPEND)
        else environment.putSync(key, bytes)
      }
    })
    try {
      this.#committed = check.end()
    } catch (cause) {
      // The file is ahead of its checksums, whatever the reason.
      throw new CorruptFileError((cause as Error).message, { cause })
    }
    this.sizeBytes = fs().fstatSync(this.#descriptor).size
  }

  isDisplaced(): boolean {
    const found = fs().statSync(this.name, { throwIfNoEntry: false, bigint: true })
    return found?.ino !== fs().fstatSync(this.#descriptor, { bigint: true }).ino
  }

  /** LMDB and `sync` open the file by its name. */
  #checkPath(): void {
    if (this.isDisplaced() || fs().fstatSync(this.#descriptor).size < this.sizeBytes)
      throw new CorruptFileError('it was truncated, replaced or deleted')
  }

  #open(): Environment {
    // `sync` runs outside the event loop. With `eventTurnBatching`, a failed commit rejects a promise that cannot be caught
    // (kriszyp/lmdb-js, issue 368).
    this.#environment ??= this.#engine.open({
      path: this.name,
      noSubdir: true,
      permissionsMode: fileMode(),
      noSync: true,
      overlappingSync: false,
      eventTurnBatching: false,
      pageSize: PAGE_BYTES,
      encoding: 'binary',
      keyEncoder: { writeKey, readKey },
    } as lmdb.RootDatabaseOptionsWithPath)
    return this.#environment
  }

  async sync(): Promise<void> {
    this.#checkPath()
    await withFile(this.name, 'r+', (file) =>
      syncFile(file).catch((cause: Error) => {
        throw new CorruptFileError(`a sync has failed: ${cause.message}`, { cause })
      }),
    )
  }

  async seal(note: Uint8Array): Promise<void> {
    const measured = await LmdbFile.measure(this.name)
    const stamp = { ...measured, checksums: this.#pages.save(), freeSum: this.#committed.freeSum }
    this.#isSealed = true
    // No sync: a seal that is lost or torn only costs a rebuild.
    await fs().promises.writeFile(`${this.name}-seal`, this.#sealOf(stamp, note), { mode: fileMode() })
  }

  // Closing

  async close(isRemoved: boolean): Promise<void> {
    if (this.#phase !== 'open') return
    this.#phase = 'closing'
    // No write follows, so the views need no transactions. Later, the name may belong to another file.
    for (const [view, transaction] of this.#views) {
      transaction?.done()
      this.#views.set(view, null)
    }
    this.#closeUnused()
    // Views keep reading a deleted file.
    if (isRemoved) await LmdbFile.remove(this.name)
  }

  #closeUnused(): void {
    if (this.#isWriting) return
    if ([...this.#views.values()].every((transaction) => transaction === null)) {
      // Its commits are in the file, so a failure to close it loses nothing.
      this.#environment?.close().catch(() => {})
      this.#environment = null
    }
    if (this.#phase !== 'closing' || this.#views.size > 0) return
    this.#phase = 'closed'
    fs().closeSync(this.#descriptor)
  }
}

/** Collects the changes of one transaction. */
function takeStep(
  source: Iterator<Change>,
  maxChanges: number,
): { readonly changes: readonly Change[]; readonly isLast: boolean } {
  const changes: Change[] = []
  for (let bytes = 0; changes.length < maxChanges && bytes < STEP.bytes;) {
    const next = source.next()
    if (next.done === true) return { changes, isLast: true }
    changes.push(next.value)
    bytes += next.value[1]?.length ?? 0
  }
  return { changes, isLast: false }
}

type FileHandle = import('node:fs/promises').FileHandle

/** The handles of Yarn's Plug'n'Play cannot sync, but their descriptors are real. */
function syncFile(file: FileHandle): Promise<void> {
  if (process.versions.pnp === undefined) return file.sync()
  return new Promise((resolve, reject) => fs().fsync(file.fd, (error) => (error ? reject(error) : resolve())))
}

async function withFile(path: string, flags: string, work: (file: FileHandle) => Promise<void>): Promise<void> {
  const file = await fs().promises.open(path, flags)
  try {
    await work(file)
  } finally {
    await file.close()
  }
}
