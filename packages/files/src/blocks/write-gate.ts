import type { ActorSystem } from '@troupe/core'
import { diskReserveBytes } from '@troupe/data'
import { BLOCK_BYTES } from '../model/block.ts'
import type { Blocks } from './blocks.ts'

/** Blocks stop this far before the node's reserve, so that the names of the last files and the node's other data still fit. */
const MARGIN_PART = 0.05
const MAX_MARGIN_BYTES = 256 * 1024 * 1024
/** Other programs use the disk too. So a measurement holds only for this time, in ms, and for this part of the space that it found. */
const MEASURE_MS = 200
const MEASURE_PART = 1 / 8
/** A failed write counts for this long, unless a later one succeeds, in ms. The healers try one in each period. */
const FAILED_MS = 45_000

/** Decides whether a node takes new blocks. */
export class WriteGate {
  readonly #system: ActorSystem
  readonly #blocks: Blocks
  /** `endedBytes` is that of the start of the measurement, which may have missed all later writes. */
  #measured = { atMs: Number.NEGATIVE_INFINITY, freeBytes: Number.POSITIVE_INFINITY, keptBytes: 0, endedBytes: 0 }
  #measuring: Promise<void> | null = null
  /** The sums of all writes so far. */
  #startedBytes = 0
  #endedBytes = 0
  #failure: { readonly atMs: number; readonly message: string } | null = null

  constructor(system: ActorSystem, blocks: Blocks) {
    this.#system = system
    this.#blocks = blocks
  }

  /** Why the node takes no new blocks; null if it does. */
  get refusal(): string | null {
    if (this.#spareBytes < BLOCK_BYTES) return this.#shortage
    if (this.#failure === null || this.#system.clock.now() - this.#failure.atMs >= FAILED_MS) return null
    return `cannot write blocks: ${this.#failure.message}`
  }

  /** Runs the write of a new block. @throws an error with the code ENOSPC if the disk has no room for a whole block */
  async admit<T>(sizeBytes: number, write: () => Promise<T>): Promise<T> {
    const isOld = this.#system.clock.now() - this.#measured.atMs >= MEASURE_MS
    if (isOld || this.#unmeasuredBytes + BLOCK_BYTES > MEASURE_PART * this.#spareBytes) await this.measure()
    if (this.#spareBytes - this.#unmeasuredBytes < BLOCK_BYTES)
      throw Object.assign(new Error(`${this.#system.name} ${this.#shortage}`), { code: 'ENOSPC' })
    this.#startedBytes += sizeBytes
    try {
      const result = await write()
      this.#failure = null
      return result
    } catch (error) {
      this.#failure = { atMs: this.#system.clock.now(), message: (error as Error).message }
      throw error
    } finally {
      this.#endedBytes += sizeBytes
      // The refusal must show as soon as the last block has filled the disk.
      if (this.#spareBytes - this.#unmeasuredBytes < BLOCK_BYTES) await this.measure()
    }
  }

  /** Reads the free space. Concurrent calls share one measurement. */
  measure(): Promise<void> {
    this.#measuring ??= this.#measure().finally(() => {
      this.#measuring = null
    })
    return this.#measuring
  }

  async #measure(): Promise<void> {
    const endedBytes = this.#endedBytes
    // If the disk cannot be measured, the write decides: it creates a deleted folder again, or fails with the cause.
    const { freeBytes, totalBytes } = await this.#blocks.room().catch(() => ({ freeBytes: 0, totalBytes: 0 }))
    this.#measured = {
      atMs: this.#system.clock.now(),
      freeBytes: totalBytes === 0 ? Number.POSITIVE_INFINITY : freeBytes,
      keptBytes: diskReserveBytes(this.#system, totalBytes) + Math.min(MAX_MARGIN_BYTES, MARGIN_PART * totalBytes),
      endedBytes,
    }
  }

  get #spareBytes(): number {
    return this.#measured.freeBytes - this.#measured.keptBytes
  }

  get #unmeasuredBytes(): number {
    return this.#startedBytes - this.#measured.endedBytes
  }

  get #shortage(): string {
    const { freeBytes, keptBytes } = this.#measured
    return `is out of disk space for blocks: ${mib(freeBytes)} MiB are free, and a block needs ${mib(keptBytes + BLOCK_BYTES)} MiB with the reserve`
  }
}

function mib(bytes: number): string {
  return (bytes / 2 ** 20).toFixed(1)
}
