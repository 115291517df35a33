/** Keeps the callers of entities apart: in request ids, in shared queries, and in the outbox. */

import { type Caller, InvalidOptionError } from '@troupe/core'
import type { EntityCodec } from './codec.ts'

/** Starts stored ids and message names that belong to a caller. */
const MARK = '\0'

/** The stored form of a request id. Two callers never share one, so that no caller gets or blocks the outcome of another. */
export function scopedId(id: string, caller: Caller | null): string {
  return caller === null && !id.startsWith(MARK) ? id : MARK + JSON.stringify([caller?.id ?? null, id])
}

/** The id as its sender has given it. */
export function plainId(scoped: string): string {
  return scoped.startsWith(MARK) ? JSON.parse(scoped.slice(1))[1] : scoped
}

const identities = /* @__PURE__ */ new WeakMap<Caller, string>()

/** Equal only for callers whose fields are all equal. It is not a digest, because a collision would leak an answer. */
export function identityOf(caller: Caller | null, codec: EntityCodec): string {
  if (caller === null) return ''
  const identity = identities.get(caller) ?? String.fromCharCode(...codec.view(caller, 'caller'))
  identities.set(caller, identity)
  return identity
}

/** The stored name of a durable message. With a caller it is marked, and the stored payload has the caller too. */
export function storedName(name: string, caller: Caller | null): string {
  if (name.startsWith(MARK)) throw new InvalidOptionError('ctx.tell', 'name', 'the name of a message', name)
  return caller === null ? name : MARK + name
}

export function plainName(stored: string): string {
  return stored.startsWith(MARK) ? stored.slice(1) : stored
}
