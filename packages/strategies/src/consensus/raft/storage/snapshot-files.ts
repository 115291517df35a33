import { type Disk, type DiskFile, FileNotFoundError } from '@troupe/core'
import { checkFormat, Serial } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import type { SnapshotId } from '../core/message.ts'
import { RaftStorageDamagedError } from '../errors.ts'
import type { ArchivedEntries, StateChunks, StoredSnapshot } from '../storage.ts'
import { ArchiveFile } from './archive-file.ts'
import { type FileRecord, numbersOf, readRecord, recordOf } from './file-record.ts'
import type { ScrubbedFile } from './scrubbing.ts'

/** A complete and durable snapshot in an open file. */
interface Kept {
  readonly name: string
  readonly number: number
  readonly file: DiskFile
  readonly snapshot: SnapshotId
  /** The offset of the state in the file. */
  readonly stateAt: number
  /** In an archive, the number of its snapshot file. */
  readonly follows?: number | undefined
  readers: number
}

const FORMAT = 1
/** Versions that know no archives must refuse the folder, instead of taking the snapshot for all there is. */
const ARCHIVE_FORMAT = 2

/** The first record of a file. A later format has its number there too. */
interface Head extends SnapshotId {
  /** Missing in files of preview 1. */
  readonly format?: number
  /** In an archive, the number of its snapshot file. */
  readonly follows?: number
}

/** Longer pieces are split, which limits the memory of a reader. */
const MAX_PIECE_BYTES = 1024 * 1024
/** Written between two syncs. A longer sync would delay those of the log. */
const MAX_UNSYNCED_BYTES = 8 * 1024 * 1024

/**
 * The snapshots of a member, in files `NAME.1`, `NAME.2` and so on. The one with the highest number is valid. Older
 * ones are removed when they are no longer read. The highest number may be an archive, which continues the snapshot before it.
 */
export class SnapshotFiles {
  readonly #disk: Disk
  readonly #name: string
  readonly #codec = new DataCodec()
  readonly #serial = new Serial()
  #number = 0
  #latest: Kept | null = null
  #archive: ArchiveFile | null = null
  /** The latest snapshot, and older ones that are being read. */
  readonly #kept = new Set<Kept>()

  constructor(disk: Disk, name: string) {
    this.#disk = disk
    this.#name = name
  }

  /** @param files the names of all files on the disk @throws {RaftStorageDamagedError | NewerFormatError} */
  load(files: readonly string[]): Promise<SnapshotId | null> {
    return this.#serial.run(async () => {
      await this.#closeAll()
      if (files.includes(this.#part)) await this.#disk.remove(this.#part)
      const numbers = numbersOf(this.#name, files)
      this.#number = numbers.pop() ?? 0
      if (this.#number === 0) return null
      const last = await this.#open(this.#number)
      if (last.follows === undefined) this.#keep(last)
      else await this.#loadArchive(last, numbers)
      for (const number of numbers) if (number !== last.follows) await this.#disk.remove(`${this.#name}.${number}`)
      return this.latest
    })
  }

  async #loadArchive({ name, file, snapshot, stateAt, follows }: Kept, numbers: readonly number[]): Promise<void> {
    await file.close()
    if (!numbers.includes(follows!)) throw new RaftStorageDamagedError(`${this.#name}.${follows}`, 'is missing')
    const continued = await this.#open(follows!)
    this.#keep(continued)
    // A member that has lost its files uses their numbers again. An operator may then put the lost archive back.
    if (continued.snapshot.index !== snapshot.index || continued.snapshot.term !== snapshot.term)
      throw new RaftStorageDamagedError(name, `continues another snapshot than "${continued.name}"`)
    const archive = new ArchiveFile(this.#disk, this.#codec, name, snapshot, stateAt)
    await archive.load()
    this.#archive = archive
  }

  async #open(number: number): Promise<Kept> {
    const name = `${this.#name}.${number}`
    const file = await this.#disk.open(name, { create: false })
    try {
      const record = await readRecord(this.#codec, file, name, 0)
      return { name, number, file, ...headIn(record, name), stateAt: record.end, readers: 0 }
    } catch (error) {
      await file.close()
      throw error
    }
  }

  #keep(kept: Kept): void {
    this.#latest = kept
    this.#kept.add(kept)
  }

  /** Stores a snapshot. One older than the latest has no effect. */
  write(snapshot: SnapshotId, state: StateChunks): Promise<void> {
    return this.#serial.run(async () => {
      const old = this.#latest
      if (snapshot.index < (this.latest?.index ?? 0)) return
      const number = ++this.#number
      const name = `${this.#name}.${number}`
      const file = await this.#disk.open(this.#part)
      try {
        const stateAt = await this.#fill(file, snapshot, state)
        // The file gets its name when it is complete.
        await this.#disk.rename(this.#part, name)
        await this.#disk.sync()
        this.#keep({ name, number, file, snapshot, stateAt, readers: 0 })
      } catch (error) {
        await file.close()
        // The part may take the space that the log needs.
        await this.#disk.remove(this.#part).catch(() => {})
        // The member continues to use the archive, but a start would prefer this file.
        if (this.#archive !== null) await this.#disk.remove(name).catch(() => {})
        throw error
      }
      if (this.#archive !== null) await this.#removeArchive()
      if (old?.readers === 0) await this.#remove(old)
    })
  }

  /**
   * Archives entries, so that `last` becomes the latest snapshot.
   *
   * @param entriesAfter returns the entries from the one after an index up to `last`; null if the log lacks them
   * @returns false if there is no snapshot file to continue, or no such entries
   */
  archive(last: SnapshotId, entriesAfter: (index: number) => ArchivedEntries | null): Promise<boolean> {
    return this.#serial.run(async () => {
      const { latest } = this
      if (latest === null) return false
      if (last.index <= latest.index) return true
      const added = entriesAfter(latest.index)
      if (added === null) return false
      try {
        this.#archive ??= await this.#createArchive(this.#latest!)
        await this.#archive.add(added, last)
        return true
      } catch (error) {
        // Another program has deleted the archive. A restart would lose its entries, whereas a snapshot replaces it.
        if (error instanceof FileNotFoundError) return false
        throw error
      }
    })
  }

  async #createArchive({ number, snapshot }: Kept): Promise<ArchiveFile> {
    const name = `${this.#name}.${++this.#number}`
    const head = recordOf(this.#codec, 0, { ...snapshot, format: ARCHIVE_FORMAT, follows: number } satisfies Head, [])
    const file = await this.#disk.open(this.#part)
    try {
      await file.truncate(0)
      await file.append(head)
      await file.sync()
    } finally {
      await file.close()
    }
    await this.#disk.rename(this.#part, name)
    await this.#disk.sync()
    return new ArchiveFile(this.#disk, this.#codec, name, snapshot, head.length)
  }

  readArchive(from: number): Promise<ArchivedEntries | null> {
    return this.#serial.run(() => this.#archive?.read(from) ?? null)
  }

  /** The latest snapshot and its archive. */
  get files(): readonly ScrubbedFile[] {
    const kept = this.#latest
    const archive = this.#archive
    if (kept === null) return []
    const scrubbed = (name: string, sizeBytes: number, read: DiskFile['read']): ScrubbedFile => ({
      name,
      sizeBytes,
      read: (at, length) => this.#serial.run(() => (this.#latest === kept ? read(at, length) : null)),
    })
    const files = [scrubbed(kept.name, kept.file.sizeBytes, (at, length) => kept.file.read(at, length))]
    if (archive !== null) files.push(scrubbed(archive.name, archive.endBytes, archive.readBytes.bind(archive)))
    return files
  }

  /** Call it before the snapshot is removed: a start refuses an archive without its snapshot. */
  async #removeArchive(): Promise<void> {
    const { name } = this.#archive!
    this.#archive = null
    await this.#disk.remove(name)
  }

  get stateBytes(): number {
    return this.#latest?.file.sizeBytes ?? 0
  }

  get archivedBytes(): number {
    return this.#archive?.sizeBytes ?? 0
  }

  get #part(): string {
    return `${this.#name}.next`
  }

  /** @returns the offset of the state */
  async #fill(file: DiskFile, snapshot: SnapshotId, state: StateChunks): Promise<number> {
    await file.truncate(0)
    await file.append(recordOf(this.#codec, 0, { ...snapshot, format: FORMAT } satisfies Head, []))
    const stateAt = file.sizeBytes
    let syncedBytes = 0
    for await (const chunk of state) {
      for (let from = 0; from < chunk.length; from += MAX_PIECE_BYTES) {
        const piece = chunk.subarray(from, from + MAX_PIECE_BYTES)
        await file.append(recordOf(this.#codec, file.sizeBytes, 'state', [piece]))
      }
      if (file.sizeBytes - syncedBytes < MAX_UNSYNCED_BYTES) continue
      await file.sync()
      syncedBytes = file.sizeBytes
    }
    await file.append(recordOf(this.#codec, file.sizeBytes, 'end', []))
    await file.sync()
    return stateAt
  }

  get latest(): SnapshotId | null {
    return this.#archive?.last ?? this.#latest?.snapshot ?? null
  }

  /** A newer snapshot is elsewhere. */
  clear(): Promise<void> {
    return this.#serial.run(async () => {
      const old = this.#latest
      this.#latest = null
      if (this.#archive !== null) await this.#removeArchive()
      if (old?.readers === 0) await this.#remove(old)
    })
  }

  read(): StoredSnapshot | null {
    const kept = this.#latest
    if (kept === null) return null
    kept.readers++
    return { snapshot: kept.snapshot, state: this.#stateOf(kept) }
  }

  async *#stateOf(kept: Kept): AsyncGenerator<Uint8Array> {
    try {
      for (let at = kept.stateAt; ;) {
        const { value, data, end } = await readRecord(this.#codec, kept.file, kept.name, at)
        if (value === 'end') return
        yield data
        at = end
      }
    } finally {
      kept.readers--
      if (kept.readers === 0 && kept !== this.#latest && this.#kept.has(kept)) await this.#remove(kept)
    }
  }

  async #remove(kept: Kept): Promise<void> {
    this.#kept.delete(kept)
    await kept.file.close()
    await this.#disk.remove(kept.name)
  }

  close(): Promise<void> {
    return this.#serial.run(() => this.#closeAll())
  }

  async #closeAll(): Promise<void> {
    const kept = [...this.#kept]
    this.#latest = null
    this.#archive = null
    this.#kept.clear()
    for (const { file } of kept) await file.close()
  }
}

/** Decodes the first record of a file. @throws {NewerFormatError} */
export function headIn({ value }: FileRecord, file: string): Pick<Kept, 'snapshot' | 'follows'> {
  const { format, follows, ...snapshot } = value as Head
  checkFormat(file, format, follows === undefined ? FORMAT : ARCHIVE_FORMAT)
  return { snapshot, follows }
}

/** The beginning of a state, which may be all of it. */
export class SmallState {
  readonly #rest: AsyncIterator<Uint8Array> | Iterator<Uint8Array>
  readonly pieces: Uint8Array[] = []
  isWhole = false

  constructor(state: StateChunks) {
    this.#rest = Symbol.asyncIterator in state ? state[Symbol.asyncIterator]() : state[Symbol.iterator]()
  }

  /** Reads until the end, or more than `smallBytes`; nothing if that is 0. */
  static async read(state: StateChunks, smallBytes: number): Promise<SmallState> {
    const small = new SmallState(state)
    for (let bytes = 0; bytes < smallBytes && !small.isWhole;) {
      const { done, value } = await small.#rest.next()
      small.isWhole = done === true
      if (done === true) break
      // The same array may be used for the next piece.
      small.pieces.push(value.slice())
      bytes += value.length
    }
    return small
  }

  async *all(): AsyncGenerator<Uint8Array> {
    try {
      yield* this.pieces
      for (let next = await this.#rest.next(); next.done !== true; next = await this.#rest.next()) yield next.value
    } finally {
      await this.#rest.return?.()
    }
  }
}
