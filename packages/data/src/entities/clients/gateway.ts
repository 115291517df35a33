import { type Actor, actor, alwaysResume, type Context, InvalidOptionError, type Protocol, relayed } from '@troupe/core'
import { checkKey } from '../../client/limits.ts'
import type { Seen, Shown } from '../region/followers.ts'
import type { Router } from '../router.ts'

/** Messages by which clients reach entities through a node. */
export interface EntityGate {
  request: (request: readonly [key: string, name: string, payload: unknown]) => unknown
  /** Answers with null after a while without a change. */
  follow: (request: readonly [key: string, name: string, payload: unknown, seen: Seen | null]) => Shown | null
}

/**
 * Lets clients reach the entities of a protocol, all of them, by their keys:
 * `createSystem({ expose: [entitiesOf(Board)] })`.
 *
 * @param protocol of the entities; if they have a `name` of their own, `{ id: name }`
 */
export function entitiesOf({ id }: { readonly id: string }): Protocol<EntityGate> {
  return { id: `entities/${id}/gate` }
}

/** Passes the messages of clients on. */
export function gate(name: string, router: Router): Actor<EntityGate> {
  return actor(
    entitiesOf({ id: name }),
    (ctx) => {
      ctx.register(entitiesOf({ id: name }))
      const waits = new SharedWaits(router)
      return {
        request: (request) => {
          const wrong = problemOf(request)
          if (wrong !== null) return ctx.replyError(wrong)
          const [key, message, payload] = request
          return pass(ctx, router, key, message, payload)
        },
        follow: (request) => {
          const wrong = problemOf(request)
          if (wrong !== null) return ctx.replyError(wrong)
          const [key, message, payload, seen] = request
          const reply = ctx.reply<Shown | null>()
          waits
            .next(key, message, payload, checkedSeen(seen))
            .then(reply.resolve, (error) => reply.reject(relayed(error)))
          return reply
        },
      }
    },
    { supervise: alwaysResume },
  )
}

/** Clients that follow the same, and have seen the same, wait together: a change costs the entity one answer for all of them. */
class SharedWaits {
  readonly #router: Router
  readonly #waits = new Map<string, Promise<Shown | null>>()

  constructor(router: Router) {
    this.#router = router
  }

  next(key: string, name: string, payload: unknown, seen: Seen | null): Promise<Shown | null> {
    // A new follower gets the present answer, and a wait that has begun may end with an earlier one.
    const isShort = payload === undefined || payload === null || typeof payload === 'string'
    if (seen === null || !isShort) return this.#router.next(key, name, payload, seen)
    const id = JSON.stringify([key, name, typeof payload, payload, seen])
    const wait =
      this.#waits.get(id) ?? this.#router.next(key, name, payload, seen).finally(() => this.#waits.delete(id))
    this.#waits.set(id, wait)
    return wait
  }
}

/** Stands for one entity before clients that were sent a ref to it. */
export function front(name: string, key: string, router: Router): Actor<object> {
  return actor<object>(
    { id: `entities/${name}/front` },
    (ctx) => ({ unhandled: (message: string, payload: unknown) => pass(ctx, router, key, message, payload) }),
    { supervise: alwaysResume },
  )
}

function pass(
  ctx: Pick<Context<object>, 'remainingMs' | 'reply'>,
  router: Router,
  key: string,
  name: string,
  payload: unknown,
): unknown {
  const timeoutMs = ctx.remainingMs
  if (timeoutMs === null) return router.tell(key, name, payload)
  const reply = ctx.reply<unknown>()
  router.ask(key, name, payload, { timeoutMs }).then(reply.resolve, (error) => reply.reject(relayed(error)))
  return reply
}

/** Names that clients must not send: those of the runtime, as to any actor. */
const RESERVED: ReadonlySet<unknown> = new Set(['unhandled', 'childFailed'])

/** A client may send anything. @returns null if the request can be passed on */
function problemOf(request: unknown): Error | null {
  const [key, name] = Array.isArray(request) ? request : []
  try {
    checkKey(key)
  } catch (error) {
    return error as Error
  }
  const isMessage = typeof name === 'string' && !name.startsWith('$') && !RESERVED.has(name)
  return isMessage ? null : new InvalidOptionError('entities', 'name', 'the name of a message, without $', name)
}

function checkedSeen(seen: unknown): Seen | null {
  return Array.isArray(seen) && seen.every((part) => typeof part === 'string' || part === null) ? (seen as never) : null
}
