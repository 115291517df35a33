import { type Disk, type DiskFile, type DiskLock, FileClosedError } from '@troupe/core'
import { checkFormat, Serial } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import { isKnownDurable, recordAt, recordOf } from '../consensus/raft/storage/file-record.ts'
import { EntriesDamagedError } from './errors.ts'
import type { EntryStorage } from './kept-entries.ts'

/**
 * Stores the entries of a replica in a file, for `registerReplica` and `paxosAcceptor`. Acknowledged entries survive a
 * crash. Each save waits for a sync, which is shared by all saves that arrive during the one before.
 *
 * A file has one storage at a time. If the same process makes another one for it, the earlier one is closed.
 *
 * @param disk `nodeDisk(folder)` of `@troupe/core/node-disk`, or the disk of a simulated node
 * @param name the name of the file, which only this replica may use. A file `NAME.next` may exist beside it for a
 *   while.
 */
export function diskEntries<E>(disk: Disk, name: string): EntryStorage<E> {
  return new DiskEntries<E>(disk, name)
}

/** Saves that are written together. */
interface Batch<E> {
  readonly saves: Map<string, E>
  readonly done: Promise<void>
}

const FORMAT = 1

/**
 * The number of entries that the file began with. They were durable before the file got its name. A later format begins with such
 * a record too. The format is missing in files of preview 1.
 */
type Head = readonly [durableBytes: 0, count: number, format?: number]
type Row<E> = readonly [durableBytes: number, key: string, entry: E]

/** A larger file is rewritten when half of it is outdated. */
const LARGE_BYTES = 1024 * 1024

class DiskEntries<E> implements EntryStorage<E> {
  readonly #disk: Disk
  readonly #name: string
  readonly #codec = new DataCodec()
  readonly #serial = new Serial()
  /** The durable entries. */
  readonly #entries = new Map<string, E>()
  /** Null if the next write must start a new file, because the contents of the old one are uncertain. */
  #file: DiskFile | null = null
  /** The size of the file after it was last rewritten. */
  #cleanBytes = 0
  #batch: Batch<E> | null = null
  #lock: DiskLock | null = null
  /** Another process may have changed the file since. */
  #isClosed = false

  constructor(disk: Disk, name: string) {
    this.#disk = disk
    this.#name = name
  }

  load(): Promise<ReadonlyMap<string, E>> {
    return this.#serial.run(async () => {
      await this.#release()
      this.#lock = (await this.#disk.lock?.(this.#name, () => this.close())) ?? null
      try {
        await this.#read()
      } catch (error) {
        await this.#release()
        throw error
      }
      this.#isClosed = false
      return new Map(this.#entries)
    })
  }

  async #read(): Promise<void> {
    const file = await this.#disk.open(this.#name)
    const bytes = await file.read(0, file.sizeBytes).finally(() => file.close())
    this.#entries.clear()
    for (const [, key, entry] of this.#rowsIn(bytes)) this.#entries.set(key, entry)
    // After a failed sync, the data in the file may be readable and still not durable.
    await this.#rewrite()
  }

  /**
   * Reads rows up to the first incomplete one, which a crash may leave. @throws {EntriesDamagedError | NewerFormatError}
   */
  #rowsIn(bytes: Uint8Array): readonly Row<E>[] {
    if (bytes.length === 0) return []
    const head = recordAt(this.#codec, bytes, 0)
    if (head === null) throw new EntriesDamagedError(this.#name, 0)
    const [, count, format] = head.value as Head
    checkFormat(this.#name, format, FORMAT)
    const rows: Row<E>[] = []
    let end = head.end
    for (let record = recordAt(this.#codec, bytes, end); record !== null; record = recordAt(this.#codec, bytes, end)) {
      rows.push(record.value as Row<E>)
      end = record.end
    }
    if (rows.length < count || isKnownDurable(this.#codec, bytes, end)) throw new EntriesDamagedError(this.#name, end)
    return rows
  }

  save(key: string, entry: E): Promise<void> {
    this.#batch ??= this.#nextBatch()
    this.#batch.saves.set(key, entry)
    return this.#batch.done
  }

  /** Collects saves until the earlier ones are done. */
  #nextBatch(): Batch<E> {
    const saves = new Map<string, E>()
    const done = this.#serial.run(async () => {
      this.#batch = null
      if (this.#isClosed) throw new FileClosedError(this.#name, 'save an entry in')
      const file = this.#file
      if (file === null || file.sizeBytes > Math.max(LARGE_BYTES, 2 * this.#cleanBytes)) await this.#rewrite(saves)
      else {
        try {
          await file.append(this.#recordsOf(saves, file.sizeBytes))
          await file.sync()
        } catch (error) {
          await this.#closeFile()
          throw error
        }
      }
      for (const [key, entry] of saves) this.#entries.set(key, entry)
    })
    return { saves, done }
  }

  /** Writes all present entries into a new file, which then replaces the old one atomically. */
  async #rewrite(saves: ReadonlyMap<string, E> = new Map()): Promise<void> {
    await this.#closeFile()
    const next = await this.#disk.open(`${this.#name}.next`)
    try {
      await next.truncate(0)
      const all = new Map([...this.#entries, ...saves])
      await next.append(recordOf(this.#codec, 0, [0, all.size, FORMAT] satisfies Head, []))
      await next.append(this.#recordsOf(all, next.sizeBytes))
      await next.sync()
      await this.#disk.rename(`${this.#name}.next`, this.#name)
      await this.#disk.sync()
    } catch (error) {
      await next.close()
      // On a full disk it would take the last space. After the rename it has another name.
      await this.#disk.remove(`${this.#name}.next`).catch(() => {})
      throw error
    }
    this.#file = next
    this.#cleanBytes = next.sizeBytes
  }

  #recordsOf(entries: ReadonlyMap<string, E>, at: number): Uint8Array {
    const records: Uint8Array[] = []
    let end = at
    for (const [key, entry] of entries) {
      // Each write is synced before the next one begins, so everything before this one is durable.
      const row: Row<E> = [at, key, entry]
      const record = recordOf(this.#codec, end, row, [])
      records.push(record)
      end += record.length
    }
    const bytes = new Uint8Array(end - at)
    let to = 0
    for (const record of records) {
      bytes.set(record, to)
      to += record.length
    }
    return bytes
  }

  close(): Promise<void> {
    return this.#serial.run(() => this.#release())
  }

  async #release(): Promise<void> {
    this.#isClosed = true
    await this.#closeFile()
    const lock = this.#lock
    this.#lock = null
    await lock?.release()
  }

  async #closeFile(): Promise<void> {
    const file = this.#file
    this.#file = null
    await file?.close()
  }
}
