import type { ActorSystem } from '@troupe/core'
import { BUSY, type BusyNode, type BusyShard, type Relief, reliefs, shares } from '../../shards/relief.ts'
import { isMoving, type Replica, type ShardMap } from '../../shards/shard-map.ts'
import { type ControlClient, changeMap } from './control-group.ts'
import type { LeaderPlacement, LeadMove, LedShard } from './leader-placement.ts'
import type { Reserve, Usage } from './node-usage.ts'
import { nodesBeside } from './placement.ts'
import { handoverStarted, isTransferring } from './split-merge.ts'

/** A node is measured for at least this time after each move, and over at most the second time. */
const MIN_WINDOW_MS = 2_500
const MAX_WINDOW_MS = 40_000
/** The next moves wait this long for a slow one. */
const ROUND_MS = 15_000
/** A load that wanders over the keys leaves shards behind. Above this number for each node, those below `LIGHT` may merge. */
const SHARDS_PER_NODE = 4
const LIGHT = 0.1
/** With this number for each node, one of them is below `LIGHT`, and load splits no more. */
const MAX_SHARDS_PER_NODE = 12

/**
 * Moves the work of an entity type from busy nodes to others, in rounds: measure, move, measure again. It runs on the controller.
 *
 * Work moves to a follower by a transfer of leadership. It moves to any other node by a span transfer into a new shard, whose first
 * leader is on that node. So a split and its move are one step, which the next controller completes like any split.
 */
export class WorkBalance {
  readonly #system: ActorSystem
  readonly #leaders: LeaderPlacement
  /** The reports of each node since its work last moved, the oldest first. */
  readonly #reports = new Map<string, Usage[]>()
  #round: { readonly sources: readonly number[]; readonly untilMs: number } | null = null
  /** Transfers of leadership that wait for running jobs. */
  #leadMoves: readonly (LeadMove & Relief)[] = []

  constructor(system: ActorSystem, leaders: LeaderPlacement) {
    this.#system = system
    this.#leaders = leaders
  }

  /** Call it every second. @returns the load of each node in that second, if it is known */
  observe(usages: ReadonlyMap<string, Usage>): readonly BusyNode[] {
    for (const node of this.#reports.keys()) if (!usages.has(node)) this.#reports.delete(node)
    return [...usages].flatMap(([node, usage]) => {
      const isRecent = ({ atMs, busyMs }: Usage): boolean =>
        atMs < usage.atMs && usage.atMs - atMs <= MAX_WINDOW_MS && busyMs <= usage.busyMs
      const earlier = this.#reports.get(node)?.filter(isRecent) ?? []
      const last = earlier.at(-1)
      const isSteady = this.#round === null && !usage.isReserved && claimsOf(last ?? usage) === claimsOf(usage)
      this.#reports.set(node, isSteady ? [...earlier, usage] : [usage])
      return last === undefined ? [] : loadBetween(node, last, usage)
    })
  }

  /** The shards that may merge into a neighbour while the type is placed by its load. */
  surplus(map: ShardMap): ReadonlySet<number> {
    if (map.shards.length <= SHARDS_PER_NODE * this.#reports.size) return new Set()
    const shards = this.#measured().flatMap(({ shards }) => shards)
    return new Set(shards.filter(({ busy }) => busy < LIGHT).map(({ shard }) => shard))
  }

  /** Continues the current round, or begins the next one. */
  async step(control: ControlClient, map: ShardMap, loads: readonly LedShard[], reserve: Reserve): Promise<void> {
    if (this.#round === null) await this.#begin(control, map, loads, reserve)
    else this.#checkEnd(map, loads)
    await this.#leaders.move(map, this.#leadMoves)
  }

  async #begin(control: ControlClient, map: ShardMap, loads: readonly LedShard[], reserve: Reserve): Promise<void> {
    const targets = this.#leaders.targets(map)
    const planned = this.#plan(map, loads, targets)
    const reserveBoth = async ({ from, to }: Relief): Promise<boolean> =>
      (await reserve(from, { kind: 'work' })) && reserve(to, { kind: 'work' })
    const granted = await Promise.all(planned.map(reserveBoth))
    const moves = planned.filter((_, i) => granted[i])
    if (moves.length === 0) return
    this.#round = { sources: moves.map(({ shard }) => shard), untilMs: this.#system.clock.now() + ROUND_MS }
    this.#leadMoves = moves.flatMap((move) => {
      const replica = standbysOf(map, move.shard).find(({ node }) => node === move.to)
      return move.part === null && replica !== undefined ? { ...move, copy: replica.id } : []
    })
    const handovers = moves.filter(({ shard }) => this.#leadMoves.every((move) => move.shard !== shard))
    const started = (next: ShardMap, { shard, to, part }: Relief): ShardMap => {
      const nodes = nodesBeside(next, shard, to, targets)
      return nodes === null ? next : handoverStarted(next, shard, part, nodes)
    }
    if (handovers.length > 0) await changeMap(control, (latest) => handovers.reduce(started, latest))
  }

  #plan(map: ShardMap, loads: readonly LedShard[], targets: readonly string[]): readonly Relief[] {
    if (loads.some(({ isRestoring }) => isRestoring)) return []
    const leaders = new Map(loads.map(({ shard, leader }) => [shard, leader]))
    const maySplit = targets.length >= Math.min(map.terms.copies, map.control.copies.length)
    const hasRoom = map.shards.length < MAX_SHARDS_PER_NODE * targets.length
    const prepared = (shard: BusyShard): BusyShard => ({
      ...shard,
      cuts: maySplit && hasRoom ? shard.cuts : [],
      standbys: standbysOf(map, shard.shard).map(({ node }) => node),
    })
    // The load of a node with a running transfer is about to change. A lent shard does not follow its leader.
    const isSettled = ({ node, shards }: BusyNode): boolean =>
      shards.every(({ shard }) => leaders.get(shard) === node && !isHandingOver(map, shard))
    const awaiting = new Set(loads.filter(({ shard }) => isHandingOver(map, shard)).map(({ leader }) => leader))
    const nodes = this.#measured()
      .filter((one) => isSettled(one) && !awaiting.has(one.node) && (targets.includes(one.node) || one.busy >= BUSY))
      .map((one) => ({ ...one, shards: one.shards.map(prepared) }))
    const urgent = reliefs(nodes, Math.min(...nodes.map(({ measuredMs }) => measuredMs)))
    const others = nodes.filter(({ node }) => urgent.every(({ from, to }) => node !== from && node !== to))
    return [...urgent, ...shares(others)].filter(({ shard, to }) => targets.includes(to) && !isTransferring(map, shard))
  }

  #checkEnd(map: ShardMap, loads: readonly LedShard[]): void {
    const { sources, untilMs } = this.#round!
    const targets = this.#leaders.targets(map)
    const isLate = this.#system.clock.now() >= untilMs
    const isOpen = ({ shard, from, to }: Relief): boolean =>
      targets.includes(to) && loads.some((load) => load.shard === shard && load.leader === from)
    this.#leadMoves = isLate && !this.#leaders.isDraining ? [] : this.#leadMoves.filter(isOpen)
    const isCopying = !isLate && sources.some((shard) => isHandingOver(map, shard))
    if (!isCopying && this.#leadMoves.length === 0) this.#round = null
  }

  #measured(): readonly (BusyNode & { readonly measuredMs: number })[] {
    return [...this.#reports].flatMap(([node, reports]) => {
      const first = reports[0]!
      const last = reports.at(-1)!
      const measuredMs = last.atMs - first.atMs
      return measuredMs < MIN_WINDOW_MS ? [] : { ...loadBetween(node, first, last), measuredMs }
    })
  }
}

function loadBetween(node: string, first: Usage, last: Usage): BusyNode {
  const elapsedMs = last.atMs - first.atMs
  const earlier = new Map(first.work.map((work) => [work.shard, work]))
  const shards = last.work.map(({ shard, fence, busyMs, calls, cuts }): BusyShard => {
    const before = earlier.get(shard)?.fence === fence ? earlier.get(shard)! : { busyMs: 0, calls: 0 }
    const callsPerSecond = (1_000 * (calls - before.calls)) / elapsedMs
    return { shard, busy: (busyMs - before.busyMs) / elapsedMs, callsPerSecond, cuts, standbys: [] }
  })
  return { node, busy: (last.busyMs - first.busyMs) / elapsedMs, shards }
}

function claimsOf({ work }: Usage): string {
  return work.map(({ shard, fence }) => `${shard}.${fence}`).join()
}

/** The replicas that can take over the leadership of a shard. */
function standbysOf({ shards }: ShardMap, number: number): readonly Replica[] {
  const shard = shards.find((one) => one.number === number)
  return shard === undefined || isMoving(shard) ? [] : shard.copies
}

/** Whether a shard takes part in a split whose new shard gets no requests yet. */
function isHandingOver({ transfers, ranges }: ShardMap, number: number): boolean {
  return transfers.some(
    ({ source, target }) => (source === number || target === number) && ranges.every(({ shard }) => shard !== target),
  )
}
