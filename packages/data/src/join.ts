// The public ways to join data. They stand above the store, because the backup of a node covers both kinds of data.
import type { ActorSystem } from '@troupe/core'
import { checkSystem, joinOnce } from '@troupe/core/internal/operations'
import type { Entity } from './entities/api/entity.ts'
import { type Entities, type EntitiesOptions, joinEntities } from './entities/entities.ts'
import { joinKeyspace } from './keyspace/join-keyspace.ts'
import type { Keyspace, KeyspaceOptions } from './keyspace/keyspace.ts'
import { offerStore } from './store/store.ts'

/**
 * Joins a keyspace: typed rows that all nodes of a cluster share. Call it on every node, with the same options. Each node holds
 * some of the replicas, which are rebalanced automatically when nodes join and leave.
 *
 * ```ts
 * const seats = keyspace<Seat>(system, 'seats')
 * await seats.put('row1/a', { guest: 'ada' }, { revision: 0 }) // only if the key does not exist
 * ```
 * @param system a system with the option `membership`, or a standalone one
 * @param name 1 to 32 characters of A-Z, a-z, 0-9, `_` and `-`
 * @throws {InvalidOptionError | UnknownOptionError}
 * @throws {NameTakenError} when this node has already joined the keyspace, unless it is a `sharedSystem`
 */
export function keyspace<V>(system: ActorSystem, name: string, options: KeyspaceOptions = {}): Keyspace<V> {
  checkSystem('keyspace', system)
  const joined = joinOnce(system, `keyspace ${name}`, () => joinKeyspace<V>(system, name, options))
  offerStore(system)
  return joined
}

/**
 * Joins an entity type of a cluster. Each key has one entity, which runs on the node that leads its shard. Call it on every node,
 * with the same options.
 *
 * ```ts
 * const carts = entities(system, cart)
 * await carts.get('ada').ask('add', 'oolong') // started by its first message
 * ```
 * @param system a system with the option `membership`, or a standalone one
 * @throws {InvalidOptionError | UnknownOptionError}
 * @throws {NameTakenError} when this node has already joined the type, unless it is a `sharedSystem`
 */
export function entities<P>(system: ActorSystem, definition: Entity<P>, options: EntitiesOptions = {}): Entities<P> {
  checkSystem('entities', system)
  const joined = joinEntities(system, definition, options)
  offerStore(system)
  return joined
}
