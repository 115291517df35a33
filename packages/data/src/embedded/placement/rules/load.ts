/*
 * Moves the work of an entity type from busy nodes to others. Work moves to a follower by a transfer of leadership. It moves to any
 * other node by a span transfer into a new shard, whose first leader is on that node. So a split and its move are one step, which the
 * next controller completes like any split.
 */
import { BUSY, type BusyNode, type BusyShard, type Offload, offloads } from '../../../shards/offload.ts'
import { isMoving, nodesOf, type Replica, type ShardMap } from '../../../shards/shard-map.ts'
import type { LeadMove, Reason, WorkMove } from '../move.ts'
import {
  isHandingOver,
  isPinned,
  isRestoring,
  isTransferring,
  type LedShard,
  type MeasuredNode,
  mayMove,
  type Snapshot,
} from '../snapshot.ts'
import { evenShares, isIdle } from './key-shares.ts'
import { leadMove, spreadMoves } from './leaders.ts'
import { nodesBeside } from './replicas.ts'

export type LoadSnapshot = Pick<Snapshot, 'map' | 'loads' | 'targets' | 'work'>

/** A load that wanders over the keys leaves shards behind. Above this number for each node, those below `LIGHT` may merge. */
const SHARDS_PER_NODE = 4
const LIGHT = 0.1
/** With this number for each node, one of them is below `LIGHT`, and load splits no more. */
const MAX_SHARDS_PER_NODE = 12

/** Repeats the transfers of leadership that have not happened yet. They wait for running jobs. */
export function openTransfers({ work }: LoadSnapshot): readonly LeadMove[] {
  return work?.open.filter((move) => move.kind === 'lead') ?? []
}

/** Relieves the nodes that are busier than others. Both nodes must grant such a move, because other types see the same loads. */
export function busyNodes(snapshot: LoadSnapshot): readonly WorkMove[] {
  const { map, loads, targets } = snapshot
  const maySplit = mayCopy(map, targets) && map.shards.length < MAX_SHARDS_PER_NODE * targets.length
  const movable = (node: MeasuredNode): MeasuredNode => ({
    ...node,
    shards: node.shards
      .filter(({ shard }) => !isPinned(loads, shard))
      .map((one) => (maySplit ? one : { ...one, cuts: [] })),
  })
  const compared = comparableNodes(snapshot).map(movable)
  return offloads(compared, Math.min(...compared.map(({ measuredMs }) => measuredMs)))
    .filter(({ shard, to }) => targets.includes(to) && !isTransferring(map, shard))
    .map((offload) => workMove(map, offload, 'busy'))
}

/** The nodes whose loads `busyNodes` compares. A round begins whenever there are any. */
export function comparableNodes({ map, loads, targets, work }: LoadSnapshot): readonly MeasuredNode[] {
  if (work === null || isRestoring(loads)) return []
  return settled(work.compared, map, loads).filter(({ node, busy }) => targets.includes(node) || busy >= BUSY)
}

/** Moves towards equal shares of the keys. They need no comparison of loads, so they do not wait for the end of a round. */
export function shares(snapshot: LoadSnapshot): readonly WorkMove[] {
  const { map, loads, targets, work } = snapshot
  if (work === null || work.isRoundOver || isRestoring(loads)) return []
  const taken = new Set(work.open.flatMap(({ from, to }) => [from, to]))
  const nodes = settled(work.latest, map, loads).filter(({ node }) => targets.includes(node) && !taken.has(node))
  const returns = taken.size === 0 ? movesToUnused(snapshot, nodes) : []
  if (returns.length > 0) return returns
  // A node that restarts gets its shards back without a copy.
  const isWhole = mayCopy(map, targets) && [...nodesOf(map)].every((node) => targets.includes(node))
  return evenShares(nodes, {
    ranges: map.ranges,
    nodes: targets.length,
    maySplit: map.shards.length < SHARDS_PER_NODE * targets.length,
    mayMove: (shard) => mayMove(snapshot, shard),
    mayCopy: (shard, to) => isWhole && nodesBeside(map, shard, to, targets) !== null,
  }).map((offload) => workMove(map, offload, 'shares'))
}

/** The shards that may merge into a neighbour; null for all, until the type is placed by its load. */
export function surplusShards({ map, work }: LoadSnapshot): ReadonlySet<number> | null {
  if (work === null) return null
  if (map.shards.length <= SHARDS_PER_NODE * work.nodes) return new Set()
  const shards = work.compared.flatMap(({ shards }) => shards)
  return new Set(shards.filter(({ busy }) => busy < LIGHT).map(({ shard }) => shard))
}

function workMove(map: ShardMap, offload: Offload, reason: Reason): WorkMove {
  const { shard, from, to, part } = offload
  const standby = part === null ? standbysOf(map, shard).find(({ node }) => node === to) : undefined
  return standby === undefined
    ? { ...offload, kind: 'span', reason }
    : leadMove({ shard, leader: from }, standby, reason)
}

/**
 * Adds the standbys, and leaves out the nodes whose load is about to change: those with a running transfer, and those that run a
 * shard without leading it. A lent shard does not follow its leader.
 */
function settled(nodes: readonly MeasuredNode[], map: ShardMap, loads: readonly LedShard[]): readonly MeasuredNode[] {
  const leaders = new Map(loads.map(({ shard, leader }) => [shard, leader]))
  const isSettled = ({ node, shards }: BusyNode): boolean =>
    shards.every(({ shard }) => leaders.get(shard) === node && !isHandingOver(map, shard))
  const awaiting = new Set(loads.filter(({ shard }) => isHandingOver(map, shard)).map(({ leader }) => leader))
  const withStandbys = (shard: BusyShard): BusyShard => ({
    ...shard,
    standbys: standbysOf(map, shard.shard).map(({ node }) => node),
  })
  return nodes
    .filter((one) => isSettled(one) && !awaiting.has(one.node))
    .map((one) => ({ ...one, shards: one.shards.map(withStandbys) }))
}

/** Transfers of leadership to idle nodes that lead nothing. Unlike `evenShares`, they find a chain of them, as after several restarts. */
function movesToUnused({ map, loads, targets }: LoadSnapshot, nodes: readonly BusyNode[]): readonly LeadMove[] {
  const unused = nodes.filter((one) => isIdle(one) && loads.every(({ leader }) => leader !== one.node))
  if (unused.length === 0 || map.shards.length < targets.length) return []
  return spreadMoves(map, loads, targets)
    .filter(({ to }) => unused.some(({ node }) => node === to))
    .map((move) => ({ ...move, reason: 'unused' }))
}

/** Whether there are enough healthy nodes for a new shard. */
function mayCopy({ terms, control }: ShardMap, targets: readonly string[]): boolean {
  return targets.length >= Math.min(terms.copies, control.copies.length)
}

/** The replicas that can take over the leadership of a shard. */
function standbysOf({ shards }: ShardMap, number: number): readonly Replica[] {
  const shard = shards.find((one) => one.number === number)
  return shard === undefined || isMoving(shard) ? [] : shard.copies
}
