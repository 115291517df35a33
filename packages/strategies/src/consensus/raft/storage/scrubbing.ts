import { DiskFailedError, FileNotFoundError } from '@troupe/core'
import { isShortage, Serial } from '@troupe/core/internal/kernel'
import { RaftStorageDamagedError } from '../errors.ts'
import type { Sleep } from '../storage.ts'
import { HEAD_BYTES, hasValidChecksum, lengthAt } from './file-record.ts'

/** A file of records, as far as it is complete. */
export interface ScrubbedFile {
  readonly name: string
  readonly sizeBytes: number
  /** @returns null once the file is no longer needed */
  read(at: number, length: number): Promise<Uint8Array | null>
}

const CHUNK_BYTES = 256 * 1024
/** Larger than any batch of a log. A corrupt length must not cause a huge read. */
const MAX_RECORD_BYTES = 128 * 1024 * 1024
/** 2 MiB a second. */
const BYTES_PER_MS = 2_097
/** The pause before each pass is at least this long, and nine times as long as the pass before it. */
const PAUSE_MS = 20_000
const PAUSE_FACTOR = 9

/**
 * Reads the files of one log, and of its members, again and again. Corruption is then found while the memory or the row files still
 * have the data. The members take turns, so a log has one timer, however many groups it has.
 */
export class Scrubber {
  readonly #turns = new Serial()
  /** The groups that have had their turn in this pass; null before the first pass. */
  #done: Set<string> | null = null
  #passBytes = 0
  /** The bytes that were read since the last wait. */
  #owedBytes = 0

  /** @param work is told whether it begins a pass */
  inTurn<T>(group: string, sleep: Sleep, work: (isFirst: boolean) => Promise<T>): Promise<T> {
    return this.#turns.run(async () => {
      const isFirst = this.#done?.has(group) ?? true
      if (isFirst) {
        await sleep(Math.max(PAUSE_MS, (PAUSE_FACTOR * this.#passBytes) / BYTES_PER_MS))
        this.#done = new Set()
        this.#passBytes = 0
      }
      this.#done?.add(group)
      return work(isFirst)
    })
  }

  /** @returns a description of the first corruption; null if there is none. Rejects if the process lacks the resources to read */
  async corruptionIn(files: readonly ScrubbedFile[], sleep: Sleep): Promise<string | null> {
    for (const file of files) {
      const what = await this.#check(file, sleep).catch((error: unknown) => {
        if (error instanceof FileNotFoundError) return 'is missing'
        if (error instanceof RaftStorageDamagedError) return 'cannot be read'
        if (error instanceof DiskFailedError && !isShortage(error)) return `cannot be read (${error.message})`
        throw error
      })
      if (what !== null) return `the file "${file.name}" ${what}`
    }
    return null
  }

  async #check(file: ScrubbedFile, sleep: Sleep): Promise<string | null> {
    for (let at = 0, length = CHUNK_BYTES; at < file.sizeBytes;) {
      const wanted = Math.min(length, file.sizeBytes - at)
      const bytes = await file.read(at, wanted)
      if (bytes === null) return null
      const { end, nextBytes } = intactPartOf(bytes, at)
      at += end
      const isCut = bytes.length < wanted
      if (
        isCut ||
        nextBytes === null ||
        (at < file.sizeBytes && nextBytes > Math.min(MAX_RECORD_BYTES, file.sizeBytes - at))
      )
        return `is corrupt at byte ${at}`
      length = Math.max(CHUNK_BYTES, nextBytes)
      await this.pay(bytes.length, sleep)
    }
    return null
  }

  /** Waits as long as the bytes that were read cost. */
  async pay(bytes: number, sleep: Sleep): Promise<void> {
    this.#passBytes += bytes
    this.#owedBytes += bytes
    if (this.#owedBytes < CHUNK_BYTES) return
    const ms = this.#owedBytes / BYTES_PER_MS
    this.#owedBytes = 0
    await sleep(ms)
  }
}

/**
 * @param place where in its file the chunk begins, with a record
 * @returns the end of its whole and valid records, and how much the next one needs at least; null if that one is corrupt
 */
function intactPartOf(chunk: Uint8Array, place: number): { readonly end: number; readonly nextBytes: number | null } {
  const view = new DataView(chunk.buffer, chunk.byteOffset, chunk.length)
  let end = 0
  while (end + HEAD_BYTES <= chunk.length) {
    const length = lengthAt(view, end, place + end)
    if (length === null || end + length > chunk.length) return { end, nextBytes: length }
    if (!hasValidChecksum(chunk.subarray(end, end + length))) return { end, nextBytes: null }
    end += length
  }
  return { end, nextBytes: HEAD_BYTES }
}
