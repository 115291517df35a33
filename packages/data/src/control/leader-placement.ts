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
  readonly #options: LeaderOptions & { readonly name: string; readonly replicate: Replication }
  #holders: readonly Holder[] = []
  /** When nodes were last seen unhealthy, within `RECOVERY_MS`. */
  readonly #unhealthyMs = new Map<string, number>()

  constructor(
    system: ActorSystem,
    options: LeaderOptions & { readonly name: string; readonly replicate: Replication },
  ) {
    this.#system = system
    this.#options = options
  }

  /** Call it every second on every node: any of them may become the controller. @param holders with this node */
  observe(map: ShardMap, holders: readonly Holder[]): void {
    const { name, leaders } = this.#options
    if (leaders === 'spread') this.#system.extension(spreadShards).set(name, map.shards.length)
    const nowMs = this.#system.clock.now()
    const isGone = ({ node }: Holder): boolean => holders.every((holder) => holder.node !== node)
    for (const { node } of [...this.#holders.filter(isGone), ...holders.filter(({ isHealthy }) => !isHealthy)])
      this.#unhealthyMs.set(node, nowMs)
    for (const [node, atMs] of this.#unhealthyMs) if (nowMs - atMs >= RECOVERY_MS) this.#unhealthyMs.delete(node)
    this.#holders = holders
  }

  /** Makes the next moves. It runs on the controller. @param home the node of the controller */
  rebalance(map: ShardMap, loads: readonly LedShard[], home: string): Promise<void> {
    const targets = this.#targets(map)
    const isSpread = this.#options.leaders === 'spread'
    return this.#move(map, isSpread ? spreadMoves(map, loads, targets) : togetherMoves(map, loads, targets, home))
  }

  /**
   * Takes the leadership from nodes with a lower priority. It runs on every node, because the controller may be on such a node.
   *
   * @param own this node
   * @param leaderOf the leader that the replica of a shard on this node follows; null without one, or until it has caught up
   */
  takeOver(map: ShardMap, own: string, leaderOf: (shard: number) => string | null): Promise<void> {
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
