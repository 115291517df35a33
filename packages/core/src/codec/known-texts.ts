import { textAt } from './short-text.ts'

/** Longest key that is remembered, in bytes. Its head takes one byte. */
const MAX_BYTES = 23
/** Maximum of remembered keys. Others are then written and read letter by letter. */
const MAX_KEYS = 4_096
/** After so many other keys all are forgotten: some of them came from data or from a malicious sender. */
const MAX_MISSED = 4 * MAX_KEYS

/** A key that was used before, as text and as encoded bytes. */
export class KnownKey {
  readonly text: string
  /** Head and letters, padded to whole words. */
  readonly words: number[] = []
  /** Typed arrays would take ten times as long to create, which shows in objects that have data for keys. */
  readonly bytes: number[]
  /** The key that came after it the last time: most objects are like the one before. */
  next: KnownKey | null = null

  constructor(text: string) {
    this.text = text
    const bytes = [0x60 | text.length]
    for (let i = 0; i < text.length; i++) bytes.push(text.charCodeAt(i))
    const byteAt = (i: number): number => (i < bytes.length ? bytes[i]! : 0)
    for (let i = 0; i < bytes.length; i += 4)
      this.words.push((byteAt(i) << 24) | (byteAt(i + 1) << 16) | (byteAt(i + 2) << 8) | byteAt(i + 3))
    this.bytes = bytes
  }
}

const keys = new Map<string, KnownKey>()
let missed = 0

/**
 * @returns null for a key that is not remembered: a long one, one with characters beyond ASCII, `__proto__`, which
 *   would set the prototype, and any beyond the maximum
 */
export function knownKey(text: string): KnownKey | null {
  const known = keys.get(text)
  if (known !== undefined) return known
  if (text.length > MAX_BYTES || text === '__proto__') return null
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) > 0x7f) return null
  if (keys.size >= MAX_KEYS) {
    if (++missed < MAX_MISSED) return null
    keys.clear()
    missed = 0
  }
  const key = new KnownKey(text)
  keys.set(text, key)
  return key
}

/** The start of a chain of keys. */
export function keyChain(): KnownKey {
  return new KnownKey('')
}

/** Number of cached texts, a power of two. A text replaces another one with the same hash. */
const SLOTS = 1_024
/** Longest text that is cached, in bytes. */
export const MAX_CACHED = 24

const texts: string[] = new Array<string>(SLOTS).fill('')

/**
 * Returns a text of ASCII characters, from the cache if it was read lately. Names and keys mostly were.
 *
 * @returns null for bytes beyond ASCII
 */
export function cachedText(bytes: Uint8Array, start: number, length: number): string | null {
  let hash = length
  for (let i = 0; i < length; i++) {
    const byte = bytes[start + i]!
    if (byte > 0x7f) return null
    hash = (Math.imul(hash, 31) + byte) | 0
  }
  const slot = (hash ^ (hash >>> 10)) & (SLOTS - 1)
  const known = texts[slot]!
  if (known.length === length && isText(known, bytes, start)) return known
  const text = textAt(bytes, start, length)
  texts[slot] = text
  return text
}

function isText(text: string, bytes: Uint8Array, start: number): boolean {
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) !== bytes[start + i]) return false
  return true
}
