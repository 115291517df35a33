import { type ActorSystem, type Extension, extension } from '@troupe/core'
import type { Replication } from '../replication/replication.ts'
import { type LeadMove, type LedShard, spreadMoves, togetherMoves } from './leads.ts'
import { groupName, type ShardMap } from './shard-map.ts'

export interface LeaderOptions {
  /** `spread`: each node leads the same number of shards. `together`: one node leads them, which batches better. */
  readonly leaders: 'spread' | 'together'
  /**
   * A node takes the leadership from nodes with a lower priority, and never gives it to them. So a rolling update can prefer the
   * updated nodes. Hosts of the first release have priority 0.
   */
  readonly priority: number
}

interface PlacementOptions extends LeaderOptions {
  readonly name: string
  readonly replicate: Replication
  /** The number of shards at the beginning. */
  readonly shards: number
}

/** A node that holds replicas, as this one knows it. */
export interface Holder {
  readonly node: string
  /** The name of its system, which is the same in all keyspaces. */
  readonly name: string
  readonly priority: number
  /** Whether it is reachable, has caught up, has no problem and is not about to stop. */
  readonly isHealthy: boolean
}

/** A node gets no leaders for this time after it was unhealthy, so one that keeps failing does not take shards down with it. */
const RECOVERY_MS = 5_000

/** The number of shards of each keyspace with spread leaders, by name. */
const spreadShards: Extension<Map<string, number>> = /* @__PURE__ */ extension('spread-shards', () => new Map())

/** Moves the leadership of shards between their replicas. */
export class LeaderPlacement {
  readonly #system: ActorSystem
  readonly #options: PlacementOptions
  /** This node. */
  #own = ''
  #holders: readonly Holder[] = []
  /** When nodes were last seen unhealthy, within `RECOVERY_MS`. */
  readonly #unhealthyMs = new Map<string, number>()

  constructor(system: ActorSystem, options: PlacementOptions) {
    this.#system = system
    this.#options = options
    this.#count(options.shards)
  }

  /** Call it before the other methods, and every second on every node: any of them may become the controller. */
  observe(map: ShardMap, own: string, holders: readonly Holder[]): void {
    const gone = this.#holders.filter(({ node }) => holders.every((holder) => holder.node !== node))
    this.#own = own
    this.#holders = holders
    if (map.shards.length === 0) return
    this.#count(map.shards.length)
    const nowMs = this.#system.clock.now()
    for (const { node } of [...gone, ...holders.filter(({ isHealthy }) => !isHealthy)])
      this.#unhealthyMs.set(node, nowMs)
    for (const [node, atMs] of this.#unhealthyMs) if (nowMs - atMs >= RECOVERY_MS) this.#unhealthyMs.delete(node)
  }

  /** Whether a node is unhealthy, or has been so recently. */
  get isWaiting(): boolean {
    return this.#unhealthyMs.size > 0
  }

  /** Orders the initial members of the first shards so that their first leaders need no moves, which would restart entities. */
  withFirstLeaders(map: ShardMap): ShardMap {
    if (this.#options.replicate.lead === undefined) return map
    for (let shards = map.shards; ; ) {
      const loads = shards.map(({ number, copies, founders }): LedShard => {
        const leader = copies.find(({ id }) => id === founders[0])?.node ?? ''
        return { shard: number, leader, rows: 0, bytes: 0, writesPerSecond: 0, readsPerSecond: 0 }
      })
      const leaders = new Map(this.#moves(map, loads).map(({ shard, copy }) => [shard, copy]))
      if (leaders.size === 0) return { ...map, shards }
      shards = shards.map((shard) => {
        const first = leaders.get(shard.number)
        return first === undefined ? shard : { ...shard, founders: [...new Set([first, ...shard.founders])] }
      })
    }
  }

  /** Makes the next moves. It runs on the controller. */
  rebalance(map: ShardMap, loads: readonly LedShard[]): Promise<void> {
    return this.#move(map, this.#moves(map, loads))
  }

  /**
   * Takes the leadership from nodes with a lower priority. It runs on every node, because the controller may be on such a node.
   *
   * @param leaderOf the leader that the replica of a shard on this node follows; null without one, or until it has caught up
   */
  takeOver(map: ShardMap, leaderOf: (shard: number) => string | null): Promise<void> {
    const own = this.#own
    const lower = this.#holders.filter(({ priority }) => priority < this.#options.priority).map(({ node }) => node)
    const isHealthy = this.#holders.some(({ node, isHealthy }) => node === own && isHealthy)
    const shards = lower.length > 0 && isHealthy && !map.draining.includes(own) ? map.shards : []
    const moves = shards.flatMap(({ number, copies }): readonly LeadMove[] => {
      const copy = copies.find(({ node, isJoining, isLeaving }) => node === own && !isJoining && !isLeaving)
      const isLedByLower = copies.some(({ id, node }) => id === leaderOf(number) && lower.includes(node))
      return copy !== undefined && isLedByLower ? [{ shard: number, copy: copy.id }] : []
    })
    return this.#move(map, moves)
  }

  #count(shards: number): void {
    const { name, leaders } = this.#options
    if (leaders === 'spread') this.#system.extension(spreadShards).set(name, shards)
  }

  #moves(map: ShardMap, loads: readonly LedShard[]): readonly LeadMove[] {
    const targets = this.#targets(map)
    if (this.#options.leaders === 'spread') return spreadMoves(map, loads, targets)
    return togetherMoves(map, loads, targets, this.#own)
  }

  /**
   * The nodes that may become leaders. Their order continues where that of the previous keyspace by name ends, so the shards that
   * do not divide evenly go to different nodes.
   */
  #targets({ draining }: ShardMap): readonly string[] {
    const highest = Math.max(...this.#holders.map(({ priority }) => priority))
    const nodes = this.#holders
      .filter(({ node, priority }) => priority === highest && !draining.includes(node) && !this.#unhealthyMs.has(node))
      .sort((a, b) => (`${a.name} ${a.node}` < `${b.name} ${b.node}` ? -1 : 1))
      .map(({ node }) => node)
    let first = 0
    for (const [name, shards] of this.#system.extension(spreadShards)) if (name < this.#options.name) first += shards
    return nodes.map((_, i) => nodes[(first + i) % nodes.length]!)
  }

  async #move(map: ShardMap, moves: readonly LeadMove[]): Promise<void> {
    const { name, replicate } = this.#options
    await Promise.all(moves.map(({ shard, copy }) => replicate.lead?.(this.#system, groupName(name, map, shard), copy)))
  }
}
