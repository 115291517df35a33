import { CorruptFileError } from '../../corrupt-file.ts'
import type { CheckedPages } from './checked-pages.ts'
import type { Key, Page, Root } from './page.ts'

/** A page on the way from the root, and the index of a node in it. */
export interface Step {
  page: number
  index: number
}

/** The value of a key in a tree of an LMDB file. @throws {CorruptFileError} */
export function lookUp(pages: CheckedPages, root: Root, key: Key): Uint8Array | undefined {
  if (root.depth === 0) return undefined
  let number = root.page
  for (let height = root.depth; height > 1; height--) {
    const branch = pages.read(number)
    number = branch.child(branch.indexOfChild(key))
  }
  return pages.find(number, key)
}

/** A position in a tree of an LMDB file. It reads verified pages only. All methods may throw a {@link CorruptFileError}. */
export class Cursor {
  /** From the root to a leaf. */
  readonly path: Step[] = []
  /** Whether the key of the constructor exists. Otherwise the position was after the preceding keys, possibly at the end of a leaf. */
  readonly isExact: boolean = false
  readonly #pages: CheckedPages
  readonly #root: Root

  /** Goes to the leaf in which a key belongs. */
  constructor(pages: CheckedPages, root: Root, key: Key) {
    this.#pages = pages
    this.#root = root
    for (let height = root.depth, number = root.page; height > 0; height--) {
      const page = this.#read(number)
      const index = height > 1 ? page.indexOfChild(key) : page.search(key, 0)
      this.path.push({ page: number, index })
      if (height > 1) number = page.child(index)
      else this.isExact = page.hasAt(index, key)
    }
  }

  /** Goes `count` entries forward, or one back. 0 only leaves the end of a leaf. @returns false if there is no such entry */
  move(count: number): boolean {
    const last = this.path.at(-1)
    if (last === undefined) return false
    last.index += count
    for (let length = this.leaf.count; last.index >= length; length = this.leaf.count) {
      const rest = last.index - length
      if (!this.#toSibling(1)) return false
      last.index = rest
    }
    return last.index >= 0 || this.#toSibling(-1)
  }

  /** Goes to the nearest entry of the next or the previous leaf. */
  #toSibling(direction: 1 | -1): boolean {
    const { path } = this
    const hasSibling = ({ page, index }: Step): boolean =>
      direction === 1 ? index + 1 < this.#read(page).count : index > 0
    let level = path.length - 2
    while (level >= 0 && !hasSibling(path[level]!)) level--
    if (level < 0) return false
    path[level]!.index += direction
    for (; level < path.length - 1; level++) {
      const { page, index } = path[level]!
      const below = path[level + 1]!
      below.page = this.#read(page).child(index)
      below.index = direction === 1 ? 0 : this.#read(below.page).count - 1
    }
    return true
  }

  get leaf(): Page {
    return this.#read(this.path[this.path.length - 1]!.page)
  }

  /** The offset of the entry in its leaf. */
  get node(): number {
    return this.leaf.node(this.path[this.path.length - 1]!.index)
  }

  get key(): string {
    return this.leaf.key(this.node)
  }

  get value(): Uint8Array {
    return this.#pages.valueOf(this.leaf, this.node)
  }

  #read(number: number): Page {
    const page = this.#pages.read(number)
    if (page.transaction > this.#root.transaction) throw new CorruptFileError(`page ${number} was reused too early`)
    return page
  }
}
