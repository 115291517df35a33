import { type ActorSystem, type AskOptions, type Disk, InvalidOptionError } from '@troupe/core'
import { checkOptions, defined, is, neverRefused, SystemStoppedError } from '@troupe/core/internal/kernel'
import { internalsOf, joinOnce, statusParts } from '@troupe/core/internal/operations'
import { isRowsOption } from '../embedded/replicas/row-stores.ts'
import { checkNoReplicaOptions, type EngineNode } from '../engine/node/engine-node.ts'
import { EngineShards } from '../engine/node/engine-shards.ts'
import type { EntitySpace } from '../engine/node/entity-space.ts'
import type { CallKind } from '../engine/outbox.ts'
import type { KeyspaceOptions } from '../keyspace/keyspace.ts'
import { HELD, localData } from '../local/local-data.ts'
import { checkEntityKey } from '../rows/limits.ts'
import type { KeyspaceStatus, Operations } from '../shards/status.ts'
import type { Entity } from './api/entity.ts'
import type { EntityRef } from './api/entity-ref.ts'
import { type EntityTypes, entityTypesOf } from './api/types.ts'
import { Fronts } from './clients/fronts.ts'
import { gateway } from './clients/gateway.ts'
import { byEntity } from './format/row-keys.ts'
import { Feeds } from './live/feeds.ts'
import { LongPolls } from './live/long-polls.ts'
import { Rosters } from './live/rosters.ts'
import { discardEverywhere } from './region/discarding.ts'
import { RegionNode } from './region/region.ts'
import { SAVE_MS } from './region/residents.ts'
import { relayOf } from './relay/relay.ts'
import { Router } from './routing/router.ts'
import { isSorted } from './row/indexes.ts'
import { HostedType } from './shard/hosted-type.ts'
import { DeadLetterStore, type EntityDeadLetter } from './storage/dead-letters.ts'
import { ReplicatedShards } from './storage/replicated-shards.ts'
import {
  type EntityListOptions,
  type EntityPage,
  type EntityPageOptions,
  type ListedEntity,
  SavedEntities,
} from './storage/saved-entities.ts'
import { compactAfterSweeps } from './storage/sweeps.ts'

/** `disk`, `copies`, `rows` and `replaceAfterMs` default to those of the node's `store`. */
export interface EntitiesOptions extends Pick<KeyspaceOptions, 'inMemory' | 'rows' | 'replaceAfterMs'> {
  /** 1 to 32 characters of A-Z, a-z, 0-9, `_` and `-`. Default: the id of the protocol. */
  readonly name?: string
  /** Overrides the disk of the `store`. Without either, states are in the memory of the nodes. */
  readonly disk?: Disk
  /** The number of replicas of each state. Default 3, which survives the loss of any one. */
  readonly copies?: number
  /**
   * `index`: before a read-only answer, a quorum of replicas confirms that this node still owns the entity. `lease`: a lease
   * confirms that in advance. It is faster, but such answers may be stale if the clock rates of two nodes differ by more than 10 %.
   * Default `index`.
   */
  readonly reads?: 'index' | 'lease'
  /** Whether this node runs entities. Default true; false for a node that only uses them. */
  readonly runsEntities?: boolean
  /**
   * The minimum number of shards, which are the units of rebalancing. Default 4, but a type with rows in files has one until it is
   * large or uses more nodes. With an engine the default is 16, and shards never merge.
   */
  readonly shards?: number
  /** A shard is split when it exceeds this size. Default 64 MiB. */
  readonly maxShardBytes?: number
  /**
   * True spreads the shards, and so the entities, evenly over the nodes. With false one node runs them all up to 10,000 writes a
   * second, which batches better. Default: one node runs them all, until the type is busy. It then splits to use all nodes.
   */
  readonly spread?: boolean
  /** How long an idle entity stays in memory. Default 60,000. */
  readonly idleMs?: number
  /** Above this number, the least recently used entities are evicted. Default 100,000. */
  readonly maxActive?: number
  /**
   * `system.stop` and a planned move of a shard wait this long for the running jobs. The jobs are then aborted, and their next owner
   * starts them again. Default 10,000.
   */
  readonly stopTimeoutMs?: number
}

/** `entities` documents it. */
export function joinEntities<P>(
  system: ActorSystem,
  definition: Entity<P>,
  options: EntitiesOptions = {},
): Entities<P> {
  // Another protocol, or a workflow, with the same name is a conflict and not a reload.
  const identity = `entities ${options?.name ?? definition.id} ${definition.id} ${definition.wrapsValues}`
  const { all } = joinOnce(
    system,
    identity,
    () => build(system, definition, options),
    ({ region }) => region.reload(definition as unknown as Entity<never>),
  )
  return all
}

/** Builds the parts of an entity type on one node. */
function build<P>(
  system: ActorSystem,
  definition: Entity<P>,
  options: EntitiesOptions,
): { readonly all: Entities<P>; readonly region: RegionNode } {
  checkOptions('entities', options, {
    name: is.string,
    disk: is.object,
    inMemory: is.boolean,
    copies: is.integer(1, 9),
    rows: isRowsOption,
    replaceAfterMs: is.number(0),
    reads: is.oneOf('index', 'lease'),
    runsEntities: is.boolean,
    shards: is.integer(1, 4_096),
    maxShardBytes: is.integer(1),
    spread: is.boolean,
    idleMs: is.number(1, Number.POSITIVE_INFINITY),
    maxActive: is.integer(1),
    stopTimeoutMs: is.number(0, Number.POSITIVE_INFINITY),
  })
  const {
    name = definition.id,
    disk,
    inMemory,
    copies = system.extension(localData).defaults?.copies ?? 3,
    rows,
    replaceAfterMs,
    reads = 'index',
    runsEntities = true,
    shards = definition.defaultShards,
    maxShardBytes,
    spread,
    idleMs = 60_000,
    maxActive = 100_000,
    stopTimeoutMs = 10_000,
  } = options
  if (!/^[\w-]{1,32}$/.test(name))
    throw new InvalidOptionError('entities', 'name', '1 to 32 characters of A-Z, a-z, 0-9, _ and -', name)
  const types = entityTypesOf(system)
  const keyspace = defined({
    holdsCopies: runsEntities,
    disk,
    inMemory,
    rows,
    replaceAfterMs,
    shards,
    maxShardBytes,
  }) as KeyspaceOptions
  // Actors stop in the reverse order of their start: the gateway, the region, the storage.
  const { engine } = system.extension(localData)
  const router = new Router(system, types.carrier, name)
  const takes = definition.calls?.kind ?? 'message'
  const space = engine === null ? null : joinEngine(engine, router, takes, options, shards)
  const startsWithOneShard = options.shards === undefined && spread === undefined
  const storage =
    engine === null || space === null
      ? new ReplicatedShards(system, name, { copies, reads, spread, startsWithOneShard, keyspace })
      : new EngineShards(engine, space)
  if (storage instanceof ReplicatedShards) compactAfterSweeps(system, name, router.codec)
  const type = new HostedType(types, definition as unknown as Entity<never>, router, storage, stopTimeoutMs)
  const { problem } = router
  const joined = system.extension(localData).keyspaces.get(name)
  router.problem = () => (types.isHeld ? HELD : (joined?.whyLost() ?? problem()))
  const region = new RegionNode(type, { runsEntities, idleMs, maxActive })
  router.storageWaitMs = (shard) => region.claims.claimed.get(shard)?.shard.waitedMs ?? null
  const { residents } = region
  const rosters = new Rosters(router)
  const polls = new LongPolls(router, rosters)
  const feeds = new Feeds(name, types.codec, polls, rosters)
  const fronts = new Fronts(types, router)
  router.self = system.spawn(region.actor(), { name: `entities-${name}` })
  system.spawn(neverRefused(gateway(types, router, feeds, fronts)), { name: `entities-${name}-gate` })
  const phases = internalsOf(system).stopPhases
  phases.addOwn('jobs', `jobs of ${name}`, () => residents.stopJobs(), stopTimeoutMs + 2 * SAVE_MS)
  phases.addOwn('tells', `tells to ${name}`, () => router.tells.drain(system))
  system.onStop('actors-stopped', `asks to ${name}`, () => {
    polls.stop()
    router.stop()
    router.barrier?.stop()
  })
  types.joined.set(name, { protocol: definition.id, router, polls, feeds, region, fronts })
  if (space !== null) relayOf(space.lease)?.add(type, space)
  const saved = new SavedEntities(type, runsEntities)
  system.onStop('actors-stopped', `listings of ${name}`, () =>
    saved.stop(new SystemStoppedError(system.name, `list "${name}"`)),
  )
  const letters = new DeadLetterStore(type, saved)
  const all = new Entities<P>(types, name, storage.keyspace, saved, letters)
  system.extension(statusParts).add({
    kind: 'entities',
    name,
    read: () => ({
      ...residents.counts(),
      waiting: residents.waiting(),
      deadLetters: residents.deadLetters(),
      suspects: residents.suspects(),
      hotKeys: residents.hotKeys(),
      ...(residents.isStarved() && { isStarved: true }),
      requests: { ask: router.asks.view },
      ...(system.extension(localData).defaults?.rehearsal === true && { isRehearsal: true }),
    }),
    inspect: (query) => letters.show(query),
    act: (request, options) =>
      request.action === 'retry' || request.action === 'remove'
        ? letters.change(request.action, request, options)
        : discardEverywhere(type, request, options),
    keyed: {
      find: async (prefix, limit) => residents.find(prefix, limit),
      refOf: (key) => all.get(key),
      // A console filters by a value and a key prefix, which a sorted index cannot combine.
      get indexes() {
        return Object.entries(type.definition.index ?? {}).flatMap(([name, index]) => (isSorted(index) ? [] : name))
      },
      list: (query) => saved.list(query),
      saved: (key, waiting) => saved.inspect(key, waiting),
    },
  })
  return { all, region }
}

function joinEngine(
  engine: EngineNode,
  router: Router,
  takes: CallKind,
  options: EntitiesOptions,
  shards = 16,
): EntitySpace {
  const { name, idleMs, maxActive, stopTimeoutMs, shards: minShards, runsEntities = true, ...replicaOptions } = options
  checkNoReplicaOptions('entities', replicaOptions)
  const type = engine.joinEntities({ name: router.type, partition: byEntity, shards, minShards, takes, runsEntities })
  router.problem = () => type.problem
  router.stallReason = 'call status() to check that its shard is running on a node'
  return type
}

/** The entities of a cluster. */
export class Entities<P> {
  readonly name: string
  readonly #types: EntityTypes
  readonly #states: Operations
  readonly #saved: SavedEntities
  readonly #letters: DeadLetterStore

  constructor(types: EntityTypes, name: string, states: Operations, saved: SavedEntities, letters: DeadLetterStore) {
    this.#types = types
    this.name = name
    this.#states = states
    this.#saved = saved
    this.#letters = letters
  }

  /**
   * The entity of a key. It need not exist: its first message starts it.
   *
   * @param key any string of at most 512 characters
   * @throws {KeyspaceLimitError}
   */
  get(key: string): EntityRef<P> {
    checkEntityKey(key)
    return this.#types.refTo<P>(this.name, key)
  }

  /**
   * Yields the entities that have saved a state or rows, in the order of their keys or of a sorted index. It starts none of them.
   * The listing reflects every turn that was answered before it began, but it is no snapshot.
   *
   * ```ts
   * for await (const { key, state } of orders.list<Order>({ where: { status: 'open' } })) show(key, state)
   * ```
   * @param range a key prefix, or options
   * @throws {InvalidOptionError | UnknownOptionError | KeyspaceUnavailableError}
   */
  list<S = unknown>(range: string | EntityListOptions = {}): AsyncGenerator<ListedEntity<S>, void, undefined> {
    return this.#saved.list(range) as AsyncGenerator<ListedEntity<S>, void, undefined>
  }

  /**
   * One page of a listing. Its cost does not depend on the number of entities, or on the pages before it.
   *
   * ```ts
   * const { items, cursor } = await orders.page<Order>({ where: { total: { gte: 100 } }, reverse: true, cursor: previous })
   * ```
   * @throws {InvalidOptionError | UnknownOptionError | KeyspaceUnavailableError}
   */
  page<S = unknown>(options: EntityPageOptions = {}): Promise<EntityPage<S>> {
    return this.#saved.page(options) as Promise<EntityPage<S>>
  }

  /**
   * The number of entities that `list` would yield. With `where` it reads only the keys of the index. It stops at `limit`.
   *
   * @throws {InvalidOptionError | UnknownOptionError | KeyspaceUnavailableError}
   */
  count(options: EntityListOptions = {}): Promise<number> {
    return this.#saved.count(options)
  }

  /**
   * Resolves when the indexes cover the entities that were saved before those indexes were added or changed. A query by an index
   * waits for that by itself. `timeoutMs` defaults to 60 s.
   *
   * @throws {KeyspaceUnavailableError}
   */
  indexed(options: AskOptions = {}): Promise<void> {
    return this.#saved.indexed(options)
  }

  /**
   * Yields the durable messages, alarms and jobs that have ended without being handled, with their payloads.
   *
   * ```ts
   * for await (const letter of accounts.deadLetters()) if (letter.name === 'credit') await letter.retry()
   * ```
   * @throws {KeyspaceUnavailableError}
   */
  deadLetters(): AsyncGenerator<EntityDeadLetter, void, undefined> {
    return this.#letters.all()
  }

  /** The nodes, and how many replicas are missing or rebalancing. */
  status(options: AskOptions = {}): Promise<KeyspaceStatus> {
    return this.#states.status(options)
  }

  /** Moves all entities of a node to other nodes. @param node the node's `id` in `status` */
  drain(node: string, options: AskOptions = {}): Promise<void> {
    return this.#states.drain(node, options)
  }

  /** Reverts `drain`: the node gets its share of the entities again. */
  undrain(node: string, options: AskOptions = {}): Promise<void> {
    return this.#states.undrain(node, options)
  }
}
