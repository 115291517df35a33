/* Places the leaders of the shards, until the rules of load take over. */
import { type Group, isMoving, type Replica, type ShardMap } from '../../../shards/shard-map.ts'
import type { LeadMove, Reason } from '../move.ts'
import { type LedShard, pinnedShards, type ShardLoad, type Snapshot } from '../snapshot.ts'

/** The load of one node, in writes per second, above which other nodes take some of its shards. It is below a node's capacity. */
const MAX_WORK = 10_000
/** The cost of a read, relative to a write. */
const READ_WORK = 0.25
/** Each move delays some requests of its shard. */
const MAX_MOVES = 8

/** @param home the node on which to gather the leaders. Default: the one that needs the fewest moves */
export function leaders(
  snapshot: Pick<Snapshot, 'map' | 'loads' | 'targets' | 'leaders' | 'own'>,
  home?: string,
): readonly LeadMove[] {
  const { map, loads, targets, own } = snapshot
  if (snapshot.leaders === 'together') return togetherMoves(map, loads, targets, own)
  return snapshot.leaders === 'gathered' ? gatherMoves(map, loads, targets, home) : spreadMoves(map, loads, targets)
}

/**
 * Takes the leadership of some groups from other nodes. Every node runs this rule, because the controller may be on such a node.
 *
 * @param leaderOf the leader known to a group's local replica; null without one, or until the replica has caught up
 */
export function takeovers(
  groups: readonly Group[],
  { own, from, reason }: Takeover,
  leaderOf: (group: number) => string | null,
): readonly LeadMove[] {
  if (from.length === 0) return []
  return groups.flatMap(({ number: shard, copies }) => {
    const replica = copies.find(({ node, isJoining, isLeaving }) => node === own && !isJoining && !isLeaving)
    const leader = copies.find(({ id, node }) => id === leaderOf(shard) && from.includes(node))?.node
    return replica === undefined || leader === undefined ? [] : leadMove({ shard, leader }, replica, reason)
  })
}

interface Takeover {
  readonly own: string
  readonly from: readonly string[]
  readonly reason: Reason
}

export function leadMove({ shard, leader }: Pick<LedShard, 'shard' | 'leader'>, to: Replica, reason: Reason): LeadMove {
  return { kind: 'lead', shard, from: leader, to: to.node, copy: to.id, reason }
}

/**
 * Keeps the leaders together. Under low load one node leads all shards that it has replicas of. Their messages and disk writes are
 * then batched, which takes a third less CPU time and half as many syncs.
 *
 * @param targets the nodes that may become leaders
 * @param home the node that leads the control group
 */
export function togetherMoves(
  map: ShardMap,
  loads: readonly LedShard[],
  targets: readonly string[],
  home: string,
): readonly LeadMove[] {
  if (!targets.includes(home)) return []
  const workOf = new Map<string, number>()
  for (const load of loads) workOf.set(load.leader, (workOf.get(load.leader) ?? 0) + work(load))
  const candidates = candidatesOf(map, loads, targets)
  const copiesOf = ({ shard }: LedShard): readonly Replica[] => candidates.get(shard) ?? []
  const sorted = [...loads].sort((a, b) => work(a) - work(b))
  let homeWork = workOf.get(home) ?? 0
  if (homeWork > MAX_WORK) {
    const led = sorted.filter(({ leader }) => leader === home)
    const busiest = led.length > 1 ? led.at(-1)! : undefined
    const others = busiest === undefined ? [] : copiesOf(busiest).filter(({ node }) => node !== home)
    const [least] = [...others].sort((a, b) => (workOf.get(a.node) ?? 0) - (workOf.get(b.node) ?? 0))
    return busiest === undefined || least === undefined ? [] : [leadMove(busiest, least, 'request-rate')]
  }
  const moves: LeadMove[] = []
  for (const load of sorted) {
    const replica = load.leader === home ? undefined : copiesOf(load).find(({ node }) => node === home)
    if (replica === undefined) continue
    homeWork += work(load)
    // Stay far below the maximum, so that the shard does not move back.
    if (homeWork > MAX_WORK / 2 || moves.length === MAX_MOVES) break
    moves.push(leadMove(load, replica, 'batching'))
  }
  return moves
}

/**
 * Moves the leaders to one node, whatever their load. Shards led by nodes other than the targets stay there.
 *
 * @param home default: the target that leads the most shards. It stays so, because only that node gains shards
 */
function gatherMoves(
  map: ShardMap,
  loads: readonly LedShard[],
  targets: readonly string[],
  home: string | undefined = busiestOf(targets, loads),
): readonly LeadMove[] {
  if (!isSettled(map, loads)) return []
  const candidates = candidatesOf(map, loads, targets)
  const moves = loads.flatMap(({ shard, leader }): readonly LeadMove[] => {
    const replica = candidates.get(shard)!.find(({ node }) => node === home)
    return replica === undefined || leader === home || !targets.includes(leader)
      ? []
      : [leadMove({ shard, leader }, replica, 'batching')]
  })
  return moves.slice(0, MAX_MOVES)
}

function busiestOf(nodes: readonly string[], loads: readonly LedShard[]): string | undefined {
  const ledBy = (node: string): number => loads.filter(({ leader }) => leader === node).length
  return nodes.toSorted((a, b) => ledBy(b) - ledBy(a))[0]
}

/** Whether each shard has one known leader. Counts that miss an election or a split would cause moves that have to be undone. */
function isSettled({ shards, transfers }: ShardMap, loads: readonly LedShard[]): boolean {
  const led = new Set(loads.map(({ shard }) => shard))
  return loads.length === shards.length && shards.every(({ number }) => led.has(number)) && transfers.length === 0
}

/**
 * Spreads the leaders evenly by count. Each move goes to a node with fewer shards, or breaks a tie in favour of an earlier target,
 * so the moves terminate. Shards led by nodes other than the targets stay there.
 *
 * @param targets the nodes that may become leaders; the first ones get the remainder of an uneven division
 */
export function spreadMoves(
  map: ShardMap,
  loads: readonly LedShard[],
  targets: readonly string[],
): readonly LeadMove[] {
  if (!isSettled(map, loads)) return []
  const candidates = candidatesOf(map, loads, targets)
  const led = new Map(targets.map((node): [string, number[]] => [node, []]))
  for (const { shard, leader } of [...loads].sort((a, b) => work(a) - work(b))) led.get(leader)?.push(shard)
  const weight = (node: string): number => led.get(node)!.length * targets.length + targets.indexOf(node)

  /** Finds the least loaded node that can take a shard from `source`, directly or by a chain of moves. @returns the last move */
  const handoverFrom = (source: string): Handover | undefined => {
    const reached = new Map<string, Handover | undefined>([[source, undefined]])
    for (const from of reached.keys())
      for (const shard of led.get(from)!)
        for (const to of candidates.get(shard)!) if (!reached.has(to.node)) reached.set(to.node, { shard, from, to })
    const [lightest] = [...reached.keys()].sort((a, b) => weight(a) - weight(b))
    return weight(lightest!) + targets.length < weight(source) ? reached.get(lightest!) : undefined
  }

  const moves: LeadMove[] = []
  while (moves.length < MAX_MOVES) {
    const heaviestFirst = [...targets].sort((a, b) => weight(b) - weight(a))
    const source = heaviestFirst.find((node) => handoverFrom(node) !== undefined)
    if (source === undefined) break
    const { shard, from, to } = handoverFrom(source)!
    // A chain must not depend on earlier moves of this round, which may fail.
    if (moves.some((move) => move.shard === shard) || (moves.length > 0 && from !== source)) break
    moves.push(leadMove({ shard, leader: from }, to, 'leader-count'))
    // The rest of a chain waits until this move has succeeded, or a failing move would make the others oscillate.
    if (from !== source) break
    led.get(from)!.splice(led.get(from)!.indexOf(shard), 1)
    led.get(to.node)!.push(shard)
  }
  return moves
}

interface Handover {
  readonly shard: number
  readonly from: string
  readonly to: Replica
}

/** The replicas on `targets`, by shard; none for a shard that is rebalancing or pinned. */
function candidatesOf(
  { shards }: ShardMap,
  loads: readonly LedShard[],
  targets: readonly string[],
): ReadonlyMap<number, readonly Replica[]> {
  const pinned = pinnedShards(loads)
  return new Map(
    shards.map((shard) => [
      shard.number,
      isMoving(shard) || pinned.has(shard.number) ? [] : shard.copies.filter(({ node }) => targets.includes(node)),
    ]),
  )
}

function work({ writesPerSecond, readsPerSecond }: ShardLoad): number {
  return writesPerSecond + READ_WORK * readsPerSecond
}
