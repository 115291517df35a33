import { hash32 } from '@troupe/core'
import type { Move } from '../engine.ts'

/**
 * Computes the fewest moves that spread shards evenly over the candidates. All nodes get the same result from the same table.
 *
 * @param owners the owner of each shard, by shard number
 * @param space breaks ties, so that spaces with few shards do not all choose the same node
 */
export function movesOf(
  owners: ReadonlyMap<number, string | null>,
  candidates: readonly string[],
  space: number,
): readonly Move[] {
  const counts = new Map(candidates.map((uid) => [uid, 0]))
  for (const owner of owners.values())
    if (owner !== null && counts.has(owner)) counts.set(owner, counts.get(owner)! + 1)
  const ranks = new Map(candidates.map((uid) => [uid, hash32(`${space}/${uid}`)]))
  const fullestFirst = candidates.toSorted(
    (a, b) => counts.get(b)! - counts.get(a)! || ranks.get(a)! - ranks.get(b)! || (a < b ? -1 : 1),
  )
  const share = Math.floor(owners.size / candidates.length)
  const rest = owners.size % candidates.length
  const room = new Map(fullestFirst.map((uid, i) => [uid, share + (i < rest ? 1 : 0)]))
  const unplaced: Omit<Move, 'to'>[] = []
  for (const [shard, owner] of owners) {
    const left = owner === null ? 0 : (room.get(owner) ?? 0)
    if (left > 0) room.set(owner!, left - 1)
    else unplaced.push({ shard, from: owner })
  }
  return [...room]
    .flatMap(([uid, left]) => Array.from({ length: left }, () => uid))
    .map((to, i) => ({ ...unplaced[i]!, to }))
}

/**
 * Gives each shard whose owner is no candidate to the least busy one, and leaves the other shards where they are.
 *
 * @param candidates the load of each, in the same order on all nodes
 */
export function adoptionsOf(
  owners: ReadonlyMap<number, string | null>,
  candidates: ReadonlyMap<string, number>,
): readonly Move[] {
  const nodes = Array.from(candidates, ([uid, busy]) => ({ uid, busy }))
  if (nodes.length === 0) return []
  // Only its owner knows the load of a shard, so each counts as an average one.
  const total = nodes.reduce((sum, { busy }) => sum + busy, 0)
  const orphans = [...owners].filter(([, owner]) => owner === null || !candidates.has(owner))
  return orphans.map(([shard, from]) => {
    const lightest = nodes.reduce((a, b) => (b.busy < a.busy ? b : a))
    lightest.busy += Math.max(1, total) / owners.size
    return { shard, from, to: lightest.uid }
  })
}
