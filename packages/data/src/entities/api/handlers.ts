import { InvalidOptionError } from '@troupe/core'

/** A registered symbol, because an application can load several copies of Troupe. */
const ROLE = /* @__PURE__ */ Symbol.for('troupe.handlerRole')

/** The declaration that a handler was wrapped in. */
export type Role = 'query' | 'job' | 'finishing'

/**
 * Declares a handler of an entity as read-only. Its turn neither encodes nor saves the state, so its cost does not depend on the
 * state's size. Any other effect, such as a `put` or `ctx.tell`, fails the turn.
 *
 * ```ts
 * return { page: query((before) => lines.list({ end: before, reverse: true, limit: 50 })) }
 * ```
 * @throws {InvalidOptionError}
 */
export function query<A extends unknown[], R>(handler: (...payload: A) => R): (...payload: A) => R {
  return withRole('query', handler)
}

/** The second argument of a job. */
export interface JobContext {
  /** Aborts when the job is cancelled or replaced, when the attempt times out, and when its entity restarts or moves. */
  readonly signal: AbortSignal
  /** The `id` that the job was started with; null if it has none. */
  readonly id: string | null
  /** One more than the number of failed attempts. */
  readonly attempt: number
  /**
   * Runs `work` as a turn of the entity.
   *
   * @returns the result of `work`, once the turn is saved. Rejects if the turn fails, and when `signal` aborts
   */
  readonly commit: <T>(work: () => T) => Promise<Awaited<T>>
}

/**
 * Declares a handler of an entity as a job, which runs beside the mailbox. Only `ctx.job` and `ctx.alarm` can start it. It runs at
 * least once: a restart or a move starts it again. If it returns a function, that function is its last turn, which takes effect once.
 *
 * ```ts
 * return {
 *   prompt: (text) => ctx.job('answer', text),
 *   answer: job(async (text, { signal }) => {
 *     const reply = await model(text, signal)
 *     return () => lines.append(reply)
 *   }),
 * }
 * ```
 * @throws {InvalidOptionError}
 */
export function job<A extends unknown[]>(
  handler: (payload: A[0], context: JobContext) => unknown,
): (...payload: A) => void {
  // The entity passes the context, which the protocol does not have.
  return withRole('job', handler as (...all: unknown[]) => unknown)
}

/**
 * Declares a handler of an entity that finishes or frees what the store has accepted. A store without room for more data does not
 * refuse its turns.
 *
 * ```ts
 * return { cancel: finishing((reason) => void (state.cancelled = reason)) }
 * ```
 * @throws {InvalidOptionError}
 */
export function finishing<A extends unknown[], R>(handler: (...payload: A) => R): (...payload: A) => R {
  return withRole('finishing', handler)
}

function withRole<A extends unknown[], R>(role: Role, handler: (...all: A) => R): (...all: A) => R {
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
