// The layout of an LMDB file, data version 2: `MDB_page`, `MDB_node`, `MDB_ovpage` and `MDB_meta` in mdb.c.
import { mixed } from '@troupe/core/internal/network'
import { CorruptFileError } from '../../corrupt-file.ts'

/** LMDB allows keys of 4,026 bytes with this page size. */
export const PAGE_BYTES = 8_192

/** The size of a page number, and of a transaction id. */
const WORD = /* @__PURE__ */ ['arm', 'ia32'].includes(globalThis.process?.arch) ? 4 : 8
const FLAGS_AT = 2 * WORD + 2
const LOWER_AT = 2 * WORD + 4
export const HEAD_BYTES: number = 2 * WORD + 8
const BRANCH = 0x01
const LEAF = 0x02
const OVERFLOW = 0x04

const NODE_BYTES = 8
const BIG_DATA = 0x01

const MAGIC = 0xbeefc0de
const DATA_VERSION = 2
const TREES_AT = HEAD_BYTES + 8 + 2 * WORD
const TREE_BYTES = 8 + 5 * WORD

/** A B+ tree as one transaction has left it. */
export interface Root {
  readonly page: number
  /** The number of its levels; 0 if it is empty. */
  readonly depth: number
  readonly transaction: number
}

/** The contents of one of the first two pages. */
export interface Meta {
  readonly entries: Root
  /** The tree in which LMDB lists its free pages. */
  readonly free: Root
}

/** A value that has pages of its own. It follows the head of the first one. */
export interface Overflow {
  readonly page: number
  readonly pages: number
  readonly transaction: number
  readonly sizeBytes: number
}

/** No stored key is as long, so the rest of a longer one decides no comparison. */
const MAX_COMPARED = PAGE_BYTES / 2

/** The bytes of the key that is being sought. */
export class Key {
  readonly bytes: Uint8Array = new Uint8Array(3 * MAX_COMPARED)
  length = 0
  readonly #view = new DataView(this.bytes.buffer)

  set(key: string): this {
    this.length = writeKey(key.length > MAX_COMPARED ? key.slice(0, MAX_COMPARED) : key, this.bytes, 0)
    return this
  }

  get checksum(): number {
    return checksumOf(this.#view, 0, this.length)
  }
}

/** A buffer for one page. Branches and leaves have `count` nodes, whose indexes follow their keys. A `node` is an offset. */
export class Page {
  readonly bytes: Uint8Array = new Uint8Array(PAGE_BYTES)
  readonly #buffer = this.bytes.buffer
  readonly #view = new DataView(this.#buffer)

  get checksum(): number {
    return checksumOf(this.#view, 0, PAGE_BYTES)
  }

  /** The transaction that has written it. */
  get transaction(): number {
    return this.#word(WORD)
  }

  get count(): number {
    return this.#view.getUint16(LOWER_AT, true) >> 1
  }

  /** Whether it is a page at a height in a tree, and its nodes lie within it. Leaves have the height 1. */
  isNode(number: number, height: number): boolean {
    const kind = height === 1 ? LEAF : BRANCH
    const { count } = this
    const upper = HEAD_BYTES + this.#view.getUint16(LOWER_AT + 2, true)
    if (this.#word(0) !== number || this.#view.getUint16(FLAGS_AT, true) !== kind) return false
    if (count === 0 || HEAD_BYTES + 2 * count > upper || upper > PAGE_BYTES) return false
    for (let i = 0; i < count; i++) {
      const node = this.node(i)
      if (node < upper || node + NODE_BYTES > PAGE_BYTES) return false
      if ((height === 1 ? this.endOf(node) : this.#valueAt(node)) > PAGE_BYTES) return false
    }
    return true
  }

  /** Whether its head is that of the first page of a value. */
  isStartOf({ page, pages }: Overflow): boolean {
    const isOverflow = this.#view.getUint16(FLAGS_AT, true) === OVERFLOW
    return isOverflow && this.#word(0) === page && this.#view.getUint32(LOWER_AT, true) === pages
  }

  /** @throws {CorruptFileError} */
  get meta(): Meta {
    const view = this.#view
    const isKnown = view.getUint32(HEAD_BYTES, true) === MAGIC && view.getUint32(HEAD_BYTES + 4, true) === DATA_VERSION
    if (!isKnown || view.getUint32(TREES_AT, true) !== PAGE_BYTES)
      throw new CorruptFileError(`it is not an LMDB file of data version ${DATA_VERSION}`)
    const transaction = this.#word(TREES_AT + 2 * TREE_BYTES + WORD)
    const rootAt = (at: number): Root => ({
      page: this.#word(at + TREE_BYTES - WORD),
      depth: view.getUint16(at + 6, true),
      transaction,
    })
    return { free: rootAt(TREES_AT), entries: rootAt(TREES_AT + TREE_BYTES) }
  }

  /** The index of the first node from `from` on whose key is not less than a key; `count` if there is none. */
  search(key: Key, from: number): number {
    let low = from
    for (let high = this.count; low < high;) {
      const middle = (low + high) >> 1
      if (this.compare(this.node(middle), key) < 0) low = middle + 1
      else high = middle
    }
    return low
  }

  hasAt(index: number, key: Key): boolean {
    return index < this.count && this.compare(this.node(index), key) === 0
  }

  /** The index of the node of a branch that leads to a key. The first node has no key. */
  indexOfChild(key: Key): number {
    const index = this.search(key, 1)
    return this.hasAt(index, key) ? index : index - 1
  }

  /** The page to which a node of a branch points. */
  child(index: number): number {
    const node = this.node(index)
    const low = this.#view.getUint32(node, true)
    const high = WORD === 8 ? this.#view.getUint16(node + 4, true) : 0
    return high === 0 ? low : low + high * 2 ** 32
  }

  node(index: number): number {
    return HEAD_BYTES + this.#view.getUint16(HEAD_BYTES + 2 * index, true)
  }

  /** Negative if the key of a node is less than the other key. */
  compare(node: number, { bytes: key, length }: Key): number {
    const { bytes } = this
    const own = this.#keyLength(node)
    for (let i = 0, end = Math.min(own, length); i < end; i++) {
      const difference = bytes[node + NODE_BYTES + i]! - key[i]!
      if (difference !== 0) return difference
    }
    return own - length
  }

  key(node: number): string {
    return readKey(this.bytes, node + NODE_BYTES, this.#valueAt(node))
  }

  keyChecksum(node: number): number {
    return checksumOf(this.#view, node + NODE_BYTES, this.#valueAt(node))
  }

  /** Null if the value of a node is in this leaf. */
  overflow(node: number): Overflow | null {
    const flags = this.#view.getUint16(node + 4, true)
    if (flags === 0) return null
    if (flags !== BIG_DATA) throw new CorruptFileError('a node has unknown flags')
    const at = this.#valueAt(node)
    const sizeBytes = this.#view.getUint32(node, true)
    return { page: this.#word(at), transaction: this.#word(at + WORD), pages: this.#word(at + 2 * WORD), sizeBytes }
  }

  /** A view into this page, for a node without an overflow. */
  value(node: number): Uint8Array {
    return new Uint8Array(this.#buffer, this.#valueAt(node), this.#view.getUint32(node, true))
  }

  valueChecksum(node: number): number {
    return checksumOf(this.#view, this.#valueAt(node), this.endOf(node))
  }

  /** The end of a node of a leaf. */
  endOf(node: number): number {
    const isInline = this.#view.getUint16(node + 4, true) === 0
    return this.#valueAt(node) + (isInline ? this.#view.getUint32(node, true) : 3 * WORD)
  }

  #keyLength(node: number): number {
    return this.#view.getUint16(node + 6, true)
  }

  #valueAt(node: number): number {
    return node + NODE_BYTES + this.#keyLength(node)
  }

  #word(at: number): number {
    const low = this.#view.getUint32(at, true)
    const high = WORD === 8 ? this.#view.getUint32(at + 4, true) : 0
    return high === 0 ? low : low + high * 2 ** 32
  }
}

/** Each step is a bijection, so any change within one word changes the result. The `checksum` of frames cannot cover a range. */
function checksumOf(bytes: DataView, start: number, end: number): number {
  let a = end - start
  let b = a
  let c = a
  let d = a
  let at = start
  for (; at + 16 <= end; at += 16) {
    a = mixed(a, bytes.getInt32(at, true))
    b = mixed(b, bytes.getInt32(at + 4, true))
    c = mixed(c, bytes.getInt32(at + 8, true))
    d = mixed(d, bytes.getInt32(at + 12, true))
  }
  let sum = mixed(mixed(mixed(mixed(1, a), b), c), d)
  for (; at < end; at++) sum = mixed(sum, bytes.getUint8(at))
  return sum
}

export function checksumOfAll({ buffer, byteOffset, length }: Uint8Array): number {
  return checksumOf(new DataView(buffer, byteOffset, length), 0, length)
}

/** One to three bytes per UTF-16 unit, like UTF-8, so that byte order equals unit order. @returns the end of the key */
export function writeKey(key: string, target: Uint8Array, start: number): number {
  let at = start
  for (let i = 0; i < key.length; i++) {
    const unit = key.charCodeAt(i)
    if (unit < 0x80) target[at++] = unit
    else if (unit < 0x800) {
      target[at++] = 0xc0 | (unit >> 6)
      target[at++] = 0x80 | (unit & 0x3f)
    } else {
      target[at++] = 0xe0 | (unit >> 12)
      target[at++] = 0x80 | ((unit >> 6) & 0x3f)
      target[at++] = 0x80 | (unit & 0x3f)
    }
  }
  return at
}

export function readKey(bytes: Uint8Array, start: number, end: number): string {
  const units: number[] = []
  for (let at = start; at < end;) {
    const first = bytes[at++]!
    if (first < 0x80) units.push(first)
    else if (first < 0xe0) units.push(((first & 0x1f) << 6) | (bytes[at++]! & 0x3f))
    else units.push(((first & 0xf) << 12) | ((bytes[at++]! & 0x3f) << 6) | (bytes[at++]! & 0x3f))
  }
  return String.fromCharCode(...units)
}
