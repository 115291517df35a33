import { mixed } from '@troupe/core/internal/network'
import { CorruptFileError } from '../../corrupt-file.ts'
import { ValueCopies } from '../../value-copies.ts'
import { checksumOfAll, HEAD_BYTES, type Key, type Meta, type Overflow, PAGE_BYTES, Page } from './page.ts'
import type { Listed, PageCache } from './page-cache.ts'

/** Fills a part of a buffer from an offset of the file. @throws {CorruptFileError} if the file ends before, or cannot be read */
export type ReadAt = (target: Uint8Array, start: number, end: number, offset: number) => void

const copies = /* @__PURE__ */ new ValueCopies()
/** A single node is read into it, at its own offset. */
const partial = /* @__PURE__ */ new Page()

/**
 * The pages of an LMDB file, and their checksums. LMDB has none, and it follows whatever it finds in its memory map. The checksums are
 * kept outside the file, so they also reveal a page that is intact but outdated. All reads may throw a {@link CorruptFileError}.
 */
export class CheckedPages {
  readonly #readAt: ReadAt
  readonly #cache: PageCache
  #owner: number
  /** Two words for each page: its checksum, and for a leaf the sum of its entries. An overflow has the checksum of its value. */
  #sums: Int32Array
  /** For each leaf, the position of its directory in the cache; 0 for none. */
  #directories: Float64Array
  #count: number

  /** @param saved the result of `save` */
  constructor(readAt: ReadAt, cache: PageCache, saved: Uint8Array = new Uint8Array(0)) {
    this.#readAt = readAt
    this.#cache = cache
    this.#owner = cache.newOwner()
    this.#sums = new Int32Array(new Uint8Array(saved).buffer)
    this.#count = this.#sums.length / 2
    this.#directories = new Float64Array(this.#count)
  }

  save(): Uint8Array {
    return new Uint8Array(this.#sums.buffer, 0, 8 * this.#count)
  }

  // Verified reads

  /** @returns a page that is valid until the next read of any file */
  read(number: number): Page {
    const slot = this.#cache.slotOf(this.#owner, number)
    if (slot.owner === this.#owner && slot.number === number) return slot.page
    slot.owner = 0
    if (this.readUnchecked(number, slot.page).checksum !== this.#sums[2 * number]) throw wrongChecksum(number)
    slot.owner = this.#owner
    slot.number = number
    return slot.page
  }

  /** The later of the two meta pages. */
  readMeta(): Meta {
    const first = this.read(0).meta
    const second = this.read(1).meta
    return first.entries.transaction < second.entries.transaction ? second : first
  }

  /** The value of a key in a leaf. */
  find(number: number, key: Key): Uint8Array | undefined {
    const { directories } = this.#cache
    const position = this.#directories[number] ?? 0
    if (directories.has(position)) {
      for (const listed of directories.find(position, key.checksum))
        if (this.#readNode(number, listed).compare(listed.node, key) === 0) return this.valueOf(partial, listed.node)
      return undefined
    }
    const leaf = this.read(number)
    if (directories.admits()) this.#list(number, leaf)
    const index = leaf.search(key, 0)
    return leaf.hasAt(index, key) ? this.valueOf(leaf, leaf.node(index)) : undefined
  }

  #readNode(number: number, { node, end, checksum }: Listed): Page {
    this.#readAt(partial.bytes, node, end, number * PAGE_BYTES + node)
    if (partial.endOf(node) > end || this.entrySum(partial, node) !== checksum) throw wrongChecksum(number)
    return partial
  }

  /** @param node is verified */
  valueOf(leaf: Page, node: number): Uint8Array {
    const overflow = leaf.overflow(node)
    if (overflow === null) return copies.of(leaf.value(node))
    const value = this.readUncheckedValue(overflow)
    if (checksumOfAll(value) !== this.#sums[2 * overflow.page]) throw wrongChecksum(overflow.page)
    return value
  }

  /** The checksum of a key and its value. */
  entrySum(leaf: Page, node: number, keyChecksum: number = leaf.keyChecksum(node)): number {
    const overflow = leaf.overflow(node)
    return mixed(keyChecksum, overflow === null ? leaf.valueChecksum(node) : (this.#sums[2 * overflow.page] ?? 0))
  }

  /** Makes the directory of a leaf. @returns the sum of its entries */
  #list(number: number, leaf: Page): number {
    const { directories } = this.#cache
    const { count } = leaf
    const position = directories.add(count)
    let total = 0
    for (let i = 0; i < count; i++) {
      const node = leaf.node(i)
      const keyChecksum = leaf.keyChecksum(node)
      const sum = this.entrySum(leaf, node, keyChecksum)
      directories.set(position, i, keyChecksum, node, sum)
      total = (total + sum) | 0
    }
    this.#directories[number] = position
    return total
  }

  // For commits

  /** Makes later reads of whole pages go to the file. */
  uncache(): void {
    this.#owner = this.#cache.newOwner()
  }

  readUnchecked(number: number, page: Page): Page {
    this.#readAt(page.bytes, 0, PAGE_BYTES, number * PAGE_BYTES)
    return page
  }

  readUncheckedValue({ page, pages, sizeBytes }: Overflow): Uint8Array {
    if (HEAD_BYTES + sizeBytes > pages * PAGE_BYTES) throw new CorruptFileError(`the value in page ${page} is too long`)
    const value = new Uint8Array(sizeBytes)
    this.#readAt(value, 0, sizeBytes, page * PAGE_BYTES + HEAD_BYTES)
    return value
  }

  /** The sum of the entries of a leaf. */
  totalOf(number: number): number {
    return this.#sums[2 * number + 1] ?? 0
  }

  /** A commit has written this page. Record the overflows of a leaf before it. */
  record(number: number, page: Page, isLeaf: boolean): void {
    this.#set(number, page.checksum)
    if (isLeaf) this.#sums[2 * number + 1] = this.#list(number, page)
  }

  /** A commit has written this value. */
  recordValue(overflow: Overflow): void {
    this.#set(overflow.page, checksumOfAll(this.readUncheckedValue(overflow)))
  }

  #set(number: number, checksum: number): void {
    this.#count = Math.max(this.#count, number + 1)
    if (this.#count > this.#directories.length) this.#grow(Math.ceil(1.25 * this.#count))
    this.#sums[2 * number] = checksum
    this.#directories[number] = 0
    const slot = this.#cache.slotOf(this.#owner, number)
    if (slot.owner === this.#owner && slot.number === number) slot.owner = 0
  }

  #grow(count: number): void {
    const sums = new Int32Array(2 * count)
    const directories = new Float64Array(count)
    sums.set(this.#sums)
    directories.set(this.#directories)
    this.#sums = sums
    this.#directories = directories
  }
}

function wrongChecksum(page: number): CorruptFileError {
  return new CorruptFileError(`page ${page} has a wrong checksum`)
}
