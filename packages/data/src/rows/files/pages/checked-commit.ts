import { mixed } from '@troupe/core/internal/network'
import { CorruptFileError } from '../../corrupt-file.ts'
import type { CheckedPages } from './checked-pages.ts'
import { Cursor, type Step } from './cursor.ts'
import { checksumOfAll, Key, type Meta, type Overflow, Page, type Root } from './page.ts'

/** The state of a file after a commit. */
export interface Committed {
  readonly entries: Root
  /** The checksum of the list of free pages, which only LMDB reads. */
  readonly freeSum: number
}

export const EMPTY: Committed = { entries: { page: 0, depth: 0, transaction: 0 }, freeSum: 0 }

const sought = /* @__PURE__ */ new Key()
/** Buffers for unverified pages, by their height in the tree. */
const buffers: Page[] = []

/**
 * Verifies the pages that LMDB is about to read for a transaction, and afterwards records the checksums of those that it has written.
 *
 * The new pages are not taken on trust: the checksums of their entries must add up to those of the replaced pages and the changes.
 * So a corrupt row never gets a valid checksum by being copied. All methods may throw a {@link CorruptFileError}.
 */
export class CheckedCommit {
  readonly #pages: CheckedPages
  readonly #before: Committed
  /** The branches on the way to the changed keys. */
  readonly #visited = new Set<number>()
  /** The children of those branches. LMDB copies a page that it changes, so a child with one of these numbers is unchanged. */
  readonly #old = new Set<number>()
  /** The checksums of the keys in those branches. */
  readonly #oldKeys = new Set<number>()
  /** The other keys of new branches, and where they are. */
  readonly #newKeys: (Step & { readonly key: string })[] = []
  /** The unchanged pages below new ones. */
  readonly #kept = new Set<number>()
  /** The sum of the entries that the commit is expected to add, less that of the entries that were found added. */
  #balance = 0

  /** @param isAppend whether all keys are greater than those of the file */
  constructor(
    pages: CheckedPages,
    before: Committed,
    changes: readonly (readonly [key: string, bytes: Uint8Array | null])[],
    isAppend: boolean,
  ) {
    this.#pages = pages
    this.#before = before
    pages.uncache()
    if (before !== EMPTY && this.#freeSumOf(pages.readMeta()) !== before.freeSum)
      throw new CorruptFileError('its list of free pages has a wrong checksum')
    for (const [i, [key, bytes]] of changes.entries()) {
      sought.set(key)
      if (!isAppend || i === 0) this.#prepare(new Cursor(pages, before.entries, sought), bytes === null)
      if (bytes !== null) this.#add(mixed(sought.checksum, checksumOfAll(bytes)))
    }
  }

  #add(sum: number): void {
    this.#balance = (this.#balance + sum) | 0
  }

  #prepare(cursor: Cursor, isDeletion: boolean): void {
    const pages = this.#pages
    if (cursor.isExact) {
      const { leaf, node } = cursor
      const overflow = leaf.overflow(node)
      this.#add(-pages.entrySum(leaf, node))
      if (overflow !== null) this.#checkHead(overflow)
    }
    for (const { page, index } of cursor.path.slice(0, -1)) {
      const branch = pages.read(page)
      const { count } = branch
      if (!this.#visited.has(page)) this.#visit(page, branch)
      if (!isDeletion) continue
      // LMDB fills up a page from its neighbours.
      const neighbours = [index - 1, index + 1].filter((i) => i >= 0 && i < count).map((i) => branch.child(i))
      for (const neighbour of neighbours) pages.read(neighbour)
    }
  }

  #visit(number: number, branch: Page): void {
    this.#visited.add(number)
    for (let i = 0; i < branch.count; i++) {
      this.#old.add(branch.child(i))
      this.#oldKeys.add(branch.keyChecksum(branch.node(i)))
    }
  }

  /** LMDB frees as many pages as the head of a value names. */
  #checkHead(overflow: Overflow): void {
    if (!this.#pages.readUnchecked(overflow.page, bufferFor(0)).isStartOf(overflow))
      throw new CorruptFileError(`page ${overflow.page} has a wrong head`)
  }

  /** Call it right after the commit. */
  end(): Committed {
    const pages = this.#pages
    for (const number of [0, 1]) pages.record(number, pages.readUnchecked(number, bufferFor(0)), false)
    const meta = pages.readMeta()
    const { entries } = meta
    const old = this.#before.entries
    if (entries.depth > 0) this.#recordTree(entries.page, entries.depth, entries.transaction)
    if (old.depth > 0) this.#subtractReplaced(old.page, old.depth)
    if (this.#balance !== 0 || this.#kept.size > 0)
      throw new CorruptFileError('the entries after a write do not match its changes')
    for (const border of this.#newKeys) this.#checkBorder(entries, border)
    return { entries, freeSum: this.#freeSumOf(meta) }
  }

  #recordTree(number: number, height: number, transaction: number): void {
    const page = this.#old.has(number) ? null : this.#readNode(number, height)
    if (page === null || page.transaction !== transaction || transaction === this.#before.entries.transaction) {
      this.#kept.add(number)
      return
    }
    for (let index = 0, { count } = page; index < count; index++) {
      const node = page.node(index)
      const overflow = height === 1 ? page.overflow(node) : null
      if (overflow?.transaction === transaction) this.#pages.recordValue(overflow)
      if (height === 1) continue
      if (index > 0 && !this.#oldKeys.has(page.keyChecksum(node)))
        this.#newKeys.push({ page: number, index, key: page.key(node) })
      this.#recordTree(page.child(index), height - 1, transaction)
    }
    this.#pages.record(number, page, height === 1)
    if (height === 1) this.#add(-this.#pages.totalOf(number))
  }

  /** A key of a branch must lie between the entries of the pages that it separates. */
  #checkBorder(root: Root, { page, index, key }: Step & { readonly key: string }): void {
    const cursor = new Cursor(this.#pages, root, sought.set(key))
    const level = cursor.path.findIndex((step) => step.page === page && step.index === index)
    const isAtStart = level >= 0 && cursor.path.slice(level + 1).every((step) => step.index === 0)
    if (!isAtStart || !cursor.move(-1) || cursor.leaf.compare(cursor.node, sought) >= 0)
      throw new CorruptFileError('its keys are out of order')
  }

  #subtractReplaced(number: number, height: number): void {
    if (this.#kept.delete(number)) return
    if (height === 1) return void this.#add(this.#pages.totalOf(number))
    const branch = this.#pages.read(number)
    const children = Array.from({ length: branch.count }, (_, i) => branch.child(i))
    for (const child of children) this.#subtractReplaced(child, height - 1)
  }

  #freeSumOf({ free }: Meta): number {
    return free.depth === 0 ? 0 : this.#treeSum(free.page, free.depth)
  }

  #treeSum(number: number, height: number): number {
    const page = this.#readNode(number, height)
    let sum = page.checksum
    for (let i = 0; i < page.count; i++) {
      const overflow = height === 1 ? page.overflow(page.node(i)) : null
      if (height > 1) sum = mixed(sum, this.#treeSum(page.child(i), height - 1))
      if (overflow === null) continue
      this.#checkHead(overflow)
      sum = mixed(sum, checksumOfAll(this.#pages.readUncheckedValue(overflow)))
    }
    return sum
  }

  #readNode(number: number, height: number): Page {
    const page = this.#pages.readUnchecked(number, bufferFor(height))
    if (!page.isNode(number, height)) throw new CorruptFileError(`page ${number} is malformed`)
    return page
  }
}

function bufferFor(height: number): Page {
  buffers[height] ??= new Page()
  return buffers[height]
}
