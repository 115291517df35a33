import { type ActorSystem, actor, alwaysResume, type Context, type Ref } from '@troupe/core'
import { neverRefused } from '@troupe/core/internal/kernel'
import { raftClient, raftGroup } from '@troupe/strategies/consensus'
import { type ClusterClock, clusterClockOf } from '@troupe/strategies/internal'
import { answerDrain, type Draining, drainingProtocol } from '../../embedded/control/drains.ts'
import type { LeaderOptions } from '../../embedded/control/leader-placement.ts'
import type { Growth } from '../../embedded/host/growth.ts'
import { type ConsensusOptions, consensus } from '../../embedded/replication/consensus.ts'
import { joinKeyspace } from '../../keyspace/join-keyspace.ts'
import type { Keyspace, KeyspaceOptions } from '../../keyspace/keyspace.ts'
import { backupNode } from '../../local/backup-agent.ts'
import { localData } from '../../local/local-data.ts'
import type { Batch, BatchResult, Found, Listing, Page } from '../../rows/operations.ts'
import type { RowsClient } from '../../shards/group-client.ts'
import { groupName, type ShardMap } from '../../shards/shard-map.ts'
import { isLargeBatch, type ShardListener, type Shards } from '../../shards/shards.ts'
import type { WritePause } from '../../shards/write-pause.ts'
import { byEntity } from '../format/row-keys.ts'

export interface ReplicatedShardsOptions extends ConsensusOptions {
  readonly keyspace: Omit<KeyspaceOptions, 'partition' | 'replicate'>
  /** Whether the leaders are spread over the nodes; undefined to spread them by need. */
  readonly spread: boolean | undefined
  readonly startsWithOneShard: boolean
}

/** The actor that owns the clients of the shards. */
interface Parent extends Draining {
  $nodesWithJobs: (nodes: readonly Ref<Draining>[]) => void
}

/** The Raft clients of a shard. */
interface ShardClients {
  /** Its `read` asks the leader. */
  readonly leader: Ref<RowsClient>
  /** Its `read` asks the replica on this node. */
  readonly nearest: Ref<RowsClient>
  /** Sends each write in parts. Null until the first large write. */
  large: Ref<RowsClient> | null
}

/** The size of an answer to `get`. */
const MAX_READ_BYTES = 2 * 1024 * 1024

/**
 * A request that times out is resent as a new one, so one that takes longer than this would never be answered. The Raft client
 * retries meanwhile. The largest turn has this time on a link of 1 Mbit/s.
 */
const LONG_TIMEOUT = { timeoutMs: 600_000 } as const

/** Shards as Raft groups on the nodes of the cluster. A shard is assigned to its leader. */
export class ReplicatedShards implements Shards {
  /** The same rows, for status and operations. */
  readonly keyspace: Keyspace<unknown>
  readonly #system: ActorSystem
  readonly #clock: ClusterClock
  readonly #name: string
  readonly #pause: WritePause
  readonly #growth: Growth
  /** The parent of the clients; null until it has started. */
  #ctx: Context<Parent> | null = null
  #expectsJobs = false
  #listener: ShardListener | null = null
  #map: ShardMap | null = null
  #refusal: Error | null = null
  readonly #led = new Set<number>()
  readonly #clients = new Map<number, ShardClients>()

  constructor(system: ActorSystem, name: string, options: ReplicatedShardsOptions) {
    const { keyspace, spread, startsWithOneShard, ...replicas } = options
    this.#system = system
    this.#clock = clusterClockOf(system)
    this.#name = name
    this.#pause = system.extension(backupNode).pause
    this.keyspace = joinKeyspace(
      system,
      name,
      { ...keyspace, partition: byEntity, replicate: consensus(replicas) },
      {
        kind: 'entities',
        startsWithOneShard,
        follow: (map) => this.#apply(map),
        refuse: (refusal) => {
          this.#map = null
          this.#refusal = refusal
          this.#listener?.refused(refusal)
        },
        reset: () => this.#reset(),
        lead: (shard, isLeading) => {
          if (isLeading) this.#led.add(shard)
          else this.#led.delete(shard)
          this.#listener?.assigned(shard, isLeading)
        },
        work: (withCuts) => this.#listener?.work?.(withCuts) ?? [],
        leaders: leadersOf(spread),
        // All releases have this priority, so that no node takes the leadership from another during an update.
        priority: 1,
      },
    )
    this.#growth = system.extension(localData).keyspaces.get(name)!.options.growth
    const parent = actor<Parent>({ id: `entities/${name}/shards` }, (ctx) => {
      this.#ctx = ctx
      ctx.subscribe(drainingProtocol(name), '$nodesWithJobs')
      return {
        $drain: (request) => answerDrain(this.#listener, request),
        // The shards of such a node may arrive with jobs, and move on immediately.
        $nodesWithJobs: (nodes) => void (nodes.length > 0 && this.expectJobs()),
      }
    })
    system.spawn(neverRefused(parent), { name: `entities-${name}:shards`, supervise: alwaysResume })
  }

  start(listener: ShardListener): void {
    this.#listener = listener
    if (this.#refusal !== null) listener.refused(this.#refusal)
    if (this.#map !== null) this.#apply(this.#map)
    for (const shard of this.#led) listener.assigned(shard, true)
  }

  #reset(): void {
    this.#refusal = null
    for (const shard of this.#led) this.#listener?.assigned(shard, false)
    this.#led.clear()
    if (this.#map !== null) this.#apply({ ...this.#map, shards: [], ranges: [] })
    this.#map = null
    this.#listener?.reset?.()
  }

  #apply(map: ShardMap): void {
    this.#map = map
    const numbers = map.shards.map(({ number }) => number)
    for (const [number, { leader, nearest, large }] of this.#clients) {
      if (numbers.includes(number)) continue
      this.#clients.delete(number)
      void this.#system.stop(leader)
      void this.#system.stop(nearest)
      if (large !== null) void this.#system.stop(large)
    }
    this.#listener?.layout(map.id, numbers, map.ranges)
  }

  #clientsOf(shard: number): ShardClients {
    const known = this.#clients.get(shard)
    if (known !== undefined) return known
    const ctx = this.#ctx
    if (ctx === null || this.#map?.shards.some(({ number }) => number === shard) !== true)
      throw new Error(`entity type "${this.#name}" has no shard ${shard}`)
    const group = raftGroup(groupName(this.#name, this.#map, shard))
    const client = (reads: 'read' | 'staleRead'): Ref<RowsClient> =>
      ctx.spawn(raftClient(group, { reads })) as unknown as Ref<RowsClient>
    const clients = { leader: client('read'), nearest: client('staleRead'), large: null }
    this.#clients.set(shard, clients)
    return clients
  }

  #largeClientOf(shard: number): Ref<RowsClient> {
    const clients = this.#clientsOf(shard)
    const definition = raftClient(raftGroup(groupName(this.#name, this.#map!, shard)), { inParts: () => true })
    // A turn with several large values is larger than a message between nodes.
    const unchecked = { ...definition, isUnchecked: true }
    clients.large ??= this.#ctx!.spawn(unchecked) as unknown as Ref<RowsClient>
    return clients.large
  }

  growthRefusal(): Error | null {
    return this.#growth.refusal()
  }

  expectJobs(): void {
    if (this.#expectsJobs || this.#ctx === null) return
    this.#expectsJobs = true
    this.#system.register(drainingProtocol(this.#name), this.#ctx.self)
  }

  async claim(shard: number): Promise<number> {
    // The owner of a shard decides when alarms are due, and when ids expire.
    if (!this.#clock.isCompared) await this.#clock.compared()
    return (await this.#clientsOf(shard).leader.ask('write', { kind: 'claim' }, LONG_TIMEOUT)) as number
  }

  async fence(shard: number): Promise<number> {
    return (await this.#clientsOf(shard).leader.ask('read', { kind: 'fence' })) as number
  }

  async write(shard: number, fence: number, batches: readonly Batch[]): Promise<readonly BatchResult[]> {
    if (this.#pause.ended !== null) await this.#pause.ended
    const operation = { kind: 'write', nowMs: this.#clock.wall(), batches, fence } as const
    const isLarge = batches.some(isLargeBatch)
    const client = isLarge ? this.#largeClientOf(shard) : this.#clientsOf(shard).leader
    return (await client.ask('write', operation, LONG_TIMEOUT)) as readonly BatchResult[]
  }

  async get(shard: number, keys: readonly string[], revision: number): Promise<Found> {
    const { leader, nearest } = this.#clientsOf(shard)
    const question = { kind: 'get', keys, maxBytes: MAX_READ_BYTES, withRevision: true } as const
    if (this.#led.has(shard)) {
      const found = (await nearest.ask('read', question)) as Found
      if ('rows' in found && (found.revision ?? -1) >= revision) return found
    }
    return (await leader.ask('read', question, LONG_TIMEOUT)) as Found
  }

  async list(shard: number, listing: Listing, revision?: number): Promise<Page> {
    const { leader, nearest } = this.#clientsOf(shard)
    const question = { kind: 'list', ...listing } as const
    if (revision !== undefined && this.#led.has(shard)) {
      const page = (await nearest.ask('read', question)) as Page
      if (page.revision >= revision) return page
    }
    return (await leader.ask('read', question)) as Page
  }
}

function leadersOf(spread: boolean | undefined): LeaderOptions['leaders'] {
  if (spread === undefined) return 'by-need'
  return spread ? 'spread' : 'together'
}
