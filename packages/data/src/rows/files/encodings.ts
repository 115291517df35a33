// The bytes of the entries in a row file.
import type { StoredRow } from '../operations.ts'
import { storedRow } from '../row.ts'

/** How one table is stored. */
export interface Encoding<V> {
  /** The first character of its keys in the file. */
  readonly prefix: string
  /** The memory that a value takes before it is written, without its key. */
  memoryOf(value: V): number
  encode(value: V): Uint8Array
  decode(bytes: Uint8Array): V
}

const REVISION_AT = 0
const EXPIRES_AT = REVISION_AT + 8
/** The byte after the revision is 1 if an expiry time follows. */
const HAS_EXPIRY = 1

/** Small entries share buffers of this size. A buffer for each would take a third of the time of a rebuild. */
const SHARED_BYTES = 64 * 1024
let shared = /* @__PURE__ */ new Uint8Array(0)
const scratch = /* @__PURE__ */ new DataView(/* @__PURE__ */ new ArrayBuffer(8))

export const ROWS: Encoding<StoredRow> = {
  prefix: 'r',
  // Its record, the view of its value, and its share of the tree.
  memoryOf: ({ value }) => 240 + value.length,
  encode({ value, revision, expiresAtMs }) {
    const valueAt = EXPIRES_AT + (expiresAtMs === undefined ? 1 : 9)
    const bytes = bytesFor(valueAt + value.length)
    const view = viewOf(bytes)
    view.setFloat64(REVISION_AT, revision)
    bytes[EXPIRES_AT] = expiresAtMs === undefined ? 0 : HAS_EXPIRY
    if (expiresAtMs !== undefined) view.setFloat64(EXPIRES_AT + 1, expiresAtMs)
    bytes.set(value, valueAt)
    return bytes
  },
  decode(bytes) {
    const expiresAtMs = bytes[EXPIRES_AT] === HAS_EXPIRY ? numberAt(bytes, EXPIRES_AT + 1) : undefined
    const value = restOf(bytes, EXPIRES_AT + (expiresAtMs === undefined ? 1 : 9))
    return storedRow(value, numberAt(bytes, REVISION_AT), expiresAtMs)
  },
}

export const EXPIRIES: Encoding<true> = /* @__PURE__ */ keysOnly('e')
export const CHANGED: Encoding<true> = /* @__PURE__ */ keysOnly('c')

export const HISTORY: Encoding<Uint8Array> = {
  prefix: 'h',
  memoryOf: (page) => 200 + page.length,
  encode: (page) => page,
  decode: (bytes) => bytes,
}

function keysOnly(prefix: string): Encoding<true> {
  return { prefix, memoryOf: () => 60, encode: () => bytesFor(0), decode: () => true }
}

function bytesFor(length: number): Uint8Array {
  if (length > SHARED_BYTES / 8) return new Uint8Array(length)
  if (length > shared.length) shared = new Uint8Array(SHARED_BYTES)
  const bytes = shared.subarray(0, length)
  shared = shared.subarray(length)
  return bytes
}

/** A view for each row would slow down a listing. */
function numberAt(bytes: Uint8Array, at: number): number {
  for (let i = 0; i < 8; i++) scratch.setUint8(i, bytes[at + i]!)
  return scratch.getFloat64(0)
}

function viewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length)
}

function restOf({ buffer, byteOffset, length }: Uint8Array, from: number): Uint8Array {
  return new Uint8Array(buffer, byteOffset + from, length - from)
}
