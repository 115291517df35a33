/* The input of the rules of placement. A rule reads nothing else: no clock, no node and no state of its own. */
import type { BusyNode } from '../../shards/offload.ts'
import type { ShardMap } from '../../shards/shard-map.ts'
import type { FirstShardsOptions } from './first-shards.ts'
import type { WorkMove } from './move.ts'

/** The map, the nodes and their loads at one time, as the controller has measured them. */
export interface Snapshot {
  readonly map: ShardMap
  /** The shards whose leaders have answered. */
  readonly loads: readonly LedShard[]
  readonly limits: SizeLimits
  /** Whether a keyspace that lacks shards needs them, whatever its size. */
  readonly needsMoreShards: boolean
  /** The number of rows of each shard that had no middle, because most of its rows share one position. */
  readonly indivisible: ReadonlyMap<number, number>
  /** Whether the controller's node is about to stop. */
  readonly isFinishing: boolean
  /** The controller's node. */
  readonly own: string
  /** The healthy nodes that may become leaders. The first ones get the remainder of an uneven division. */
  readonly targets: readonly string[]
  readonly leaders: LeaderMode
  /** Null until the load has called for all nodes. */
  readonly work: WorkLoads | null
  /** The `weightOf` all replicas of each target, in all keyspaces. */
  readonly weights: ReadonlyMap<string, number>
  /** Whether only followers may move to an emptier node. */
  readonly keepsLeaders: boolean
}

/**
 * `together`: on the controller's node, up to a rate of requests. `gathered`: on one node, whatever the load. `even`: the same number
 * on each node. `by-load`: the same busy time on each node.
 */
export type LeaderMode = 'together' | 'gathered' | 'even' | 'by-load'

/** Measured by the leader of a shard. */
export interface ShardLoad {
  readonly shard: number
  readonly rows: number
  readonly bytes: number
  readonly writesPerSecond: number
  readonly readsPerSecond: number
  /** Whether a restore has locked the shard. */
  readonly isRestoring?: boolean
  /** See `ShardWork`. */
  readonly isPinned?: boolean
}

/** A shard, and the node that leads it. */
export interface LedShard extends ShardLoad {
  readonly leader: string
}

export interface SizeLimits extends FirstShardsOptions {
  /** A shard is split when it exceeds this size, or this write rate. */
  readonly bytes: number
  readonly writesPerSecond: number
  /** Merges never reduce the number of shards below this. */
  readonly shards: number
  readonly replicate: { readonly hasFixedShards?: boolean }
}

export interface MeasuredNode extends BusyNode {
  readonly measuredMs: number
}

/** The busy time of the nodes of an entity type. Work moves in rounds: measure, move, measure again. */
export interface WorkLoads {
  /** The number of nodes that have reported. */
  readonly nodes: number
  /** Measured since any work last moved. Omits the nodes for which that time is too short. */
  readonly compared: readonly MeasuredNode[]
  /** Measured since the work of each node last moved, however briefly. */
  readonly latest: readonly MeasuredNode[]
  /** The moves that have begun, and have not ended. */
  readonly open: readonly WorkMove[]
  /** Whether the round has lasted too long to take further moves. */
  readonly isRoundOver: boolean
}

/** An empty replica still has a log, timers and a start. */
const REPLICA_BYTES = 64 * 1024

export function weightOf(bytes: number): number {
  return REPLICA_BYTES + bytes
}

/** Whether a shard is free for an optional move: it runs no long job, and takes part in no span transfer. */
export function mayMove({ map, loads }: Pick<Snapshot, 'map' | 'loads'>, shard: number): boolean {
  return !isTransferring(map, shard) && !isPinned(loads, shard)
}

export function isPinned(loads: readonly ShardLoad[], shard: number): boolean {
  return loads.some((load) => load.shard === shard && load.isPinned === true)
}

export function pinnedShards(loads: readonly ShardLoad[]): ReadonlySet<number> {
  return new Set(loads.filter(({ isPinned }) => isPinned).map(({ shard }) => shard))
}

export function isRestoring(loads: readonly ShardLoad[]): boolean {
  return loads.some((load) => load.isRestoring)
}

export function isTransferring({ transfers }: Pick<ShardMap, 'transfers'>, shard: number): boolean {
  return transfers.some(({ source, target }) => source === shard || target === shard)
}

/** Whether a shard takes part in a split whose new shard gets no requests yet. */
export function isHandingOver({ transfers, ranges }: ShardMap, number: number): boolean {
  return transfers.some(
    ({ source, target }) => (source === number || target === number) && ranges.every(({ shard }) => shard !== target),
  )
}
