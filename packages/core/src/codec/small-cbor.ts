import { MalformedFrameError, toError } from '../host/errors.ts'
import type { ActorRef, AnyRef } from '../kernel/actor/ref.ts'
import {
  arrayOf,
  BIG_TAG,
  bigOfBytes,
  bytesOfBig,
  DATE_TAG,
  dateOf,
  ERROR_TAG,
  errorOf,
  itemOf,
  MAP_TAG,
  REF_TAG,
  SET_TAG,
  Tagged,
} from './forms.ts'
import { BYTES_TAG, isMarked, Marked, valueOfMarked } from './marks.ts'
import { bytesOf, textOf } from './text.ts'
import { MAX_BIGINT_BYTES, MAX_DEPTH } from './well-formed.ts'

/**
 * Encodes a value of any kind. Pages have only this encoder, because it is small.
 *
 * @param message name of the message, for the error
 * @param piecesOf makes the content of a ref's tag
 * @param maxBytes the work stops once the value is sure to exceed this size. The result may still be larger
 * @throws {NotSerializableError} with the path to the part that has no CBOR form
 * @throws {FrameTooLargeError}
 */
export function encode(
  value: unknown,
  message: string,
  piecesOf: (ref: ActorRef<never>) => readonly unknown[] = (ref) => ref.toWire(),
  maxBytes: number = Number.POSITIVE_INFINITY,
): Uint8Array {
  return encodeItem(itemOf(value, message, piecesOf, maxBytes).content)
}

/** Up to this length a loop is faster than a call of the platform. `put` leaves this many bytes free for it. */
const SHORT = 64

/** Encodes an item of `itemOf`. Nodes use it for items that cbor-x cannot write. */
export function encodeItem(item: unknown): Uint8Array {
  let bytes = new Uint8Array(256)
  let at = 0

  const put = (part: ArrayLike<number>): void => {
    const end = at + part.length
    if (end + SHORT > bytes.length) {
      const grown = new Uint8Array(2 * end)
      grown.set(bytes)
      bytes = grown
    }
    bytes.set(part, at)
    at = end
  }
  const head = (major: number, length: number): void => {
    if (length < 24) put([major | length])
    else if (length < 0x100) put([major | 24, length])
    else if (length < 0x10000) put([major | 25, length >> 8, length])
    else put([major | 26, length >>> 24, length >> 16, length >> 8, length])
  }
  /** Writes a head with the length of `part`, and `part`. */
  const run = (major: number, part: Uint8Array): void => {
    head(major, part.length)
    put(part)
  }
  const write = (item: unknown): void => {
    if (typeof item === 'string') {
      if (item.length > SHORT || /[^ -~]/.test(item)) return void run(0x60, bytesOf(item))
      head(0x60, item.length)
      for (let i = 0; i < item.length; i++) bytes[at++] = item.charCodeAt(i)
    } else if (typeof item === 'number') {
      if (Number.isInteger(item) && Math.abs(item) < 2 ** 32)
        return void (item < 0 ? head(0x20, -1 - item) : head(0, item))
      put([0xfb])
      // Every machine with a browser is little-endian.
      put(new Uint8Array(Float64Array.of(item).buffer).reverse())
    } else if (typeof item === 'bigint') {
      head(0xc0, item < 0n ? BIG_TAG + 1 : BIG_TAG)
      run(0x40, bytesOfBig(item < 0n ? -1n - item : item))
    } else if (item instanceof Tagged) {
      head(0xc0, item.tag)
      write(item.content)
    } else if (item instanceof Marked) {
      put(item.start)
      item.items.forEach(write)
    } else if (item instanceof Uint8Array) run(0x40, item)
    else if (Array.isArray(item)) {
      head(0x80, item.length)
      item.forEach(write)
    } else if (item instanceof Map) {
      head(0xa0, item.size)
      for (const entry of item) entry.forEach(write)
    } else put([0xf4 + [false, true, null, undefined].indexOf(item as null)])
  }
  write(item)
  return bytes.subarray(0, at)
}

/** The length of an array or map that ends with a mark. */
const ENDLESS = -1

/**
 * Decodes a value of any allowed kind. Byte strings are views of `bytes`. Pages have only this decoder; nodes use it
 * for the values that a faster one leaves.
 *
 * @param refOf makes a ref of the content of its tag
 * @throws {MalformedFrameError}
 */
export function decode(
  bytes: Uint8Array,
  refOf: (pieces: unknown) => AnyRef,
  ofError: typeof errorOf = errorOf,
): unknown {
  // Throws for a read beyond its end.
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  let at = 0

  const argument = (info: number): number | bigint => {
    if (info < 24) return info
    if (info === 31) return ENDLESS
    const from = at
    at += 1 << (info - 24)
    if (info === 24) return view.getUint8(from)
    if (info === 25) return view.getUint16(from)
    return info === 26 ? view.getUint32(from) : view.getBigUint64(from)
  }
  const lengthOf = (info: number): number => Number(argument(info))
  const run = (length: number): Uint8Array => {
    // A negative length would move back, and read the same bytes for ever.
    if (length < 0 || at + length > bytes.length) throw new RangeError('truncated')
    // biome-ignore lint/suspicious/noAssignInExpressions: the smallest form, and pages load it
    return bytes.subarray(at, (at += length))
  }
  /** Whether another item follows. Skips the mark at the end of an array or map without a length. */
  const hasMore = (length: number, count: number): boolean => {
    if (length !== ENDLESS) return count < length
    if (view.getUint8(at) !== 0xff) return true
    at++
    return false
  }
  const entries = (length: number, depth: number): [unknown, unknown][] => {
    const found: [unknown, unknown][] = []
    while (hasMore(length, found.length)) found.push([read(depth), read(depth)])
    return found
  }
  const tagged = (tag: number, depth: number): unknown => {
    if (tag === MAP_TAG) return new Map(entries(lengthOf(view.getUint8(at++) & 31), depth))
    const value = read(depth)
    if (tag === REF_TAG) return refOf(value)
    if (tag === ERROR_TAG) return ofError(value)
    if (tag === DATE_TAG) return dateOf(value)
    if (tag === SET_TAG) return new Set(value as Iterable<unknown>)
    if (!ArrayBuffer.isView(value)) throw new TypeError(`tag ${tag}`)
    const run = value as Uint8Array
    if (tag === BYTES_TAG) return run
    const isBig = tag === BIG_TAG || tag === BIG_TAG + 1
    const array = isBig ? null : arrayOf(tag, run)
    if (array !== null) return array
    if (!isBig || run.length > MAX_BIGINT_BYTES) throw new RangeError(`tag ${tag}`)
    const magnitude = bigOfBytes(run)
    return tag === BIG_TAG ? magnitude : -1n - magnitude
  }
  /** Reads a float or a simple value (RFC 8949, 3.3). */
  const simple = (info: number): unknown => {
    // biome-ignore lint/suspicious/noAssignInExpressions: the smallest form, and pages load it
    if (info === 27) return view.getFloat64((at += 8) - 8)
    // biome-ignore lint/suspicious/noAssignInExpressions: the smallest form, and pages load it
    if (info === 26) return view.getFloat32((at += 4) - 4)
    if (info < 20 || info > 23) throw new TypeError(`byte ${view.getUint8(at - 1)}`)
    return [false, true, null, undefined][info - 20]
  }
  /** Reads what follows the head of a string, an array, a map or a tag. */
  const content = (major: number, length: number, depth: number): unknown => {
    if (major === 2) return run(length)
    if (major === 3) {
      let text = ''
      // V8 keeps a concatenation of 13 or more characters as a tree, which is slow to compare.
      while (length < 13 && text.length < length && bytes[at]! < 0x80) text += String.fromCharCode(bytes[at++]!)
      return text.length === length ? text : text + textOf(run(length - text.length))
    }
    // Makes each key an own property, also `__proto__`.
    if (major === 5) return Object.fromEntries(entries(length, depth))
    if (major === 6) return tagged(length, depth)
    const items: unknown[] = []
    while (hasMore(length, items.length)) items.push(read(depth))
    return items
  }

  const read = (depth: number): unknown => {
    if (depth > MAX_DEPTH) throw new RangeError(`nested deeper than ${MAX_DEPTH}`)
    const first = view.getUint8(at++)
    const info = first & 31
    const major = first >> 5
    if (major === 7) return simple(info)
    if (major === 0) return argument(info)
    if (major === 1) {
      const value = argument(info)
      return typeof value === 'bigint' ? -1n - value : -1 - value
    }
    const length = lengthOf(info)
    const item = content(major, length, depth + 1)
    return isMarked(first, length) ? valueOfMarked(first, item) : item
  }
  try {
    const value = read(0)
    if (at !== bytes.length) throw new RangeError('truncated')
    return value
  } catch (thrown) {
    if (thrown instanceof MalformedFrameError) throw thrown
    throw new MalformedFrameError(toError(thrown).message)
  }
}
