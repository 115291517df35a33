/*
 * Gives each node an equal share of the keys of a spread type. That needs no load, so the capacity is there before a rush.
 *
 * A share is a width of key positions, in units of one node's fair part. `offloads` corrects the shares of busy nodes. A move here
 * never makes a node busy, unless that node is idle, so the two do not undo each other.
 */
import { fractionOf, positionAt } from '../../../rows/partition.ts'
import type { BusyNode, BusyShard, Offload } from '../../../shards/offload.ts'
import type { Range } from '../../../shards/shard-map.ts'

export interface ShareOptions {
  readonly ranges: readonly Range[]
  /** The number of nodes that share the keys. */
  readonly nodes: number
  readonly maySplit: boolean
  readonly mayMove: (shard: number) => boolean
  /** Whether the rows of a shard may be copied to a node. */
  readonly mayCopy: (shard: number, to: string) => boolean
}

interface SizedShard extends BusyShard {
  readonly width: number
  /** The end of its range, from 0 to 1. */
  readonly end: number
}

interface NodeShare {
  readonly node: string
  readonly busy: number
  readonly share: number
  /** The shards that it may give away, the narrowest first. */
  readonly movable: readonly SizedShard[]
}

/** With this share, a node is 72 % busy while the cluster is 60 % busy. */
const MAX_SHARE = 1.2
/** A smaller change is not worth a move. */
const MIN_WIDTH = 0.15
/** A node takes keys if it is less busy than `IDLE`, or stays below `MAX_BUSY` with them. */
const IDLE = 0.15
const MAX_BUSY = 0.6

/** The next moves towards equal shares. No two have a node in common. */
export function evenShares(nodes: readonly BusyNode[], options: ShareOptions): readonly Offload[] {
  const free = new Set(nodes.map((node) => shareOf(node, options)).sort((a, b) => a.share - b.share))
  return [...free].toReversed().flatMap((from) => {
    if (from.share <= MAX_SHARE || !free.delete(from)) return []
    const takers = [...free].filter(({ share }) => share < 1)
    const move = toStandby(from, takers) ?? byCopy(from, takers, options)
    for (const taker of takers) if (taker.node === move?.to) free.delete(taker)
    return move ?? []
  })
}

export function isIdle({ busy }: Pick<BusyNode, 'busy'>): boolean {
  return busy < IDLE
}

function shareOf({ node, busy, shards }: BusyNode, { ranges, nodes, mayMove }: ShareOptions): NodeShare {
  const sized = shards.flatMap((shard): SizedShard[] => {
    const at = ranges.findIndex((range) => range.shard === shard.shard)
    if (at === -1) return []
    const next = ranges[at + 1]
    const end = next === undefined ? 1 : fractionOf(next.from)
    return [{ ...shard, end, width: nodes * (end - fractionOf(ranges[at]!.from)) }]
  })
  const share = sized.reduce((sum, { width }) => sum + width, 0)
  return { node, busy, share, movable: sized.filter(({ shard }) => mayMove(shard)).sort((a, b) => a.width - b.width) }
}

/** A transfer of leadership copies nothing, so any gain is enough. */
function toStandby(from: NodeShare, takers: readonly NodeShare[]): Offload | undefined {
  for (const to of takers) {
    const chosen = from.movable.findLast((one) => one.standbys.includes(to.node) && fits(one, from, to))
    if (chosen !== undefined) return { shard: chosen.shard, from: from.node, to: to.node, part: null }
  }
  return undefined
}

function byCopy(
  from: NodeShare,
  takers: readonly NodeShare[],
  { nodes, maySplit, mayCopy }: ShareOptions,
): Offload | undefined {
  for (const to of takers) {
    // A very wide node gives the shares of several nodes, which the taker passes on. So each round can double the nodes in use.
    const fair = Math.max(1, Math.floor(Math.round(from.share) / 2))
    const wanted = Math.min(from.share - 1, Math.max(MIN_WIDTH, fair - to.share))
    const copyable = from.movable.filter(({ shard }) => mayCopy(shard, to.node))
    const chosen = maySplit
      ? (copyable.find(({ width }) => width > wanted - MIN_WIDTH / 2) ?? copyable.at(-1))
      : copyable.findLast((one) => fits(one, from, to))
    if (chosen === undefined) continue
    const move = { shard: chosen.shard, from: from.node, to: to.node }
    if (!maySplit || chosen.width < wanted + MIN_WIDTH) {
      if (fits(chosen, from, to)) return { ...move, part: null }
    } else if (hasRoom(to, chosen.busy))
      return { ...move, part: { side: 'from', at: positionAt(chosen.end - wanted / nodes) } }
  }
  return undefined
}

/** Whether a whole shard leaves both nodes clearly narrower than the giver was. */
function fits({ width, busy }: SizedShard, from: NodeShare, to: NodeShare): boolean {
  return to.share + width <= from.share - MIN_WIDTH / 2 && hasRoom(to, busy)
}

function hasRoom(to: NodeShare, busy: number): boolean {
  return isIdle(to) || to.busy + busy < MAX_BUSY
}
