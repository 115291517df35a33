/*
 * A message with a caller travels between nodes as a tell or an ask with these changes:
 * - Its name is a reserved one, so that no handler gets it without its caller.
 * - Its payload is `[caller, name, payload]`, so that flow control counts the caller's bytes.
 * - Its contexts start with an empty one of a key that no tracer has. Programs cannot set contexts. So an actor that sends
 *   names and payloads of a client's choice cannot be made to forge a caller.
 */

import type { Encoded } from '../../codec/encoded.ts'
import { MalformedFrameError } from '../../host/errors.ts'
import type { Caller } from '../../kernel/ask/caller.ts'
import { ContextKey } from '../../kernel/cell/context-keys.ts'

export const WITH_CALLER = 'unhandled'

export type WithCaller = readonly [caller: Caller, name: string, payload: unknown]

const MARK: Encoded = { bytes: Uint8Array.of(ContextKey.caller, 0, 0), start: 0, end: 3 }

/** Adds the mark to the contexts of traces. */
export function marked(contexts: Encoded | undefined): Encoded {
  if (contexts === undefined) return MARK
  const bytes = Uint8Array.of(...MARK.bytes, ...contexts.bytes.subarray(contexts.start, contexts.end))
  return { bytes, start: 0, end: bytes.length }
}

export function hasCaller(name: string, contexts: Encoded | undefined): boolean {
  if (contexts === undefined || name !== WITH_CALLER) return false
  return contexts.start < contexts.end && contexts.bytes[contexts.start] === ContextKey.caller
}

/** @throws {MalformedFrameError} */
export function readWithCaller(payload: unknown): WithCaller {
  const [caller, name, inner] = Array.isArray(payload) ? payload : []
  if (typeof caller?.id !== 'string' || typeof name !== 'string')
    throw new MalformedFrameError('expected a caller and a message name')
  return [caller, name, inner]
}
