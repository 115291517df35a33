/** Declares which messages of an entity type clients may send, and makes that known in the cluster. */
import type { ActorSystem, ExposeOptions, Exposure, MessageName, Protocol } from '@troupe/core'
import { type EntityGate, gateOf } from '../format/gate-protocol.ts'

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
 * Lets the clients of a node without `admit` reach every entity of a protocol: `createSystem({ expose: [entitiesOf(Board)] })`.
 *
 * @param protocol the protocol of the entities, or `{ id: name }` if they have their own `name`
 */
export function entitiesOf(protocol: { readonly id: string }): Protocol<EntityGate>
export function entitiesOf({ id }: { readonly id: string }, rules?: object): Exposure {
  // `protocols.map(entitiesOf)` passes an index.
  return { ...gateOf(id), rules: typeof rules === 'number' ? undefined : rules, isKeyed: true }
}

/** A gateway is registered under this protocol for each message that its node lists, and without a name if it has no rules. */
export function exposedOf(type: string, name?: string): Protocol<EntityGate> {
  return { id: `${gateOf(type).id}/${name === undefined ? 'all' : `message/${name}`}` }
}

/** How clients of any node can send a message: by a list of `expose`, or for lack of rules. @returns null if they cannot */
export function exposureOf(system: ActorSystem, type: string, name: string): 'listed' | 'unrestricted' | null {
  if (system.findAll(exposedOf(type, name)).length > 0) return 'listed'
  return !name.startsWith('$') && system.findAll(exposedOf(type)).length > 0 ? 'unrestricted' : null
}
