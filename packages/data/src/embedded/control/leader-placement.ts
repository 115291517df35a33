import { type ActorSystem, type Extension, extension } from '@troupe/core'
import { groupsOf, type ShardMap } from '../../shards/shard-map.ts'
import type { LeadMove } from '../placement/move.ts'
import { leaders, takeovers } from '../placement/rules/leaders.ts'
import type { LeaderMode, LedShard } from '../placement/snapshot.ts'
import type { CpuLoad } from '../placement/spread-need.ts'
import type { Replication } from '../replication/replication.ts'

export interface LeaderOptions {
  /**
   * `spread`: each node leads the same number of shards. `together`: one node leads them up to a rate of requests, which batches
   * better. `by-need`: one node leads them until `SpreadNeed` calls for all nodes. The rules of load then take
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
  /** The same, but a problem counts only if its disk hangs. */
  readonly canLead: boolean
  /** Whether its program does not open the keyspace. */
  readonly isKept: boolean
  /** Null if it does not report its load. */
  readonly cpu: CpuLoad | null
}

/** A node gets no leadership for this long after it was unhealthy, so that a flapping node does not take shards down with it. */
const RECOVERY_MS = 5_000

/** The number of shards of each keyspace whose leaders may be spread, by name. */
const spreadShards: Extension<Map<string, number>> = /* @__PURE__ */ extension('spread-shards', () => new Map())

/** Tracks the nodes that may lead the shards of a keyspace, and the mode in which its leaders are placed. */
export class LeaderPlacement {
  readonly #system: ActorSystem
  readonly #options: PlacementOptions
  #isSpread = false
  /** This node. */
  #own = ''
  #holders: readonly Holder[] = []
  /** The times at which nodes were last seen unhealthy, within `RECOVERY_MS`. */
  readonly #unhealthyMs = new Map<string, number>()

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

  /** Whether a node is unhealthy, now or recently. */
  get isWaiting(): boolean {
    return this.#unhealthyMs.size > 0
  }

  get mode(): LeaderMode {
    const { leaders } = this.#options
    if (leaders === 'together') return leaders
    // Some runtimes measure no load.
    if (this.#holders.some(({ cpu }) => cpu === null)) return 'even'
    if (this.#isSpread) return 'by-load'
    return leaders === 'spread' ? 'even' : 'gathered'
  }

  /** Whether the load has called for spread leaders. */
  get needsSpread(): boolean {
    return this.#isSpread
  }

  /** Orders the initial members of the first shards so that their first leaders need no moves, which would restart entities. */
  withFirstLeaders(map: ShardMap): ShardMap {
    if (this.#options.replicate.lead === undefined) return map
    // In a large cluster, the controller's node would lead a shard of each keyspace.
    const home = this.#holders.length < 2 * map.terms.copies ? this.#own : undefined
    for (let shards = map.shards; ;) {
      const loads = shards.map(({ number, copies, founders }): LedShard => {
        const leader = copies.find(({ id }) => id === founders[0])?.node ?? ''
        return { shard: number, leader, rows: 0, bytes: 0, writesPerSecond: 0, readsPerSecond: 0 }
      })
      const moves = leaders({ map, loads, targets: this.targets(map), leaders: this.mode, own: this.#own }, home)
      const firsts = new Map(moves.map(({ shard, copy: replica }) => [shard, replica]))
      if (firsts.size === 0) return { ...map, shards }
      shards = shards.map((shard) => {
        const first = firsts.get(shard.number)
        return first === undefined ? shard : { ...shard, founders: [...new Set([first, ...shard.founders])] }
      })
    }
  }

  /**
   * The moves by which this node takes leadership from nodes with a lower priority. From stand-ins it also takes the control group,
   * because they lack the options of the program. And it does so despite a problem, because they run no entities.
   *
   * @param leaderOf see `takeovers`
   */
  takeovers(map: ShardMap, leaderOf: (shard: number) => string | null): readonly LeadMove[] {
    const own = this.#holders.find(({ node }) => node === this.#own)
    if (own === undefined || !own.canLead || own.isKept || map.draining.includes(own.node)) return []
    const kept = this.#holders.filter(({ isKept }) => isKept).map(({ node }) => node)
    const lower = this.#holders.filter(({ priority, isKept }) => priority < own.priority && !isKept && own.isHealthy)
    return [
      ...takeovers(groupsOf(map), { own: own.node, from: kept, reason: 'opened' }, leaderOf),
      ...takeovers(map.shards, { own: own.node, from: lower.map(({ node }) => node), reason: 'priority' }, leaderOf),
    ]
  }

  #count(shards: number): void {
    const { name, leaders } = this.#options
    if (leaders !== 'together') this.#system.extension(spreadShards).set(name, shards)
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
}
