import {
  type ActorSystem,
  type AskError,
  type AskOptions,
  checkOptions,
  type Disk,
  InvalidOptionError,
  is,
  type MessageName,
  type OfferOptions,
  type Payload,
  type Reply,
  SystemStoppedError,
  type TerminationReason,
} from '@troupe/core'
import {
  type ActorRef,
  ClusterRef,
  clusterRefsOf,
  handOn,
  type Origin,
  statusParts,
  type Watcher,
  type WireRef,
} from '@troupe/core/internal'
import { checkKey } from '../client/limits.ts'
import type { KeyspaceStatus } from '../control/status.ts'
import { joinKeyspace, type Keyspace } from '../keyspace.ts'
import { consensus } from '../replication/consensus.ts'
import { front, gate } from './clients/gateway.ts'
import { type FollowedRef, Live } from './clients/live.ts'
import type { Entity } from './entity.ts'
import { byEntity, pathOf, rowOf } from './messages.ts'
import { savedState } from './region/activation.ts'
import { region } from './region/region.ts'
import { Router } from './router.ts'

export interface EntitiesOptions {
  /** 1 to 32 characters of A-Z, a-z, 0-9, `_` and `-`. Default: the id of the protocol. */
  readonly name?: string
  /** `nodeDisk(folder)` of `troupe/node-disk`. Default: states are in the memory of the nodes. */
  readonly disk?: Disk
  /** Number of copies of each state. Default 3, which survives the loss of any one. */
  readonly copies?: number
  /**
   * `index`: a majority of the copies confirms that the entity is still here before an answer that changes nothing. `lease`: that is
   * confirmed in advance. It is faster, but such answers may be stale if the clocks of two nodes differ by more than a tenth in speed.
   * Default `index`.
   */
  readonly reads?: 'index' | 'lease'
  /** Whether this node runs entities. Default true; false for one that only uses them. */
  readonly runsEntities?: boolean
  /** Number of parts that move from node to node. Default 4. */
  readonly shards?: number
  /**
   * Whether the shards, and so the entities, are spread evenly over the nodes. Default true. With false one node runs them while it
   * has little to do, which batches their writes better.
   */
  readonly spread?: boolean
  /** How long an entity without messages stays in memory. Default 60,000. */
  readonly idleMs?: number
  /** Above this number, the least recently used entities leave memory. Default 100,000. */
  readonly maxActive?: number
}

/**
 * Joins the entities of a cluster: each key has one, on the node that leads its part of the states. Call it on every node, with the
 * same options.
 *
 * ```ts
 * const carts = entities(system, cart)
 * await carts.get('ada').ask('add', 'oolong') // started by its first message
 * ```
 * @param system one with the option `membership`, or one that is alone
 * @throws {InvalidOptionError | UnknownOptionError}
 * @throws {NameTakenError} when this node has joined them before
 */
export function entities<P>(system: ActorSystem, definition: Entity<P>, options: EntitiesOptions = {}): Entities<P> {
  checkOptions('entities', options, {
    name: is.string,
    disk: is.object,
    copies: is.integer(1, 9),
    reads: is.oneOf('index', 'lease'),
    runsEntities: is.boolean,
    shards: is.integer(1, 4_096),
    spread: is.boolean,
    idleMs: is.number(1, Number.POSITIVE_INFINITY),
    maxActive: is.integer(1),
  })
  const {
    name = definition.id,
    disk,
    copies = 3,
    reads = 'index',
    runsEntities,
    shards,
    spread = true,
    idleMs = 60_000,
    maxActive = 100_000,
  } = options
  if (!/^[\w-]{1,32}$/.test(name))
    throw new InvalidOptionError('entities', 'name', '1 to 32 characters of A-Z, a-z, 0-9, _ and -', name)
  const replicate = consensus({ copies, reads })
  const router: Router = new Router(system, name, (key) => front(name, key, router))
  clusterRefsOf(system).add(`entities/${name}`, (path) => new EntityRef(system, name, keyOf(name, path), router))
  const settings = { name, replicate, idleMs, maxActive }
  const own = system.spawn(region(definition as unknown as Entity<never>, settings, router), {
    name: `entities-${name}`,
  })
  router.self = own
  system.spawn(gate(name, router), { name: `entities-${name}-gate` })
  const states = joinKeyspace<unknown>(
    system,
    name,
    {
      partition: byEntity,
      replicate,
      ...(disk !== undefined && { disk }),
      ...(runsEntities !== undefined && { holdsCopies: runsEntities }),
      ...(shards !== undefined && { shards }),
    },
    {
      follow: (map) => void own.tell('$map', map),
      lead: (shard, isLeading) => void own.tell('$leads', [shard, isLeading]),
      leaders: spread ? 'spread' : 'together',
      // Nodes of the first release, with priority 0, do not deliver durable messages.
      priority: 1,
    },
  )
  const all = new Entities<P>(system, name, router, states)
  system.extension(statusParts).add({
    kind: 'entities',
    name,
    read: () => ({}),
    keyed: {
      find: (prefix, limit) => own.ask('$find', [prefix, limit]),
      refOf: (key) => all.get(key),
      saved: async (key) => {
        const row = await states.get(rowOf(key))
        const state = row === undefined ? null : savedState(row.value)
        return state === null ? undefined : router.codec.decode(state)
      },
    },
  })
  return all
}

/** The entities of a cluster. */
export class Entities<P> {
  readonly name: string
  readonly #system: ActorSystem
  readonly #router: Router
  readonly #states: Keyspace<unknown>

  constructor(system: ActorSystem, name: string, router: Router, states: Keyspace<unknown>) {
    this.#system = system
    this.name = name
    this.#router = router
    this.#states = states
  }

  /**
   * The entity of a key. It need not exist: its first message starts it.
   *
   * @param key any string of at most 512 characters
   * @throws {KeyspaceLimitError}
   */
  get(key: string): EntityRef<P> {
    checkKey(key)
    return new EntityRef<P>(this.#system, this.name, key, this.#router)
  }

  /** The nodes, and how many copies of the states are missing or on the move. */
  status(options: AskOptions = {}): Promise<KeyspaceStatus> {
    return this.#states.status(options)
  }

  /** Moves all entities of a node to others. @param node its `id` in `status` */
  drain(node: string, options: AskOptions = {}): Promise<void> {
    return this.#states.drain(node, options)
  }
}

/** The uid of no actor. */
const NOBODY = -1

const keyOf = (name: string, path: string): string => path.slice(pathOf(name, '').length)

/**
 * Reaches one entity, wherever it runs. Balancers, caches and `ctx.ask` take it like the ref of an actor. It names the entity, not a
 * node: send it to other nodes and to clients, and keep it in the states of entities.
 *
 * `ctx.watch` tells when the entity is forgotten; at once (`not-found`) if it has saved no state.
 */
export class EntityRef<P> extends ClusterRef<P> implements FollowedRef<P> {
  readonly key: string
  readonly #system: ActorSystem
  readonly #name: string
  readonly #router: Router

  constructor(system: ActorSystem, name: string, key: string, router: Router) {
    super()
    this.#system = system
    this.#name = name
    this.key = key
    this.#router = router
  }

  get path(): string {
    return pathOf(this.#name, this.key)
  }

  get family(): string {
    return `entities/${this.#name}`
  }

  get unawaited(): ActorRef<never>['unawaited'] {
    return (this.#router.self as unknown as ActorRef<never>).unawaited
  }

  /**
   * Sends a message and waits for the answer. It is sent again if the entity moves, and done once.
   *
   * @returns rejects with {@link AskError}
   */
  ask<K extends MessageName<P>>(
    name: K,
    ...[payload, options]: [...payload: Payload<P, K>, options?: AskOptions]
  ): Promise<Reply<P, K>> {
    return this.#router.ask(this.key, name, payload, options as AskOptions | undefined) as Promise<Reply<P, K>>
  }

  /** Sends a message. It is sent again for up to 30 s if the entity moves, and done once. @returns true */
  tell<K extends MessageName<P>>(name: K, ...payload: Payload<P, K>): boolean {
    this.#router.tell(this.key, name, payload[0])
    return true
  }

  /** Sends a message, and waits until it is handled. @returns rejects with {@link AskError} */
  async offer<K extends MessageName<P>>(
    name: K,
    ...[payload, options]: [...payload: Payload<P, K>, options?: OfferOptions]
  ): Promise<void> {
    await this.#router.ask(this.key, name, payload, options as AskOptions | undefined)
  }

  follow<K extends MessageName<P>>(name: K, ...payload: Payload<P, K>): Live<Reply<P, K>> {
    return new Live(this.#system, (seen, signal) =>
      this.#router.next(this.key, name, payload[0], seen, undefined, signal),
    )
  }

  deliver(name: string, payload: unknown, origin: Origin | null): void {
    if (origin === null) return this.#router.tell(this.key, name, payload)
    this.#router.ask(this.key, name, payload, { timeoutMs: origin.remainingMs() ?? 0 }).then(
      (answer) => origin.settle(answer),
      (error) => handOn(origin, error as AskError),
    )
  }

  addWatcher(watcher: Watcher): void {
    const abort = new AbortController()
    this.#router.watchers.set(watcher, abort)
    void this.#watch(watcher, abort.signal)
  }

  removeWatcher(watcher: Watcher): void {
    this.#router.watchers.get(watcher)?.abort()
    this.#router.watchers.delete(watcher)
  }

  async #watch(watcher: Watcher, signal: AbortSignal): Promise<void> {
    // It has had a state if it did not end during the first request.
    for (let known: TerminationReason | null = null; !signal.aborted; known = 'stopped') {
      const shown = await this.#router.next(this.key, null, undefined, null, undefined, signal)
      if (shown === null || signal.aborted) continue
      this.#router.watchers.delete(watcher)
      return watcher.terminated(known ?? (shown[1] as TerminationReason))
    }
  }

  toClient(): WireRef {
    try {
      return this.#router.frontOf(this.key).toWire()
    } catch (error) {
      if (!(error instanceof SystemStoppedError)) throw error
      // Nothing can be asked of a node that stops: this ref leads nowhere.
      return ['', this.#system.uid, this.path, NOBODY]
    }
  }
}
