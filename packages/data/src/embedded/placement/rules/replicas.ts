import {
  type Group,
  groupsOf,
  isVoter,
  leaving,
  nodesOf,
  type Replica,
  replicaId,
  type Shard,
  type ShardMap,
} from '../../../shards/shard-map.ts'
import type { Reason, ReplicaMove } from '../move.ts'
import { Topology, withoutSuccessors } from '../topology.ts'

/** The maximum number of groups that get a new replica only for a better placement. Lost replicas are replaced immediately. */
const MAX_MOVES = 4
/** A smaller group that needs a majority survives no failure. */
const MIN_VOTERS = 3
const NO_NODES: ReadonlySet<string> = new Set()

export interface PlanOptions {
  /** The number of replicas of each shard. */
  readonly copies: number
  /** The live nodes, in any order. */
  readonly present: readonly string[]
  /** Nodes whose data is permanently lost, or that were offline for too long. */
  readonly lost: ReadonlySet<string>
  /** The stand-ins that are to hold no shards, or no replicas at all. They give those up, as draining nodes do. */
  readonly spared?: ReadonlyMap<string, 'shards' | 'all'>
  /** The new ids of the nodes that have restarted with an empty folder, by their earlier ids. */
  readonly successors?: ReadonlyMap<string, string>
  /** The lost nodes that may return with their replicas: they have a disk, were not emptied, and are not being removed. */
  readonly mayReturn?: ReadonlySet<string>
  /** Whether the shards need a majority of their replicas, as the shard map does. Default true. */
  readonly needsMajority?: boolean
  /** The live nodes, in the order in which they get replicas if they are otherwise equal. Default: by id. */
  readonly order?: readonly string[]
  /** The leader's node, by shard, where the leader has to stay. Those replicas do not move only for a better placement. */
  readonly pinned?: ReadonlyMap<number, string>
  /** Whether replicas may move for a better placement. Default true. */
  readonly mayImprove?: boolean
}

/**
 * Places the wanted number of replicas of each group on different nodes: first in different zones, then on different machines, then
 * evenly. Replicas on lost or draining nodes are replaced, and are removed when the others have caught up.
 */
export function replicas(map: ShardMap, options: PlanOptions): readonly ReplicaMove[] {
  const { copies, present, lost, successors = new Map(), mayReturn = NO_NODES, needsMajority = true } = options
  const usable = usableNodes(map, options)
  if (usable.length === 0) return []
  const placement = new Placement(map, usable, lost, successors, options.spared)
  const control = placement.repaired(map.control, controlReplicas(placement.nodes), mayReturn)
  let shards: readonly Shard[] = map.shards.map((shard) =>
    placement.repaired(shard, copies, needsMajority ? mayReturn : NO_NODES),
  )
  // A new node is about to get the replicas of an absent one, and needs none of the others.
  const isRefilling = [...nodesOf(map)].some((node) => !present.includes(node))
  if (!isRefilling) placement.separated(control)
  // Plan one move at a time, so that they do not all draw from the same full node.
  for (let moves = movingCount(shards); moves < MAX_MOVES && !isRefilling && options.mayImprove !== false; moves++) {
    const next =
      withFirstChanged(shards, (shard) => placement.separated(shard, options.pinned?.get(shard.number))) ??
      placement.balanced(shards, options.pinned)
    if (next === null) break
    shards = next
  }
  return placement.moves
}

/** Applies the moves of `replicas`, and records the lost nodes. @returns the same map if nothing has to change */
export function placed(
  map: ShardMap,
  options: PlanOptions,
  moves: readonly ReplicaMove[] = replicas(map, options),
): ShardMap {
  const { copies, lost, successors } = options
  const usable = usableNodes(map, options)
  if (usable.length === 0) return map
  const moved = withReplicaMoves(map, moves)
  const { nodes } = new Placement(map, usable, lost, successors, options.spared)
  // A lost node without replicas is fully drained. If it comes back, it counts as a new node.
  const holders = nodesOf(moved)
  const draining = map.draining.filter((node) => holders.has(node) || !lost.has(node))
  const before = map.unreplaced ?? []
  const earlier = nodesOf(map)
  const newlyLost = [...earlier].filter((node) => lost.has(node) && !map.draining.includes(node))
  // Each node that gets its first replica replaces one lost node.
  const unreplaced = [...new Set([...before, ...newlyLost])]
    .filter((node) => !usable.includes(node))
    .slice([...holders].filter((node) => !earlier.has(node) && !before.includes(node)).length)
    .slice(0, Math.max(0, Math.max(copies, controlReplicas(0)) - nodes))
  if (moved === map && draining.length === map.draining.length && unreplaced.join() === before.join()) return map
  const next = { ...moved, draining }
  return unreplaced.length + before.length === 0 ? next : { ...next, unreplaced }
}

/**
 * The nodes for a new shard that takes rows from `source`, with `leader` first.
 *
 * @returns null if those rows would have fewer replicas than now, or replicas that share more zones or machines
 */
export function nodesBeside(
  map: ShardMap,
  source: number,
  leader: string,
  healthy: readonly string[],
): readonly string[] | null {
  const before = map.shards.find(({ number }) => number === source)?.copies.filter(({ isLeaving }) => !isLeaving)
  if (before === undefined || map.draining.includes(leader)) return null
  const usable = healthy.filter((node) => !map.draining.includes(node))
  const first: Group = { number: source, founders: [], copies: [{ node: leader, id: '' }] }
  const { copies } = new Placement(map, usable).repaired(first, map.terms.copies, NO_NODES)
  const topology = new Topology(map)
  const overlapOf = (all: readonly Replica[]): number =>
    all.reduce((sum, { node }) => sum + topology.overlap(node, without(all, node)), 0)
  return copies.length < before.length || overlapOf(copies) > overlapOf(before) ? null : copies.map(({ node }) => node)
}

/** The moves of single replicas that `replicas` would not undo. */
export function evenMoves(
  map: ShardMap,
  usable: readonly string[],
): readonly { readonly shard: number; readonly from: string; readonly to: string }[] {
  const placement = new Placement(map, usable)
  return map.shards.flatMap(({ number: shard, copies }) =>
    copies.flatMap(({ node: from }) =>
      usable.filter((to) => placement.staysEven(copies, from, to)).map((to) => ({ shard, from, to })),
    ),
  )
}

/** @returns the same map if there are no moves */
export function withReplicaMoves(map: ShardMap, moves: readonly ReplicaMove[]): ShardMap {
  if (moves.length === 0) return map
  const groups = new Map<number, readonly Replica[]>(groupsOf(map).map(({ number, copies }) => [number, copies]))
  let { lastNumber } = map
  for (const move of moves) {
    if (move.to !== null) lastNumber++
    groups.set(move.shard, afterMove(groups.get(move.shard)!, move, lastNumber))
  }
  const changed = <G extends Group>(group: G): G => ({ ...group, copies: groups.get(group.number)! })
  return { ...map, control: changed(map.control), shards: map.shards.map(changed), lastNumber }
}

/** @param number the number in the id of the new replica */
function afterMove(copies: readonly Replica[], { from, to }: ReplicaMove, number: number): readonly Replica[] {
  const old = copies.map((replica) => (replica.node === from ? leaving(replica) : replica))
  return to === null ? old : [...old, { node: to, id: replicaId(to, number), isJoining: true }]
}

function usableNodes({ draining }: ShardMap, { order, present, spared }: PlanOptions): readonly string[] {
  return (order ?? present.toSorted()).filter((node) => !draining.includes(node) && spared?.get(node) !== 'all')
}

/** The number of replicas of the shard map. */
export function controlReplicas(nodes: number): number {
  return nodes >= 5 ? 5 : 3
}

function movingCount(shards: readonly Shard[]): number {
  return shards.filter(({ copies }) => copies.some(({ isLeaving }) => isLeaving)).length
}

/** @returns null if `change` returns each shard as it is */
function withFirstChanged(shards: readonly Shard[], change: (shard: Shard) => Shard): readonly Shard[] | null {
  for (const [i, shard] of shards.entries()) {
    const changed = change(shard)
    if (changed !== shard) return shards.with(i, changed)
  }
  return null
}

/** Tries out moves on the groups of a map, and records them. */
class Placement {
  readonly moves: ReplicaMove[] = []
  readonly #draining: readonly string[]
  readonly #topology: Topology
  readonly #usable: readonly string[]
  readonly #spared: ReadonlyMap<string, unknown>
  /** Nodes that are lost, draining, or spared all replicas. */
  readonly #excluded: ReadonlySet<string>
  readonly #offline: readonly string[]
  readonly #successors: ReadonlyMap<string, string>
  /** The number of shard replicas on each usable node, without the leaving ones. */
  readonly #load: Map<string, number>

  constructor(
    map: ShardMap,
    usable: readonly string[],
    lost: ReadonlySet<string> = NO_NODES,
    successors: ReadonlyMap<string, string> = new Map(),
    spared: NonNullable<PlanOptions['spared']> = new Map(),
  ) {
    const { control, shards, draining } = map
    this.#draining = draining
    this.#topology = new Topology(map)
    this.#usable = usable
    this.#excluded = new Set([...draining, ...lost, ...[...spared.keys()].filter((node) => spared.get(node) === 'all')])
    this.#spared = spared
    const holders = [control, ...shards].flatMap(({ copies }) => copies.map(({ node }) => node))
    this.#successors = successors
    this.#offline = holders.filter((node) => !this.#excluded.has(node)).map((node) => successors.get(node) ?? node)
    this.#load = new Map(usable.map((node) => [node, 0]))
    for (const { copies } of shards) for (const replica of copies) if (!replica.isLeaving) this.#count(replica.node, 1)
  }

  /** The number of nodes that hold replicas or may do so, including those that are briefly offline. */
  get nodes(): number {
    return new Set([...this.#usable, ...this.#offline]).size
  }

  #count(node: string, by: number): void {
    const load = this.#load.get(node)
    if (load !== undefined) this.#load.set(node, load + by)
  }

  /**
   * Replaces replicas that are lost or on draining nodes, and removes surplus ones.
   *
   * @param spareVoters the lost nodes that may stay as the third voter
   */
  repaired<G extends Group>(group: G, wanted: number, spareVoters: ReadonlySet<string>): G {
    const staying = group.copies.filter(({ isLeaving }) => !isLeaving)
    // A node that is briefly offline keeps its replicas.
    const good = staying.filter(({ node }) => !this.#excluded.has(node) && this.#mayHold(group, node))
    const added: Replica[] = []
    for (let i = good.length; i < wanted; i++) {
      const node = this.#best(group, [...good, ...added], [...group.copies, ...added])
      if (node === undefined) break
      added.push({ node, id: '' })
      this.#count(node, 1)
    }
    const bad = staying.filter((replica) => !good.includes(replica))
    // A group gains nothing by shrinking from three voters to two, but it may need the third one when that returns.
    // Beside a single other replica, a lost one would block every change.
    const lacksThird = wanted >= MIN_VOTERS && good.length + added.length === MIN_VOTERS - 1
    const third = lacksThird ? bad.find((replica) => isVoter(replica) && spareVoters.has(replica.node)) : undefined
    const removals = new Set(bad.filter((replica) => replica !== third))
    for (let i = good.length; i > wanted; i--) {
      const surplus = this.#worstFirst(good.filter((replica) => !removals.has(replica)))[0]!
      removals.add(surplus)
      this.#count(surplus.node, -1)
    }
    const removed = [...removals]
    let repaired = group
    for (let i = 0; i < Math.max(added.length, removed.length); i++) {
      const from = removed[i]?.node ?? null
      repaired = this.#recorded(repaired, from, added[i]?.node ?? null, this.#repairReason(from))
    }
    return repaired
  }

  #mayHold({ number }: Group, node: string): boolean {
    return number === 0 || !this.#spared.has(node)
  }

  #repairReason(from: string | null): Reason {
    if (from === null) return 'missing'
    if (this.#draining.includes(from)) return 'drained'
    if (this.#spared.has(from)) return 'stood-in'
    return this.#excluded.has(from) ? 'lost' : 'surplus'
  }

  /** Moves one replica of a settled group to a zone or machine in which the group has fewer. @returns the same group if there is none */
  separated<G extends Group>(group: G, pinned?: string): G {
    const { copies } = group
    // A group with an offline node cannot spare a replica, and that node may return in another place.
    if (copies.some(({ node, isJoining, isLeaving }) => isJoining || isLeaving || !this.#load.has(node))) return group
    for (const { node: from } of this.#worstFirst(copies)) {
      if (from === pinned) continue
      const to = this.#best(group, without(copies, from), copies)
      if (to !== undefined && this.#overlapChange(copies, from, to) < 0)
        return this.#moved(group, from, to, 'separation')
    }
    return group
  }

  /**
   * Moves one replica to a node that has at least two fewer, unless its shard would then share more zones or machines.
   *
   * @returns null if there is no such move
   */
  balanced(shards: readonly Shard[], pinned: PlanOptions['pinned']): readonly Shard[] | null {
    const byLoad = this.#usable
      .filter((node) => !this.#spared.has(node))
      .sort((a, b) => this.#loadOf(a) - this.#loadOf(b))
    for (const from of byLoad.toReversed())
      for (const to of byLoad) {
        if (this.#loadOf(from) - this.#loadOf(to) < 2) break
        const at = shards.findIndex(
          ({ number, copies }) => pinned?.get(number) !== from && this.#canMove(copies, from, to),
        )
        if (at !== -1) return shards.with(at, this.#moved(shards[at]!, from, to, 'count'))
      }
    return null
  }

  staysEven(copies: readonly Replica[], from: string, to: string): boolean {
    return this.#loadOf(from) > this.#loadOf(to) && this.#canMove(copies, from, to)
  }

  #canMove(copies: readonly Replica[], from: string, to: string): boolean {
    return (
      copies.some(({ node }) => node === from) &&
      copies.every(({ node, isLeaving }) => node !== to && isLeaving !== true) &&
      this.#overlapChange(copies, from, to) <= 0
    )
  }

  #overlapChange(copies: readonly Replica[], from: string, to: string): number {
    const others = without(copies, from)
    return this.#topology.overlap(to, others) - this.#topology.overlap(from, others)
  }

  #moved<G extends Group>(group: G, from: string, to: string, reason: Reason): G {
    this.#count(from, -1)
    this.#count(to, 1)
    return this.#recorded(group, from, to, reason)
  }

  /** @returns the group after the move. Its new replica gets an id only when the move is applied to the map */
  #recorded<G extends Group>(group: G, from: string | null, to: string | null, reason: Reason): G {
    const move: ReplicaMove = { kind: 'replica', shard: group.number, from, to, reason }
    this.moves.push(move)
    return { ...group, copies: afterMove(group.copies, move, 0) }
  }

  /** The node for a further replica: the one that shares least with the `staying` replicas, and among those the emptiest. */
  #best(group: Group, staying: readonly Replica[], taken: readonly Replica[]): string | undefined {
    const overlapOf = (node: string): number => this.#topology.overlap(node, staying)
    const untaken = this.#usable.filter(
      (node) => this.#mayHold(group, node) && taken.every((replica) => replica.node !== node),
    )
    const free = withoutSuccessors(untaken, staying, this.#successors)
    return free.sort((a, b) => overlapOf(a) - overlapOf(b) || this.#loadOf(a) - this.#loadOf(b))[0]
  }

  /** The order in which to give replicas up: offline ones, then those that share most with the others, then those on full nodes. */
  #worstFirst(copies: readonly Replica[]): readonly Replica[] {
    const overlapOf = ({ node }: Replica): number => this.#topology.overlap(node, without(copies, node))
    const offline = copies.filter(({ node }) => !this.#load.has(node))
    const online = copies.filter(({ node }) => this.#load.has(node))
    online.sort((a, b) => overlapOf(b) - overlapOf(a) || this.#loadOf(b.node) - this.#loadOf(a.node))
    return [...offline, ...online]
  }

  /** @param node a usable node */
  #loadOf(node: string): number {
    return this.#load.get(node)!
  }
}

function without(copies: readonly Replica[], node: string): readonly Replica[] {
  return copies.filter((replica) => replica.node !== node)
}
