import { type Disk, type Extension, extension, type Ref } from '@troupe/core'
import type { Host, HostOptions } from '../embedded/host/protocol.ts'
import type { Engine } from '../engine/engine.ts'
import type { EngineNode } from '../engine/node/engine-node.ts'
import type { RowStore } from '../rows/table.ts'
import type { ShardMap } from '../shards/shard-map.ts'

/** The defaults of all keyspaces and entity types of a node. Their own options take precedence. */
export interface StoreOptions {
  /** `nodeDisk(folder)` of `troupe/node-disk`, a folder for each node. Default: replicas are in memory. */
  readonly disk?: Disk
  /** The number of replicas. Default 3, which survives the loss of any one. */
  readonly copies?: number
  /** The zone or rack of this node, such as `eu-west-1a`. The replicas of a shard are placed in different zones. Default: none. */
  readonly zone?: string | undefined
  /** `await lmdbRows({ path })` of `troupe/data/lmdb`, for more rows than memory. Needs `disk`. Default: rows are in memory. */
  readonly rows?: RowStore
  /** How long a node with a disk may be offline before its replicas are rebuilt on other nodes. Default 5 min. */
  readonly replaceAfterMs?: number
  /** `postgres(pool)` of `troupe/postgres`: the rows are in a database instead of replicas. Excludes the other options. */
  readonly engine?: Engine
}

/** A keyspace that this node has joined, directly or as the storage of an entity type. */
export interface JoinedKeyspace {
  readonly kind: 'keyspace' | 'entities'
  readonly options: HostOptions
  readonly host: Ref<Host>
  /** The newest shard map; null while this node has none that it may use. */
  map(): ShardMap | null
}

export interface LocalData {
  /** Null until `store` is called with options. */
  defaults: StoreOptions | null
  /** Null unless the store has an engine. Then `keyspaces` stays empty. */
  engine: EngineNode | null
  /** By name. */
  readonly keyspaces: Map<string, JoinedKeyspace>
}

/** The keyspaces of a node. It has them whether or not its program calls `store`. */
export const localData: Extension<LocalData> = /* @__PURE__ */ extension<LocalData>('data', () => ({
  defaults: null,
  engine: null,
  keyspaces: new Map(),
}))
