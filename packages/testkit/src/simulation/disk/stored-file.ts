import type { Random } from '@troupe/core'
import type { CrashWeights } from './disk-model.ts'

/** Unit that the cache of a disk keeps or loses. */
export const PAGE_BYTES = 4_096
/** Unit that a disk writes atomically. */
export const SECTOR_BYTES = 512
const SECTORS_PER_PAGE = PAGE_BYTES / SECTOR_BYTES

/**
 * A file with its current and its durable state: the content, and for each page changed since the last sync the content
 * that a crash may bring back. An append costs O(bytes), a sync or a crash O(changed pages).
 */
export class StoredFile {
  /** Its current name, or the last one if it was removed. */
  name: string
  /** Whole pages, with zeros after the end of the file. */
  #bytes = new Uint8Array(0)
  #size = 0
  #durableSize = 0
  /** Minimum size since the last sync. Bytes below it were synced and have not changed since. */
  #minSize = 0
  /** Durable content of each page that has changed since the last sync. */
  readonly #durable = new Map<number, Uint8Array>()
  /** Changed pages of a failed sync. The host considers them written, so later syncs skip them. */
  readonly #failedPages = new Set<number>()
  /** Whether zeros follow its end. The removal of `cut` ones is not durable yet. */
  #prepared: 'none' | 'written' | 'cut' = 'none'

  constructor(name: string) {
    this.name = name
  }

  get sizeBytes(): number {
    return this.#size
  }

  /** Number of pages, including a partial last one. */
  get pages(): number {
    return Math.ceil(this.#size / PAGE_BYTES)
  }

  /** Pages that a sync would write now, in the order of their first change. */
  get unsynced(): readonly number[] {
    return [...this.#durable.keys()].filter((page) => !this.#failedPages.has(page))
  }

  append(bytes: Uint8Array): void {
    const end = this.#size + bytes.byteLength
    this.#reserve(end)
    for (let page = pageOf(this.#size); page * PAGE_BYTES < end; page++) this.#keepDurable(page)
    this.#bytes.set(bytes, this.#size)
    this.#size = end
  }

  /** A crash may add zeros to its end, until a truncation is synced. */
  prepareSpace(): void {
    this.#prepared = 'written'
  }

  truncate(sizeBytes: number): void {
    if (this.#prepared === 'written') this.#prepared = 'cut'
    for (let page = pageOf(sizeBytes); page * PAGE_BYTES < this.#size; page++) this.#keepDurable(page)
    this.#bytes.fill(0, sizeBytes, this.#size)
    this.#size = sizeBytes
    this.#minSize = Math.min(this.#minSize, sizeBytes)
  }

  /** Returns a copy of the bytes, fewer at the end of the file. */
  read(offset: number, length: number): Uint8Array {
    return this.#bytes.slice(Math.min(offset, this.#size), Math.min(offset + length, this.#size))
  }

  sync(): void {
    if (this.#prepared === 'cut') this.#prepared = 'none'
    for (const page of this.unsynced) this.#durable.delete(page)
    this.#durableSize = this.#size
    this.#minSize = this.#size
  }

  failSync(): void {
    for (const page of this.#durable.keys()) this.#failedPages.add(page)
  }

  /**
   * Simulates a crash of the host. Synced data stays. Each other page is kept, dropped or torn, according to `weights`.
   * The file then ends after its last kept sector. In one case of four it keeps its current size, as if the size had
   * been written but not the content. An unsynced truncation is undone in one case of two.
   */
  crash(random: Random, weights: CrashWeights): void {
    const isPrepared = this.#prepared !== 'none'
    this.#prepared = 'none'
    if (this.#durable.size > 0) this.#settleAll(random, weights)
    if (!isPrepared || random.below(2) === 0) return
    this.append(new Uint8Array(SECTOR_BYTES))
    this.sync()
  }

  #settleAll(random: Random, weights: CrashWeights): void {
    const undone = this.#minSize < this.#durableSize && random.below(2) === 0
    let end = undone ? this.#durableSize : this.#minSize
    if (this.#size > end && random.below(4) === 0) end = this.#size
    this.#reserve(Math.max(this.#size, this.#durableSize))
    for (const page of [...this.#durable.keys()].sort((a, b) => a - b)) {
      const old = this.#durable.get(page)!
      if (!undone) old.fill(0, Math.max(0, Math.min(PAGE_BYTES, this.#minSize - page * PAGE_BYTES)))
      end = Math.max(end, this.#settle(page, old, drawFate(random, weights), random))
    }
    this.#size = end
    this.#durable.clear()
    this.#failedPages.clear()
    this.sync()
  }

  /** Applies the effect of the crash to one page. @returns the end of the last kept sector, 0 for none */
  #settle(page: number, old: Uint8Array, fate: keyof CrashWeights, random: Random): number {
    let end = 0
    for (let sector = 0; sector < SECTORS_PER_PAGE; sector++) {
      const from = page * PAGE_BYTES + sector * SECTOR_BYTES
      const kept = fate === 'kept' || (fate === 'torn' && random.below(2) === 0)
      // Sectors after the end of the file were never written.
      if (kept && from < this.#size) end = Math.min(from + SECTOR_BYTES, this.#size)
      else this.#bytes.set(old.subarray(sector * SECTOR_BYTES, (sector + 1) * SECTOR_BYTES), from)
    }
    return end
  }

  /** Flips one bit of a page, as if it had been written that way. */
  corrupt(page: number, random: Random): void {
    const from = page * PAGE_BYTES
    const at = from + random.below(Math.min(PAGE_BYTES, this.#size - from))
    this.#bytes[at] = this.#bytes[at]! ^ (1 << random.below(8))
  }

  /**
   * Moves the last write to page `from`, which began at `sizeBefore`, over the content of page `to`.
   *
   * @param to a page before `from`
   */
  misdirect(from: number, to: number, sizeBefore: number): void {
    this.#keepDurable(to)
    const start = Math.max(sizeBefore, from * PAGE_BYTES)
    const stray = this.#bytes.slice(start, Math.min(this.#size, (from + 1) * PAGE_BYTES))
    this.#bytes.set(stray, to * PAGE_BYTES + (start - from * PAGE_BYTES))
    this.#bytes.fill(0, start, start + stray.byteLength)
  }

  #keepDurable(page: number): void {
    this.#failedPages.delete(page)
    if (this.#durable.has(page)) return
    this.#durable.set(page, this.#bytes.slice(page * PAGE_BYTES, (page + 1) * PAGE_BYTES))
  }

  #reserve(sizeBytes: number): void {
    if (sizeBytes <= this.#bytes.byteLength) return
    const pages = Math.max(Math.ceil(sizeBytes / PAGE_BYTES), (2 * this.#bytes.byteLength) / PAGE_BYTES)
    const grown = new Uint8Array(pages * PAGE_BYTES)
    grown.set(this.#bytes)
    this.#bytes = grown
  }
}

/** Returns the number of the page that contains a byte. */
export function pageOf(offset: number): number {
  return Math.floor(offset / PAGE_BYTES)
}

function drawFate(random: Random, { kept, dropped, torn }: CrashWeights): keyof CrashWeights {
  const drawn = random.below(kept + dropped + torn)
  return drawn < kept ? 'kept' : drawn < kept + dropped ? 'dropped' : 'torn'
}
