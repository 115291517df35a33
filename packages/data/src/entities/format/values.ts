/** The depth limit of the codec. A deeper or circular value cannot be encoded. */
const MAX_DEPTH = 64
/** The approximate memory of a value without its characters and bytes. */
const VALUE_BYTES = 16

/** Deep-copies plain data. Refs, functions and instances of users' classes are not copied, because a copy could break them. */
export class Copier {
  /** The approximate memory of all copies so far. */
  bytes = 0

  copy<T>(value: T): T {
    try {
      return this.#copy(value, 0) as T
    } catch {
      // Too deep, or a getter has thrown. The codec reports that if the value leaves the node or is saved.
      return value
    }
  }

  #copy(value: unknown, depth: number): unknown {
    this.bytes += VALUE_BYTES + (typeof value === 'string' ? value.length : 0)
    if (typeof value !== 'object' || value === null) return value
    if (depth > MAX_DEPTH) throw new RangeError('too deep')
    const inner = (item: unknown): unknown => this.#copy(item, depth + 1)
    const prototype: unknown = Object.getPrototypeOf(value)
    if (prototype === Array.prototype) return (value as unknown[]).map(inner)
    if (prototype === Object.prototype || prototype === null) {
      // The spread makes `__proto__` an own field, so that setting it changes no prototype.
      const copy: Record<string, unknown> =
        prototype === null ? Object.assign(Object.create(null), value) : { ...value }
      for (const key of Object.keys(copy)) copy[key] = inner(copy[key])
      return copy
    }
    if (value instanceof Date) return new Date(value.getTime())
    if (prototype === Set.prototype) return new Set([...(value as Set<unknown>)].map(inner))
    if (prototype === Map.prototype)
      return new Map([...(value as Map<unknown, unknown>)].map(([key, item]) => [inner(key), inner(item)]))
    if (value instanceof ArrayBuffer) {
      this.bytes += value.byteLength
      return value.slice(0)
    }
    if (!ArrayBuffer.isView(value) || value instanceof DataView) return value
    this.bytes += value.byteLength
    // Not `value.slice`, which shares the memory of a Buffer.
    return Uint8Array.prototype.slice.call(value)
  }
}

export function copyOf<T>(value: T): T {
  return typeof value === 'object' && value !== null ? new Copier().copy(value) : value
}

/** Whether the approximate memory of a value exceeds a limit. It looks no further than that, also in a circular value. */
export function isLargerThan(value: unknown, limitBytes: number): boolean {
  return bytesLeft(value, limitBytes, 0) < 0
}

function bytesLeft(value: unknown, bytes: number, depth: number): number {
  let left = bytes - VALUE_BYTES
  if (typeof value === 'string') return left - value.length
  if (typeof value !== 'object' || value === null || depth > MAX_DEPTH) return left
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return left - value.byteLength
  if (!isContainer(value)) return left
  const isList = Array.isArray(value) || value instanceof Map || value instanceof Set
  for (const item of isList ? value.values() : Object.values(value)) {
    left = bytesLeft(item, left, depth + 1)
    if (left < 0) break
  }
  return left
}

function isContainer(value: object): boolean {
  return value.constructor === Object || Array.isArray(value) || value instanceof Map || value instanceof Set
}

/** Node compares bytes natively. Up to this length a loop is faster than that call. */
const MAX_LOOPED_BYTES = 64
const { Buffer: Bytes } = globalThis as { readonly Buffer?: { compare(a: Uint8Array, b: Uint8Array): number } }

export function areEqual(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false
  if (a.length > MAX_LOOPED_BYTES && Bytes !== undefined) return Bytes.compare(a, b) === 0
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false
  return true
}

/** A digest of an encoded value. FNV-1a twice, because with 32 bits alone one change in 4 billion would be missed. */
export function digestOf(bytes: Uint8Array): string {
  let a = 0x811c9dc5
  let b = 0x2f0b4c47
  for (let i = 0; i < bytes.length; i++) {
    a = Math.imul(a ^ bytes[i]!, 0x01000193)
    b = Math.imul(b ^ bytes[i]!, 0x5bd1e995)
    b ^= b >>> 15
  }
  return `${bytes.length}.${a >>> 0}.${b >>> 0}`
}

/** The size of the value behind a digest, in bytes. */
export function sizeOf(digest: string | null): number {
  return Number.parseInt(digest ?? '0', 10)
}
