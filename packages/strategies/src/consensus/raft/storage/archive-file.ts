import type { DataCodec, Disk, DiskFile } from '@troupe/core'
import type { SnapshotId } from '../core/message.ts'
import type { EntryId } from '../core/raft-log.ts'
import type { ArchivedEntries } from '../storage.ts'
import { readRecord, recordAt, recordOf } from './file-record.ts'
import { entriesRecord, stepIn } from './log-step.ts'

/** A record that makes the entries before it count. It is written when they are on disk. */
interface End {
  readonly last: SnapshotId
}

/** Entries are read, and sent to lagging members, in records of about this size. */
const RECORD_BYTES = 256 * 1024
/** The part of a file that is searched for its last `End` at first. */
const TAIL_BYTES = 2 * 1024

/**
 * The entries that follow a snapshot file, after they have left the log. The file has a head, and then runs of entries, each closed by
 * an {@link End}. It is open only during a call, and calls must not overlap.
 */
export class ArchiveFile {
  readonly name: string
  /** The last entry, and the configuration at that entry. */
  last: SnapshotId
  readonly #disk: Disk
  readonly #codec: DataCodec
  readonly #start: number
  /** The offset after the last `End`. A crash may have left more. */
  #end: number
  /** The records that were read so far, in order. */
  readonly #places: { readonly lastIndex: number; readonly at: number }[] = []
  /** The offset after the records that were read so far. */
  #indexedBytes: number

  /** @param snapshot the entry before the first one @param start the offset after the head */
  constructor(disk: Disk, codec: DataCodec, name: string, snapshot: SnapshotId, start: number) {
    this.#disk = disk
    this.#codec = codec
    this.name = name
    this.last = snapshot
    this.#start = start
    this.#end = start
    this.#indexedBytes = start
  }

  get sizeBytes(): number {
    return this.#end - this.#start
  }

  /** The size of the file without what a crash has left. */
  get endBytes(): number {
    return this.#end
  }

  readBytes(at: number, length: number): Promise<Uint8Array> {
    return this.#opened((file) => file.read(at, length))
  }

  /** Finds the end of an existing file, without reading its entries. */
  load(): Promise<void> {
    return this.#opened(async (file) => {
      // The last process may have ended before it synced its `End`, and the log is about to drop those entries.
      await file.sync()
      for (let length = TAIL_BYTES, from = Infinity; from > this.#start; length *= 16) {
        from = Math.max(this.#start, file.sizeBytes - length)
        const bytes = await file.read(from, length)
        for (let at = bytes.length - 1; at >= 0; at--) {
          const record = recordAt(this.#codec, bytes, at, from + at)
          if (record === null || Array.isArray(record.value)) continue
          this.last = (record.value as End).last
          this.#end = from + record.end
          return
        }
      }
    })
  }

  /** @param added the entries after `this.last`, up to `last` */
  async add(added: ArchivedEntries, last: SnapshotId): Promise<void> {
    try {
      this.#end = await this.#opened((file) => this.#append(file, added, last))
      this.last = last
    } catch (error) {
      // After a failed sync an `End` may be readable without being on disk.
      await this.#opened((file) => file.truncate(this.#end)).catch(() => {})
      throw error
    }
  }

  async #append(file: DiskFile, { previous, entries }: ArchivedEntries, last: SnapshotId): Promise<number> {
    if (file.sizeBytes > this.#end) {
      await file.truncate(this.#end)
      await file.sync()
    }
    let from = 0
    let bytes = 0
    for (const [i, { data }] of entries.entries()) {
      bytes += data.length
      if (bytes < RECORD_BYTES && i < entries.length - 1) continue
      const before: EntryId = entries[from - 1] ?? previous
      await file.append(entriesRecord(this.#codec, file.sizeBytes, before, entries.slice(from, i + 1)))
      from = i + 1
      bytes = 0
    }
    await file.sync()
    await file.append(recordOf(this.#codec, file.sizeBytes, { last } satisfies End, []))
    await file.sync()
    return file.sizeBytes
  }

  /** Some entries from an index on; null if that entry is not here. @throws {RaftStorageDamagedError} */
  read(from: number): Promise<ArchivedEntries | null> {
    return this.#opened(async (file) => {
      let at = this.#places.find(({ lastIndex }) => lastIndex >= from)?.at ?? this.#indexedBytes
      while (at < this.#end) {
        const record = await readRecord(this.#codec, file, this.name, at)
        const step = Array.isArray(record.value) ? stepIn(record) : null
        const lastIndex = step?.entries.at(-1)?.index ?? 0
        if (at === this.#indexedBytes) {
          if (step !== null) this.#places.push({ lastIndex, at })
          this.#indexedBytes = record.end
        }
        if (step !== null && lastIndex >= from) return startingAt(step, from)
        at = record.end
      }
      return null
    })
  }

  async #opened<T>(work: (file: DiskFile) => Promise<T>): Promise<T> {
    const file = await this.#disk.open(this.name, { create: false })
    try {
      return await work(file)
    } finally {
      await file.close()
    }
  }
}

function startingAt({ previous, entries }: ArchivedEntries, from: number): ArchivedEntries | null {
  const skipped = from - 1 - previous.index
  if (skipped < 0) return null
  const { term, index } = entries[skipped - 1] ?? previous
  return { previous: { term, index }, entries: entries.slice(skipped) }
}
