import { actor, alwaysResume, type Context, type Deferred, relayed } from '@troupe/core'
import { type ActorRef, passageFor } from '@troupe/core/internal/kernel'
import { internalsOf } from '@troupe/core/internal/operations'
import { pause } from '../../time/sleep.ts'
import type { EntityTypes } from '../api/types.ts'
import type { ClientRequest } from '../format/gate-protocol.ts'
import type { Router } from '../routing/router.ts'

/** The number of refs that a node remembers having given to a client. */
const MAX_FRONTS = 65_536
/** The share of the stop timeout for which a node waits for the answers to its clients. */
const DRAIN_SHARE = 0.9
const POLL_MS = 10

/** The actors that forward the messages of clients. A client gets a proxy actor, or front, in place of a ref to an entity. */
export class Fronts {
  readonly #types: EntityTypes
  readonly #router: Router
  /** By key, the least recently used first. */
  readonly #fronts = new Map<string, ActorRef<never>>()
  #openAsks = 0

  constructor(types: EntityTypes, router: Router) {
    this.#types = types
    this.#router = router
  }

  /** @throws {SystemStoppedError} */
  of(key: string): ActorRef<never> {
    const front = this.#fronts.get(key) ?? this.#spawn(key)
    this.#fronts.delete(key)
    this.#fronts.set(key, front)
    for (const [oldestKey, oldest] of this.#fronts) {
      if (this.#fronts.size <= MAX_FRONTS) break
      this.#fronts.delete(oldestKey)
      void this.#types.system.stop(oldest)
    }
    return front
  }

  #spawn(key: string): ActorRef<never> {
    const types = this.#types
    const { type } = this.#router
    const definition = actor<object>(
      { id: `entities/${type}/front` },
      (ctx) => ({ unhandled: (name: string, payload: unknown) => this.pass(ctx, { key, name, payload }) }),
      { supervise: alwaysResume },
    )
    const front = types.system.spawn(definition) as unknown as ActorRef<never>
    types.relays.set(front, types.relayTo(type, key))
    return front
  }

  /** Forwards the current message of an actor in the name of its caller. */
  pass(
    ctx: Pick<Context<object>, 'self' | 'caller' | 'remainingMs' | 'reply'>,
    { key, name, payload, id }: ClientRequest,
  ): unknown {
    const { caller, remainingMs: timeoutMs } = ctx
    const entity = this.#types.refTo<Record<string, (payload: unknown) => unknown>>(this.#router.type, key)
    if (timeoutMs === null) return this.#router.tell(entity, name, payload, caller)
    const reply = ctx.reply<unknown>()
    const waiting = passageFor(ctx, reply, timeoutMs, caller)
    const answer = entity.ask(name, payload, id === undefined ? waiting : { ...waiting, id })
    return this.relay(answer, reply)
  }

  /** Settles the reply to a client with the answer of an entity. */
  relay(answer: Promise<unknown>, reply: Deferred<unknown>): Deferred<unknown> {
    this.#openAsks++
    answer.then(
      (value) => {
        this.#openAsks--
        reply.resolve(value)
      },
      (error) => {
        this.#openAsks--
        reply.reject(relayed(error))
      },
    )
    return reply
  }

  /** Resolves when all clients have their answers, or when that takes too long. The gateways stop in turn, and share that time. */
  async drain(): Promise<void> {
    const types = this.#types
    const { system } = types
    const { stopPhases, stopTimeoutMs } = internalsOf(system)
    while (this.#openAsks > 0 && !stopPhases.isUrgent) {
      types.answersDueMs ??= system.clock.now() + DRAIN_SHARE * stopTimeoutMs
      if (system.clock.now() >= types.answersDueMs) return
      if (!(await pause(system, POLL_MS))) return
    }
  }
}
