import { type Actor, actor, alwaysResume, type Context, InvalidOptionError } from '@troupe/core'
import { ActorRef, markReplied, type Origin } from '@troupe/core/internal/kernel'
import { AccessError } from '@troupe/core/internal/network'
import { internalsOf, spawnedActor } from '@troupe/core/internal/operations'
import { exposedOf } from '../api/exposure.ts'
import type { EntityTypes } from '../api/types.ts'
import { Channel } from '../format/channel.ts'
import {
  type EntityGate,
  gateOf,
  type PackedClientRequest,
  type PackedFollow,
  unpackClientRequest,
  unpackFollow,
  withPayload,
} from '../format/gate-protocol.ts'
import type { Feeds } from '../live/feeds.ts'
import type { Router } from '../routing/router.ts'
import { ExposedType, problemOf } from './exposed-type.ts'
import type { Fronts } from './fronts.ts'
import { ClientSubscription } from './subscriptions.ts'

/** Forwards the messages of clients. */
export function gateway(types: EntityTypes, router: Router, feeds: Feeds, fronts: Fronts): Actor<EntityGate> {
  const token = gateOf(router.type)
  const exposed = new ExposedType(types, router.type)
  return actor(
    token,
    (ctx) => {
      types.relays.set(ctx.self, {
        id: token.id,
        poll: 'follow',
        unpack: (_, packed) => {
          const { key, name, payload } = unpackClientRequest(packed)
          const pack = (checked: unknown): unknown => withPayload(packed as PackedClientRequest, checked)
          return problemOf({ key, name }) ?? { key, name, payload, pack }
        },
      })
      ctx.register(token)
      announceExposure(ctx, types, router.type)
      // Users' actors stop before this one, and their cleanups may send tells to entities.
      ctx.onStop(async () => void (await Promise.all([router.tells.drain(types.system), fronts.drain()])))
      // Clients then wait for another server. A retry here could meet the end of the connection, and its outcome would be unknown.
      ctx.onStop(() => void internalsOf(types.system).registry.withdraw(token.id, ctx.self as ActorRef<never>))
      const subscriptions = new ClientSubscriptions(types, feeds, exposed)
      ctx.onStop(() => subscriptions.end())
      const request = (packed: PackedClientRequest): unknown => {
        const request = unpackClientRequest(packed)
        const wrong = problemOf(request)
        if (wrong !== null) return ctx.replyError(wrong)
        if (exposed.facade === null) return fronts.pass(ctx, request)
        const answer = exposed.ask(request, ctx.caller, ctx.remainingMs ?? undefined)
        return fronts.relay(answer, ctx.reply<unknown>())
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
            origin?.fail(markReplied(error as Error), 'refused')
          }
          return null
        },
      }
    },
    { supervise: alwaysResume },
  )
}

/** Keeps the gateway registered for the messages that `expose` lists. A reload of a shared system can change them. */
function announceExposure(ctx: Context<EntityGate>, types: EntityTypes, type: string): void {
  const { access } = types
  const { registry } = internalsOf(types.system)
  let announced: readonly string[] = []
  const announce = (): void => {
    const ids = (access.listed(gateOf(type).id) ?? [undefined]).map((name) => exposedOf(type, name).id)
    for (const id of announced) if (!ids.includes(id)) registry.withdraw(id, ctx.self as ActorRef<never>)
    for (const id of ids) ctx.register({ id })
    announced = ids
  }
  announce()
  access.listeners.add(announce)
  ctx.onStop(() => void access.listeners.delete(announce))
}

/** The subscriptions of one client to one entity type may hold this much memory. Each counts its payload, and `SUBSCRIPTION_BYTES`. */
const MAX_CLIENT_BYTES = 16 * 1024 * 1024
const SUBSCRIPTION_BYTES = 1_024
/** The subscriptions of one caller to one entity. Each can cost an evaluation for every change, which delays the other callers. */
const MAX_OF_CALLER = 256

/** The open `follow` asks of a gateway. */
class ClientSubscriptions {
  readonly #types: EntityTypes
  readonly #feeds: Feeds
  readonly #exposed: ExposedType
  readonly #open = new Set<ClientSubscription>()
  /** By the uid of the client. */
  readonly #bytes = new Map<string, number>()
  /** By caller and key. */
  readonly #counts = new Map<string, number>()

  constructor(types: EntityTypes, feeds: Feeds, exposed: ExposedType) {
    this.#types = types
    this.#exposed = exposed
    this.#feeds = feeds
  }

  /** @throws for a malformed request, and above a limit */
  add(request: PackedFollow, origin: Origin): void {
    const wrong = problemOf(unpackClientRequest(request))
    if (wrong !== null) throw wrong
    const types = this.#types
    const { key, name, payload, cursor, inbox, number, isStream } = unpackFollow(request)
    const channel = Channel.of(origin)
    const client = channel?.peerUid ?? types.system.uid
    // The server must not push to another actor in a client's name.
    if (!(inbox instanceof ActorRef && inbox.nodeUid === client && Number.isSafeInteger(number)))
      throw new InvalidOptionError('follow', 'inbox', 'an actor of this client, followed by an integer', inbox)
    const { position, show } = this.#exposed.viewOf({ key, name, payload, isStream, cursor })
    const bytes = SUBSCRIPTION_BYTES + types.codec.view(payload, name).length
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
    const id = [channel?.ownUid ?? client, number, origin.caller?.id].join('/')
    const ended = (subscription: ClientSubscription): void => {
      this.#open.delete(subscription)
      count(-1)
    }
    const { system } = types
    const subscription = new ClientSubscription({
      system,
      feeds: this.#feeds,
      origin,
      channel,
      inbox,
      position,
      show,
      id,
      ended,
    })
    this.#open.add(subscription)
    count(1)
    subscription.start(position)
  }

  /** Makes the clients ask again, at another server. */
  end(): void {
    for (const subscription of this.#open) subscription.answer()
  }
}

function addTo(sums: Map<string, number>, key: string, amount: number): void {
  const sum = (sums.get(key) ?? 0) + amount
  if (sum === 0) sums.delete(key)
  else sums.set(key, sum)
}
