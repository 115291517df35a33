import type { Disk } from '@troupe/core'
import { Serial } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import { contentOf, recordOf, recordsIn } from './file-record.ts'

/** A place in a log. */
export interface LogPosition {
  /** The number of a segment; 0 before the first one. */
  readonly segment: number
  readonly bytes: number
}

export const LOG_START: LogPosition = { segment: 0, bytes: 0 }

/** A longer file is replaced, so that it stays within one block. */
const MAX_BYTES = 4_000

/**
 * Records in `LOG.synced` how far a log is on disk. The log cannot do that itself, because damage to its end would take the record too.
 *
 * The last valid record counts. It is a lower bound, so it stays true while a version that ignores this file continues the log.
 */
export class SyncedFile {
  readonly #disk: Disk
  readonly #name: string
  readonly #nextName: string
  readonly #codec = new DataCodec()
  readonly #serial = new Serial()
  #recorded = LOG_START

  constructor(disk: Disk, log: string) {
    this.#disk = disk
    this.#name = `${log}.synced`
    this.#nextName = `${log}.syncing`
  }

  /** @param files all names on the disk */
  async read(files: readonly string[]): Promise<LogPosition> {
    if (!files.includes(this.#name)) return LOG_START
    const last = [...recordsIn(this.#codec, await contentOf(this.#disk, this.#name))].at(-1)
    if (last === undefined) return LOG_START
    const [segment, bytes] = last.value as readonly [number, number]
    return { segment, bytes }
  }

  has({ segment, bytes }: LogPosition): boolean {
    return segment === this.#recorded.segment && bytes === this.#recorded.bytes
  }

  /** @param position the log is on disk up to there, and so is the name of that segment */
  record(position: LogPosition): Promise<void> {
    return this.#serial.run(async () => {
      if (this.has(position)) return
      const at = await this.#append(this.#name, position)
      if (at > MAX_BYTES) {
        await this.#append(this.#nextName, position)
        await this.#disk.rename(this.#nextName, this.#name)
      }
      if (at === 0 || at > MAX_BYTES) await this.#disk.sync()
      this.#recorded = position
    })
  }

  /** Opens the file each time, so that a deleted one is created again. @returns the place of the record */
  async #append(name: string, { segment, bytes }: LogPosition): Promise<number> {
    const file = await this.#disk.open(name)
    try {
      const at = file.sizeBytes
      await file.append(recordOf(this.#codec, at, [segment, bytes], []))
      await file.sync()
      return at
    } finally {
      await file.close()
    }
  }
}
