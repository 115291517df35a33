import { type Actor, actor, alwaysResume, type Context, InvalidOptionError, type Protocol, relayed } from '@troupe/core'
import type { ActorRef } from '@troupe/core/internal'
import { checkKey } from '../../client/limits.ts'
import type { Seen, Shown } from '../region/followers.ts'
import type { Router } from '../routing/router.ts'
import type { FollowedRef } from './live.ts'

/** The messages by which clients reach entities through a node. */
export interface EntityGate {
  request: (request: readonly [key: string, name: string, payload: unknown]) => unknown
  /** A separate message, so that a server of the first release rejects it instead of ignoring the id. */
  requestOnce: (request: readonly [key: string, name: string, payload: unknown, id: string]) => unknown
  /** A long poll. Returns null after a while without a change. */
  follow: (request: readonly [key: string, name: string, payload: unknown, seen: Seen | null]) => Shown | null
}

/**
 * Lets clients reach every entity of a protocol by its key: `createSystem({ expose: [entitiesOf(Board)] })`.
 *
 * @param protocol the protocol of the entities, or `{ id: name }` if they have their own `name`
 */
export function entitiesOf({ id }: { readonly id: string }): Protocol<EntityGate> {
  return { id: `entities/${id}/gate` }
}

/** Forwards the messages of clients. */
export function gateway(router: Router): Actor<EntityGate> {
  const token = entitiesOf({ id: router.type })
  return actor(
    token,
    (ctx) => {
      ctx.register(token)
      // Users' actors stop before this one, and their cleanups may send tells to entities.
      ctx.onStop(() => router.tells.drain(router.types.system))
      const request = (request: readonly [string, string, unknown, string?]): unknown => {
        const wrong = problemOf(request)
        if (wrong !== null) return ctx.replyError(wrong)
        const [key, name, payload, id] = request
        return pass(ctx, router.types.refTo(router.type, key), name, payload, id)
      }
      return {
        request,
        requestOnce: request,
        follow: (request) => {
          const wrong = problemOf(request)
          if (wrong !== null) return ctx.replyError(wrong)
          const [key, message, payload, seen] = request
          const reply = ctx.reply<Shown | null>()
          router.polls
            .next(key, message, payload, checkedSeen(seen))
            .then(reply.resolve, (error) => reply.reject(relayed(error)))
          return reply
        },
      }
    },
    { supervise: alwaysResume },
  )
}

/** The number of refs that a node remembers having given to a client. */
const MAX_FRONTS = 65_536

/** Proxy actors that each forward to one entity. A client gets a proxy in place of a ref to the entity. */
export class Fronts {
  readonly #router: Router
  readonly #fronts = new Map<string, ActorRef<never>>()

  constructor(router: Router) {
    this.#router = router
  }

  /** @throws {SystemStoppedError} */
  of(entity: AnyEntityRef): ActorRef<never> {
    const { type, types } = this.#router
    const definition = actor<object>(
      { id: `entities/${type}/front` },
      (ctx) => ({ unhandled: (name: string, payload: unknown) => pass(ctx, entity, name, payload) }),
      { supervise: alwaysResume },
    )
    const front = this.#fronts.get(entity.key) ?? (types.system.spawn(definition) as unknown as ActorRef<never>)
    // Maps keep insertion order, so a reused front becomes the newest.
    this.#fronts.delete(entity.key)
    this.#fronts.set(entity.key, front)
    const [oldest] = this.#fronts
    if (this.#fronts.size > MAX_FRONTS && oldest !== undefined) {
      this.#fronts.delete(oldest[0])
      void types.system.stop(oldest[1])
    }
    return front
  }
}

type AnyEntityRef = FollowedRef<Record<string, (payload: unknown) => unknown>>

function pass(
  ctx: Pick<Context<object>, 'remainingMs' | 'reply'>,
  entity: AnyEntityRef,
  name: string,
  payload: unknown,
  id?: string,
): unknown {
  const timeoutMs = ctx.remainingMs
  if (timeoutMs === null) return entity.tell(name, payload)
  const reply = ctx.reply<unknown>()
  entity
    .ask(name, payload, id === undefined ? { timeoutMs } : { timeoutMs, id })
    .then(reply.resolve, (error) => reply.reject(relayed(error)))
  return reply
}

/** The runtime's own message names, which clients must not send to any actor. */
const RESERVED: ReadonlySet<unknown> = new Set(['unhandled', 'childFailed'])

/** Validates untrusted input. @returns null if the request can be forwarded */
function problemOf(request: unknown): Error | null {
  const [key, name] = Array.isArray(request) ? request : []
  try {
    checkKey(key)
  } catch (error) {
    return error as Error
  }
  const isMessage = typeof name === 'string' && !name.startsWith('$') && !RESERVED.has(name)
  return isMessage
    ? null
    : new InvalidOptionError('entities', 'name', 'a message name that does not start with $', name)
}

function checkedSeen(seen: unknown): Seen | null {
  return Array.isArray(seen) && seen.every((part) => typeof part === 'string' || part === null) ? (seen as never) : null
}
