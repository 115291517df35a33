import { DataCodec } from '../../codec/cbor.ts'
import { InvalidOptionError, read } from '../../host/errors.ts'
import { frozen } from '../../kernel/actor/frozen.ts'
import type { Caller, Revoked } from '../../kernel/ask/caller.ts'
import type { LocalSystem } from '../../system/local-system.ts'
import type { LinkRequest } from '../transport/transport.ts'

/** A client that wants to connect, as `admit` sees it. Without HTTP, `headers` and `url` are empty. */
export interface Visitor extends LinkRequest {
  /** The client's option `token`; undefined without one. */
  readonly token: string | undefined
  /**
   * The request that `httpHandler` was given, with all that middleware has added, such as `user`. Absent over WebSockets, and for a
   * page of another origin, because middleware may have trusted its cookie.
   */
  readonly request?: unknown
  /** The `context` that the application has passed to `fetch` of `httpHandler`. It is absent whenever `request` is. */
  readonly context?: unknown
}

/** Names the caller of a connection. Null or undefined refuses the connection. */
export type Admit = (visitor: Visitor) => Caller | null | undefined | Promise<Caller | null | undefined>

type Host = Pick<LocalSystem, 'taskContext' | 'threw'>

const MAX_ID_LENGTH = 256
/** Each message that leaves the node carries its caller. */
const MAX_CALLER_BYTES = 16 * 1024

/** A character has at most 3 bytes. The heads of a field, or its number, take no more than so many characters. */
const FIELD_CHARACTERS = 5

const codec = /* @__PURE__ */ new DataCodec()

/**
 * Runs `admit`.
 *
 * @returns a frozen copy of the caller, which handlers share; null for a refusal
 * @throws the errors of `admit`, and {@link InvalidOptionError} or {@link NotSerializableError} for an invalid caller
 */
export async function admitted(node: Host, admit: Admit, visitor: Visitor): Promise<Caller | null> {
  try {
    return checkedCaller(await node.taskContext.run(() => admit(visitor)))
  } catch (thrown) {
    return refusalFor(node, thrown)
  }
}

/** A credential that cannot be a key, such as a long token, has no session. A retry would not change that. @throws any other error */
export function refusalFor(node: Host, thrown: unknown): null {
  if (read(thrown, 'code') !== 'KEYSPACE_LIMIT' || read(thrown, 'reason') !== 'key') throw thrown
  node.threw('"admit" looked up an invalid key, so a client was refused', thrown)
  return null
}

/** Checks the result of `admit`, as {@link admitted} describes. */
export function checkedCaller(caller: unknown): Caller | null {
  if (caller === null || caller === undefined) return null
  if (typeof caller !== 'object') throw new InvalidOptionError('admit', 'caller', '{ id } or null', typeof caller)
  const copy = (isSmallAndFlat(caller) ? Object.freeze(Object.assign({}, caller)) : frozenCopyOf(caller)) as Caller
  const { id, session, expiresAtMs } = copy
  const expected = `a string of 1 to ${MAX_ID_LENGTH} characters`
  if (!isId(id)) throw new InvalidOptionError('admit', 'caller.id', expected, id)
  // A session may be a secret.
  if (session !== undefined && !isId(session)) throw new InvalidOptionError('admit', 'caller.session', expected, '...')
  if (expiresAtMs !== undefined && (typeof expiresAtMs !== 'number' || Number.isNaN(expiresAtMs)))
    throw new InvalidOptionError('admit', 'caller.expiresAtMs', 'a time in ms, like Date.now()', expiresAtMs)
  return copy
}

/** Each HTTP request has a caller. Without this test, its copy took 7 % in `npm run bench -- entities --only=handler`. */
function isSmallAndFlat(caller: object): boolean {
  if (Object.getPrototypeOf(caller) !== Object.prototype) return false
  let characters = 0
  for (const name in caller) {
    const value: unknown = caller[name as keyof object]
    if (typeof value === 'string') characters += value.length
    else if (typeof value !== 'number' && typeof value !== 'boolean' && value !== undefined) return false
    characters += name.length + FIELD_CHARACTERS
  }
  return 3 * characters <= MAX_CALLER_BYTES
}

function frozenCopyOf(caller: object): unknown {
  const bytes = codec.encode(caller).slice()
  if (bytes.length > MAX_CALLER_BYTES)
    throw new InvalidOptionError('admit', 'caller', `at most ${MAX_CALLER_BYTES} bytes`, bytes.length)
  return frozen(codec.decode(bytes))
}

export function isId(value: unknown): value is string {
  return typeof value === 'string' && value !== '' && value.length <= MAX_ID_LENGTH
}

export function isRevoked(caller: Caller, revoked: Revoked): boolean {
  return 'session' in revoked ? caller.session === revoked.session : caller.id === revoked.id
}
