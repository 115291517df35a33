import type { ShardLoad } from './resize.ts'
import type { Copy, ShardMap } from './shard-map.ts'

/** A shard, and the node that leads it. */
export interface LedShard extends ShardLoad {
  readonly leader: string
}

/** A shard that another one of its copies is to lead. */
export interface LeadMove {
  readonly shard: number
  readonly copy: string
}

/** The work of one node, in writes a second. Above that, others take some of its shards. A node can do more. */
const MOST_WORK = 10_000
/** A read takes this part of the work of a write. */
const READ_WORK = 0.25
/** Each move delays some requests of its shard. */
const MOST_MOVES = 8

/**
 * Keeps the leaders together. While there is little to do, one node leads all shards that it has replicas of: their messages and
 * disk writes are batched, which takes a third less CPU time and half as many syncs.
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
  const candidates = candidatesOf(map, targets)
  const copiesOf = ({ shard }: LedShard): readonly Copy[] => candidates.get(shard) ?? []
  const sorted = [...loads].sort((a, b) => work(a) - work(b))
  let homeWork = workOf.get(home) ?? 0
  if (homeWork > MOST_WORK) {
    const led = sorted.filter(({ leader }) => leader === home)
    const busiest = led.length > 1 ? led.at(-1)! : undefined
    const others = busiest === undefined ? [] : copiesOf(busiest).filter(({ node }) => node !== home)
    const [least] = [...others].sort((a, b) => (workOf.get(a.node) ?? 0) - (workOf.get(b.node) ?? 0))
    return busiest === undefined || least === undefined ? [] : [{ shard: busiest.shard, copy: least.id }]
  }
  const moves: LeadMove[] = []
  for (const load of sorted) {
    const copy = load.leader === home ? undefined : copiesOf(load).find(({ node }) => node === home)
    if (copy === undefined) continue
    homeWork += work(load)
    // Far below the maximum, so that it does not go back.
    if (homeWork > MOST_WORK / 2 || moves.length === MOST_MOVES) break
    moves.push({ shard: load.shard, copy: copy.id })
  }
  return moves
}

/**
 * Spreads the leaders evenly by their number. Each move goes to a node with fewer shards, or ends a tie in favour of an earlier
 * target, so the moves come to an end. Shards that other nodes than the targets lead stay there.
 *
 * @param targets the nodes that may become leaders; the first ones get the shards that do not divide evenly
 */
export function spreadMoves(
  map: ShardMap,
  loads: readonly LedShard[],
  targets: readonly string[],
): readonly LeadMove[] {
  const leaders = new Map(loads.map(({ shard, leader }) => [shard, leader]))
  // Counts that miss an election or a split would cause moves that have to be undone.
  const isComplete = loads.length === map.shards.length && map.shards.every(({ number }) => leaders.has(number))
  if (!isComplete || map.transfers.length > 0) return []
  const candidates = candidatesOf(map, targets)
  const led = new Map(targets.map((node): [string, number[]] => [node, []]))
  for (const { shard, leader } of [...loads].sort((a, b) => work(a) - work(b))) led.get(leader)?.push(shard)
  const weight = (node: string): number => led.get(node)!.length * targets.length + targets.indexOf(node)

  /** Finds the lightest node that can take a shard from `source`, directly or by a chain of moves. @returns the last move */
  const relief = (source: string): Handover | undefined => {
    const reached = new Map<string, Handover | undefined>([[source, undefined]])
    for (const from of reached.keys())
      for (const shard of led.get(from)!)
        for (const to of candidates.get(shard)!) if (!reached.has(to.node)) reached.set(to.node, { shard, from, to })
    const [lightest] = [...reached.keys()].sort((a, b) => weight(a) - weight(b))
    return weight(lightest!) + targets.length < weight(source) ? reached.get(lightest!) : undefined
  }

  const moves: LeadMove[] = []
  while (moves.length < MOST_MOVES) {
    const heaviestFirst = [...targets].sort((a, b) => weight(b) - weight(a))
    const source = heaviestFirst.find((node) => relief(node) !== undefined)
    if (source === undefined) break
    const { shard, from, to } = relief(source)!
    if (moves.some((move) => move.shard === shard)) break
    moves.push({ shard, copy: to.id })
    // The rest of a chain waits until this move has succeeded: otherwise a failing move would make the others go back and forth.
    if (from !== source) break
    led.get(from)!.splice(led.get(from)!.indexOf(shard), 1)
    led.get(to.node)!.push(shard)
  }
  return moves
}

interface Handover {
  readonly shard: number
  readonly from: string
  readonly to: Copy
}

/** The replicas on `targets`, by shard; none for a shard that is rebalancing. */
function candidatesOf({ shards }: ShardMap, targets: readonly string[]): ReadonlyMap<number, readonly Copy[]> {
  const isRebalancing = ({ isJoining, isLeaving }: Copy): boolean => isJoining === true || isLeaving === true
  return new Map(
    shards.map(({ number, copies }) => [
      number,
      copies.some(isRebalancing) ? [] : copies.filter(({ node }) => targets.includes(node)),
    ]),
  )
}

function work({ writesPerSecond, readsPerSecond }: ShardLoad): number {
  return writesPerSecond + READ_WORK * readsPerSecond
}
