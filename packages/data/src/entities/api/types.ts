import { type ActorSystem, type AnyRef, extension } from '@troupe/core'
import { Carrier, type Relay } from '@troupe/core/internal'
import { relayOf } from '../clients/gateway.ts'
import { entityAt } from '../format/region-protocol.ts'
import type { RegionNode } from '../region/region.ts'
import type { Router } from '../routing/router.ts'
import { EntityRef } from './entity-ref.ts'

/** An entity type that a node has joined. */
export interface JoinedType {
  /** The id of its protocol. */
  readonly protocol: string
  readonly router: Router
  readonly region: RegionNode
}

/** The entity types of one node, and their codecs. */
export class EntityTypes {
  readonly system: ActorSystem
  readonly carrier: Carrier
  /** By name. */
  readonly joined: Map<string, JoinedType> = new Map()
  /** The gateways and the fronts. */
  readonly relays: WeakMap<AnyRef, Relay> = new WeakMap()

  constructor(system: ActorSystem) {
    this.system = system
    this.carrier = new Carrier(system)
    this.carrier.access.relayOf = (target) => relayOf(this, target)
    // A ref to a type that this node has not joined is still valid data, because a newer program may have saved it.
    this.carrier.clusterRefs.add('entities', {
      refTo: (path) => {
        const { type = '', key = '' } = entityAt(path) ?? {}
        return this.refTo(type, key)
      },
      actorAt: (path) => {
        const { type = '', key = '' } = entityAt(path) ?? {}
        return this.joined.get(type)?.region.activationOf(key)?.runner.actor ?? null
      },
    })
  }

  refTo<P>(type: string, key: string): EntityRef<P> {
    return new EntityRef<P>(this, type, key)
  }

  /** The name under which a protocol was joined; null if it was not. */
  nameOf(protocol: string): string | null {
    if (this.joined.has(protocol)) return protocol
    return [...this.joined].find(([, type]) => type.protocol === protocol)?.[0] ?? null
  }

  /** Encodes a state, an event or the payload of an alarm: data and refs to entities. @throws {NotSerializableError} */
  encodeStored(value: unknown): Uint8Array {
    return this.carrier.storedCodec.encode(value).slice()
  }

  /** Encodes a payload or an answer, with any refs. @throws {NotSerializableError} */
  encode(value: unknown, message: string): Uint8Array {
    return this.carrier.encode(value, message).slice()
  }

  decode(bytes: Uint8Array): unknown {
    // Decoded byte strings are views into the input, and the user may mutate them. CBOR integers start below 0x40, and need no
    // copy.
    return this.carrier.decode(bytes[0]! < 0x40 ? bytes : bytes.slice())
  }
}

const types = /* @__PURE__ */ extension('entities', (system) => new EntityTypes(system))

export function entityTypesOf(system: ActorSystem): EntityTypes {
  return system.extension(types)
}
