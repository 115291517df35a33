import { type ActorSystem, type Extension, extension } from '@troupe/core'
import { groupName, isMoving, type Replica, type ShardMap } from '../../shards/shard-map.ts'
import type { Replication } from '../replication/replication.ts'
import { drainShards } from './drains.ts'
import type { ShardLoad } from './split-merge.ts'
import type { CpuLoad } from './spread-need.ts'

export interface LeaderOptions {
  /**
   * `spread`: each node leads the same number of shards. `together`: one node leads them up to a rate of requests, which batches
   * better. `by-need`: one node leads them until `SpreadNeed` calls for all nodes. `WorkBalance` then takes
   * over from `spread` and `by-need`.
   */
  readonly leaders: 'spread' | 'together' | 'by-need'
  /**
   * A node takes leadership from nodes with a lower priority, and never transfers it to them. So a rolling update can prefer the
   * updated nodes.
   */
  readonly priority: number
}

interface PlacementOptions extends LeaderOptions {
  readonly name: string
  readonly replicate: Replication
  /** The initial number of shards. */
  readonly shards: number
}

/** A node that holds replicas, as this node sees it. */
export interface Holder {
  readonly node: string
  /** The name of its system, which is the same in all keyspaces. */
  readonly name: string
  readonly priority: number
  /** Whether it is reachable, has caught up, has no problem and is not about to stop. */
  readonly isHealthy: boolean
  /** Null if it does not report its load. */
  readonly cpu: CpuLoad | null
}

/** A node gets no leadership for this long after it was unhealthy, so that a flapping node does not take shards down with it. */
const RECOVERY_MS = 5_000

/** The number of shards of each keyspace whose leaders may be spread, by name. */
const spreadShards: Extension<Map<string, number>> = /* @__PURE__ */ extension('spread-shards', () => new Map())

/** Moves the leadership of shards between their replicas. */
export class LeaderPlacement {
  readonly #system: ActorSystem
  readonly #options: PlacementOptions
  #isSpread = false
  /** This node. */
  #own = ''
  #holders: readonly Holder[] = []
  /** The times at which nodes were last seen unhealthy, within `RECOVERY_MS`. */
  readonly #unhealthyMs = new Map<string, number>()
  /** The time at which a move last had to wait for running jobs. */
  #drainingMs = Number.NEGATIVE_INFINITY

  constructor(system: ActorSystem, options: PlacementOptions) {
    this.#system = system
    this.#options = options
    this.#count(options.shards)
  }

  /** Call it before the other methods, and every second on every node, because any node may become the controller. */
  observe(map: ShardMap, own: string, holders: readonly Holder[]): void {
    const gone = this.#holders.filter(({ node }) => holders.every((holder) => holder.node !== node))
    this.#own = own
    this.#holders = holders
    this.#isSpread = map.isSpread === true && this.#options.leaders !== 'together'
    if (map.shards.length === 0) return
    this.#count(map.shards.length)
    const nowMs = this.#system.clock.now()
    for (const { node } of [...gone, ...holders.filter(({ isHealthy }) => !isHealthy)])
      this.#unhealthyMs.set(node, nowMs)
    for (const [node, atMs] of this.#unhealthyMs) if (nowMs - atMs >= RECOVERY_MS) this.#unhealthyMs.delete(node)
  }

  /** Whether a node is unhealthy or a move waits for jobs, now or recently. */
  get isWaiting(): boolean {
    return this.#unhealthyMs.size > 0 || this.isDraining
  }

  get isDraining(): boolean {
    return this.#system.clock.now() - this.#drainingMs < RECOVERY_MS
  }

  /** Whether `WorkBalance` places the leaders, instead of `rebalance`. */
  get isPlacedByLoad(): boolean {
    return this.#isSpread && this.#holders.every(({ cpu }) => cpu !== null)
  }

  /** Whether the load has called for spread leaders. */
  get needsSpread(): boolean {
    return this.#isSpread
  }

  /** Whether each node should lead the same number of shards. */
  get wantsEvenLeaders(): boolean {
    const { leaders } = this.#options
    if (leaders !== 'by-need') return leaders === 'spread'
    // Some runtimes measure no load.
    return this.#isSpread || this.#holders.some(({ cpu }) => cpu === null)
  }

  /** Orders the initial members of the first shards so that their first leaders need no moves, which would restart entities. */
  withFirstLeaders(map: ShardMap): ShardMap {
    if (this.#options.replicate.lead === undefined) return map
    // In a large cluster, the controller's node would lead a shard of each keyspace.
    const home = this.#holders.length < 2 * map.terms.copies ? this.#own : undefined
    for (let shards = map.shards; ; ) {
      const loads = shards.map(({ number, copies, founders }): LedShard => {
        const leader = copies.find(({ id }) => id === founders[0])?.node ?? ''
        return { shard: number, leader, rows: 0, bytes: 0, writesPerSecond: 0, readsPerSecond: 0 }
      })
      const leaders = new Map(this.#moves(map, loads, home).map(({ shard, copy: replica }) => [shard, replica]))
      if (leaders.size === 0) return { ...map, shards }
      shards = shards.map((shard) => {
        const first = leaders.get(shard.number)
        return first === undefined ? shard : { ...shard, founders: [...new Set([first, ...shard.founders])] }
      })
    }
  }

  /** Makes the next moves. It runs on the controller. */
  rebalance(map: ShardMap, loads: readonly LedShard[]): Promise<void> {
    return this.move(map, this.#moves(map, loads))
  }

  /**
   * Takes leadership from nodes with a lower priority. It runs on every node, because the controller may be on such a node.
   *
   * @param leaderOf the leader known to a shard's local replica; null without one, or until the replica has caught up
   */
  takeOver(map: ShardMap, leaderOf: (shard: number) => string | null): Promise<void> {
    const own = this.#own
    const lower = this.#holders.filter(({ priority }) => priority < this.#options.priority).map(({ node }) => node)
    const isHealthy = this.#holders.some(({ node, isHealthy }) => node === own && isHealthy)
    const shards = lower.length > 0 && isHealthy && !map.draining.includes(own) ? map.shards : []
    const moves = shards.flatMap(({ number, copies }): readonly LeadMove[] => {
      const replica = copies.find(({ node, isJoining, isLeaving }) => node === own && !isJoining && !isLeaving)
      const isLedByLower = copies.some(({ id, node }) => id === leaderOf(number) && lower.includes(node))
      return replica !== undefined && isLedByLower ? [{ shard: number, copy: replica.id }] : []
    })
    return this.move(map, moves)
  }

  #count(shards: number): void {
    const { name, leaders } = this.#options
    if (leaders !== 'together') this.#system.extension(spreadShards).set(name, shards)
  }

  /** @param home the node on which to gather the leaders. Default: the one that needs the fewest moves */
  #moves(map: ShardMap, loads: readonly LedShard[], home?: string): readonly LeadMove[] {
    const { leaders } = this.#options
    const targets = this.targets(map)
    if (leaders === 'together') return togetherMoves(map, loads, targets, this.#own)
    if (this.wantsEvenLeaders) return spreadMoves(map, loads, targets)
    return gatherMoves(map, loads, targets, home)
  }

  /**
   * The nodes that may become leaders. Their order continues from the previous keyspace by name, so that the remainders of an
   * uneven division go to different nodes.
   */
  targets({ draining }: ShardMap): readonly string[] {
    const highest = Math.max(...this.#holders.map(({ priority }) => priority))
    const nodes = this.#holders
      .filter(({ node, priority }) => priority === highest && !draining.includes(node) && !this.#unhealthyMs.has(node))
      .sort((a, b) => (`${a.name} ${a.node}` < `${b.name} ${b.node}` ? -1 : 1))
      .map(({ node }) => node)
    let first = 0
    for (const [name, shards] of this.#system.extension(spreadShards)) if (name < this.#options.name) first += shards
    return nodes.map((_, i) => nodes[(first + i) % nodes.length]!)
  }

  async move(map: ShardMap, moves: readonly LeadMove[]): Promise<void> {
    const { name, replicate } = this.#options
    await Promise.all(
      moves.map(({ shard, copy: replica }) =>
        replicate.lead?.(this.#system, groupName(name, map, shard), replica, () => this.#drain(shard)),
      ),
    )
  }

  async #drain(shard: number): Promise<boolean> {
    const clearance = await drainShards(this.#system, this.#options.name, [shard], true)
    if (clearance === 'draining') this.#drainingMs = this.#system.clock.now()
    return clearance === 'granted'
  }
}

/** A shard, and the node that leads it. */
export interface LedShard extends ShardLoad {
  readonly leader: string
}

/** A leadership transfer to another replica of a shard. */
export interface LeadMove {
  readonly shard: number
  readonly copy: string
}

/** The load of one node, in writes per second, above which other nodes take some of its shards. It is below a node's capacity. */
const MAX_WORK = 10_000
/** The cost of a read, relative to a write. */
const READ_WORK = 0.25
/** Each move delays some requests of its shard. */
const MAX_MOVES = 8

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
    return busiest === undefined || least === undefined ? [] : [{ shard: busiest.shard, copy: least.id }]
  }
  const moves: LeadMove[] = []
  for (const load of sorted) {
    const replica = load.leader === home ? undefined : copiesOf(load).find(({ node }) => node === home)
    if (replica === undefined) continue
    homeWork += work(load)
    // Stay far below the maximum, so that the shard does not move back.
    if (homeWork > MAX_WORK / 2 || moves.length === MAX_MOVES) break
    moves.push({ shard: load.shard, copy: replica.id })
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
    return replica === undefined || leader === home || !targets.includes(leader) ? [] : [{ shard, copy: replica.id }]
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
  const relief = (source: string): Handover | undefined => {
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
    const source = heaviestFirst.find((node) => relief(node) !== undefined)
    if (source === undefined) break
    const { shard, from, to } = relief(source)!
    // A chain must not depend on earlier moves of this round, which may fail.
    if (moves.some((move) => move.shard === shard || from !== source)) break
    moves.push({ shard, copy: to.id })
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
  const pinned = new Set(loads.filter(({ isPinned }) => isPinned).map(({ shard }) => shard))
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
