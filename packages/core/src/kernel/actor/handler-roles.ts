// Declarations that entities and replicated actors share. The runtime of plain actors ignores them.
import { InvalidOptionError } from '../../host/errors.ts'

/** A registered symbol, because an application can load several copies of Troupe. */
const ROLE = /* @__PURE__ */ Symbol.for('troupe.handlerRole')

/** The declaration that a handler was wrapped in. */
export type Role = 'query' | 'job' | 'finishing'

/**
 * Declares a handler of an entity or of a replicated actor as read-only.
 *
 * In an entity, a change of the state or any other effect, such as a `put` or `ctx.tell`, then fails the turn. A replicated actor
 * answers on one replica, without an entry in its log.
 *
 * ```ts
 * return { page: query((before) => lines.list({ end: before, reverse: true, limit: 50 })) }
 * ```
 * @throws {InvalidOptionError}
 */
export function query<A extends unknown[], R>(handler: (...payload: A) => R): (...payload: A) => R {
  return withRole('query', handler)
}

export function withRole<A extends unknown[], R>(role: Role, handler: (...all: A) => R): (...all: A) => R {
  if (typeof handler !== 'function') throw new InvalidOptionError(role, 'handler', 'a function', handler)
  // A wrapper, because the same function may also handle another message.
  function declared(this: unknown, ...all: A): R {
    return handler.apply(this, all)
  }
  return Object.assign(declared, { [ROLE]: role })
}

/** @returns undefined for an ordinary handler */
export function roleOf(handler: object): Role | undefined {
  return (handler as { readonly [ROLE]?: Role })[ROLE]
}

export type Handler = (payload: unknown) => unknown

const INHERITED = Object.prototype as object as Partial<Record<string, Handler>>

/** The function that handles a message; undefined if there is none. */
export function handlerOf(handlers: object, name: string): Handler | undefined {
  const handler: unknown = (handlers as Partial<Record<string, Handler>>)[name]
  const isMessage = name !== 'constructor' && name !== 'unhandled' && handler !== INHERITED[name]
  return typeof handler === 'function' && isMessage ? (handler as Handler) : undefined
}
