import { DataCodec } from '@troupe/core/internal'

/** A lone surrogate, at which a string ends that was cut within an emoji. */
const HALF = /\p{Surrogate}/u

/** The first byte of a CBOR text whose length takes four bytes. */
const TEXT = 0x7a
const HEAD_BYTES = 5

const codec = new DataCodec()

/**
 * The bytes of a key that has no UTF-8 form: UTF-8 replaces all lone surrogates by the same character.
 *
 * @returns null for all other keys, which are stored as UTF-8
 */
export function exactKey(key: string): Uint8Array | null {
  if (!HALF.test(key)) return null
  const encoded = codec.encode(key)
  const info = encoded[0]! & 31
  return encoded.subarray(info < 24 ? 1 : 1 + (1 << (info - 24)))
}

/** Converts such bytes, or UTF-8, back into a key. */
export function keyOf(bytes: Buffer): string {
  const key = bytes.toString()
  if (!key.includes('\ufffd')) return key
  const encoded = Buffer.alloc(HEAD_BYTES + bytes.length)
  encoded[0] = TEXT
  encoded.writeUInt32BE(bytes.length, 1)
  encoded.set(bytes, HEAD_BYTES)
  return codec.decode(encoded) as string
}
