import {
  type Group,
  leaving,
  nodesOf,
  type Replica,
  replicaId,
  type Shard,
  type ShardMap,
} from '../../shards/shard-map.ts'

/** The maximum number of groups that get a new replica only for load balancing. Lost replicas are replaced immediately. */
const MAX_MOVES = 4

export interface PlanOptions {
  /** The number of replicas of each shard. */
  readonly copies: number
  /** The live nodes, in any order. */
  readonly present: readonly string[]
  /** Nodes whose data is permanently lost, or that were offline for too long. */
  readonly lost: ReadonlySet<string>
  /** The earlier ids of nodes that have restarted with an empty folder. */
  readonly emptied?: readonly string[]
}

/**
 * Places the wanted number of replicas of each group on different nodes, spread evenly. Replicas on lost or draining nodes are
 * replaced, and are removed when the others have caught up.
 *
 * @returns the same map if nothing has to change
 */
export function placed(map: ShardMap, { copies, present, lost, emptied = [] }: PlanOptions): ShardMap {
  const usable = present.filter((node) => !map.draining.includes(node)).sort()
  if (usable.length === 0) return map
  const placement = new Placement(map, usable, lost)
  const control = placement.repaired(map.control, controlReplicas(placement.nodes))
  let shards: readonly Shard[] = map.shards.map((shard) => placement.repaired(shard, copies))
  // An emptied node is about to get the replicas of its earlier id, and needs none of the others.
  const isRefilling = emptied.some((node) => nodesOf(map).has(node))
  // Plan one move at a time, so that they do not all draw from the same full node.
  for (let moves = movingCount(shards); moves < MAX_MOVES && !isRefilling; moves++) {
    const next = placement.balanced(shards)
    if (next === null) break
    shards = next
  }
  const isSame = control === map.control && shards.every((shard, i) => shard === map.shards[i])
  // A lost node without replicas is fully drained. If it comes back, it counts as a new node.
  const holders = new Set([control, ...shards].flatMap(({ copies }) => copies.map(({ node }) => node)))
  const draining = map.draining.filter((node) => holders.has(node) || !lost.has(node))
  const before = map.unreplaced ?? []
  const earlier = nodesOf(map)
  const newlyLost = [...earlier].filter((node) => lost.has(node) && !map.draining.includes(node))
  // Each node that gets its first replica replaces one lost node.
  const unreplaced = [...new Set([...before, ...newlyLost])]
    .filter((node) => !usable.includes(node))
    .slice([...holders].filter((node) => !earlier.has(node) && !before.includes(node)).length)
    .slice(0, Math.max(0, Math.max(copies, controlReplicas(0)) - placement.nodes))
  if (isSame && draining.length === map.draining.length && unreplaced.join() === before.join()) return map
  const next = { ...map, control, shards, draining, lastNumber: placement.lastNumber }
  return unreplaced.length + before.length === 0 ? next : { ...next, unreplaced }
}

/** The number of replicas of the shard map. */
export function controlReplicas(nodes: number): number {
  return nodes >= 5 ? 5 : 3
}

function movingCount(shards: readonly Shard[]): number {
  return shards.filter(({ copies }) => copies.some(({ isLeaving }) => isLeaving)).length
}

class Placement {
  lastNumber: number
  readonly #usable: readonly string[]
  /** Nodes that are lost or draining. */
  readonly #over: ReadonlySet<string>
  readonly #offline: readonly string[]
  /** The number of shard replicas on each usable node, without the leaving ones. */
  readonly #load: Map<string, number>

  constructor(
    { control, shards, lastNumber, draining }: ShardMap,
    usable: readonly string[],
    lost: ReadonlySet<string>,
  ) {
    this.lastNumber = lastNumber
    this.#usable = usable
    this.#over = new Set([...draining, ...lost])
    const holders = [control, ...shards].flatMap(({ copies }) => copies.map(({ node }) => node))
    this.#offline = holders.filter((node) => !this.#over.has(node))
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

  /** Replaces replicas that are lost or on draining nodes, and removes surplus ones. */
  repaired<G extends Group>(group: G, wanted: number): G {
    const staying = group.copies.filter(({ isLeaving }) => !isLeaving)
    // A node that is briefly offline keeps its replicas.
    const good = staying.filter(({ node }) => !this.#over.has(node))
    const added: Replica[] = []
    for (let i = good.length; i < wanted; i++) {
      const node = this.#emptiest([...group.copies, ...added])
      if (node === undefined) break
      added.push(this.#newReplica(node))
      this.#count(node, 1)
    }
    const going = new Set(staying.filter((replica) => !good.includes(replica)))
    for (const surplus of this.#fullest(good).slice(0, Math.max(0, good.length - wanted))) {
      going.add(surplus)
      this.#count(surplus.node, -1)
    }
    if (added.length === 0 && going.size === 0) return group
    return {
      ...group,
      copies: [...group.copies.map((replica) => (going.has(replica) ? leaving(replica) : replica)), ...added],
    }
  }

  /** Moves one replica from the fullest node to the emptiest; null if they differ by less than two. */
  balanced(shards: readonly Shard[]): readonly Shard[] | null {
    const byLoad = [...this.#usable].sort((a, b) => this.#load.get(a)! - this.#load.get(b)!)
    const [to, from] = [byLoad[0]!, byLoad.at(-1)!]
    if (this.#load.get(from)! - this.#load.get(to)! < 2) return null
    const movable = ({ copies }: Shard): boolean =>
      copies.some(({ node }) => node === from) &&
      copies.every(({ node, isLeaving }) => node !== to && isLeaving !== true)
    const at = shards.findIndex(movable)
    if (at === -1) return null
    this.#count(from, -1)
    this.#count(to, 1)
    const copies = shards[at]!.copies.map((replica) => (replica.node === from ? leaving(replica) : replica))
    return shards.with(at, { ...shards[at]!, copies: [...copies, this.#newReplica(to)] })
  }

  #newReplica(node: string): Replica {
    return { node, id: replicaId(node, ++this.lastNumber), isJoining: true }
  }

  #emptiest(taken: readonly Replica[]): string | undefined {
    const free = this.#usable.filter((node) => taken.every((replica) => replica.node !== node))
    return free.sort((a, b) => this.#load.get(a)! - this.#load.get(b)!)[0]
  }

  #fullest(copies: readonly Replica[]): readonly Replica[] {
    return [...copies].sort((a, b) => (this.#load.get(b.node) ?? Infinity) - (this.#load.get(a.node) ?? Infinity))
  }
}
