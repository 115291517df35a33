/*
 * Row keys of any length that every replica places with their entity.
 *
 * A replica of preview 2 takes the position of an unknown kind of row from `hash32` of all but its first character. If that
 * differed from the entity's position, the replica would reject writes that the others apply, and would move the row to another
 * shard in a split. So each such key ends with three characters that make the two hashes equal. `hash32` is FNV-1a followed by a
 * bijection, which allows computing those characters.
 */
import { assert, KeyspaceLimitError } from '../../rows/errors.ts'
import { lengthWithin, MAX_STORED_KEY_BYTES } from '../../rows/limits.ts'

const OFFSET = 0x811c9dc5
const PRIME = 0x01000193
/** `PRIME * INVERSE` is 1, modulo 2 ** 32. */
const INVERSE = 0x359c449b
/** The growth of `character * PRIME` with the character's high byte, modulo 2 ** 32. */
const HIGH_STEP = Math.imul(0x100, PRIME)
const SURROGATES = 0xd800
/** Coprime with `SURROGATES`, so that the search tries each first character once. */
const STRIDE = 4_093

export const SUFFIX_LENGTH = 3
const SUFFIX_BYTES = 3 * SUFFIX_LENGTH

/**
 * Appends the characters that give a row the position of the entity with `key`.
 *
 * @throws {KeyspaceLimitError}
 */
export function placed(row: string, key: string): string {
  if (lengthWithin(row, MAX_STORED_KEY_BYTES) < row.length)
    throw new KeyspaceLimitError(
      'key',
      `a row key or an indexed value of the entity "${key}" is too long; at most 1,900 bytes of UTF-8 are allowed, ` +
        "including the entity's key and the name of the collection or index",
    )
  return row + suffixBetween(fnv(row, 1), fnv(key, 0))
}

/** Appends the characters that give a text this `hash32`. */
export function withHash(text: string, hash: number): string {
  // Undoes the steps of the bijection, from the last to the first.
  let state = Math.imul(hash ^ (hash >>> 16), 0x7ed1b41d)
  state = Math.imul(state ^ (state >>> 13) ^ (state >>> 26), 0xa5cb9243)
  return text + suffixBetween(fnv(text, 0), state ^ (state >>> 16))
}

/** The characters that take FNV-1a from one state to another. The search takes two steps on average. */
function suffixBetween(start: number, end: number): string {
  // The state before the last multiplication. The third character sets its low half, so the other two must produce its high half.
  const goal = Math.imul(end, INVERSE)
  for (let step = 0; ; step++) {
    assert(step < SURROGATES, 'each row key has a suffix')
    const first = (step * STRIDE) % SURROGATES
    const state = Math.imul(start ^ first, PRIME)
    const distance = ((goal & 0xffff0000) - Math.imul(state & 0xffff0000, PRIME)) >>> 0
    const lowHalf = (Math.ceil((distance % PRIME) / HIGH_STEP) << 8) | Math.floor(distance / PRIME)
    const second = (state ^ lowHalf) & 0xffff
    const third = (Math.imul(state ^ second, PRIME) ^ goal) >>> 0
    if (second < SURROGATES && third < SURROGATES) return String.fromCharCode(first, second, third)
  }
}

/** Cuts the bound of a listing to a size that every storage accepts. It stays longer than any row, so it selects the same rows. */
export function storedBound(bound: string): string {
  return bound.slice(0, lengthWithin(bound, MAX_STORED_KEY_BYTES + SUFFIX_BYTES) + 1)
}

function fnv(text: string, from: number): number {
  let hash = OFFSET
  for (let i = from; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), PRIME)
  return hash
}
