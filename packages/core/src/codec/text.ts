/*
 * A string of JavaScript may hold half of a surrogate pair, as `'😀'.slice(0, 1)` does. UTF-8 has no form for it. These
 * functions write it in three bytes, like any other character of 16 bits (WTF-8). No other text has these bytes, and
 * readers that know only UTF-8 see replacement characters. CBOR's tag 273 for such texts is rejected by nodes of
 * protocol version 1.
 */

const encoder = new TextEncoder()
// Keeps a byte order mark at the start of a text.
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** Encodes a text, such that {@link textOf} returns the same text. */
export function bytesOf(text: string): Uint8Array<ArrayBuffer> {
  const bytes = encoder.encode(text)
  if (!text.isWellFormed()) putHalves(text, bytes, 0)
  return bytes
}

/**
 * Writes the halves of surrogate pairs into a text that was encoded without them. Each has become a replacement
 * character, which takes three bytes too.
 */
export function putHalves(text: string, bytes: Uint8Array, from: number): void {
  let at = from
  for (const letter of text) {
    const code = letter.codePointAt(0)!
    if (code >= 0xd800 && code < 0xe000) bytes.set([0xed, 0x80 | ((code >> 6) & 63), 0x80 | (code & 63)], at)
    at += code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4
  }
}

/** Decodes a text, with halves of surrogate pairs. Invalid bytes become replacement characters. */
export function textOf(bytes: Uint8Array): string {
  const text = decoder.decode(bytes)
  return mayHideHalves(text) ? textWithHalves(bytes) : text
}

/** Whether a decoder of UTF-8 has perhaps replaced a half: it makes three characters of each. */
export function mayHideHalves(text: string): boolean {
  return text.includes('\ufffd\ufffd\ufffd')
}

function textWithHalves(bytes: Uint8Array): string {
  let text = ''
  let done = 0
  for (let i = 0; i + 2 < bytes.length; i++) {
    const second = bytes[i + 1]!
    const third = bytes[i + 2]!
    if (bytes[i] !== 0xed || second >> 5 !== 0b101 || third >> 6 !== 0b10) continue
    if (done < i) text += decoder.decode(bytes.subarray(done, i))
    text += String.fromCharCode(0xd000 | ((second & 63) << 6) | (third & 63))
    done = i + 3
    i += 2
  }
  return text + decoder.decode(bytes.subarray(done))
}
