/* Decides which work moves from busy nodes to others. A shard is split only if no whole shard has the right size. */
import type { Cut } from './busy-time.ts'

/** Each `busy` is a share of one node's time, from 0 to 1. */
export interface BusyNode {
  readonly node: string
  /** All of its work, including other types and code outside of entities. */
  readonly busy: number
  /** The shards of one type that it runs. */
  readonly shards: readonly BusyShard[]
}

export interface BusyShard {
  readonly shard: number
  readonly busy: number
  readonly callsPerSecond: number
  /** Empty if it must not be split. */
  readonly cuts: readonly Cut[]
  /** The nodes that can take it without a copy of its rows. */
  readonly standbys: readonly string[]
}

export interface Offload {
  readonly shard: number
  readonly from: string
  readonly to: string
  /** The positions that move; null for the whole shard. */
  readonly part: { readonly side: 'before' | 'from'; readonly at: string } | null
}

/** A less busy node keeps its work. */
export const BUSY = 0.7
/** Below this load, a move needs a larger gap, because it gains less. */
const FULL = 0.9
/** Two nodes must differ by this gap, plus `DEVIATIONS` standard deviations of the measurement. */
const MIN_GAP = 0.08
const DEVIATIONS = 4
/** Cheaper calls measure a node no better, because its other work and its garbage collector vary too. */
const MIN_CALL_MS = 20
/** This gap is enough, however few calls were measured. */
const SURE_GAP = 0.65
/** Less work is not worth a move. */
const MIN_GAIN = 0.02
/** A whole shard is preferred to a part, and a standby to a copy, unless the other gains this many times as much. */
const WHOLE = 1.3
const STANDBY = 1.6
/** A node shares its work with an unused node from this load, or from this rate. */
const SHARED_BUSY = 0.4
const SHARED_CALLS = 30

/**
 * Pairs the busiest nodes with the least busy ones, and moves about half of each difference. Both nodes end up less busy than the
 * first one was, so a steady load never moves back.
 *
 * @param measuredMs the time over which the loads were measured
 */
export function offloads(nodes: readonly BusyNode[], measuredMs: number): readonly Offload[] {
  const free = new Set(nodes.toSorted((a, b) => a.busy - b.busy))
  return [...free].toReversed().flatMap((from) => {
    if (from.busy < BUSY || !free.delete(from)) return []
    // Calls arrive at random, so n of them measure a load to one part in the root of n.
    const deviation = Math.sqrt(Math.max(MIN_CALL_MS, callMsOf(from)) / measuredMs)
    const minGap = Math.min(SURE_GAP, MIN_GAP + DEVIATIONS * deviation + Math.max(0, FULL - from.busy))
    const targets = [...free].filter((to) => from.busy - to.busy >= minGap)
    return takeBest(from, targets, free, (to) => from.busy - to.busy, MIN_GAIN)
  })
}

/** Gives each idle node that runs none of a type's calls half of those of another node. */
export function shares(nodes: readonly BusyNode[]): readonly Offload[] {
  const unused = nodes.filter((node) => callsOf(node) === 0 && node.busy < SHARED_BUSY)
  const free = new Set(unused.sort((a, b) => a.busy - b.busy))
  return nodes
    .filter((node) => handlersOf(node) >= SHARED_BUSY || callsOf(node) >= SHARED_CALLS)
    .sort((a, b) => handlersOf(b) - handlersOf(a))
    .flatMap((from) => takeBest(from, [...free], free, () => handlersOf(from), handlersOf(from) / 8))
}

/** The share of a node's time that the handlers of the type take. */
export function handlersOf({ shards }: BusyNode): number {
  return shards.reduce((sum, { busy }) => sum + busy, 0)
}

/** Per second. */
export function callsOf({ shards }: BusyNode): number {
  return shards.reduce((sum, { callsPerSecond }) => sum + callsPerSecond, 0)
}

/** The mean time of a call. */
export function callMsOf(node: BusyNode): number {
  return callsOf(node) === 0 ? 0 : (1_000 * handlersOf(node)) / callsOf(node)
}

/**
 * Finds the move that lowers the load of the busier node most, and deletes its target from `free`.
 *
 * @param targets the least busy one first
 */
function takeBest(
  from: BusyNode,
  targets: readonly BusyNode[],
  free: Set<BusyNode>,
  gapTo: (to: BusyNode) => number,
  minGain: number,
): readonly Offload[] {
  const choices: { to: BusyNode; shard: number; part: Offload['part']; score: number }[] = []
  const consider = (to: BusyNode, shard: number, part: Offload['part'], busy: number, preference: number): void => {
    // A larger piece would only make its next node the busy one.
    if (busy < minGain || busy > 0.7 * gapTo(to)) return
    choices.push({ to, shard, part, score: preference * Math.min(busy, gapTo(to) - busy) })
  }
  const [lightest] = targets
  if (lightest === undefined) return []
  for (const { shard, busy, callsPerSecond, cuts, standbys } of from.shards) {
    if (callsPerSecond === 0) continue
    for (const to of targets) if (standbys.includes(to.node)) consider(to, shard, null, busy, STANDBY)
    consider(lightest, shard, null, busy, WHOLE)
    for (const [at, share] of cuts) {
      consider(lightest, shard, { side: 'from', at }, (1 - share) * busy, 1)
      consider(lightest, shard, { side: 'before', at }, share * busy, 1)
    }
  }
  const [best] = choices.sort((a, b) => b.score - a.score)
  if (best === undefined) return []
  free.delete(best.to)
  return [{ shard: best.shard, from: from.node, to: best.to.node, part: best.part }]
}
