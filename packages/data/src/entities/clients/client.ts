/** The entities of a cluster, for pages and other clients. */

import {
  AskError,
  type AskOptions,
  type Context,
  type Handlers,
  type Protocol,
  type Ref,
  ReplyError,
} from '@troupe/core'
import type { ClientSystem } from '@troupe/core/client'
import { checkOptions, is, ServiceNotFoundError, SystemStoppedError, wrongId } from '@troupe/core/internal/kernel'
import { checkSystem } from '@troupe/core/internal/operations'
import { checkEntityKey } from '../../rows/limits.ts'
import { sleep } from '../../time/sleep.ts'
import { type PackedShown, type Seen, unpackForClient } from '../format/following.ts'
import { type ClientInbox, type EntityGate, gateOf, packClientRequest, packFollow } from '../format/gate-protocol.ts'
import { copyOf } from '../format/values.ts'
import {
  deliver,
  type EntityAskOptions,
  type FollowedRef,
  Live,
  type Next,
  type Source,
  wrongOption,
} from '../live/live.ts'
import { type Refusal, Refusals } from './refusals.ts'

export type { EntityAskOptions, FollowedRef, Live, LiveObserver, StreamName, StreamRow } from '../live/live.ts'

/** The entities of a cluster, as seen by a client. */
export interface ClientEntities<P> {
  /** @throws {KeyspaceLimitError} for a key of more than 512 characters */
  get(key: string): FollowedRef<P>
}

/**
 * Accesses the entities of a cluster from a page or another client. A server must expose them:
 * `createSystem({ expose: [entitiesOf(Board)] })`.
 *
 * ```ts
 * const boards = entities(system, Board)
 * boards.get('ada').follow('notes').subscribe((notes) => render(notes))
 * ```
 * @param options `name`, if the entity type is not named after its protocol
 */
export function entities<P>(
  system: ClientSystem,
  protocol: Protocol<P>,
  options: { readonly name?: string } = {},
): ClientEntities<P> {
  checkSystem('entities', system)
  checkOptions('entities', options, { name: is.string })
  const gates = new Gates(system, options.name ?? protocol.id)
  return {
    get(key) {
      checkEntityKey(key)
      return new ClientEntityRef<P>(gates, key)
    },
  }
}

const DEFAULT_MS = 5_000
const RETRY_MS = 100
/** A subscription checks its signal after this time without a server. */
const FOLLOW_MS = 30_000
/** The ask of a subscription ends with its connection, and otherwise is renewed after this time. */
const OPEN_MS = 1e9
/** A client that waits for a server notices a refusal after this time at the latest. */
const FIND_MS = 1_000
/** A subscription ends if servers are incompatible for this time. A deploy may need some of it. */
const INCOMPATIBLE_MS = 60_000

/** The number of subscriptions that a client has started. */
const subscriptions = /* @__PURE__ */ new WeakMap<ClientSystem, number>()

/** The reachable servers. */
class Gates {
  readonly system: ClientSystem
  readonly name: string
  readonly refusals: Refusals

  constructor(system: ClientSystem, name: string) {
    this.system = system
    this.name = name
    this.refusals = Refusals.of(system)
  }

  /** Asks a server, and retries while the message cannot have reached an entity. @param isRepeatable retry even if it may have */
  async ask<T>(
    ask: (gate: Ref<EntityGate>, options: AskOptions) => Promise<T>,
    key: string,
    name: string,
    { timeoutMs = DEFAULT_MS, ...options }: AskOptions = {},
    isRepeatable = false,
  ): Promise<T> {
    const { system } = this
    const { clock } = system
    const path = `/entities/${this.name}/${key}`
    const untilMs = clock.now() + timeoutMs
    /** The failure of an attempt that may have reached the entity. A later `not-sent` does not undo it. */
    let unknown: AskError | null = null
    const refused = this.refusals.watch()
    for (;;) {
      const leftMs = Math.max(1, untilMs - clock.now())
      const refusal = refused()
      if (refusal !== null) throw unknown ?? refusedAsk(path, name, refusal)
      const { current } = this.refusals
      if (current !== null) {
        if (leftMs <= RETRY_MS || options.signal?.aborted) throw unknown ?? refusedAsk(path, name, current)
        await sleep(system, RETRY_MS)
        continue
      }
      try {
        const gate = await system.find(gateOf(this.name), { timeoutMs: Math.min(leftMs, FIND_MS) })
        if (refused() !== null) continue
        return await ask(gate, { ...options, timeoutMs: Math.max(1, untilMs - clock.now()) })
      } catch (thrown) {
        const error = thrown instanceof AskError ? ofEntity(thrown, path, name) : thrown
        if (error instanceof ServiceNotFoundError) {
          if (leftMs > FIND_MS) continue
          throw unknown ?? this.#unreachable(path, name, error)
        }
        if (!(error instanceof AskError)) throw error
        // A server that rejects a repeated request does not know the outcome of the first attempt.
        if (error.outcome === 'failed') throw (isOfServer(error) && unknown) || error
        if (error.outcome === 'unknown') unknown = error
        const isOver = clock.now() + RETRY_MS >= untilMs || options.signal?.aborted === true
        const isOnTheWay = IN_TRANSIT.has(error.reason) || (isRepeatable && error.reason === 'link-lost')
        if (isOver || !isOnTheWay || (unknown !== null && !isRepeatable)) throw unknown ?? error
      }
      await sleep(system, RETRY_MS)
    }
  }

  #unreachable(path: string, name: string, cause: ServiceNotFoundError): AskError {
    const refusal = this.refusals.current
    if (refusal !== null) return refusedAsk(path, name, refusal)
    return new AskError(path, name, 'not-sent', 'unreachable', this.system.peers.length > 0 ? HINT : cause.message, {
      cause,
    })
  }
}

function refusedAsk(path: string, name: string, { code, message }: Refusal): AskError {
  if (code !== 'denied') {
    const cause = new ReplyError(message, 'RefusedError', 'REFUSED')
    return new AskError(path, name, 'not-sent', 'unreachable', message, { cause })
  }
  const cause = new ReplyError(message, 'AccessError', 'ACCESS_DENIED')
  return new AskError(path, name, 'failed', 'refused', message, { cause })
}

/** Whether a server has rejected a message before it reached the entity. */
function isOfServer({ cause }: AskError): boolean {
  return (cause as Partial<ReplyError> | undefined)?.causeName === 'AccessError'
}

/** Rewrites the error of an ask to a server as the error of the ask to the entity. */
function ofEntity({ outcome, reason, target, message, cause }: AskError, path: string, name: string): AskError {
  // The protocol and the node of the server may precede its address.
  const ofServer = `${message.split(`${target}: `, 1)[0]}${target}: `
  const detail = [ofServer, `ask "${name}" to ${path}: `].reduce(
    (text, prefix) => (text.startsWith(prefix) ? text.slice(prefix.length) : text),
    message,
  )
  return new AskError(path, name, outcome, reason, detail, { cause })
}

const HINT =
  "no reachable server exposes this entity type; check the connection, and the server's `entities` call and `expose` list"

/** The reasons of failures between this client and a server. */
const IN_TRANSIT: ReadonlySet<string> = new Set([
  ...['unreachable', 'node-down', 'stale-ref', 'stopping', 'stopped', 'not-found', 'outbound-full'],
])

/** `FollowedRef` declares the types of the messages. */
class ClientEntityRef<P> implements FollowedRef<P> {
  declare readonly shape?: NonNullable<Ref<P>['shape']>
  readonly key: string
  readonly address: string = ''
  readonly #gates: Gates

  constructor(gates: Gates, key: string) {
    this.#gates = gates
    this.key = key
  }

  get path(): string {
    return `/entities/${this.#gates.name}/${this.key}`
  }

  get owner(): object {
    return this.#gates.system
  }

  get id(): string {
    return this.path
  }

  /** Waits for a server if there is none. With an `id` it is resent after a lost connection. @returns rejects with {@link AskError} */
  ask(name: string, ...[payload, options]: readonly unknown[]): Promise<never> {
    const { id, ...waiting } = (options ?? {}) as EntityAskOptions
    const wrong = wrongId(id) ?? wrongOption(waiting)
    if (wrong !== null) return Promise.reject(wrong)
    // Copy the payload, because it is not encoded until a server is found.
    const copy = copyOf(payload)
    const ask = (gate: Ref<EntityGate>, left: AskOptions): Promise<unknown> =>
      gate.ask(id === undefined ? 'request' : 'requestOnce', packClientRequest(this.key, name, copy, id), left)
    return this.#gates.ask(ask, this.key, name, waiting, id !== undefined) as Promise<never>
  }

  /** Sends a message. It is lost if there is no server within 5 s. @returns true */
  tell(name: string, ...[payload]: readonly unknown[]): boolean {
    const copy = copyOf(payload)
    const request = async (gate: Ref<EntityGate>): Promise<void> =>
      void gate.tell('request', packClientRequest(this.key, name, copy))
    this.#gates.ask(request, this.key, name).catch((error) => this.#gates.system.log.warn('a message was lost', error))
    return true
  }

  async offer(name: string, ...rest: readonly unknown[]): Promise<void> {
    await this.ask(name, ...rest)
  }

  follow<T>(name: string, ...[payload]: readonly unknown[]): Live<T> {
    return this.#live(name, copyOf(payload), false)
  }

  stream<T>(name: string, after = 0): Live<T> {
    return this.#live(name, after, true)
  }

  /** Keeps one `follow` ask open. The server pushes the values to an actor that lives as long as that ask. */
  #live<T>(name: string, first: unknown, isStream: boolean): Live<T> {
    const { system } = this.#gates
    const source: Source<T> = async (next, signal) => {
      const number = (subscriptions.get(system) ?? 0) + 1
      subscriptions.set(system, number)
      let payload = first
      let seen: Seen | null = null
      let consumed = Promise.resolve()
      const push = (shown: PackedShown): void => {
        const { seen: position, answer } = unpackForClient(shown)
        seen = position
        if (isStream) payload = (answer as readonly { key: number }[]).at(-1)?.key ?? payload
        consumed = consumed.then(() => deliver(answer, isStream, next as Next<unknown>))
      }
      const setup = (ctx: Context<ClientInbox>): Handlers<ClientInbox> => ({
        push,
        // A pending handler would delay the stop of the actor.
        drain: () => {
          const reply = ctx.reply<void>()
          void consumed.then(reply.resolve)
          return reply
        },
      })
      const outage = new Outage(system, this.#gates.refusals)
      const ask = async (gate: Ref<EntityGate>): Promise<null> => {
        if (system.peers.length > 0) outage.end()
        const inbox = system.spawn<ClientInbox, void>({ id: 'follower', setup })
        const request = packFollow({ key: this.key, name, payload, inbox, number, isStream }, seen)
        return gate
          .ask('follow', request, { timeoutMs: OPEN_MS, signal })
          .finally(() => system.stop(inbox, { drain: true }))
      }
      while (!signal.aborted) {
        try {
          await this.#gates.ask(ask, this.key, name, { timeoutMs: FOLLOW_MS, signal })
        } catch (error) {
          if (isFinal(error) || outage.isFinal(error)) {
            // The error must not overtake the rows that have arrived.
            await consumed
            throw error
          }
        }
        await sleep(system, RETRY_MS)
      }
    }
    return new Live(system, source)
  }
}

/** Tells whether a subscription without a server waits in vain, because a deploy is incompatible with its client. */
class Outage {
  readonly #system: ClientSystem
  readonly #refusals: Refusals
  /** The uids of the servers at the last request; null before the first, when servers may still be starting. */
  #servers: readonly string[] | null = null
  /** The time since which a later server is connected and does not expose the entity type. */
  #missingSinceMs: number | null = null

  constructor(system: ClientSystem, refusals: Refusals) {
    this.#system = system
    this.#refusals = refusals
  }

  end(): void {
    this.#servers = this.#system.peers.map(({ uid }) => uid)
    this.#missingSinceMs = null
  }

  /** @param error the failure of the last attempt */
  isFinal(error: unknown): boolean {
    const { clock, peers } = this.#system
    const isMissing = (error as Error).cause instanceof ServiceNotFoundError
    const hasLaterServer = peers.some(({ uid }) => this.#servers?.includes(uid) === false)
    this.#missingSinceMs = isMissing && hasLaterServer ? (this.#missingSinceMs ?? clock.now()) : null
    const sinceMs = this.#refusals.current?.sinceMs ?? this.#missingSinceMs
    return sinceMs !== null && clock.now() - sinceMs >= INCOMPATIBLE_MS
  }
}

/** Whether an error ends a subscription. A lost connection, a missing server or a rate limit does not. A stopping page completes it. */
function isFinal(error: unknown): boolean {
  if (!(error instanceof AskError)) return !(error instanceof SystemStoppedError)
  return error.reason === 'unhandled' || (error.outcome === 'failed' && !(isOfServer(error) && error.retryable))
}
