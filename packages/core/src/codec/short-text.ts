/*
 * Decodes short texts, which take most of the time of a typical message. A call of the host's decoder costs 100 ns for ASCII and 200
 * for other scripts: `npm run bench -- payloads --only=codec`. Slices of one long string would be faster than this, but a slice keeps
 * its parent in memory: a stored id would hold its whole message.
 */
import { textWithin } from './block.ts'
import { compile } from './compile.ts'

/** Longest text that is cached, in bytes. Its letters and a leading 1 fit into 64 bits. */
const MAX_WORD_BYTES = 9
/** Up to these sizes in bytes, the host is slower: for a text that starts with ASCII, and for any other. */
const MAX_ASCII_BYTES = 32
const MAX_BYTES = 80

/** The same as {@link textWithin}, and faster for short texts. */
export function textAt(bytes: Uint8Array, start: number, length: number): string {
  let text: string | null = null
  if (length <= MAX_WORD_BYTES) text = wordAt(bytes, start, length)
  else if (bytes[start]! < 0x80) {
    if (length > MAX_ASCII_BYTES) return textWithin(bytes, start, start + length)
    text = ofAscii[length]!(bytes, start)
  }
  return text ?? utf8At(bytes, start, start + length) ?? textWithin(bytes, start, start + length)
}

const SLOT_BITS = 11
const words = new Array<string>(1 << SLOT_BITS).fill('')
/** Two numbers for each word, with 7 bits for each letter. */
const letters = new Int32Array(2 << SLOT_BITS)

/** Texts of a few letters are often the same words again, and then share their memory. @returns null for bytes beyond ASCII */
function wordAt(bytes: Uint8Array, start: number, length: number): string | null {
  let high = 0
  let low = 1
  for (let i = 0; i < length; i++) {
    const byte = bytes[start + i]!
    if (byte > 0x7f) return null
    high = (high << 7) | (low >>> 25)
    low = (low << 7) | byte
  }
  const slot = Math.imul(low ^ Math.imul(high, 0x85ebca6b), 0x9e3779b1) >>> (32 - SLOT_BITS)
  if (letters[2 * slot] === low && letters[2 * slot + 1] === high) return words[slot]!
  const word = ofAscii[length]!(bytes, start)!
  letters[2 * slot] = low
  letters[2 * slot + 1] = high
  words[slot] = word
  return word
}

/** The UTF-16 code units of the current text. */
const units = new Uint16Array(MAX_BYTES)

/** Decodes UTF-8, with halves of surrogate pairs. @returns null for a long text, and for invalid bytes (RFC 3629, 3) */
function utf8At(bytes: Uint8Array, start: number, end: number): string | null {
  if (end - start > MAX_BYTES) return null
  let count = 0
  let at = start
  while (at < end) {
    let code = bytes[at++]!
    if (code >= 0xf0) {
      code = ((code - 0xf0) << 18) | (bits(bytes[at++]!) << 12) | (bits(bytes[at++]!) << 6) | bits(bytes[at++]!)
      if (code < 0x10000 || code > 0x10ffff) return null
      units[count++] = 0xd7c0 + (code >> 10)
      code = 0xdc00 | (code & 0x3ff)
    } else if (code >= 0xe0) {
      code = ((code - 0xe0) << 12) | (bits(bytes[at++]!) << 6) | bits(bytes[at++]!)
      if (code < 0x800) return null
    } else if (code >= 0x80) {
      code = ((code - 0xc0) << 6) | bits(bytes[at++]!)
      if (code < 0x80) return null
    }
    units[count++] = code
  }
  return at === end ? ofUnits[count]!(units, 0) : null
}

/** The 6 bits of a continuation byte. -1 for any other byte, which makes the whole code negative. */
function bits(byte: number): number {
  return byte >> 6 === 0b10 ? byte & 0x3f : -1
}

/** Makes the string of a fixed number of codes. @returns null if one of them is too large */
type Maker = (codes: Uint8Array | Uint16Array, start: number) => string | null

const ofAscii = makersUpTo(MAX_ASCII_BYTES, 0x7f)
const ofUnits = makersUpTo(MAX_BYTES, 0xffff)

/** A maker for each length, which is compiled at its first use. */
function makersUpTo(maxLength: number, maxCode: number): readonly Maker[] {
  const makers: Maker[] = Array.from({ length: maxLength + 1 }, (_, length) => (codes, start) => {
    makers[length] = compiledMaker(length, maxCode) ?? plainMaker(length, maxCode)
    return makers[length](codes, start)
  })
  return makers
}

function compiledMaker(length: number, maxCode: number): Maker | null {
  const names = Array.from({ length }, (_, i) => `c${i}`)
  const source = `return function makeText(codes, start) {
    ${names.map((name, i) => `const ${name} = codes[start + ${i}]`).join('\n')}
    return (${[0, ...names].join(' | ')}) > ${maxCode} ? null : String.fromCharCode(${names})
  }`
  return compile(source, {})
}

function plainMaker(length: number, maxCode: number): Maker {
  const list = Array.from({ length }, () => 0)
  return (codes, start) => {
    for (let i = 0; i < length; i++) {
      const code = codes[start + i]!
      if (code > maxCode) return null
      list[i] = code
    }
    return String.fromCharCode(...list)
  }
}
