/* Evens out the bytes of whole nodes. `placed` only evens out the replicas of one keyspace, and a small one cannot use every node. */
import { isChanging, nodesOf, type ShardMap } from '../../shards/shard-map.ts'
import { type ControlClient, changeMap } from './control-group.ts'
import type { LedShard } from './leader-placement.ts'
import { type Reserve, weightOf } from './node-usage.ts'
import { type ReplicaMove, replicaMoves, withMove } from './placement.ts'

export interface WeighedMove extends ReplicaMove {
  readonly weight: number
  /** Halfway between the weights of both nodes. */
  readonly middle: number
}

/** Nodes may differ by this fraction of their mean weight. */
const TOLERANCE = 0.2
/** Other keyspaces may have taken the best moves. */
const MAX_ATTEMPTS = 4

/**
 * The moves that bring two nodes closer, the best one first. No two have a node in common.
 *
 * @param weights of the healthy nodes
 * @param keepsLeaders whether only followers may move
 */
export function weighedMoves(
  map: ShardMap,
  loads: readonly LedShard[],
  weights: ReadonlyMap<string, number>,
  keepsLeaders: boolean,
): readonly WeighedMove[] {
  const all = [...weights.values()]
  const tolerance = (TOLERANCE * all.reduce((sum, weight) => sum + weight, 0)) / all.length
  if (Math.max(...all) - Math.min(...all) <= tolerance || loads.some(({ isRestoring }) => isRestoring)) return []
  if (isChanging(map) || [...nodesOf(map)].some((node) => !weights.has(node))) return []
  const loadOf = new Map(loads.map((load) => [load.shard, load]))
  const moves = replicaMoves(map, [...weights.keys()]).flatMap((move) => {
    const load = loadOf.get(move.shard)
    if (load === undefined) return []
    const isLeader = load.leader === move.from
    const weight = weightOf(load.bytes)
    const gap = weights.get(move.from)! - weights.get(move.to)!
    if (gap <= tolerance || gap < 1.5 * weight || (isLeader && keepsLeaders)) return []
    return { ...move, weight, middle: weights.get(move.to)! + gap / 2, gap, isLeader }
  })
  const used = new Set<string>()
  return moves
    .sort((a, b) => b.gap - a.gap || Number(a.isLeader) - Number(b.isLeader))
    .filter(({ from, to }) => {
      if (used.has(from) || used.has(to)) return false
      used.add(from).add(to)
      return true
    })
}

/** Starts the first move that both of its nodes grant. */
export async function startFirst(
  control: ControlClient,
  map: ShardMap,
  moves: readonly WeighedMove[],
  reserve: Reserve,
): Promise<void> {
  for (const move of moves.slice(0, MAX_ATTEMPTS)) {
    const { shard, from, to, weight, middle } = move
    if (!(await reserve(to, { kind: 'gain', shard, weight, limit: middle + weight / 4 }))) continue
    if (!(await reserve(from, { kind: 'loss', shard, weight, limit: middle - weight / 4 }))) return
    return changeMap(control, (latest) => (latest.epoch === map.epoch ? withMove(latest, move) : latest))
  }
}
