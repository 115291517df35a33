import { hash32 } from '@troupe/core'
import { checksum, temporalTypeOf } from '@troupe/core/internal/network'

/** The cost of a value beside its characters or bytes, in the unit of `ValueHash.size`. */
const VALUE_SIZE = 8
/** Deeper values cannot be encoded, and are probably cyclic. */
const MAX_DEPTH = 256

const float = /* @__PURE__ */ new DataView(/* @__PURE__ */ new ArrayBuffer(8))

/**
 * Hashes plain data to 32 bits. A value and its decoded copy have the same hash, and the order in a map, a set or an object does not
 * count. Nodes of different releases compare these hashes, so the function must never change.
 */
export class ValueHash {
  /** The approximate size of all values that were hashed, in bytes. */
  size = 0
  readonly #maxSize: number

  /** @param maxSize beyond it the work ends early, and the hashes mean nothing */
  constructor(maxSize: number) {
    this.#maxSize = maxSize
  }

  get isComplete(): boolean {
    return this.size <= this.#maxSize
  }

  of(value: unknown, depth = 0): number {
    this.size += VALUE_SIZE
    if (typeof value === 'number') return hashOfNumber(value)
    if (typeof value === 'object' && value !== null) return this.#ofObject(value, depth + 1)
    const text = String(value)
    this.size += text.length
    return hash32(text, typeof value === 'string' ? 0 : 1) | 0
  }

  #ofObject(value: object, depth: number): number {
    if (depth > MAX_DEPTH) this.size = Number.POSITIVE_INFINITY
    if (!this.isComplete) return 0
    if (value instanceof Date) return combined(1, hashOfNumber(value.getTime()))
    if (value instanceof Error) return combined(2, this.of(value.message))
    // These have the hash of the value that 0.5.0 decodes.
    if (temporalTypeOf(value) !== undefined) return this.of(String(value))
    if (value instanceof ArrayBuffer) return this.#ofObject(new Uint8Array(value), depth)
    if (ArrayBuffer.isView(value) && !(value instanceof Float16Array)) {
      this.size += value.byteLength
      return this.isComplete ? checksum(new Uint8Array(value.buffer, value.byteOffset, value.byteLength)) | 0 : 0
    }
    if (Symbol.iterator in value) return this.#ofItems(value as Iterable<unknown>, depth)
    let sum = 3
    for (const key of Object.keys(value))
      sum = (sum + combined(this.of(key), this.of((value as Record<string, unknown>)[key], depth))) | 0
    return sum
  }

  #ofItems(items: Iterable<unknown>, depth: number): number {
    const isOrdered = !(items instanceof Map || items instanceof Set)
    let hash = 4
    for (const item of items) {
      hash = isOrdered ? combined(hash, this.of(item, depth)) : (hash + combined(5, this.of(item, depth))) | 0
      if (!this.isComplete) break
    }
    return hash
  }
}

function hashOfNumber(value: number): number {
  // Also -0, which is decoded as 0. NaN has many bit patterns.
  if ((value | 0) === value || Number.isNaN(value)) return value | 0
  float.setFloat64(0, value)
  return combined(float.getInt32(0), float.getInt32(4))
}

/** A step of MurmurHash3's finalizer for each of two hashes, so that their order counts. */
function combined(first: number, second: number): number {
  let hash = Math.imul(first ^ (first >>> 16) ^ 0x9e3779b9, 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13) ^ second, 0xc2b2ae35)
  return hash ^ (hash >>> 16)
}
