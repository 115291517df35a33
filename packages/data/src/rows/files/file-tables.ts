import { DiskFailedError, type Logger } from '@troupe/core'
import { toError } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import type { MachineFiles, MachineOwner } from '@troupe/strategies/consensus'
import { CorruptFileError } from '../corrupt-file.ts'
import type { StoredRow } from '../operations.ts'
import type { RowTables } from '../table.ts'
import { BufferedTable, type Flush, type SharedFile } from './buffered-table.ts'
import { CHANGED, EXPIRIES, HISTORY, ROWS } from './encodings.ts'
import type { Account, MemoryBudget } from './memory-budget.ts'
import type { Change, Doubt, FileEntry, FileView, RowFile, RowFolder } from './row-file.ts'

/** The resources that the replicas of a node share. */
export interface FileNode {
  readonly folder: RowFolder
  readonly budget: MemoryBudget
  readonly log: Pick<Logger, 'info' | 'warn'>
}

/** The part of a shard's state that is not in its tables. */
export interface TableUser {
  /** The size of all of its data. */
  sizeBytes(): number
  /** The part of that size that is its history. */
  historyBytes(): number
  /** The memory that `save` frees. */
  memoryBytes(): number
  /** Moves what it can into the tables, and returns the rest. */
  save(): unknown
  restore(saved: unknown): void
  /** Called before the tables can no longer be read. */
  closing(): void
}

/** The note of a seal. */
interface Note {
  readonly version: number
  readonly mark: Uint8Array
  readonly saved: unknown
  readonly packing: number
}

/** A file of another version is rebuilt, so any change of the encodings needs only a new number. */
const VERSION = 2
/**
 * A shard with fewer bytes of rows stays in memory while the budget has room. It starts from its snapshot within milliseconds. Its
 * history does not count: that is bounded, and a file for its sake would slow the writes and reads of a few hot keys by a third.
 */
const LARGE_BYTES = 1024 * 1024
/** A file is rewritten when it has this many times the size of a new one. Deletes, splits of pages and long reads all leave gaps. */
const MAX_GROWTH = { idle: 1.3, busy: 3 } as const
const SPARE_BYTES = 1024 * 1024
/** One step of a scrub takes about a millisecond. */
const SCRUBBED_BYTES = 128 * 1024

const codec = /* @__PURE__ */ new DataCodec()

/** The tables of one replica: a file, and the changes since its last checkpoint. The file is created when it is first needed. */
export class FileTables implements RowTables, MachineFiles {
  readonly rows: BufferedTable<StoredRow>
  readonly expiries: BufferedTable<true>
  readonly changed: BufferedTable<true>
  /** Pages of older changes, for watches. */
  readonly history: BufferedTable<Uint8Array>
  /** Null until a machine uses these tables. */
  user: TableUser | null = null
  /** Called once, when the file has failed. */
  onFailure: (error: Error) => void = () => {}
  readonly #node: FileNode
  readonly #replica: string
  /** Resolves when the earlier tables of the replica have closed their file. */
  readonly #closeEarlier: () => Promise<void>
  readonly #account: Account = { release: () => this.#release() }
  #file: RowFile | null = null
  /** Set from a start without a usable file until the member has loaded its snapshot. */
  #doubt: Doubt | null = null
  /** Null unless a Raft member decides when checkpoints are written. */
  #owner: MachineOwner | null = null
  /** The size of a new file for each byte of data. */
  #packing = 1.3
  /** Memory that could not be freed. It is not charged, so that the other replicas can continue. */
  #stuckBytes = 0
  /** Why the tables cannot be used: their file has failed, or is closed. */
  #failure: Error | null = null
  #isCorrupt = false
  /** The file that the next checkpoint must replace, because its free pages may have deleted rows. */
  #obsolete: RowFile | null = null
  #lastFlush: Promise<unknown> = Promise.resolve()
  #closed: Promise<void> | null = null
  #hasWarned = false

  constructor(node: FileNode, replica: string, closeEarlier: () => Promise<void>) {
    this.#node = node
    this.#replica = replica
    this.#closeEarlier = closeEarlier
    const file: SharedFile = {
      current: () => {
        if (this.#failure !== null) throw this.#failure
        return this.#file
      },
      failed: (cause) => {
        throw this.#fail(cause)
      },
    }
    this.rows = new BufferedTable(file, ROWS)
    this.expiries = new BufferedTable(file, EXPIRIES)
    this.changed = new BufferedTable(file, CHANGED)
    this.history = new BufferedTable(file, HISTORY)
  }

  /** In the order of their prefixes. */
  get #tables(): readonly Pick<BufferedTable<never>, 'beginFlush'>[] {
    return [this.changed, this.expiries, this.history, this.rows]
  }

  change<T>(run: () => T): T {
    if (this.#failure !== null) throw this.#failure
    const result = run()
    this.#charge()
    return result
  }

  // Memory

  /** The memory that stays in use because no file can be written, as without the engine or on a full disk. */
  get stuckBytes(): number {
    return Math.min(this.#stuckBytes, this.#memoryBytes)
  }

  get bufferedBytes(): number {
    const inTables = this.rows.bytes + this.expiries.bytes + this.changed.bytes + this.history.bytes
    return inTables + (this.user?.memoryBytes() ?? 0)
  }

  get #memoryBytes(): number {
    return this.bufferedBytes + (this.#owner?.logBytes ?? 0)
  }

  #charge(): void {
    const bytes = this.#closed === null ? this.#memoryBytes : 0
    this.#stuckBytes = Math.min(this.#stuckBytes, bytes)
    this.#node.budget.charge(this.#account, bytes - this.#stuckBytes)
  }

  async #release(): Promise<void> {
    const isReleased = await (this.#owner?.release() ?? this.#flush(null, false))
    this.#stuckBytes = isReleased ? 0 : this.#memoryBytes
    this.#charge()
  }

  room(): Promise<void> | null {
    return this.#node.budget.room()
  }

  inTurn(snapshot: () => Promise<void>): Promise<void> {
    return this.#node.budget.snapshots.run(snapshot)
  }

  /** A snapshot is loaded into new tables, which then end the rebuild that these have begun. */
  handOverTo(next: FileTables): void {
    next.#doubt = this.#doubt
    this.#doubt = null
  }

  attach(owner: MachineOwner): void {
    this.#owner = owner
    void this.#doubt?.rebuilt?.()
    this.#doubt = null
  }

  // Checkpoints

  get isLarge(): boolean {
    const { user } = this
    return this.#file !== null || (user !== null && user.sizeBytes() - user.historyBytes() > LARGE_BYTES)
  }

  /** The name of the file if another program has deleted or replaced it; otherwise null. The next checkpoint writes a new one. */
  get displaced(): string | null {
    return this.#closed === null && this.#file?.isDisplaced?.() === true ? this.#file.name : null
  }

  checkpoint(mark: Uint8Array, isIdle: boolean): Promise<boolean> {
    return this.#flush(mark, isIdle)
  }

  /**
   * Replaces the file by one that has only the current rows.
   *
   * @param snapshot makes the member take a snapshot, which usually writes a checkpoint too
   * @returns false if either has failed
   */
  async compact(snapshot: () => Promise<boolean>): Promise<boolean> {
    // A checkpoint in progress may write rows that have been deleted since.
    await this.#lastFlush
    this.#obsolete = this.#file
    if (!(await snapshot())) return false
    return this.#obsolete === null || this.#obsolete !== this.#file || this.#flush(null, false)
  }

  /** @param mark null to free memory only; the next start then rebuilds the file */
  #flush(mark: Uint8Array | null, isIdle: boolean): Promise<boolean> {
    const done = this.#capture(mark, isIdle).catch((error: unknown) => this.#cannotWrite(error))
    this.#lastFlush = done
    return done
  }

  /** Takes the present state in this turn, and writes it when the flushes before it are done. */
  async #capture(mark: Uint8Array | null, isIdle: boolean): Promise<boolean> {
    if (this.#failure !== null || this.#closed !== null) return false
    const saved = this.user?.save()
    const dataBytes = this.user?.sizeBytes() ?? 0
    const flushes = this.#tables.map((table) => table.beginFlush())
    return this.#node.budget.flushes.run(async () => {
      let file: RowFile | null = null
      try {
        file = await this.#write(flushes, dataBytes, isIdle)
      } finally {
        this.#adopt(file, flushes)
      }
      if (file === null || this.#failure !== null) return false
      const note: Note | null = mark && { version: VERSION, mark, saved, packing: this.#packing }
      if (note !== null) await this.#seal(file, note)
      this.#hasWarned = false
      return true
    })
  }

  /** @returns the file that has the changes; null if none can be written */
  async #write(flushes: readonly Flush[], dataBytes: number, isIdle: boolean): Promise<RowFile | null> {
    if (this.#failure !== null || this.#closed !== null || (await this.#node.folder.problem()) !== null) return null
    const old = this.#file
    const maxBytes = MAX_GROWTH[isIdle ? 'idle' : 'busy'] * this.#packing * dataBytes + SPARE_BYTES
    if (old === null || old === this.#obsolete || old.sizeBytes > maxBytes || this.displaced !== null)
      return this.#rewrite(old, flushes, dataBytes)
    await old.unseal()
    await old.write(changesOf(flushes), false).catch((error: unknown) => this.#failIfCorrupt(error))
    return old
  }

  async #seal(file: RowFile, note: Note): Promise<void> {
    await file.sync().catch((error: unknown) => this.#failIfCorrupt(error))
    await file.seal(codec.encode(note).slice())
  }

  #failIfCorrupt(error: unknown): never {
    // A deleted file is still readable, and may be all that is left if the snapshot was deleted with it.
    throw error instanceof CorruptFileError && this.displaced === null ? this.#fail(error) : error
  }

  /** LMDB never shrinks a file. Views of the old file keep reading it, and it no longer grows for their sake. */
  async #rewrite(old: RowFile | null, flushes: readonly Flush[], dataBytes: number): Promise<RowFile> {
    const file = await this.#node.folder.create(this.#replica, old?.name)
    const view = old?.view() ?? null
    try {
      await file.write(entriesOf(flushes, view), true)
      // On a disk whose syncs keep failing, the rows stay in memory. Otherwise each rebuild would end in another one.
      await file.sync()
    } catch (error) {
      await file.close(true)
      throw error
    } finally {
      view?.release()
    }
    if (dataBytes > LARGE_BYTES) this.#packing = file.sizeBytes / dataBytes
    return file
  }

  /** Switches the file and drops the written changes in one step, so that every read sees all of them. */
  #adopt(file: RowFile | null, flushes: readonly Flush[]): void {
    for (const flush of flushes) flush.end(file !== null)
    if (file === null) return
    if (this.#failure !== null) return void this.#discard(file)
    if (this.#file !== null && this.#file !== file) this.#discard(this.#file)
    this.#file = file
    this.#charge()
  }

  #cannotWrite(error: unknown): false {
    if (this.#hasWarned || this.#failure !== null) return false
    this.#hasWarned = true
    const why = toError(error).message
    this.#node.log.warn(`cannot write the row file of replica ${this.#replica}, so its changes stay in memory: ${why}`)
    return false
  }

  /** Verifies unread rows too, because a new snapshot needs all of them. */
  *scrub(): Generator<number> {
    for (let start: string | null = ''; start !== null && this.#file !== null && this.#closed === null;) {
      try {
        start = this.#file.verify(start, SCRUBBED_BYTES)
      } catch (error) {
        return void this.#fail(error)
      }
      yield SCRUBBED_BYTES
    }
  }

  // Starting and ending

  async reopen(accepts: (mark: Uint8Array) => boolean): Promise<boolean> {
    this.#doubt = null
    await this.#closeEarlier()
    let note!: Note
    const found = await this.#node.folder.reopen(this.#replica, (bytes) => {
      note = codec.decode(bytes) as Note
      return note.version === VERSION && accepts(note.mark)
    })
    if (found === null) return false
    if ('doubt' in found) {
      this.#node.log.info(`rebuilding the rows of replica ${this.#replica} from its snapshot: ${found.doubt}`)
      this.#doubt = found
      return false
    }
    this.#file = found
    this.#packing = note.packing
    this.user?.restore(note.saved)
    return true
  }

  /** Restarts the replica, which may be in the middle of an operation. A corrupt file is discarded, and the replica rebuilds it. */
  #fail(cause: unknown): Error {
    if (this.#failure !== null) return this.#failure
    this.#isCorrupt = cause instanceof CorruptFileError
    const { message } = toError(cause)
    const why = this.#isCorrupt
      ? `the file is corrupt (${message}), and its rows are rebuilt from the snapshot; check the disk`
      : message
    const failure = new DiskFailedError(this.#file?.name ?? this.#replica, 'read', why, { cause })
    this.#failure = failure
    this.#node.log.warn(failure.message)
    void this.close(false)
    this.onFailure(failure)
    return failure
  }

  close(isReplaced: boolean): Promise<void> {
    this.#closed ??= this.#close(isReplaced)
    this.#charge()
    return this.#closed
  }

  async #close(isReplaced: boolean): Promise<void> {
    await this.#lastFlush
    try {
      if (this.#failure === null) this.user?.closing()
    } catch {
      // `#fail` has reported it.
    }
    const isRemoved = isReplaced || this.#isCorrupt
    // Tables without a file stay readable, like those in memory.
    if (this.#file === null) return
    this.#failure ??= new DiskFailedError(this.#file.name, 'read', 'its replica has stopped')
    await this.#file.close(isRemoved).catch((error: unknown) => this.#cannotRemove(error))
  }

  #discard(file: RowFile): void {
    file.close(true).catch((error: unknown) => this.#cannotRemove(error))
  }

  #cannotRemove(error: unknown): void {
    this.#node.log.warn(`cannot delete a row file of replica ${this.#replica}: ${toError(error).message}`)
  }
}

function* changesOf(flushes: readonly Flush[]): Generator<Change> {
  for (const flush of flushes) yield* flush.changes()
}

function* entriesOf(flushes: readonly Flush[], old: FileView | null): Generator<FileEntry> {
  for (const flush of flushes) yield* flush.entries(old)
}
