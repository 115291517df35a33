import { ownBytes, textWithin } from './block.ts'
import { REF_TAG, type RefForm } from './forms.ts'
import { cachedText, type KnownKey, keyChain, knownKey, MAX_CACHED } from './known-texts.ts'
import { MAX_DEPTH, MAX_OBJECTS } from './well-formed.ts'

/** Returned by {@link fastDecode} for a value that it does not decode. */
export const NOT_DECODED: unique symbol = Symbol('not decoded')

let bytes: Uint8Array = new Uint8Array(0)
let at = 0
let end = 0
let isKnown = true
/** Makes refs. Null to decode none. */
let refs: RefForm | null = null
/** Number of arrays, maps, byte strings and refs so far. */
let objects = 0
/** Where the value begins. */
let begun = 0
/** The value, in memory that its byte strings may keep. Null before the first of them. */
let kept: Uint8Array | null = null

const numbers = new DataView(new ArrayBuffer(8))

/**
 * Decodes most messages, in one pass that also checks them: maps with texts as keys, arrays, texts, byte strings, numbers,
 * booleans, null, undefined and refs, at most 64 deep.
 *
 * @param form makes refs, and must not decode anything meanwhile; null to decode no refs
 * @returns {@link NOT_DECODED} for anything else, well-formed or not
 */
export function fastDecode(from: Uint8Array, start: number, stop: number, form: RefForm | null = null): unknown {
  bytes = from
  at = start
  end = stop
  isKnown = true
  refs = form
  objects = 0
  begun = start
  kept = null
  const value = read(0)
  return isKnown && at === end ? value : NOT_DECODED
}

/** Number of arrays, maps, byte strings and refs in the value that was decoded last. */
export function decodedObjects(): number {
  return objects
}

function leave(): undefined {
  isKnown = false
}

function read(depth: number): unknown {
  if (at >= end) return leave()
  const first = bytes[at++]!
  const major = first >> 5
  if (major === 7) return readSimple(first)
  const info = first & 31
  const value = info < 24 ? info : readArgument(info)
  switch (major) {
    case 0:
      return value
    case 1:
      return -1 - value
    case 2:
      return isKnown ? readBytes(value) : undefined
    case 3:
      return isKnown ? readText(value) : undefined
    case 4:
      // The items inside are one deeper.
      return isKnown && depth < MAX_DEPTH ? readArray(value, depth) : leave()
    case 5:
      return isKnown && depth < MAX_DEPTH ? readMap(value, depth) : leave()
    case 6:
      return isKnown && value === REF_TAG && refs !== null && depth < MAX_DEPTH ? readRef(refs, depth) : leave()
    default:
      return leave()
  }
}

function readBytes(length: number): Uint8Array | undefined {
  if (at + length > end || ++objects > MAX_OBJECTS) return leave()
  kept ??= ownBytes(bytes.subarray(begun, end))
  at += length
  return new Uint8Array(kept.buffer, kept.byteOffset + at - length - begun, length)
}

function readArgument(info: number): number {
  if (info < 24) return info
  const length = 1 << (info - 24)
  // A number cannot hold all values of 64 bits. The other codes are reserved, or have no length.
  if (info > 26 || at + length > end) {
    isKnown = false
    return 0
  }
  let value = 0
  for (let i = 0; i < length; i++) value = value * 256 + bytes[at++]!
  return value
}

function readRef(form: RefForm, depth: number): unknown {
  if (++objects > MAX_OBJECTS) return leave()
  const pieces = read(depth + 1)
  return isKnown ? form.refOf(pieces) : undefined
}

function readSimple(first: number): unknown {
  switch (first) {
    case 0xf4:
      return false
    case 0xf5:
      return true
    case 0xf6:
      return null
    case 0xf7:
      return undefined
    case 0xfb:
      if (at + 8 > end) return leave()
      for (let i = 0; i < 8; i++) numbers.setUint8(i, bytes[at++]!)
      return numbers.getFloat64(0)
    default:
      return leave()
  }
}

function readArray(length: number, depth: number): unknown {
  // Each item takes at least a byte, so this finds a wrong length before any memory is taken for it.
  if (length > end - at || ++objects > MAX_OBJECTS) return leave()
  // A long array grows with its items: each nested one may claim a large length at the cost of one head.
  const array = length <= 64 ? new Array<unknown>(length) : []
  for (let i = 0; i < length; i++) {
    array[i] = read(depth + 1)
    if (!isKnown) return undefined
  }
  return array
}

/** Maximum of keys in a map that are looked up among known ones. A map with more keys has data for keys. */
const MAX_WORDS = 256

/** The first key of the last map, by the number of keys and by depth. */
const chains: readonly KnownKey[] = Array.from({ length: 64 }, keyChain)

function readMap(length: number, depth: number): unknown {
  if (2 * length > end - at || ++objects > MAX_OBJECTS) return leave()
  const object: Record<string, unknown> = {}
  let previous = chains[((depth & 7) << 3) | (length & 7)]!
  for (let i = 0; i < length; i++) {
    const known = previous.next
    let key: string
    if (known !== null && i < MAX_WORDS && isHere(known.bytes)) {
      at += known.bytes.length
      key = known.text
      previous = known
    } else {
      const text = i < MAX_WORDS ? readKey() : readNewKey()
      // Setting this key would change the prototype of the object.
      if (text === undefined || text === '__proto__') return leave()
      key = text
      const found = i < MAX_WORDS ? knownKey(text) : null
      if (found !== null) {
        previous.next = found
        previous = found
      }
    }
    object[key] = read(depth + 1)
    if (!isKnown) return undefined
  }
  return object
}

function isHere(expected: Uint8Array): boolean {
  const from = bytes
  const start = at
  const { length } = expected
  if (start + length > end) return false
  for (let i = 0; i < length; i++) if (from[start + i] !== expected[i]) return false
  return true
}

/** @returns less than 0 for an item that is no key */
function readKeyLength(): number {
  const first = at < end ? bytes[at++]! : 0
  const length = first >> 5 === 3 ? readArgument(first & 31) : -1
  if (isKnown && length >= 0 && at + length <= end) return length
  leave()
  return -1
}

/** Reads a key without a look-up, which would cost more than reading it. */
function readNewKey(): string | undefined {
  const length = readKeyLength()
  if (length < 0) return undefined
  at += length
  return textWithin(bytes, at - length, at)
}

function readKey(): string | undefined {
  const length = readKeyLength()
  if (length < 0) return undefined
  if (length <= MAX_CACHED) {
    const text = cachedText(bytes, at, length)
    if (text !== null) {
      at += length
      return text
    }
  }
  return readText(length)
}

function readText(length: number): string | undefined {
  if (at + length > end) return leave()
  const start = at
  at += length
  // Texts of a few letters are often the same words again.
  if (length <= 8) {
    const text = cachedText(bytes, start, length)
    if (text !== null) return text
  }
  if (length >= 9 && length <= 16) {
    const text = shortText(bytes, start, length)
    if (text !== null) return text
  }
  return textWithin(bytes, start, start + length)
}

const { fromCharCode } = String

/**
 * Decodes a text of 9 to 16 characters of ASCII in 22 to 32 ns, where the host takes 63. That is 6 % of the CPU time of the workload
 * `tell64`, whose messages have two such texts: `npm run bench -- remote --only=tell64`.
 *
 * @returns null for bytes beyond ASCII
 */
function shortText(bytes: Uint8Array, at: number, length: number): string | null {
  const a = bytes[at]!
  const b = bytes[at + 1]!
  const c = bytes[at + 2]!
  const d = bytes[at + 3]!
  const e = bytes[at + 4]!
  const f = bytes[at + 5]!
  const g = bytes[at + 6]!
  const h = bytes[at + 7]!
  const i = bytes[at + 8]!
  const first = a | b | c | d | e | f | g | h | i
  if (length === 9) return first > 0x7f ? null : fromCharCode(a, b, c, d, e, f, g, h, i)
  const j = bytes[at + 9]!
  const to10 = first | j
  if (length === 10) return to10 > 0x7f ? null : fromCharCode(a, b, c, d, e, f, g, h, i, j)
  const k = bytes[at + 10]!
  const to11 = to10 | k
  if (length === 11) return to11 > 0x7f ? null : fromCharCode(a, b, c, d, e, f, g, h, i, j, k)
  const l = bytes[at + 11]!
  const to12 = to11 | l
  if (length === 12) return to12 > 0x7f ? null : fromCharCode(a, b, c, d, e, f, g, h, i, j, k, l)
  const m = bytes[at + 12]!
  const to13 = to12 | m
  if (length === 13) return to13 > 0x7f ? null : fromCharCode(a, b, c, d, e, f, g, h, i, j, k, l, m)
  const n = bytes[at + 13]!
  const to14 = to13 | n
  if (length === 14) return to14 > 0x7f ? null : fromCharCode(a, b, c, d, e, f, g, h, i, j, k, l, m, n)
  const o = bytes[at + 14]!
  const to15 = to14 | o
  if (length === 15) return to15 > 0x7f ? null : fromCharCode(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o)
  const p = bytes[at + 15]!
  const to16 = to15 | p
  if (length === 16) return to16 > 0x7f ? null : fromCharCode(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p)
  return null
}
