import { type Disk, type DiskFile, FileClosedError } from '@troupe/core'
import { Serial } from '@troupe/core/internal/kernel'
import { assert } from '../../rows/errors.ts'
import { defectOfListed, type LogDefect, type LogRange, NO_FILES, numberIn, rangeFile, rangeIn } from './log-range.ts'
import type { RecordFile } from './record-file.ts'
import { isUnreadable } from './watched-disk.ts'

/**
 * Keeps the list of the files of one log, so that a start notices a lost or truncated file.
 *
 * Invariants: the list exists before the first file does. It has a file before a write to that file is durable, and no longer has a
 * file when that is removed. Before `check` and after `close`, the log is not locked: no file of it changes, and no file is opened,
 * renamed or removed.
 */
export class LogFiles {
  /** The disk for the log. Call `check` before the log uses it. */
  readonly disk: Disk
  readonly #disk: Disk
  readonly #log: string
  readonly #file: RecordFile<LogRange>
  /** Serializes the calls of `#file`. */
  readonly #serial = new Serial()
  /** `unchecked` until the files have passed a check; `absent` for a log that has not been created. */
  #listed: LogRange | 'unchecked' | 'absent' = 'unchecked'
  /** The number of the newest file, whose name may not be durable yet. */
  #newest = 0
  /** The file that was synced last. Its number is NaN while it has a temporary name. */
  #synced = { number: Number.NaN, bytes: 0 }
  /** The number that the file got by a rename that is not durable yet. */
  #renamed: number | null = null
  /** The call of `saveSize` that has not started yet. */
  #savingSize: Promise<void> | null = null

  constructor(disk: Disk, log: string) {
    this.#disk = disk
    this.#log = log
    this.#file = rangeFile(disk, log)
    this.disk = {
      open: async (name, options) => {
        this.#requireChecked()
        return this.#measured(name, await disk.open(name, options))
      },
      list: () => disk.list(),
      rename: async (from, to) => {
        this.#requireChecked()
        await disk.rename(from, to)
        if (numberIn(log, to) > 0) this.#renamed = numberIn(log, to)
      },
      remove: (name) => this.#remove(name),
      // The log syncs the folder before it relies on a new file.
      sync: () => this.#sync(),
    }
  }

  /** Compares the files with the list, unless they have passed since the last `close`. @throws {NewerFormatError | CorruptFolderError} */
  check(): Promise<LogDefect | null> {
    return this.#serial.run(async () => {
      if (this.#listed !== 'unchecked') return null
      const listed = await this.#file.read()
      const files = await this.#disk.list()
      const defect = await defectOfListed(this.#disk, this.#log, listed, files)
      if (defect !== null) return defect
      this.#listed = listed ?? 'absent'
      this.#newest = rangeIn(this.#log, files).last
      this.#synced = { number: Number.NaN, bytes: 0 }
      return null
    })
  }

  /** Whether the log has passed its check, and has been created. */
  get exists(): boolean {
    return typeof this.#listed !== 'string'
  }

  /** Whether a file, which may be corrupt, contains one of some strings. An unreadable file contains none. */
  async mention(texts: readonly string[]): Promise<boolean> {
    for (const name of (await this.#disk.list()).filter((file) => numberIn(this.#log, file) > 0)) {
      const content = await this.#textOf(name).catch((error: unknown) => {
        if (isUnreadable(error)) return ''
        throw error
      })
      if (texts.some((text) => content.includes(text))) return true
    }
    return false
  }

  async #textOf(name: string): Promise<string> {
    const file = await this.#disk.open(name, { create: false })
    try {
      return new TextDecoder().decode(await file.read(0, file.sizeBytes))
    } finally {
      await file.close()
    }
  }

  /** Writes the list of a new log. */
  create(): Promise<void> {
    return this.#serial.run(async () => {
      assert(this.#listed !== 'unchecked', 'only a checked log is written')
      if (this.#listed !== 'absent') return
      await this.#file.write(NO_FILES)
      this.#listed = NO_FILES
    })
  }

  /** Writes the list again if its file is corrupt, missing or replaced. @returns the name of that file; null if it is intact */
  scrub(): Promise<string | null> {
    return this.#serial.run(async () => {
      return typeof this.#listed !== 'string' && (await this.#file.restore(this.#listed)) ? this.#file.name : null
    })
  }

  /** Records the durable size of the last file, so that a start notices if it is shorter. Calls that wait share one write. */
  saveSize(): Promise<void> {
    this.#savingSize ??= this.#serial.run(() => {
      this.#savingSize = null
      return this.#replace((listed) => this.#withSize(listed))
    })
    return this.#savingSize
  }

  /** Call it when the log has closed. */
  close(): Promise<void> {
    return this.saveSize().finally(() => {
      this.#listed = 'unchecked'
    })
  }

  /** Tracks the durable size of a file of the log. */
  #measured(name: string, file: DiskFile): DiskFile {
    if (Number.isNaN(numberIn(this.#log, name)) && name !== `${this.#log}.groups.next`) return file
    const synced = { number: numberIn(this.#log, name), bytes: 0 }
    if (synced.number > this.#newest) this.#newest = synced.number
    return {
      get sizeBytes(): number {
        return file.sizeBytes
      },
      append: (bytes, isBeforeSync) => {
        this.#requireChecked()
        return file.append(bytes, isBeforeSync)
      },
      read: (offset, length) => file.read(offset, length),
      truncate: (sizeBytes) => {
        this.#requireChecked()
        return file.truncate(sizeBytes)
      },
      prepareSpace: () => file.prepareSpace?.(),
      close: () => file.close(),
      sync: async () => {
        const { sizeBytes } = file
        await file.sync()
        synced.bytes = sizeBytes
        this.#synced = synced
      },
    }
  }

  async #sync(): Promise<void> {
    const last = this.#newest
    const synced = this.#synced
    const renamed = this.#renamed
    await this.#disk.sync()
    if (renamed !== null && Number.isNaN(synced.number)) synced.number = renamed
    if (renamed === this.#renamed) this.#renamed = null
    await this.#update((listed) =>
      last > listed.last ? this.#withSize({ first: Math.max(1, listed.first), last }) : listed,
    )
  }

  async #remove(name: string): Promise<void> {
    this.#requireChecked()
    const number = numberIn(this.#log, name)
    if (number > 0) await this.#update((listed) => (number < listed.first ? listed : { ...listed, first: number + 1 }))
    await this.#disk.remove(name)
  }

  /** @returns the same range unless more of its last file is durable */
  #withSize(listed: LogRange): LogRange {
    const { number, bytes } = this.#synced
    return number === listed.last && bytes > (listed.lastBytes ?? 0) ? { ...listed, lastBytes: bytes } : listed
  }

  #update(change: (listed: LogRange) => LogRange): Promise<void> {
    return this.#serial.run(async () => {
      this.#requireChecked()
      await this.#replace(change)
    })
  }

  /** Work that outlasts the lock ends here, as it would in a crash. */
  #requireChecked(): void {
    if (this.#listed === 'unchecked') throw new FileClosedError(`${this.#log}.groups`, 'write to')
  }

  async #replace(change: (listed: LogRange) => LogRange): Promise<void> {
    if (typeof this.#listed === 'string') return
    const listed = change(this.#listed)
    if (listed !== this.#listed) await this.#file.write(listed)
    this.#listed = listed
  }
}
