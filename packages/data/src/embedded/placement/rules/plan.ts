/*
 * The order of the rules of placement.
 *
 * 1. `replicas` restores the number of replicas, separates them, and evens out their count. Durability comes first, so it needs no
 *    measurement, and runs on each tick. The other rules run every second, and leave a shard alone while its replicas move.
 * 2. `size` splits and merges. The later rules divide what it has made.
 * 3. `leaders` moves leadership, which copies no rows.
 * 4. The rules of load replace it once an entity type needs all nodes. A busy node is relieved before the shares are evened out.
 * 5. `bytes` is last, because it copies whole replicas, and no request waits for it.
 */
import type { Move } from '../move.ts'
import type { Snapshot } from '../snapshot.ts'
import { bytes } from './bytes.ts'
import { leaders } from './leaders.ts'
import { busyNodes, openTransfers, shares } from './load.ts'
import { size } from './size.ts'

export type Rule = (snapshot: Snapshot) => readonly Move[]

/** The moves of one stage start together. Each rule gets a snapshot with the moves that the nodes have granted before it. */
export interface Stage {
  readonly rules: readonly Rule[]
  readonly isDue: (snapshot: Snapshot) => boolean
}

/** The rules that need measurements. */
export const PLAN: readonly Stage[] = [
  { rules: [size], isDue: () => true },
  { rules: [leaders], isDue: (snapshot) => mayRebalance(snapshot) && snapshot.leaders !== 'by-load' },
  { rules: [openTransfers, busyNodes, shares], isDue: movesWork },
  { rules: [bytes], isDue: mayRebalance },
]

export function movesWork(snapshot: Snapshot): boolean {
  return mayRebalance(snapshot) && snapshot.leaders === 'by-load'
}

/** A move before the last split would restart entities for nothing. And if all nodes are stopping, it would interrupt their jobs. */
function mayRebalance({ needsMoreShards, loads, isFinishing }: Snapshot): boolean {
  const awaitsSplits = needsMoreShards && !loads.some(({ isPinned }) => isPinned)
  return !awaitsSplits && !isFinishing
}
