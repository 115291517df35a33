import { bytesOf } from '@troupe/core/hooks/internal'

/**
 * The bytes of a key that has no UTF-8 form: UTF-8 replaces all lone surrogates by the same character. `textOf` reads them.
 *
 * @returns null for all other keys, which are stored as UTF-8
 */
export function exactKey(key: string): Uint8Array | null {
  return key.isWellFormed() ? null : bytesOf(key)
}
