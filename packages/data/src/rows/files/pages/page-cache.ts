import { PAGE_BYTES, Page } from './page.ts'

/** 2 MiB, which hold the branches of half a gigabyte of rows. */
const CACHED_PAGES = 256
/** 8 MiB, which hold the directories of a million rows. */
const DIRECTORY_WORDS = 2 * 1024 * 1024
/** Once the directories do not fit, a read replaces one only this rarely. Making one costs as much as the read. */
const REPLACE_EVERY = 8

export interface Slot {
  readonly page: Page
  /** Identifies the file, and its state; 0 while the slot is empty. */
  owner: number
  number: number
}

/** The verified pages of a node's files, and the directories of their leaves. The memory is taken when it is first used. */
export class PageCache {
  readonly directories: Directories = new Directories()
  readonly #slots: (Slot | undefined)[] = new Array(CACHED_PAGES)
  #owners = 0

  newOwner(): number {
    return ++this.#owners
  }

  /** Each page has one slot, and replaces the page in it. */
  slotOf(owner: number, number: number): Slot {
    const place = (number + 167 * owner) % CACHED_PAGES
    this.#slots[place] ??= { page: new Page(), owner: 0, number: 0 }
    return this.#slots[place]
  }
}

/** The bits of a word that hold the offset of a node. */
const OFFSET = PAGE_BYTES - 1

/**
 * A directory lists the place and the checksum of each entry of a leaf. With it a read of one row fetches and verifies only that row,
 * and a miss reads nothing. A whole page takes twice as long as the rest of a `get`.
 *
 * Directories lie in a ring, where the newest overwrites the oldest. Each is a count, and then two words for each entry: a part of
 * its key's checksum with its offset, and its checksum.
 */
export class Directories {
  #words: Int32Array = new Int32Array(0)
  /** The number of words that were ever taken. A position counts from the same start, and is never 0. */
  #end = 1
  #refused = 0

  has(position: number): boolean {
    return position > 0 && position >= this.#end - DIRECTORY_WORDS
  }

  /** Whether the next directory is worth its cost. */
  admits(): boolean {
    return this.#end < DIRECTORY_WORDS || ++this.#refused % REPLACE_EVERY === 0
  }

  /** Takes the room for a directory, whose entries `set` fills in. @returns its position */
  add(count: number): number {
    if (this.#words.length === 0) this.#words = new Int32Array(DIRECTORY_WORDS)
    const rest = DIRECTORY_WORDS - (this.#end % DIRECTORY_WORDS)
    if (rest <= 2 * count) this.#end += rest
    const position = this.#end
    this.#words[position % DIRECTORY_WORDS] = count
    this.#end += 1 + 2 * count
    return position
  }

  set(position: number, index: number, keyChecksum: number, node: number, checksum: number): void {
    const at = (position % DIRECTORY_WORDS) + 1 + 2 * index
    this.#words[at] = (keyChecksum & ~OFFSET) | node
    this.#words[at + 1] = checksum
  }

  /** The entries that may have a key: nearly always one or none. The node of each ends at or before `end`. */
  find(position: number, keyChecksum: number): readonly Listed[] {
    const words = this.#words
    const first = (position % DIRECTORY_WORDS) + 1
    const last = first + 2 * words[first - 1]!
    const found: Listed[] = []
    for (let at = first; at < last; at += 2) {
      if (((words[at]! ^ keyChecksum) & ~OFFSET) !== 0) continue
      const node = words[at]! & OFFSET
      let end = PAGE_BYTES
      for (let other = first; other < last; other += 2) {
        const offset = words[other]! & OFFSET
        if (offset > node && offset < end) end = offset
      }
      found.push({ node, end, checksum: words[at + 1]! })
    }
    return found
  }
}

export interface Listed {
  readonly node: number
  readonly end: number
  readonly checksum: number
}
