import {
  type Actor,
  type AnyRef,
  actor,
  alwaysResume,
  type Context,
  type ExposeOptions,
  type Exposure,
  InvalidOptionError,
  type MessageName,
  type Protocol,
  type Ref,
  relayed,
} from '@troupe/core'
import {
  AccessError,
  ActorRef,
  askingFor,
  type Call,
  Channel,
  type Origin,
  type Relay,
  spawnedActor,
} from '@troupe/core/internal'
import { checkKey } from '../../rows/limits.ts'
import type { Seen, Shown } from '../activation/followers.ts'
import type { EntityRef } from '../api/entity-ref.ts'
import type { EntityTypes } from '../api/types.ts'
import { entityAt } from '../format/region-protocol.ts'
import { digestOf } from '../format/values.ts'
import type { Router } from '../routing/router.ts'
import { type ClientSubscription, type Inbox, PolledSubscription, PushedSubscription } from './subscriptions.ts'

/** The messages by which clients reach entities through a node. */
export interface EntityGate {
  request: (request: readonly [key: string, name: string, payload: unknown]) => unknown
  /** A separate message, so that a server of the first release rejects it instead of ignoring the id. */
  requestOnce: (request: readonly [key: string, name: string, payload: unknown, id: string]) => unknown
  /**
   * Pushes values to the inbox, and returns null when the client must ask again. For a client or a server of the first release it
   * is a long poll, which returns the next value, or null after a while.
   */
  follow: (
    request: readonly [
      key: string,
      name: string,
      payload: unknown,
      seen: Seen | null,
      inbox?: Ref<Inbox>,
      /** Identifies the subscription among those of the client. */
      number?: number,
      isStream?: boolean,
    ],
  ) => Shown | null
}

/**
 * Lets clients send listed messages to the entities of a protocol. The rules also hold for refs that a client is given.
 *
 * ```ts
 * expose: [entitiesOf(Room, { messages: ['say', 'view'], allow: (caller, key) => caller.rooms.includes(key) })]
 * ```
 * @param protocol the protocol of the entities, or `protocol<P>(name)` if they have their own `name`
 */
export function entitiesOf<P>(
  protocol: Protocol<P>,
  rules: ExposeOptions<NoInfer<P>, [key: string, message: MessageName<NoInfer<P>>]>,
): Protocol<EntityGate>
/**
 * Lets clients reach every entity of a protocol by its key: `createSystem({ expose: [entitiesOf(Board)] })`.
 *
 * @param protocol the protocol of the entities, or `{ id: name }` if they have their own `name`
 */
export function entitiesOf(protocol: { readonly id: string }): Protocol<EntityGate>
export function entitiesOf({ id }: { readonly id: string }, rules?: object): Exposure {
  // `protocols.map(entitiesOf)` passes an index.
  return { ...gateOf(id), rules: typeof rules === 'number' ? undefined : rules, isKeyed: true }
}

export function gateOf(type: string): Protocol<EntityGate> {
  return { id: `entities/${type}/gate` }
}

/** A gateway is registered under this protocol for each message that its node lists, and without a name if it has no rules. */
function exposedOf(type: string, name?: string): Protocol<EntityGate> {
  return { id: `${gateOf(type).id}/${name === undefined ? 'all' : `message/${name}`}` }
}

/** How clients of any node can send a message: by a list of `expose`, or for lack of rules. @returns null if they cannot */
export function exposureOf({ type, types: { system } }: Router, name: string): 'listed' | 'unrestricted' | null {
  if (system.findAll(exposedOf(type, name)).length > 0) return 'listed'
  return !name.startsWith('$') && system.findAll(exposedOf(type)).length > 0 ? 'unrestricted' : null
}

/** The three ways from a client to an entity: the gateway, a front, and the entity's `ctx.self`. @returns null for other actors */
export function relayOf(types: EntityTypes, target: { readonly ref: AnyRef; readonly path: string }): Relay | null {
  const relay = types.relays.get(target.ref)
  if (relay !== undefined) return relay
  const entity = entityAt(target.path)
  return entity === null ? null : relayTo(types, entity.type, entity.key)
}

function relayTo(types: EntityTypes, type: string, key: string): Relay {
  const protocol = types.joined.get(type)?.protocol
  return { id: gateOf(type).id, protocol, unpack: (name, payload) => ({ name, payload, key }) }
}

function unpackRequest(_: string, request: unknown): Call | Error {
  const wrong = problemOf(request)
  if (wrong !== null) return wrong
  const [key, name, payload, ...rest] = request as readonly [string, string, unknown, ...unknown[]]
  return { key, name, payload, pack: (checked) => [key, name, checked, ...rest] }
}

/** Forwards the messages of clients. */
export function gateway(router: Router): Actor<EntityGate> {
  const token = gateOf(router.type)
  return actor(
    token,
    (ctx) => {
      router.types.relays.set(ctx.self, { id: token.id, poll: 'follow', unpack: unpackRequest })
      ctx.register(token)
      const listed = router.types.carrier.access.listed(token.id)
      for (const name of listed ?? [undefined]) ctx.register(exposedOf(router.type, name))
      // Users' actors stop before this one, and their cleanups may send tells to entities.
      ctx.onStop(() => router.tells.drain(router.types.system))
      const subscriptions = new ClientSubscriptions(router)
      ctx.onStop(() => subscriptions.end())
      const request = (request: readonly [string, string, unknown, string?]): unknown => {
        const wrong = problemOf(request)
        if (wrong !== null) return ctx.replyError(wrong)
        const [key, name, payload, id] = request
        return pass(ctx, router, router.types.refTo(router.type, key), name, payload, id)
      }
      return {
        request,
        requestOnce: request,
        follow: (request) => {
          // A tell can have an origin too, but no channel that would check the rules and end the subscription.
          const origin = ctx.remainingMs === null ? null : spawnedActor.takeOrigin(ctx.self)
          try {
            if (origin !== null) subscriptions.add(request, origin)
          } catch (error) {
            origin?.fail(error as Error, 'refused')
          }
          return null
        },
      }
    },
    { supervise: alwaysResume },
  )
}

/** The subscriptions of one client to one entity type may hold this much memory. Each counts its payload, and `SUBSCRIPTION_BYTES`. */
const MAX_CLIENT_BYTES = 16 * 1024 * 1024
const SUBSCRIPTION_BYTES = 1_024
/** The subscriptions of one caller to one entity. Each can cost an evaluation for every change, which delays the other callers. */
const MAX_OF_CALLER = 256

/** The open `follow` asks of a gateway. */
class ClientSubscriptions {
  readonly #router: Router
  readonly #open = new Set<ClientSubscription>()
  /** By the uid of the client. */
  readonly #bytes = new Map<string, number>()
  /** By caller and key. */
  readonly #counts = new Map<string, number>()

  constructor(router: Router) {
    this.#router = router
  }

  /** @throws for a malformed request, and above a limit */
  add(request: Parameters<EntityGate['follow']>[0], origin: Origin): void {
    const wrong = problemOf(request)
    if (wrong !== null) throw wrong
    const router = this.#router
    const [key, name, payload, seen, inbox, number, isStream] = request
    const channel = Channel.of(origin)
    const client = channel?.peerUid ?? router.types.system.uid
    // The server must not push to another actor in a client's name.
    if (inbox !== undefined && !(inbox instanceof ActorRef && inbox.nodeUid === client && Number.isSafeInteger(number)))
      throw new InvalidOptionError('follow', 'inbox', 'an actor of this client, followed by an integer', inbox)
    const position = router.feeds.positionOf({
      key,
      name,
      payload,
      isStream: isStream === true,
      seen: checkedSeen(seen),
    })
    const encoded = router.types.carrier.encode(payload, name)
    const bytes = SUBSCRIPTION_BYTES + encoded.length
    if ((this.#bytes.get(client) ?? 0) + bytes > MAX_CLIENT_BYTES)
      throw new AccessError(
        'ACCESS_DENIED',
        'the subscriptions of this client exceed the limit of 16 MiB; close unused subscriptions',
      )
    const pair = origin.caller == null ? null : JSON.stringify([origin.caller.id, key])
    if (pair !== null && this.#counts.get(pair) === MAX_OF_CALLER)
      throw new AccessError(
        'ACCESS_DENIED',
        `this caller has reached the limit of ${MAX_OF_CALLER} subscriptions to this entity; close unused subscriptions`,
      )
    const count = (sign: 1 | -1): void => {
      addTo(this.#bytes, client, sign * bytes)
      if (pair !== null) addTo(this.#counts, pair, sign)
    }
    // The long polls of one follower have only their message in common.
    const id = [channel?.ownUid ?? client, number ?? `${name} ${digestOf(encoded)}`, origin.caller?.id].join('/')
    const ended = (subscription: ClientSubscription): void => {
      this.#open.delete(subscription)
      count(-1)
    }
    const followed = { origin, channel, position, id, ended }
    const subscription =
      inbox === undefined ? new PolledSubscription(router, followed) : new PushedSubscription(router, followed, inbox)
    this.#open.add(subscription)
    count(1)
    subscription.start(position)
  }

  /** Makes the clients ask again, at another server. */
  end(): void {
    for (const subscription of this.#open) subscription.answer(null)
  }
}

function addTo(sums: Map<string, number>, key: string, amount: number): void {
  const sum = (sums.get(key) ?? 0) + amount
  if (sum === 0) sums.delete(key)
  else sums.set(key, sum)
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
      (ctx) => ({ unhandled: (name: string, payload: unknown) => pass(ctx, this.#router, entity, name, payload) }),
      { supervise: alwaysResume },
    )
    const front = this.#fronts.get(entity.key) ?? (types.system.spawn(definition) as unknown as ActorRef<never>)
    types.relays.set(front, relayTo(types, type, entity.key))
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

type AnyEntityRef = EntityRef<Record<string, (payload: unknown) => unknown>>

function pass(
  ctx: Pick<Context<object>, 'caller' | 'remainingMs' | 'reply'>,
  router: Router,
  entity: AnyEntityRef,
  name: string,
  payload: unknown,
  id?: string,
): unknown {
  const { caller, remainingMs: timeoutMs } = ctx
  if (timeoutMs === null) return router.tell(entity, name, payload, caller)
  const reply = ctx.reply<unknown>()
  entity
    .ask(name, payload, askingFor(caller, id === undefined ? { timeoutMs } : { timeoutMs, id }))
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
  const isPart = (part: unknown): boolean => part === null || (typeof part === 'string' && part.length <= 256)
  return Array.isArray(seen) && seen.length <= 4 && seen.every(isPart) ? (seen as never) : null
}
