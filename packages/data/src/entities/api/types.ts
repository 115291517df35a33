import { type ActorSystem, type AnyRef, extension } from '@troupe/core'
import type { ActorRef } from '@troupe/core/internal/kernel'
import type { Relay } from '@troupe/core/internal/network'
import { type Access, networkOf } from '@troupe/core/internal/network'
import { Carrier } from '@troupe/core/internal/operations'
import { localData } from '../../local/local-data.ts'
import { EntityCodec } from '../format/codec.ts'
import { gateOf } from '../format/gate-protocol.ts'
import { entityAt } from '../format/region-protocol.ts'
import type { Feeds } from '../live/feeds.ts'
import type { LongPolls } from '../live/long-polls.ts'
import type { Router } from '../routing/router.ts'
import { EntityRef } from './entity-ref.ts'

/** An entity type that a node has joined. */
export interface JoinedType {
  /** The id of its protocol. */
  readonly protocol: string
  readonly router: Router
  readonly polls: LongPolls
  readonly feeds: Feeds
  readonly region: {
    readonly type: { readonly runsUsersHandlers: boolean }
    /** Finds the actor of an entity that runs on this node. */
    actorOf(key: string): ActorRef<never> | null
    /** Whether a handler or reply in flight on this node waits for the entity with this path. */
    awaits(path: string): boolean
  }
  /** Finds or spawns the proxy that a client gets in place of a ref. */
  readonly fronts: { of(key: string): ActorRef<never> }
}

/** The entity types of one node. It resolves the paths of entities for the runtime. */
export class EntityTypes {
  readonly system: ActorSystem
  readonly access: Access
  readonly carrier: Carrier
  readonly codec: EntityCodec
  /** By name. */
  readonly joined: Map<string, JoinedType> = new Map()
  /** The gateways and the fronts. */
  readonly relays: WeakMap<AnyRef, Relay> = new WeakMap()
  /** The time until which a stopping node waits for the answers to its clients; null before it waits. */
  answersDueMs: number | null = null
  readonly #holds: ReadonlySet<object>

  constructor(system: ActorSystem) {
    this.system = system
    this.#holds = system.extension(localData).holds
    this.access = networkOf(system).clients.access
    this.carrier = new Carrier(system)
    this.codec = new EntityCodec(this.carrier)
    this.access.relayOf = ({ ref, path }) => this.#relayOf(ref, path)
    // A ref to a type that this node has not joined is still valid data, because a newer program may have saved it.
    this.carrier.clusterRefs.add('entities', {
      refTo: (path) => {
        const { type = '', key = '' } = entityAt(path) ?? {}
        return this.refTo(type, key)
      },
      actorAt: (path) => {
        const { type = '', key = '' } = entityAt(path) ?? {}
        return this.joined.get(type)?.region.actorOf(key) ?? null
      },
    })
  }

  /** Whether this node must not read or write yet, because a backup may have to be restored first. */
  get isHeld(): boolean {
    return this.#holds.size > 0
  }

  refTo<P>(type: string, key: string): EntityRef<P> {
    return new EntityRef<P>(this, type, key)
  }

  /** The name under which a protocol was joined; null if it was not. */
  nameOf(protocol: string): string | null {
    if (this.joined.has(protocol)) return protocol
    for (const [name, type] of this.joined) if (type.protocol === protocol) return name
    return null
  }

  /** Applies the rules of `expose` to an actor that stands for one entity. */
  relayTo(type: string, key: string): Relay {
    const protocol = this.joined.get(type)?.protocol
    return { id: gateOf(type).id, protocol, unpack: (name, payload) => ({ name, payload, key }) }
  }

  /** The three ways from a client to an entity: the gateway, a front, and the entity's `ctx.self`. @returns null for other actors */
  #relayOf(ref: AnyRef, path: string): Relay | null {
    const relay = this.relays.get(ref)
    if (relay !== undefined) return relay
    const entity = entityAt(path)
    return entity === null ? null : this.relayTo(entity.type, entity.key)
  }
}

const types = /* @__PURE__ */ extension('entities', (system) => new EntityTypes(system))

export function entityTypesOf(system: ActorSystem): EntityTypes {
  return system.extension(types)
}
