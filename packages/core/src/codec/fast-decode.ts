import { ownBytes } from './block.ts'
import {
  arrayOf,
  BIG_TAG,
  bigOfBytes,
  DATE_TAG,
  dateOf,
  ERROR_TAG,
  MAP_TAG,
  REF_TAG,
  type RefForm,
  SET_TAG,
} from './forms.ts'
import { markedErrorOf } from './internal-errors.ts'
import { cachedText, type KnownKey, keyChain, knownKey, MAX_CACHED } from './known-texts.ts'
import { isMarked, valueOfMarked } from './marks.ts'
import { MAX_SHAPE_KEYS, Shapes } from './shapes.ts'
import { textAt } from './short-text.ts'
import { isHashedNumber, MAX_BIGINT_BYTES, MAX_DEPTH, MAX_HASHED_NUMBERS, MAX_OBJECTS } from './well-formed.ts'

/** Returned by {@link fastDecode} for a value that it does not decode. */
export const NOT_DECODED: unique symbol = Symbol('not decoded')

let bytes: Uint8Array = new Uint8Array(0)
let at = 0
let end = 0
let isKnown = true
/** Makes refs. Null to decode none. */
let refs: RefForm | null = null
/** Number of arrays, maps, byte strings and tags so far. */
let objects = 0
/** Sum of the lengths of the arrays so far. */
let items = 0
/** Whether the sender may be malicious, and the numbers in its sets and as keys of its maps so far. */
let isStrange = false
let hashedNumbers = 0
/** Where the value begins. */
let begun = 0
/** The value, in memory that its byte strings may keep. Null before the first of them. */
let kept: Uint8Array | null = null

const numbers = new DataView(new ArrayBuffer(8))

/** The shapes that have a compiled reader. */
export const shapes: Shapes = new Shapes({
  valueAt(from, depth) {
    at = from
    return isKnown ? read(depth) : undefined
  },
  position: () => at,
  moveTo(to) {
    at = to
    if (to > end) leave()
  },
  readRest: (object, count, depth) => (isKnown ? readFields(object, count, depth) : undefined),
})

/**
 * Decodes the forms that Troupe writes, in one pass that also checks their limits.
 *
 * @param form makes refs, and must not decode anything meanwhile; null to decode no refs
 * @param fromStranger whether {@link MAX_HASHED_NUMBERS} applies
 * @returns {@link NOT_DECODED} for anything else, well-formed or not
 */
export function fastDecode(
  from: Uint8Array,
  start: number,
  stop: number,
  form: RefForm | null = null,
  fromStranger = false,
): unknown {
  bytes = from
  at = start
  end = stop
  isKnown = true
  refs = form
  objects = 0
  items = 0
  isStrange = fromStranger
  hashedNumbers = 0
  begun = start
  kept = null
  const value = read(0)
  return isKnown && at === end ? value : NOT_DECODED
}

/** Number of arrays, maps, byte strings and tags in the value that was decoded last. */
export function decodedObjects(): number {
  return objects
}

function leave(): undefined {
  isKnown = false
}

/** Small enough to be inlined into the loop over an array. */
function read(depth: number): unknown {
  if (at >= end) return leave()
  const first = bytes[at++]!
  if (first < 24) return first
  return first < 27 ? readArgument(first) : readItem(first, depth)
}

function readItem(first: number, depth: number): unknown {
  const major = first >> 5
  if (major === 7) return readSimple(first)
  const info = first & 31
  if (info === 27) return readInteger64(major)
  const value = info < 24 ? info : readArgument(info)
  if (info >= 24 && isMarked(first, value)) return readMarked(first, value, depth)
  switch (major) {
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
      return isKnown && depth < MAX_DEPTH ? readObject(value, depth) : leave()
    case 6:
      return isKnown && depth < MAX_DEPTH ? readTagged(value, depth + 1) : leave()
    default:
      return leave()
  }
}

/** Reads tagged bytes or a value of `Temporal`. The other marks have 8 bytes. */
function readMarked(first: number, argument: number, depth: number): unknown {
  const isText = first >> 5 === 3
  if (!isText && (depth >= MAX_DEPTH || ++objects > MAX_OBJECTS)) return leave()
  const length = isText ? argument : readLength(2)
  if (!isKnown) return undefined
  const item = isText ? readText(length) : readBytes(length)
  try {
    return isKnown ? valueOfMarked(first, item) : undefined
  } catch {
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
  const from = at
  at = from + (1 << (info - 24))
  // A number cannot hold all values of 64 bits. The other codes are reserved, or have no length.
  if (info > 26 || at > end) {
    isKnown = false
    return 0
  }
  const source = bytes
  if (info === 24) return source[from]!
  const high = (source[from]! << 8) | source[from + 1]!
  return info === 25 ? high : high * 0x10000 + ((source[from + 2]! << 8) | source[from + 3]!)
}

function readInteger64(major: number): bigint | undefined {
  if (major > 1 || at + 8 > end) return leave()
  readEight()
  return major === 0 ? numbers.getBigUint64(0) : -1n - numbers.getBigUint64(0)
}

/** Copies 8 bytes into {@link numbers}. */
function readEight(): void {
  const source = bytes
  const from = at
  for (let i = 0; i < 8; i++) numbers.setUint8(i, source[from + i]!)
  at = from + 8
}

/** @param depth of the tag's content */
function readTagged(tag: number, depth: number): unknown {
  if (++objects > MAX_OBJECTS) return leave()
  switch (tag) {
    case DATE_TAG: {
      const seconds = read(depth)
      return typeof seconds === 'number' ? dateOf(seconds) : leave()
    }
    case SET_TAG:
      return readSet(depth)
    case MAP_TAG:
      return readMap(depth)
    case REF_TAG: {
      const pieces = read(depth)
      return isKnown && refs !== null ? refs.refOf(pieces) : leave()
    }
    case ERROR_TAG:
      return readError(depth)
    default:
      return readTaggedBytes(tag)
  }
}

function readSet(depth: number): unknown {
  const size = readLength(4)
  if (depth >= MAX_DEPTH || ++objects > MAX_OBJECTS) return leave()
  const set = new Set<unknown>()
  for (let i = 0; i < size && isKnown; i++) set.add(readHashed(depth + 1))
  return set
}

function readMap(depth: number): unknown {
  const size = readLength(5)
  if (depth >= MAX_DEPTH || ++objects > MAX_OBJECTS) return leave()
  const map = new Map<unknown, unknown>()
  for (let i = 0; i < size && isKnown; i++) map.set(readHashed(depth + 1), read(depth + 1))
  return map
}

/** Reads an item of a set, or a key of a map. */
function readHashed(depth: number): unknown {
  if (isStrange && isHashedNumber(bytes, at) && ++hashedNumbers > MAX_HASHED_NUMBERS) return leave()
  return read(depth)
}

function readError(depth: number): Error | undefined {
  const pieces = read(depth)
  if (!Array.isArray(pieces) || typeof pieces[1] !== 'string') return leave()
  // The stack would be that of the decoder, and costs 5 us.
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  const error = markedErrorOf(pieces)
  Error.stackTraceLimit = stackTraceLimit
  return error
}

/** Reads a big integer or a typed array. */
function readTaggedBytes(tag: number): unknown {
  const length = readLength(2)
  if (length < 0 || ++objects > MAX_OBJECTS) return leave()
  const content = bytes.subarray(at, at + length)
  at += length
  if (tag === BIG_TAG || tag === BIG_TAG + 1) {
    // Near the limit, `checkWellFormed` also counts the head.
    if (length + 2 > MAX_BIGINT_BYTES) return leave()
    return tag === BIG_TAG ? bigOfBytes(content) : -1n - bigOfBytes(content)
  }
  try {
    return arrayOf(tag, content) ?? leave()
  } catch {
    // The length is no multiple of the size of an element.
    return leave()
  }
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
      readEight()
      return numbers.getFloat64(0)
    default:
      return leave()
  }
}

/** A longer array grows with its items. */
const MAX_RESERVED_ITEMS = 65_536

function readArray(length: number, depth: number): unknown {
  // Each item takes at least a byte, so this finds wrong lengths before memory is taken for them, also those of nested arrays.
  items += length
  if (items > end - begun || ++objects > MAX_OBJECTS) return leave()
  // Growing takes longer than reading small numbers.
  const array = new Array<unknown>(Math.min(length, MAX_RESERVED_ITEMS))
  for (let i = 0; i < length; i++) {
    array[i] = read(depth + 1)
    if (!isKnown) return undefined
  }
  return array
}

/** After so many unexpected keys, the others of an object are not looked up: they are probably data. A shape is learned in several steps. */
const MAX_UNEXPECTED = 3

/** The first key of the last map, by the number of keys and by depth. */
const chains: readonly KnownKey[] = Array.from({ length: 64 }, keyChain)

function readObject(length: number, depth: number): unknown {
  if (2 * length > end - at || ++objects > MAX_OBJECTS) return leave()
  const reader = length > 0 && length <= MAX_SHAPE_KEYS ? shapes.readerAt(bytes, at, length) : null
  return reader === null ? readFields({}, length, depth) : reader(bytes, at, end, depth)
}

/** Reads `length` keys and values into `object`. */
function readFields(object: Record<string, unknown>, length: number, depth: number): unknown {
  let previous = chains[((depth & 7) << 3) | (length & 7)]!
  let unexpected = 0
  for (let i = 0; i < length; i++) {
    const known = previous.next
    let key: string
    if (known !== null && unexpected <= MAX_UNEXPECTED && isHere(known.bytes)) {
      at += known.bytes.length
      key = known.text
      previous = known
    } else {
      const isLookedUp = ++unexpected <= MAX_UNEXPECTED
      const text = isLookedUp ? readKey() : readNewKey()
      if (text === undefined) return leave()
      if (text === '__proto__') {
        // An assignment would change the prototype of the object.
        Object.defineProperty(object, text, {
          value: read(depth + 1),
          writable: true,
          enumerable: true,
          configurable: true,
        })
        if (!isKnown) return undefined
        continue
      }
      key = text
      const found = isLookedUp ? knownKey(text) : null
      if (found !== null) {
        previous.next = found
        previous = found
      }
    }
    object[key] = read(depth + 1)
    if (!isKnown) return undefined
  }
  // A stranger must not decide what is compiled.
  if (!isStrange && length <= MAX_SHAPE_KEYS) shapes.missed(object)
  return object
}

function isHere(expected: readonly number[]): boolean {
  const from = bytes
  const start = at
  const { length } = expected
  if (start + length > end) return false
  for (let i = 0; i < length; i++) if (from[start + i] !== expected[i]) return false
  return true
}

/** Reads the head of an item. @returns less than 0 for another major type, or a length beyond the end */
function readLength(major: number): number {
  const first = at < end ? bytes[at++]! : 0
  const length = first >> 5 === major ? readArgument(first & 31) : -1
  if (isKnown && length >= 0 && at + length <= end) return length
  leave()
  return -1
}

/** Reads a key without a look-up, which would cost more than reading it. */
function readNewKey(): string | undefined {
  const length = readLength(3)
  if (length < 0) return undefined
  at += length
  return textAt(bytes, at - length, length)
}

function readKey(): string | undefined {
  const length = readLength(3)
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
  return textAt(bytes, start, length)
}
