import type { ActorSystem } from '@troupe/core'
import { BUSY, type BusyNode, type BusyShard, type Relief, reliefs } from '../../shards/relief.ts'
import { isMoving, nodesOf, type Replica, type ShardMap } from '../../shards/shard-map.ts'
import { type ControlClient, changeMap } from './control-group.ts'
import { evenShares, isIdle } from './key-shares.ts'
import { type LeaderPlacement, type LeadMove, type LedShard, spreadMoves } from './leader-placement.ts'
import type { Reserve, Usage } from './node-usage.ts'
import { nodesBeside } from './placement.ts'
import { handoverStarted, isTransferring } from './split-merge.ts'

/** A node is measured for at least this time after each move, and over at most the second time. */
const MIN_WINDOW_MS = 2_500
const MAX_WINDOW_MS = 40_000
/** The next move may follow within this many polls of the last one. */
const SETTLING_POLLS = 5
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
 * Moves towards `evenShares` need no comparison of loads, so they do not wait for the end of a round.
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

  /** Whether a move is open, or has just ended. */
  get isMoving(): boolean {
    return this.#moves.length > 0 || this.#calmPolls < SETTLING_POLLS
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
    if (loads.some(({ isRestoring }) => isRestoring)) return
    const planned = this.#reliefs(map, loads, targets)
    const reserveBoth = async ({ from, to }: Relief): Promise<boolean> =>
      (await reserve(from, { kind: 'work' })) && reserve(to, { kind: 'work' })
    const granted = await Promise.all(planned.map(reserveBoth))
    const untilMs = this.#system.clock.now() + MOVE_MS
    const opened = (move: Relief): OpenMove => {
      const standbys = move.part === null ? standbysOf(map, move.shard) : []
      return { ...move, copy: standbys.find(({ node }) => node === move.to)?.id ?? null, untilMs }
    }
    const urgent = planned.filter((_, i) => granted[i])
    // Equal shares do not depend on the loads of other types, so they need no reservation.
    const moves = [...urgent, ...this.#shares(map, loads, targets, urgent)].map(opened)
    this.#moves = [...this.#moves, ...moves]
    const handovers = moves.filter(({ copy }) => copy === null)
    const started = (next: ShardMap, { shard, to, part }: Relief): ShardMap => {
      const nodes = nodesBeside(next, shard, to, targets)
      return nodes === null ? next : handoverStarted(next, shard, part, nodes)
    }
    if (handovers.length > 0) await changeMap(control, (latest) => handovers.reduce(started, latest))
  }

  #reliefs(map: ShardMap, loads: readonly LedShard[], targets: readonly string[]): readonly Relief[] {
    const maySplit = mayCopy(map, targets) && map.shards.length < MAX_SHARDS_PER_NODE * targets.length
    const movable = (node: MeasuredNode): MeasuredNode => ({
      ...node,
      shards: node.shards
        .filter(({ shard }) => !isPinned(loads, shard))
        .map((one) => (maySplit ? one : { ...one, cuts: [] })),
    })
    const compared = settled(this.#measured(this.#calmPolls), map, loads)
      .filter(({ node, busy }) => targets.includes(node) || busy >= BUSY)
      .map(movable)
    if (compared.length > 0) this.#roundEndMs = this.#system.clock.now() + MAX_ROUND_MS
    const moves = reliefs(compared, Math.min(...compared.map(({ measuredMs }) => measuredMs)))
    return moves.filter(({ shard, to }) => targets.includes(to) && !isTransferring(map, shard))
  }

  /** @param urgent the reliefs that begin now */
  #shares(
    map: ShardMap,
    loads: readonly LedShard[],
    targets: readonly string[],
    urgent: readonly Relief[],
  ): readonly Relief[] {
    if (this.#system.clock.now() > this.#roundEndMs) return []
    const taken = new Set([...this.#moves, ...urgent].flatMap(({ from, to }) => [from, to]))
    const measured = settled(this.#measured(Number.POSITIVE_INFINITY, 1), map, loads)
    const nodes = measured.filter(({ node }) => targets.includes(node) && !taken.has(node))
    const returns = taken.size === 0 ? movesToUnused(map, loads, targets, nodes) : []
    if (returns.length > 0) return returns
    // A node that restarts gets its shards back without a copy.
    const isWhole = mayCopy(map, targets) && [...nodesOf(map)].every((node) => targets.includes(node))
    return evenShares(nodes, {
      ranges: map.ranges,
      nodes: targets.length,
      maySplit: map.shards.length < SHARDS_PER_NODE * targets.length,
      mayMove: (shard) => !isPinned(loads, shard) && !isTransferring(map, shard),
      mayCopy: (shard, to) => isWhole && nodesBeside(map, shard, to, targets) !== null,
    })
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
  #measured(polls: number, minMs: number = MIN_WINDOW_MS): readonly MeasuredNode[] {
    return [...this.#reports].flatMap(([node, reports]) => {
      const first = reports[Math.max(0, reports.length - 1 - polls)]!
      const last = reports.at(-1)!
      const measuredMs = last.atMs - first.atMs
      return measuredMs < minMs ? [] : { ...loadBetween(node, first, last), measuredMs }
    })
  }
}

/**
 * Adds the standbys, and leaves out the nodes whose load is about to change: those with a running transfer, and those that run a
 * shard without leading it. A lent shard does not follow its leader.
 */
function settled(nodes: readonly MeasuredNode[], map: ShardMap, loads: readonly LedShard[]): readonly MeasuredNode[] {
  const leaders = new Map(loads.map(({ shard, leader }) => [shard, leader]))
  const isSettled = ({ node, shards }: BusyNode): boolean =>
    shards.every(({ shard }) => leaders.get(shard) === node && !isHandingOver(map, shard))
  const awaiting = new Set(loads.filter(({ shard }) => isHandingOver(map, shard)).map(({ leader }) => leader))
  const withStandbys = (shard: BusyShard): BusyShard => ({
    ...shard,
    standbys: standbysOf(map, shard.shard).map(({ node }) => node),
  })
  return nodes
    .filter((one) => isSettled(one) && !awaiting.has(one.node))
    .map((one) => ({ ...one, shards: one.shards.map(withStandbys) }))
}

/** Transfers of leadership to idle nodes that lead nothing. Unlike `evenShares`, they find a chain of them, as after several restarts. */
function movesToUnused(
  map: ShardMap,
  loads: readonly LedShard[],
  targets: readonly string[],
  nodes: readonly BusyNode[],
): readonly Relief[] {
  const unused = nodes.filter((one) => isIdle(one) && loads.every(({ leader }) => leader !== one.node))
  if (unused.length === 0 || map.shards.length < targets.length) return []
  return spreadMoves(map, loads, targets).flatMap(({ shard, copy }) => {
    const to = standbysOf(map, shard).find(({ id }) => id === copy)!.node
    const from = loads.find((load) => load.shard === shard)!.leader
    return unused.some(({ node }) => node === to) ? { shard, from, to, part: null } : []
  })
}

/** Whether there are enough healthy nodes for a new shard. */
function mayCopy({ terms, control }: ShardMap, targets: readonly string[]): boolean {
  return targets.length >= Math.min(terms.copies, control.copies.length)
}

function isPinned(loads: readonly LedShard[], shard: number): boolean {
  return loads.some((load) => load.shard === shard && load.isPinned === true)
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
