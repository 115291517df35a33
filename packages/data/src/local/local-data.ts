import { type Disk, type Extension, extension, type Ref } from '@troupe/core'
import type { Host, HostOptions } from '../embedded/host/protocol.ts'
import type { Engine } from '../engine/engine.ts'
import type { EngineNode } from '../engine/node/engine-node.ts'
import type { RowStore } from '../rows/table.ts'
import type { ShardMap } from '../shards/shard-map.ts'

/** The defaults of all keyspaces and entity types of a node. Their own options take precedence. */
export interface StoreOptions {
  /** `nodeDisk(folder)` of `troupe/node-disk`, a folder for each node. A type needs a disk, an engine or `inMemory`, except on virtual time. */
  readonly disk?: Disk
  /** Keeps the types without a `disk` in memory on purpose, so that their data ends with their last replica. Default false. */
  readonly inMemory?: boolean
  /** The number of replicas. Default 3, which survives the loss of any one. */
  readonly copies?: number
  /** The zone or rack of this node, such as `eu-west-1a`. The replicas of a shard are placed in different zones. Default: none. */
  readonly zone?: string | undefined
  /**
   * The storage of the rows. Default: with a `nodeDisk`, files in its subfolder `rows`. `await lmdbRows({ path })` of
   * `troupe/data/lmdb` puts them in another folder, and `'memory'` keeps all rows in memory. They are durable on `disk` in any case.
   */
  readonly rows?: RowStore | 'memory'
  /**
   * The memory for the latest changes, logs and watch histories of all replicas whose rows are in files. Default: 64 MiB, but at most
   * an eighth of the heap limit and of the container's memory.
   */
  readonly memoryBytes?: number | undefined
  /** How long a node with a disk may be offline before its replicas are rebuilt on other nodes. Default 90 s. */
  readonly replaceAfterMs?: number
  /** `postgres(pool)` of `troupe/postgres`: the rows are in a database instead of replicas. Excludes the options above. */
  readonly engine?: Engine
  /**
   * For a cluster that tries out a backup: this node handles requests, but runs no alarm, job, workflow step or durable message, and
   * writes no scheduled backup. Set it on every node. Default false.
   */
  readonly rehearsal?: boolean
  /**
   * A release such as `'0.2'`. While any data node has this option, the cluster stays at that release, so that a rollback to it remains
   * possible. Default: the cluster raises its release when all its data nodes are updated.
   */
  readonly keepRelease?: string | undefined
}

/** A keyspace that this node has joined, directly or as the storage of an entity type. */
export interface JoinedKeyspace {
  readonly kind: 'keyspace' | 'entities'
  readonly options: HostOptions
  readonly host: Ref<Host>
  /** The newest shard map; null while this node has none that it may use. */
  map(): ShardMap | null
  /** Whether the program has dropped it, so that only the store uses it. */
  readonly isKept: boolean
  /** Takes a kept type out of `keyspaces`, and stops its replicas. */
  stop(): Promise<void>
  /** Replaces the host after a deletion. With `erases`, the new one starts without the files. */
  restart(options: { readonly erases: boolean }): Promise<void>
  /** Whether the host is excluded from replication. */
  isRefused(): boolean
  /** Whether this node is drained in its map. */
  isDraining(): boolean
  /** Explains a timeout while no running node has its data; otherwise null. */
  whyLost(): string | null
}

export interface LocalData {
  /** Null until `store` is called with options. */
  defaults: StoreOptions | null
  /** Null unless the store has an engine. Then `keyspaces` stays empty. */
  engine: EngineNode | null
  /** By name. */
  readonly keyspaces: Map<string, JoinedKeyspace>
  /** The stops and deletions of kept types, by name. The next host of that name waits for them. */
  readonly closing: Map<string, Promise<unknown>>
  /** The types that were deleted during this run, and not created again. */
  readonly deleted: Set<string>
  /** The schedules that may have to restore a backup first. While there is one, this node neither reads nor writes rows. */
  readonly holds: Set<object>
}

/** Explains a request that has waited for `holds` in vain. */
export const HELD = 'this node waits until the cluster has its data, or has restored a backup; see the log of the nodes'
/** The default timeout of such a request. A program that writes at its start must outlast a long restore. */
export const HELD_MS: number = 6 * 3_600_000

/** The keyspaces of a node. It has them whether or not its program calls `store`. */
export const localData: Extension<LocalData> = /* @__PURE__ */ extension<LocalData>('data', () => ({
  defaults: null,
  engine: null,
  keyspaces: new Map(),
  closing: new Map(),
  deleted: new Set(),
  holds: new Set(),
}))
