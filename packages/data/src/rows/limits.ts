import { type DataCodec, InvalidOptionError } from '@troupe/core'
import { KeyspaceLimitError } from './errors.ts'

/** In UTF-16 code units. */
const MAX_KEY_LENGTH = 512
const MAX_VALUE_BYTES: number = 1024 * 1024
/** Room that the front of a partition may add to a key or a value. */
export const FRONT_SPARE = 128

/** @throws {KeyspaceLimitError} */
export function checkKey(key: unknown, spare = 0): asserts key is string {
  if (typeof key === 'string' && key.length <= MAX_KEY_LENGTH + spare) return
  const got = typeof key === 'string' ? key.length : typeof key
  throw new KeyspaceLimitError('key', `a key must be a string of at most ${MAX_KEY_LENGTH} characters, got ${got}`)
}

/** @returns a view into a larger buffer: copy it if it stays in memory @throws {KeyspaceLimitError} */
export function encodedValue(
  codec: DataCodec,
  { key, value }: { readonly key: string; readonly value: unknown },
  spare = 0,
): Uint8Array {
  const bytes = codec.encode(value)
  if (bytes.length > MAX_VALUE_BYTES + spare)
    throw new KeyspaceLimitError(
      'value',
      `the value of "${key}" is too large (${bytes.length} bytes); at most 1 MiB is allowed, so split the value across several keys`,
    )
  return bytes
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
