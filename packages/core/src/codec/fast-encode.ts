import { FrameTooLargeError } from '../host/errors.ts'
import { ActorRef } from '../kernel/actor/ref.ts'
import { Block, type NodeBytes } from './block.ts'
import type { Encoded } from './encoded.ts'
import {
  BIG_TAG,
  bytesOfBig,
  DATE_TAG,
  ERROR_TAG,
  kindOf,
  MAP_TAG,
  REF_TAG,
  REFUSED,
  type RefEncoder,
  SET_TAG,
  Tagged,
  viewItem,
} from './forms.ts'
import { answersAll, hidesState, isOpaqueSubclass } from './hidden-state.ts'
import { markedPiecesOf } from './internal-errors.ts'
import { type KnownKey, keyChain, knownKey } from './known-texts.ts'
import { BYTES_TAG, isBuffer, Marked, markedArrayBuffer, markedTemporal } from './marks.ts'
import { PlainBytes } from './plain-bytes.ts'
import { putHalves } from './text.ts'
import { MAX_BIGINT_BYTES, MAX_DEPTH } from './well-formed.ts'

/** Size of the blocks that values are written into, in bytes. A larger value gets a block of its own. */
const BLOCK_BYTES = 64 * 1024
/** Up to this length, in characters, a loop is faster than a call of the platform. */
const SHORT = 40
/** A longer byte string moves its value to a block of its size: another value would not need so much. */
const MAX_BYTES = BLOCK_BYTES / 2
/** Free space before each value, in bytes. It is enough for any value but a long text, and the next key. */
const SLACK = 128

/** The block for values that `fastEncode` writes. */
let own = new Block(0)
/** Offset of its free space. */
let free = 0
/** The block that the present value is written into. */
let block = own
let bytes = block.bytes
let view = block.view
let node: NodeBytes | null = block.node
/** Beyond this offset less than {@link SLACK} is free. */
let limit = -1
/** Where the present value begins. */
let begun = 0
/** Makes the content of refs. Null to encode no refs. */
let refs: RefEncoder | null = null
/** The present value may move to another block while it is at most this large. Negative if it may not move. */
let maxBytes = 0
/** The size that the present value had reached when it was given up; 0 until then. */
let excessBytes = 0
let busy = false
/** A getter in the present value has encoded another one, or tried to. */
let disturbed = false

/*
 * Stored bytes are compared and hashed, so a value keeps its bytes in every release. A plain value has only plain objects, arrays,
 * byte arrays, refs, and primitives other than big integers. Any other value is rich, and gets the bytes of `Cbor.encodeAny`. The
 * two forms differ in integers from -2^32 to below -2^31, and in a `toJSON` that is not enumerable.
 */
const RICH = 1
/** A part was written in the plain form, and has another rich form. */
const PLAIN_FORM = 2
/** The value has a marked item, or a text with half of a surrogate pair. */
const ODD = 4
/** A number was written that `encodeAny` writes differently beside an odd part. */
const WIDE_NUMBER = 8
/** The flags above, for the present value. */
let traits = 0

/** Returned instead of an offset for a value that is not encoded. */
export const NOT_ENCODED = -1

/** Ends the encoding of a value that is too large. It is made once, because each full frame throws it. */
const GIVE_UP = new Error('the value does not fit')

const utf8 = new TextEncoder()

/** The first key of the last object, by depth. */
const chains: readonly KnownKey[] = Array.from({ length: MAX_DEPTH }, keyChain)

const empty = {}

/**
 * Encodes a value in one pass, without a copy. `itemOf` defines the form of each class.
 *
 * @param limitBytes the work stops once the value is sure to exceed this size. The result may still be larger
 * @returns null for a value without a CBOR form, and for a few rare ones that need `Cbor.encodeAny`
 * @throws {FrameTooLargeError}
 */
export function fastEncode(
  value: unknown,
  form: RefEncoder | null = null,
  limitBytes: number = Number.POSITIVE_INFINITY,
): Encoded | null {
  if (isBusy() || everyObjectHasMore()) return null
  if (block !== own) use(own)
  refs = form
  maxBytes = limitBytes
  const end = encode(value, free)
  // Behind a long value a short one would keep the memory of both.
  free = end === NOT_ENCODED ? begun : end - begun > BLOCK_BYTES ? bytes.length : end
  if (excessBytes > 0) {
    free = bytes.length
    throw new FrameTooLargeError(excessBytes, limitBytes)
  }
  return end === NOT_ENCODED ? null : { bytes, start: begun, end }
}

/**
 * Encodes a value into a block of the caller, from `at` on.
 *
 * @returns the offset behind it. {@link NOT_ENCODED} for any other value, for one that does not fit, and for one with
 *   a getter that encodes something; the bytes from `at` on are invalid then
 */
export function fastEncodeInto(target: Block, at: number, value: unknown, form: RefEncoder | null = null): number {
  if (isBusy() || everyObjectHasMore()) return NOT_ENCODED
  if (block !== target) use(target)
  refs = form
  maxBytes = -1
  const end = encode(value, at)
  return disturbed ? NOT_ENCODED : end
}

/** For tests: forgets a value that was cut off. */
export function giveUpEncode(): void {
  busy = false
}

function isBusy(): boolean {
  if (busy) disturbed = true
  return busy
}

/** @returns the offset behind the value */
function encode(value: unknown, at: number): number {
  busy = true
  disturbed = false
  begun = at
  excessBytes = 0
  let end = NOT_ENCODED
  try {
    traits = 0
    end = write(value, at, 0)
    if (end !== NOT_ENCODED && has(RICH | PLAIN_FORM)) end = write(value, begun, 0)
    if (has(ODD | WIDE_NUMBER)) end = NOT_ENCODED
  } catch {
    // The value is too large, or a getter or `toJSON` threw. The slower encoder calls that again, and reports the error.
    end = NOT_ENCODED
  }
  busy = false
  return end
}

function has(flags: number): boolean {
  return (traits & flags) === flags
}

function use(next: Block): void {
  block = next
  bytes = next.bytes
  view = next.view
  node = next.node
  limit = bytes.length - SLACK
}

/** Whether `Object.prototype` has an enumerable property: `for in` would take it for one of each object. */
function everyObjectHasMore(): boolean {
  for (const _ in empty) return true
  return false
}

/**
 * Moves the present value to another block, with `needed` free bytes behind it.
 *
 * @param leastBytes the part of `needed` that the value is sure to take
 * @returns the offset behind the value
 */
function grown(at: number, needed: number, leastBytes = needed): number {
  const done = at - begun
  if (done + leastBytes > maxBytes) giveUp(done + leastBytes)
  const sizeBytes = done + needed + SLACK
  // At least twice what is moved, so that a value of many parts moves a few times only.
  if (needed > MAX_BYTES && needed > done) own = new Block(sizeBytes + SLACK)
  else if (sizeBytes <= BLOCK_BYTES / 2) own = new Block(BLOCK_BYTES)
  // The end of the block is the next check of the size.
  else own = new Block(Math.min(2 * sizeBytes, maxBytes + needed + 2 * SLACK))
  own.bytes.set(bytes.subarray(begun, at))
  use(own)
  begun = 0
  return done
}

function giveUp(sizeBytes: number): never {
  excessBytes = sizeBytes
  throw GIVE_UP
}

// Each function gets the offset to write at, and returns the one behind. That is twice as fast as keeping it in a
// variable.

function write(value: unknown, from: number, depth: number): number {
  const at = from > limit ? grown(from, 0) : from
  // No `switch`, for which V8 would compute the name of the type.
  if (typeof value === 'string') return writeText(value, at)
  if (typeof value === 'number') return writeNumber(value, at)
  if (typeof value === 'object' && value !== null) return writeObject(value, at, depth)
  if (typeof value === 'bigint') return depth < MAX_DEPTH ? writeBigInteger(value, at) : NOT_ENCODED
  if (typeof value === 'boolean') bytes[at] = value ? 0xf5 : 0xf4
  else if (value === null) bytes[at] = 0xf6
  else if (value === undefined) bytes[at] = 0xf7
  else return NOT_ENCODED
  return at + 1
}

function writeObject(value: object, from: number, depth: number): number {
  if (depth >= MAX_DEPTH) return NOT_ENCODED
  if (Array.isArray(value)) {
    if (isOpaqueSubclass(value)) return NOT_ENCODED
    const { length } = value
    let at = writeHead(0x80, length, from)
    for (let i = 0; i < length && at !== NOT_ENCODED; i++) at = write(value[i], at, depth + 1)
    return at
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) return writeInstance(value, from, depth, false)
  if (hasToJson(value)) {
    if (has(RICH) || Object.keys(value).includes('toJSON')) return writeJson(value, from, depth)
    traits |= PLAIN_FORM
  }
  // Relative to the beginning of the value, which may move.
  const place = from - begun
  let at = from + 1
  let count = 0
  let previous = chains[depth]!
  // Takes a third of the time of `Object.keys`.
  for (const key in value) {
    let known = previous.next
    if (known === null || known.text !== key) {
      known = knownKey(key)
      if (known !== null) previous.next = known
    }
    if (known === null) at = writeText(key, at > limit ? grown(at, 0) : at)
    else {
      at = writeKey(known, at)
      previous = known
    }
    at = write((value as Record<string, unknown>)[key], at, depth + 1)
    if (at === NOT_ENCODED) return NOT_ENCODED
    count++
  }
  return count === 0 && answersAll(value) ? NOT_ENCODED : writeCount(place, count, at)
}

/** @param isJson whether `toJSON` has returned this value: then its own is not called */
function writeInstance(value: object, at: number, depth: number, isJson: boolean): number {
  if (value instanceof Date) return writeDate(value, at)
  if (value instanceof Uint8Array) return writeBytes(value, isBuffer(value) ? writeHead(0xc0, BYTES_TAG, at) : at)
  if (value instanceof ActorRef)
    return refs === null ? NOT_ENCODED : writeTagged(REF_TAG, refs.piecesOf(value as ActorRef<never>), at, depth)
  if (value instanceof PlainBytes) return depth + value.depth > MAX_DEPTH ? NOT_ENCODED : writeEncoded(value, at)
  traits |= RICH
  if (ArrayBuffer.isView(value)) {
    if (maxBytes >= 0 && value.byteLength > maxBytes) giveUp(value.byteLength)
    const item = viewItem(value)
    if (item instanceof Marked) return writeMarked(item, at, depth)
    return item instanceof Tagged ? writeTagged(item.tag, item.content, at, depth) : write(item, at, depth)
  }
  const kind = value instanceof Map ? 'Map' : value instanceof Set ? 'Set' : kindOf(value)
  switch (kind) {
    case 'Date':
      return writeDate(value as Date, at)
    case 'Set':
      return writeTagged(SET_TAG, [...(value as Set<unknown>)], at, depth)
    case 'Map':
      return writeMap(value as Map<unknown, unknown>, writeHead(0xc0, MAP_TAG, at), depth + 1)
    case 'Error':
      if (isOpaqueSubclass(value)) return NOT_ENCODED
      return writeTagged(ERROR_TAG, refs?.piecesOfError(value as Error) ?? markedPiecesOf(value as Error), at, depth)
    case 'ArrayBuffer':
      return writeMarked(markedArrayBuffer(value as ArrayBuffer), at, depth)
  }
  if (kind in REFUSED) return NOT_ENCODED
  const temporal = markedTemporal(value)
  if (temporal !== undefined) return writeMarked(temporal, at, depth)
  if (!isJson && hasToJson(value)) return writeJson(value, at, depth)
  // A value may be encoded twice, and an unknown iterable may be empty the second time.
  if (Symbol.iterator in value || Symbol.asyncIterator in value) return NOT_ENCODED
  if (!isJson && hidesState(value)) return NOT_ENCODED
  const keys = Object.keys(value)
  return writeFields(value, isJson ? keys.filter((key) => key !== 'toJSON') : keys, at, depth)
}

function writeFields(value: object, keys: readonly string[], from: number, depth: number): number {
  let at = writeHead(0xa0, keys.length, from)
  for (const key of keys) {
    at = write(key, at, depth + 1)
    at = write(value[key as keyof object], at, depth + 1)
    if (at === NOT_ENCODED) break
  }
  return at
}

interface HasToJson {
  toJSON(key: string): unknown
}

function hasToJson(value: object): value is HasToJson {
  return typeof (value as Partial<HasToJson>).toJSON === 'function'
}

function writeJson(value: HasToJson, at: number, depth: number): number {
  traits |= RICH
  const json = value.toJSON('')
  const hasAnother = typeof json === 'object' && json !== null && 'toJSON' in json && !Array.isArray(json)
  return hasAnother ? writeInstance(json, at, depth, true) : write(json, at, depth)
}

function writeTagged(tag: number, content: unknown, at: number, depth: number): number {
  return write(content, writeHead(0xc0, tag, at), depth + 1)
}

function writeMarked({ start, items }: Marked, from: number, depth: number): number {
  traits |= ODD
  let at = from + start.length > limit ? grown(from, start.length) : from
  bytes.set(start, at)
  at += start.length
  for (let i = 0; i < items.length && at !== NOT_ENCODED; i++) at = write(items[i], at, depth + 1)
  return at
}

function writeDate(date: Date, at: number): number {
  traits |= RICH
  return writeNumber(date.getTime() / 1000, writeHead(0xc0, DATE_TAG, at))
}

function writeMap(map: ReadonlyMap<unknown, unknown>, from: number, depth: number): number {
  if (depth >= MAX_DEPTH) return NOT_ENCODED
  // A getter may change the map meanwhile.
  let left = map.size
  let at = writeHead(0xa0, left, from)
  for (const [key, value] of map) {
    // `toJSON` may turn two keys into one.
    if (typeof key === 'object' && key !== null && !(key instanceof Date) && hasToJson(key)) return NOT_ENCODED
    at = write(key, at, depth + 1)
    if (at !== NOT_ENCODED) at = write(value, at, depth + 1)
    if (at === NOT_ENCODED || --left < 0) return NOT_ENCODED
  }
  return left === 0 ? at : NOT_ENCODED
}

function writeBigInteger(value: bigint, at: number): number {
  traits |= RICH | WIDE_NUMBER
  const isNegative = value < 0n
  const magnitude = isNegative ? -1n - value : value
  if (-0x1_0000_0000_0000_0000n < value && value < 0x1_0000_0000_0000_0000n) {
    bytes[at] = isNegative ? 0x3b : 0x1b
    view.setBigUint64(at + 1, magnitude)
    return at + 9
  }
  if (BigInt.asUintN(8 * MAX_BIGINT_BYTES, magnitude) !== magnitude) return NOT_ENCODED
  return writeBytes(bytesOfBig(magnitude), writeHead(0xc0, isNegative ? BIG_TAG + 1 : BIG_TAG, at))
}

/** @returns {@link NOT_ENCODED} for a long one, if the value may not move */
function writeBytes(value: Uint8Array, from: number): number {
  // An object that only inherits from the class has no bytes.
  if (!ArrayBuffer.isView(value) || (value.length > MAX_BYTES && maxBytes < 0)) return NOT_ENCODED
  const { length } = value
  const at = from + length > limit ? grown(from, length) : from
  const start = writeHead(0x40, length, at)
  bytes.set(value, start)
  return start + length
}

/** @returns {@link NOT_ENCODED} for a long value, if it may not move */
function writeEncoded({ bytes: source, start, end }: Encoded, from: number): number {
  const length = end - start
  if (length > MAX_BYTES && maxBytes < 0) return NOT_ENCODED
  const at = from + length > limit ? grown(from, length) : from
  bytes.set(new Uint8Array(source.buffer, source.byteOffset + start, length), at)
  return at + length
}

function writeKey({ words, bytes: { length } }: KnownKey, at: number): number {
  const target = view
  for (let i = 0; i < words.length; i++) target.setInt32(at + 4 * i, words[i]!)
  return at + length
}

/** Writes the head of a map, once its keys are counted. One byte was left for it at `place`. */
function writeCount(place: number, count: number, from: number): number {
  if (count < 24) {
    bytes[begun + place] = 0xa0 | count
    return from
  }
  const end = from > limit ? grown(from, 0) : from
  const head = begun + place
  const more = headLength(count) - 1
  bytes.copyWithin(head + 1 + more, head + 1, end)
  writeHead(0xa0, count, head)
  return end + more
}

function writeHead(major: number, value: number, at: number): number {
  if (value < 24) {
    bytes[at] = major | value
    return at + 1
  }
  if (value < 0x100) {
    view.setUint16(at, ((major | 24) << 8) | value)
    return at + 2
  }
  if (value < 0x10000) {
    bytes[at] = major | 25
    view.setUint16(at + 1, value)
    return at + 3
  }
  bytes[at] = major | 26
  view.setUint32(at + 1, value)
  return at + 5
}

function writeNumber(value: number, at: number): number {
  if ((value | 0) === value) return value >= 0 ? writeHead(0x00, value, at) : writeHead(0x20, -1 - value, at)
  if (value >>> 0 === value) return writeHead(0x00, value, at)
  if (value < 0 && value >= -(2 ** 32) && Number.isInteger(value)) {
    traits |= has(RICH) ? WIDE_NUMBER : PLAIN_FORM
    if (has(RICH)) return writeHead(0x20, -1 - value, at)
  }
  bytes[at] = 0xfb
  view.setFloat64(at + 1, value)
  return at + 9
}

function writeText(text: string, at: number): number {
  const { length } = text
  if (length > SHORT) return writeLongText(text, at)
  const end = writeAscii(text, writeHead(0x60, length, at))
  return end === NOT_ENCODED ? writeUtf8(text, at) : end
}

/** Writes a short text beyond ASCII, in a third of the time of the platform. */
function writeUtf8(text: string, from: number): number {
  const { length } = text
  if (from + 3 * length > limit) return writeLongText(text, from)
  const target = bytes
  // The head has 1 or 2 bytes.
  const start = from + 2
  let at = start
  for (let i = 0; i < length; i++) {
    let code = text.charCodeAt(i)
    if (code < 0x80) {
      target[at++] = code
      continue
    }
    if (code < 0x800) target[at++] = 0xc0 | (code >> 6)
    else {
      if (code < 0xd800 || code >= 0xe000) target[at++] = 0xe0 | (code >> 12)
      else {
        code = text.codePointAt(i++)!
        // Half of a surrogate pair.
        if (code < 0x10000) return writeLongText(text, from)
        target[at++] = 0xf0 | (code >> 18)
        target[at++] = 0x80 | ((code >> 12) & 0x3f)
      }
      target[at++] = 0x80 | ((code >> 6) & 0x3f)
    }
    target[at++] = 0x80 | (code & 0x3f)
  }
  if (at - start < 24) for (let i = start; i < at; i++) target[i - 1] = target[i]!
  return writeHead(0x60, at - start, from) + at - start
}

/** @returns {@link NOT_ENCODED} for a text with other characters */
function writeAscii(text: string, at: number): number {
  const { length } = text
  const target = view
  let i = 0
  for (; i + 4 <= length; i += 4) {
    const a = text.charCodeAt(i)
    const b = text.charCodeAt(i + 1)
    const c = text.charCodeAt(i + 2)
    const d = text.charCodeAt(i + 3)
    if ((a | b | c | d) > 0x7f) return NOT_ENCODED
    target.setInt32(at + i, (a << 24) | (b << 16) | (c << 8) | d)
  }
  for (; i < length; i++) {
    const code = text.charCodeAt(i)
    if (code > 0x7f) return NOT_ENCODED
    bytes[at + i] = code
  }
  return at + length
}

/** Size of the head of an item, in bytes. */
export function headLength(value: number): number {
  return value < 24 ? 1 : value < 0x100 ? 2 : value < 0x10000 ? 3 : 5
}

/** Writes the head last, because the number of bytes is not known before. */
function writeLongText(text: string, from: number): number {
  const { length } = text
  // A character takes at most 3 bytes.
  const most = 5 + 3 * length
  const at = from + most > limit ? grown(from, most, length) : from
  const guess = headLength(length)
  const start = at + guess
  const written =
    node === null ? utf8.encodeInto(text, bytes.subarray(start)).written : node.utf8Write(text, start, 3 * length)
  if (written !== length && !text.isWellFormed()) {
    traits |= ODD
    putHalves(text, bytes, start)
  }
  const needed = headLength(written)
  if (needed !== guess) bytes.copyWithin(at + needed, start, start + written)
  return writeHead(0x60, written, at) + written
}
