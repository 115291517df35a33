import { bytesOf, textOf } from '@troupe/core/internal/network'

/**
 * The bytes of a key that has no UTF-8 form: UTF-8 replaces all lone surrogates by the same character.
 *
 * @returns null for all other keys, which are stored as UTF-8
 */
export function exactKey(key: string): Uint8Array | null {
  return key.isWellFormed() ? null : bytesOf(key)
}

/** Converts such bytes, or UTF-8, back into a key. */
export function keyOf(bytes: Uint8Array): string {
  return textOf(bytes)
}
