import type { DataCodec } from '@troupe/core'
import { KeyspaceLimitError } from '../errors.ts'

/** In UTF-16 code units. */
const MAX_KEY_LENGTH = 512
const MAX_VALUE_BYTES: number = 1024 * 1024
/** Room that the front of a partition may add to a key or a value. */
export const FRONT_SPARE = 128

/** @throws {KeyspaceLimitError} */
export function checkKey(key: unknown, spare = 0): asserts key is string {
  if (typeof key !== 'string' || key.length > MAX_KEY_LENGTH + spare)
    throw new KeyspaceLimitError('key', `a key must be a string of at most ${MAX_KEY_LENGTH} characters`)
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
