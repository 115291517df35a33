import { DataCodec } from '@troupe/core/internal/network'

const codec = new DataCodec()

/** The FNV-1a hash of a value, or NaN if it cannot be encoded. */
export function digestOf(value: unknown): number {
  try {
    return codec.encode(value).reduce((hash, byte) => Math.imul(hash ^ byte, 0x01000193), 0x811c9dc5)
  } catch {
    return Number.NaN
  }
}
