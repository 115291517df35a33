import { type DataCodec, InvalidOptionError } from '@troupe/core'
import { FrameTooLargeError } from '@troupe/core/internal/kernel'
import { KeyspaceLimitError } from './errors.ts'

export const MIB: number = 1024 * 1024

/** The limit of every stored value, and of a reply. A message between nodes has 16 MiB, which leaves room for the fields around it. */
export const MAX_VALUE_BYTES: number = 15 * MIB
/** The size of the changes that are sent to a shard in one piece. A larger value or batch travels alone, and in parts. */
export const MAX_BATCH_BYTES: number = 2 * MIB
/** In UTF-16 code units. */
export const MAX_KEY_LENGTH = 1_024
const MAX_ENTITY_KEY_LENGTH = 512
/** The size of a key in UTF-8, and of all that Troupe stores as one key. LMDB accepts 1,978 bytes. */
const MAX_KEY_BYTES = 1_900
export const MAX_STORED_KEY_BYTES = 1_950
/** Room that the front of a partition may add to a key or a value. */
export const FRONT_SPARE = 128

/** @throws {KeyspaceLimitError} */
export function checkEntityKey(key: unknown): asserts key is string {
  if (typeof key === 'string' && key.length <= MAX_ENTITY_KEY_LENGTH) return
  const got = typeof key === 'string' ? key.length : typeof key
  throw new KeyspaceLimitError(
    'key',
    `a key must be a string of at most ${MAX_ENTITY_KEY_LENGTH} characters, got ${got}`,
  )
}

/** @throws {KeyspaceLimitError} */
export function checkKey(key: unknown, spare = 0): asserts key is string {
  const maxBytes = spare === 0 ? MAX_KEY_BYTES : MAX_STORED_KEY_BYTES
  if (typeof key === 'string' && key.length <= MAX_KEY_LENGTH + spare && lengthWithin(key, maxBytes) === key.length)
    return
  const got = typeof key === 'string' ? `${key.length} characters` : typeof key
  throw new KeyspaceLimitError(
    'key',
    `a key must be a string of at most 1,024 characters and 1,900 bytes of UTF-8, got ${got}`,
  )
}

/** The number of leading characters that fit in a size, with 1 to 3 bytes each. */
export function lengthWithin(text: string, maxBytes: number): number {
  if (3 * text.length <= maxBytes) return text.length
  let bytes = 0
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    bytes += unit < 0x80 ? 1 : unit < 0x800 ? 2 : 3
    if (bytes > maxBytes) return i
  }
  return text.length
}

/** @returns a view into a larger buffer: copy it if it stays in memory @throws {KeyspaceLimitError} */
export function encodedValue(
  codec: DataCodec,
  { key, value }: { readonly key: string; readonly value: unknown },
  spare = 0,
): Uint8Array {
  try {
    return codec.encode(value, MAX_VALUE_BYTES + spare)
  } catch (error) {
    if (!(error instanceof FrameTooLargeError)) throw error
    throw new KeyspaceLimitError(
      'value',
      `the value of "${key}" is too large (at least ${error.sizeBytes} bytes); at most 15 MiB is allowed, so split the value across several keys`,
    )
  }
}

/**
 * Whether a page of rows ends before the next value. A large value gets a page of its own, so that each page fits in a message.
 *
 * @param bytes the size of the page so far
 */
export function isPageFull(bytes: number, pageBytes: number, next: Uint8Array | undefined): boolean {
  return bytes >= pageBytes || (bytes > 0 && (next?.length ?? 0) > MAX_BATCH_BYTES)
}

interface Bounds {
  readonly start?: string
  readonly end?: string
}

/** Replaces a prefix in the options with `start` and `end`. @throws {InvalidOptionError} */
export function withoutPrefix<
  O extends { readonly prefix?: unknown; readonly start?: unknown; readonly end?: unknown },
>(call: string, range: string | O): Bounds | Omit<O, 'prefix'> {
  if (typeof range === 'string') return rangeOf(range)
  const { prefix, ...options } = range
  if (prefix === undefined) return options
  if (typeof prefix !== 'string' || range.start !== undefined || range.end !== undefined)
    throw new InvalidOptionError(call, 'prefix', 'a string, and cannot be combined with "start" or "end"', prefix)
  return { ...options, ...rangeOf(prefix) }
}

/** The keys with a prefix. */
export function rangeOf(prefix: string): Bounds {
  if (prefix === '') return {}
  // The end is the smallest string after all keys with the prefix. A prefix of only \uffff has no such string.
  const kept = prefix.replace(/\uffff+$/, '')
  if (kept === '') return { start: prefix }
  return { start: prefix, end: kept.slice(0, -1) + String.fromCharCode(kept.charCodeAt(kept.length - 1) + 1) }
}
