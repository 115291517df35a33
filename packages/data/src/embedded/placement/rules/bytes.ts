/* Evens out the bytes of whole nodes. `replicas` only evens out the replicas of one keyspace, and a small one cannot use every node. */
import { isChanging, nodesOf } from '../../../shards/shard-map.ts'
import type { WeighedMove } from '../move.ts'
import { isRestoring, type Snapshot, weightOf } from '../snapshot.ts'
import { evenMoves } from './replicas.ts'

/** Nodes may differ by this fraction of their mean weight. */
const TOLERANCE = 0.2

/** The moves that bring two nodes closer, the best one first. No two have a node in common, and only one of them starts. */
export function bytes({ map, loads, weights, keepsLeaders }: Snapshot): readonly WeighedMove[] {
  const all = [...weights.values()]
  const tolerance = (TOLERANCE * all.reduce((sum, weight) => sum + weight, 0)) / all.length
  if (Math.max(...all) - Math.min(...all) <= tolerance || isRestoring(loads)) return []
  if (isChanging(map) || [...nodesOf(map)].some((node) => !weights.has(node))) return []
  const loadOf = new Map(loads.map((load) => [load.shard, load]))
  const moves = evenMoves(map, [...weights.keys()]).flatMap((move) => {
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
    .map(({ gap, isLeader, ...move }) => ({ ...move, kind: 'replica', reason: 'bytes' }))
}
