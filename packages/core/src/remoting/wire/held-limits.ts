// `Origin.heldLimits` travels as a context beside those of traces, with four bytes for each id. Nodes of 0.3.0 skip it, as any unknown key.
import type { Encoded } from '../../codec/encoded.ts'

const KEY = 3
/** The key, and the length in two bytes. */
const HEAD_BYTES = 3
const ID_BYTES = 4
/** A longer chain of limited types relies on spare slots. */
const MAX_IDS = 32

export function withHeldLimits(contexts: Encoded | undefined, heldLimits: readonly number[]): Encoded {
  const ids = heldLimits.slice(0, MAX_IDS).flatMap((id) => [id >>> 24, id >>> 16, id >>> 8, id])
  const bytes = Uint8Array.of(
    KEY,
    0,
    ids.length,
    ...ids,
    ...(contexts?.bytes.subarray(contexts.start, contexts.end) ?? []),
  )
  return { bytes, start: 0, end: bytes.length }
}

export function heldLimitsIn({ bytes, start, end }: Encoded): readonly number[] | null {
  for (let at = start, next = at; at + HEAD_BYTES <= end; at = next) {
    const size = bytes[at + 1]! * 256 + bytes[at + 2]!
    next = at + HEAD_BYTES + size
    if (bytes[at] !== KEY || next > end) continue
    const view = new DataView(bytes.buffer, bytes.byteOffset + at + HEAD_BYTES, size)
    return Array.from({ length: Math.min(MAX_IDS, Math.floor(size / ID_BYTES)) }, (_, i) =>
      view.getUint32(ID_BYTES * i),
    )
  }
  return null
}
