// An ask carries three contexts beside those of traces: its held limits, a request to report a read, and that it may be aborted.

import type { Encoded } from '../../codec/encoded.ts'
import { ContextKey } from '../../kernel/cell/context-keys.ts'

/** The key, and the length in two bytes. */
const HEAD_BYTES = 3
const ID_BYTES = 4
/** A longer chain of limited types relies on spare slots. */
const MAX_IDS = 32

/** Adds `AskLoad.heldLimits`. */
export function withHeldLimits(contexts: Encoded | undefined, heldLimits: readonly number[]): Encoded {
  const ids = heldLimits.slice(0, MAX_IDS).flatMap((id) => [id >>> 24, id >>> 16, id >>> 8, id])
  return withContext(contexts, ContextKey.heldLimits, ids)
}

export function heldLimitsIn(contexts: Encoded): readonly number[] | null {
  const view = contextOf(contexts, ContextKey.heldLimits)
  if (view === null) return null
  const length = Math.min(MAX_IDS, Math.floor(view.byteLength / ID_BYTES))
  return Array.from({ length }, (_, i) => view.getUint32(ID_BYTES * i))
}

/** Requests the envelope `onlyReads`, so a node that does not know that envelope never gets one. */
export function withReadTracking(contexts: Encoded | undefined): Encoded {
  return withContext(contexts, ContextKey.tracksReads, [])
}

export function tracksReads(contexts: Encoded): boolean {
  return contextOf(contexts, ContextKey.tracksReads) !== null
}

/** Announces the envelope `abort`, so that the receiver need not keep a list of all asks. */
export function withAbortable(contexts: Encoded | undefined): Encoded {
  return withContext(contexts, ContextKey.abortable, [])
}

export function isAbortable(contexts: Encoded): boolean {
  return contextOf(contexts, ContextKey.abortable) !== null
}

/** @param content at most 255 bytes */
function withContext(contexts: Encoded | undefined, key: number, content: readonly number[]): Encoded {
  const others = contexts?.bytes.subarray(contexts.start, contexts.end) ?? []
  const bytes = Uint8Array.of(key, 0, content.length, ...content, ...others)
  return { bytes, start: 0, end: bytes.length }
}

function contextOf({ bytes, start, end }: Encoded, key: number): DataView | null {
  for (let at = start, next = at; at + HEAD_BYTES <= end; at = next) {
    const size = bytes[at + 1]! * 256 + bytes[at + 2]!
    next = at + HEAD_BYTES + size
    if (bytes[at] === key && next <= end) return new DataView(bytes.buffer, bytes.byteOffset + at + HEAD_BYTES, size)
  }
  return null
}
