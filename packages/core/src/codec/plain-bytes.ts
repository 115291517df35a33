import { Undecoded } from '../kernel/actor/undecoded.ts'
import { ownBytes } from './block.ts'
import type { Encoded } from './encoded.ts'
import { fastDecode } from './fast-decode.ts'
import { DATE_TAG, MAP_TAG, SET_TAG } from './forms.ts'
import { BYTES_TAG } from './marks.ts'
import { MAX_DEPTH, MAX_OBJECTS } from './well-formed.ts'

/** A smaller value is decoded as fast as it is kept. */
export const MIN_UNDECODED_BYTES = 64

/** The checked bytes of a value without refs and errors. They mean the same to every node and client, so a node can pass them on. */
export class PlainBytes extends Undecoded implements Encoded {
  readonly bytes: Uint8Array
  readonly start: number
  readonly end: number
  /** Levels below the value itself. */
  readonly depth: number
  /** Number of arrays, maps, byte strings and tags. */
  readonly objects: number

  constructor(bytes: Uint8Array, start: number, end: number, depth: number, objects: number) {
    super()
    this.bytes = bytes
    this.start = start
    this.end = end
    this.depth = depth
    this.objects = objects
  }

  decode(): unknown {
    return fastDecode(this.bytes, this.start, this.end)
  }

  split(): readonly [unknown, PlainBytes] | null {
    const { bytes, start, end } = this
    if (bytes[start] !== PAIR) return null
    const second = skipItems(bytes, start + 1, end, 1, 0, false)
    return [fastDecode(bytes, start + 1, second), new PlainBytes(bytes, second, end, this.depth - 1, this.objects - 1)]
  }

  /** For a value that may wait for long, and must not keep a larger frame in memory. */
  compacted(): PlainBytes {
    const bytes = ownBytes(this.bytes.subarray(this.start, this.end))
    return new PlainBytes(bytes, 0, bytes.length, this.depth, this.objects)
  }
}

let deepest = 0
let objects = 0

/**
 * Checks the value of a member, in less than half of the time of decoding it. It does not apply the limits for strangers.
 *
 * @returns null for a small value, and for one with anything but primitives, arrays, objects, bytes, dates, sets and maps
 *   with texts for keys
 */
export function plainBytesOf({ bytes, start, end }: Encoded): PlainBytes | null {
  if (end - start < MIN_UNDECODED_BYTES) return null
  deepest = 0
  objects = 0
  if (skipItems(bytes, start, end, 1, 0, false) !== end || objects > MAX_OBJECTS) return null
  return new PlainBytes(bytes, start, end, deepest, objects)
}

/**
 * Accepts only items that `fastDecode` decodes.
 *
 * @param hasKeys whether each second item must be a text
 * @returns the offset after the items; more than `end` for others
 */
function skipItems(
  bytes: Uint8Array,
  from: number,
  end: number,
  count: number,
  depth: number,
  hasKeys: boolean,
): number {
  const rejected = end + 1
  if (depth > MAX_DEPTH) return rejected
  if (depth > deepest) deepest = depth
  let at = from
  for (let i = 0; i < count; i++) {
    if (at >= end) return rejected
    const first = bytes[at++]!
    const major = first >> 5
    let argument = first & 31
    if (hasKeys && (i & 1) === 0 && major !== 3) return rejected
    if (major === 7) {
      if (first === FLOAT) at += 8
      else if (argument < 20 || argument > 23) return rejected
      continue
    }
    if (argument >= 24) {
      const size = 1 << (argument - 24)
      if (argument > (major <= 1 ? 27 : 26) || at + size > end) return rejected
      argument = 0
      for (let k = 0; k < size && k < 4; k++) argument = argument * 256 + bytes[at + k]!
      at += size
      // A short text with a long head is a value of `Temporal`, which may be invalid.
      if (size === 4 && major === 3 && argument < 256) return rejected
    }
    if (major <= 1) continue
    if (major !== 3) objects++
    if (major <= 3) at += argument
    else if (major === 6) at = skipTagged(bytes, at, end, first, argument, depth + 1)
    else at = skipItems(bytes, at, end, major === 5 ? 2 * argument : argument, depth + 1, major === 5)
  }
  return at
}

const FLOAT = 0xfb
/** The head of an array with two items. */
const PAIR = 0x82

/** @param first the first byte of the tag @param depth of its content */
function skipTagged(bytes: Uint8Array, at: number, end: number, first: number, tag: number, depth: number): number {
  const content = bytes[at]!
  const major = content >> 5
  const isDate = tag === DATE_TAG && (content === FLOAT || (major <= 1 && (content & 31) < 27))
  const isBuffer = tag === BYTES_TAG && first === 0xd8 && major === 2
  const isCollection = (tag === SET_TAG && major === 4) || (tag === MAP_TAG && major === 5)
  return isDate || isBuffer || isCollection ? skipItems(bytes, at, end, 1, depth, false) : end + 1
}
