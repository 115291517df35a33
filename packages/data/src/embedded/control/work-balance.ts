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
/** Other moves wait at most this long for a slow one. */
const MOVE_MS = 15_000
/** A round takes no further moves after this time. Otherwise moves that keep failing could postpone the next comparison for ever. */
const MAX_ROUND_MS = 120_000
/** A load that wanders over the keys leaves shards behind. Above this number for each node, those below `LIGHT` may merge. */
const SHARDS_PER_NODE = 4
const LIGHT = 0.1
/** With this number for each node, one of them is below `LIGHT`, and load splits no more. */
const MAX_SHARDS_PER_NODE = 12

interface MeasuredNode extends BusyNode {
  readonly measuredMs: number
}

interface OpenMove extends Relief {
  /** The replica that takes over the leadership; null for a span transfer. */
  readonly copy: string | null
  readonly untilMs: number
}

/**
 * Moves the work of an entity type from busy nodes to others, in rounds: measure, move, measure again. It runs on the controller.
 * Moves to unused nodes need no comparison of loads, so they do not wait for the end of a round.
 *
 * Work moves to a follower by a transfer of leadership. It moves to any other node by a span transfer into a new shard, whose first
 * leader is on that node. So a split and its move are one step, which the next controller completes like any split.
 */
export class WorkBalance {
  readonly #system: ActorSystem
  readonly #leaders: LeaderPlacement
  /** The reports of each node since its work last moved, the oldest first. */
  readonly #reports = new Map<string, Usage[]>()
  #moves: readonly OpenMove[] = []
  /** The number of polls since any move was open. A move may change the load of every node. */
  #calmPolls = 0
  #roundEndMs = 0

  constructor(system: ActorSystem, leaders: LeaderPlacement) {
    this.#system = system
    this.#leaders = leaders
  }

  /** Call it every second. @returns the load of each node in that second, if it is known */
  observe(usages: ReadonlyMap<string, Usage>): readonly BusyNode[] {
    for (const node of this.#reports.keys()) if (!usages.has(node)) this.#reports.delete(node)
    this.#calmPolls = this.#moves.length === 0 ? this.#calmPolls + 1 : 0
    const moving = new Set(this.#moves.flatMap(({ from, to }) => [from, to]))
    return [...usages].flatMap(([node, usage]) => {
      const isRecent = ({ atMs, busyMs }: Usage): boolean =>
        atMs < usage.atMs && usage.atMs - atMs <= MAX_WINDOW_MS && busyMs <= usage.busyMs
      const earlier = this.#reports.get(node)?.filter(isRecent) ?? []
      const last = earlier.at(-1)
      const isSteady = !moving.has(node) && !usage.isReserved && claimsOf(last ?? usage) === claimsOf(usage)
      this.#reports.set(node, isSteady ? [...earlier, usage] : [usage])
      return last === undefined ? [] : loadBetween(node, last, usage)
    })
  }

  /** The shards that may merge into a neighbour while the type is placed by its load. */
  surplus(map: ShardMap): ReadonlySet<number> {
    if (map.shards.length <= SHARDS_PER_NODE * this.#reports.size) return new Set()
    const shards = this.#measured(this.#calmPolls).flatMap(({ shards }) => shards)
    return new Set(shards.filter(({ busy }) => busy < LIGHT).map(({ shard }) => shard))
  }

  /** Continues the open moves, and begins further ones. */
  async step(control: ControlClient, map: ShardMap, loads: readonly LedShard[], reserve: Reserve): Promise<void> {
    this.#moves = this.#moves.filter((move) => this.#isOpen(move, map, loads))
    await this.#begin(control, map, loads, reserve)
    const leadMoves = this.#moves.flatMap(({ copy, ...move }): LeadMove[] => (copy === null ? [] : [{ ...move, copy }]))
    await this.#leaders.move(map, leadMoves)
  }

  async #begin(control: ControlClient, map: ShardMap, loads: readonly LedShard[], reserve: Reserve): Promise<void> {
    const targets = this.#leaders.targets(map)
    const planned = this.#plan(map, loads, targets)
    const reserveBoth = async ({ from, to }: Relief): Promise<boolean> =>
      (await reserve(from, { kind: 'work' })) && reserve(to, { kind: 'work' })
    const granted = await Promise.all(planned.map(reserveBoth))
    const untilMs = this.#system.clock.now() + MOVE_MS
    const opened = (move: Relief): OpenMove => {
      const standbys = move.part === null ? standbysOf(map, move.shard) : []
      return { ...move, copy: standbys.find(({ node }) => node === move.to)?.id ?? null, untilMs }
    }
    const moves = planned.filter((_, i) => granted[i]).map(opened)
    this.#moves = [...this.#moves, ...moves]
    const handovers = moves.filter(({ copy }) => copy === null)
    const started = (next: ShardMap, { shard, to, part }: Relief): ShardMap => {
      const nodes = nodesBeside(next, shard, to, targets)
      return nodes === null ? next : handoverStarted(next, shard, part, nodes)
    }
    if (handovers.length > 0) await changeMap(control, (latest) => handovers.reduce(started, latest))
  }

  #plan(map: ShardMap, loads: readonly LedShard[], targets: readonly string[]): readonly Relief[] {
    if (loads.some(({ isRestoring }) => isRestoring)) return []
    const leaders = new Map(loads.map(({ shard, leader }) => [shard, leader]))
    const pinned = new Set(loads.filter(({ isPinned }) => isPinned).map(({ shard }) => shard))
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
    const usable = (nodes: readonly MeasuredNode[]): readonly MeasuredNode[] =>
      nodes
        .filter((one) => isSettled(one) && !awaiting.has(one.node) && (targets.includes(one.node) || one.busy >= BUSY))
        .map((one) => ({ ...one, shards: one.shards.filter(({ shard }) => !pinned.has(shard)).map(prepared) }))
    const compared = usable(this.#measured(this.#calmPolls))
    const nowMs = this.#system.clock.now()
    if (compared.length > 0) this.#roundEndMs = nowMs + MAX_ROUND_MS
    if (nowMs > this.#roundEndMs) return []
    const urgent = reliefs(compared, Math.min(...compared.map(({ measuredMs }) => measuredMs)))
    const taken = new Set(urgent.flatMap(({ from, to }) => [from, to]))
    const others = usable(this.#measured(Number.POSITIVE_INFINITY)).filter(({ node }) => !taken.has(node))
    return [...urgent, ...shares(others)].filter(({ shard, to }) => targets.includes(to) && !isTransferring(map, shard))
  }

  #isOpen({ shard, from, to, copy, untilMs }: OpenMove, map: ShardMap, loads: readonly LedShard[]): boolean {
    const isLate = this.#system.clock.now() >= untilMs
    if (copy === null) return !isLate && isHandingOver(map, shard)
    // A transfer of leadership waits for running jobs.
    if (isLate && !this.#leaders.isDraining) return false
    const isMovable = loads.some((load) => load.shard === shard && load.leader === from && load.isPinned !== true)
    return isMovable && this.#leaders.targets(map).includes(to)
  }

  /** @param polls the maximum length of each measurement */
  #measured(polls: number): readonly MeasuredNode[] {
    return [...this.#reports].flatMap(([node, reports]) => {
      const first = reports[Math.max(0, reports.length - 1 - polls)]!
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
