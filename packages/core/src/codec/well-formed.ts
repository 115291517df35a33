import { MalformedFrameError, NotSerializableError } from '../host/errors.ts'
import { isMarked } from './marks.ts'

/** Maximum size of an encoded message, in bytes. */
export const MAX_MESSAGE_BYTES: number = 16_777_216
/** Maximum depth of a value. A deeper one could overflow the stack of the decoder. */
export const MAX_DEPTH: number = 64
/** Maximum size of a big integer, in bytes. Decoding time grows with its square: 64 KiB take 0.5 s. */
export const MAX_BIGINT_BYTES: number = 1024

/**
 * Maximum of arrays, maps, byte strings and tags in one message. An empty one takes a byte on the wire and 60 to 100 in
 * memory: 16 MiB of them would take 1.6 GiB, and seconds.
 */
export const MAX_OBJECTS: number = 1_048_576

/**
 * Maximum of numbers in sets and as keys of maps, in one message of a client. Integers below 2^24 do not count. The
 * engine's hash of a number is public, and each of those with the same hash costs as much as all before it: 30,000 in
 * 150 kB took 3 s, and 1 MiB of them takes minutes.
 */
export const MAX_HASHED_NUMBERS: number = 4_096

/** Counted in the item that was checked last. */
let objects = 0
let hashedNumbers = 0
let isOdd = false
/**
 * Whether the item has the first byte of half a surrogate pair. Finding that out for all texts at once is much faster.
 */
let mayHaveHalves = false

/**
 * Allowed tags: dates, big integers, typed arrays, sets, maps, and Troupe's own two. The decoder knows more, among them
 * one that calls any global class by name, which must never reach it.
 */
const ALLOWED_TAGS: ReadonlySet<number> = new Set([
  1, 2, 3, 64, 65, 66, 67, 68, 69, 70, 71, 72, 73, 74, 75, 77, 78, 79, 81, 82, 84, 85, 86, 258, 259, 0x5470, 0x5471,
])
const SET_TAG = 258
const MAP_TAG = 259
const ARRAY = 4
const MAP = 5

/**
 * Checks that `bytes` are exactly one CBOR item that is safe to decode: complete, without lengths beyond the end, with
 * allowed tags only, and not too deep. It reads the heads once, and allocates nothing that depends on the bytes.
 *
 * @throws {MalformedFrameError}
 * @see RFC 8949, appendix C (well-formedness)
 */
export function checkWellFormed(bytes: Uint8Array): void {
  mayHaveHalves = bytes.includes(0xed)
  const end = skipItem(bytes, 0, 0)
  if (end !== bytes.length)
    throw new MalformedFrameError(`the value is followed by ${bytes.length - end} trailing bytes`)
}

/** A shorter value cannot have too many hashed numbers, as each takes at least 3 bytes. */
export const FEW_NUMBERS_BYTES: number = 3 * MAX_HASHED_NUMBERS

/**
 * Checks an encoded value as its receiver will, which would close the link for it.
 *
 * @param isOfClient whether {@link MAX_HASHED_NUMBERS} applies
 * @throws {NotSerializableError}
 */
export function checkDecodable(bytes: Uint8Array, message: string, isOfClient: boolean): void {
  const refusal = (what: string): Error => new NotSerializableError('payload', what, message)
  try {
    checkWellFormed(bytes)
  } catch {
    // The encoders break no other rule. They do not count the tag of a typed array or of a big integer as a level.
    throw refusal(
      objects > MAX_OBJECTS
        ? `made of more than ${MAX_OBJECTS.toLocaleString('en')} objects`
        : `nested deeper than ${MAX_DEPTH}`,
    )
  }
  if (isOfClient && hashedNumbers > MAX_HASHED_NUMBERS)
    throw refusal(
      `made with more than ${MAX_HASHED_NUMBERS.toLocaleString('en')} numbers in sets and map keys (use an array)`,
    )
}

/** Number of arrays, maps, byte strings and tags in the item that was checked last. */
export function checkedObjects(): number {
  return objects
}

/** Number of numbers in sets and as keys of maps, in the item that was checked last. */
export function checkedNumbers(): number {
  return hashedNumbers
}

/** Whether cbor-x might change a text or miss a mark in the item that was checked last. */
export function hasOddParts(): boolean {
  return isOdd
}

/**
 * Checks one item among others, `depth` levels deep.
 *
 * @returns the offset after the item that starts at `at`
 * @throws {MalformedFrameError}
 */
export function skipItem(bytes: Uint8Array, at: number, depth: number): number {
  objects = 0
  hashedNumbers = 0
  isOdd = false
  return skip(bytes, at, depth, null)
}

/** @param hashed the type that the content of a set or map must have; null for other items */
function skip(bytes: Uint8Array, at: number, depth: number, hashed: typeof ARRAY | typeof MAP | null): number {
  if (depth > MAX_DEPTH) throw new MalformedFrameError(`a value is nested deeper than ${MAX_DEPTH} levels`)
  if (at >= bytes.length) throw new MalformedFrameError('the data is truncated')
  const major = bytes[at]! >> 5
  const info = bytes[at]! & 31
  if (hashed !== null && major !== hashed) throw new MalformedFrameError('a set or map has invalid content')
  if (info === 31) return indefinite(bytes, at, major, depth, hashed !== null)
  const afterHead = at + headLength(info)
  if (afterHead > bytes.length) throw new MalformedFrameError('the data is truncated')
  if (major <= 1 || major === 7) return afterHead
  if (major !== 3) countObject()
  const value = argument(bytes, at, info)
  isOdd ||= isMarked(bytes[at]!, value)
  if (major <= 3) {
    const end = within(bytes, afterHead, value)
    if (major === 3) isOdd ||= isOddText(bytes, afterHead, end)
    return end
  }
  if (major === 6) {
    if (!ALLOWED_TAGS.has(value)) throw new MalformedFrameError(`CBOR tag ${value} is not allowed`)
    const end = skip(bytes, afterHead, depth + 1, value === SET_TAG ? ARRAY : value === MAP_TAG ? MAP : null)
    // The byte string of the largest one has a head of 3 bytes.
    if (isBigInteger(value) && end - afterHead > MAX_BIGINT_BYTES + 3)
      throw new MalformedFrameError(`a big integer exceeds ${MAX_BIGINT_BYTES} bytes`)
    return end
  }
  const items = major === 5 ? value * 2 : value
  // Each item takes at least a byte, so this finds a wrong length before the items are read.
  within(bytes, afterHead, items)
  let next = afterHead
  for (let i = 0; i < items; i++) {
    if (hashed !== null) countHashed(bytes, next, major, i)
    next = skip(bytes, next, depth + 1, null)
  }
  return next
}

/** @param at offset of item `i` of a set, or of a map, where each second one is a value */
function countHashed(bytes: Uint8Array, at: number, major: number, i: number): void {
  if ((major !== MAP || i % 2 === 0) && isHashedNumber(bytes, at)) hashedNumbers++
}

/** Whether the item at `at`, in a set or as the key of a map, counts towards {@link MAX_HASHED_NUMBERS}. */
export function isHashedNumber(bytes: Uint8Array, at: number): boolean {
  const info = bytes[at]! & 31
  switch (bytes[at]! >> 5) {
    case 0:
    case 1:
      // Too few integers below 2^24 have the same hash.
      return info > 26 || (info === 26 && bytes[at + 1] !== 0)
    case 6:
      // A tag may be written in more bytes than it needs.
      return isBigInteger(argument(bytes, at, info))
    case 7:
      return info >= 25 && info <= 27
    default:
      return false
  }
}

/**
 * Whether a text may have half of a surrogate pair (WTF-8), begin with a byte order mark, or be the key `__proto__`.
 */
function isOddText(bytes: Uint8Array, start: number, end: number): boolean {
  if (bytes[start] === 0xef || (end - start === 9 && bytes[start] === 0x5f)) return true
  if (mayHaveHalves) for (let i = start; i < end; i++) if (bytes[i] === 0xed && bytes[i + 1]! >= 0xa0) return true
  return false
}

function isBigInteger(tag: number): boolean {
  return tag === 2 || tag === 3
}

function countObject(): void {
  if (++objects > MAX_OBJECTS)
    throw new MalformedFrameError(`the message contains more than ${MAX_OBJECTS.toLocaleString('en')} objects`)
}

/** Checks an array or map without a length. Strings in pieces are rejected, as no encoder here makes them. */
function indefinite(bytes: Uint8Array, at: number, major: number, depth: number, isHashed: boolean): number {
  if (major !== 4 && major !== 5) throw new MalformedFrameError('only arrays and maps may have an indefinite length')
  let next = at + 1
  countObject()
  for (let i = 0; bytes[next] !== 0xff; i++) {
    if (isHashed) countHashed(bytes, next, major, i)
    next = skip(bytes, next, depth + 1, null)
  }
  return next + 1
}

function headLength(info: number): number {
  if (info < 24) return 1
  if (info < 28) return 1 + (1 << (info - 24))
  throw new MalformedFrameError('a CBOR item uses a reserved length code')
}

function argument(bytes: Uint8Array, at: number, info: number): number {
  if (info < 24) return info
  let value = 0
  for (let i = 0; i < 1 << (info - 24); i++) value = value * 256 + bytes[at + 1 + i]!
  return value
}

function within(bytes: Uint8Array, at: number, length: number): number {
  if (at + length > bytes.length) throw new MalformedFrameError(`a declared length of ${length} exceeds the frame size`)
  return at + length
}
