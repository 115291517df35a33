// A nested ask (`Origin.isNested`) has an empty context beside those of traces. Nodes of 0.3.0 skip it, as any unknown key.
import type { Encoded } from '../../codec/encoded.ts'

const KEY = 3
/** The key, and the length in two bytes. */
const HEAD_BYTES = 3

export function withNestedMark(contexts: Encoded | undefined): Encoded {
  const bytes = Uint8Array.of(KEY, 0, 0, ...(contexts?.bytes.subarray(contexts.start, contexts.end) ?? []))
  return { bytes, start: 0, end: bytes.length }
}

export function hasNestedMark({ bytes, start, end }: Encoded): boolean {
  for (let at = start; at + HEAD_BYTES <= end; at += HEAD_BYTES + bytes[at + 1]! * 256 + bytes[at + 2]!)
    if (bytes[at] === KEY) return true
  return false
}
