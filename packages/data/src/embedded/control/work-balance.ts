import type { Clock } from '@troupe/core'
import type { BusyNode, BusyShard } from '../../shards/offload.ts'
import type { WorkMove } from '../placement/move.ts'
import { comparableNodes, type LoadSnapshot } from '../placement/rules/load.ts'
import { isHandingOver, type MeasuredNode, type WorkLoads } from '../placement/snapshot.ts'
import type { Usage } from './node-usage.ts'

/** A node is measured for at least this time after each move, and over at most the second time. */
const MIN_WINDOW_MS = 2_500
const MAX_WINDOW_MS = 40_000
/** The next move may follow within this many polls of the last one. */
const SETTLING_POLLS = 5
/** Other moves wait at most this long for a slow one. */
const MOVE_MS = 15_000
/** A round takes no further moves after this time. Otherwise moves that keep failing could postpone the next comparison for ever. */
const MAX_ROUND_MS = 120_000

/** Keeps what the rules of load need to know of the past: the reports of the nodes, and the open moves. It runs on the controller. */
export class WorkBalance {
  readonly #clock: Pick<Clock, 'now'>
  /** The reports of each node since its work last moved, the oldest first. */
  readonly #reports = new Map<string, Usage[]>()
  /** The open moves, each with the time until which others wait for it. */
  readonly #moves = new Map<WorkMove, number>()
  /** The number of polls since any move was open. A move may change the load of every node. */
  #calmPolls = 0
  #roundEndMs = 0

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  /** Call it every second. @returns the load of each node in that second, if it is known */
  observe(usages: ReadonlyMap<string, Usage>): readonly BusyNode[] {
    for (const node of this.#reports.keys()) if (!usages.has(node)) this.#reports.delete(node)
    this.#calmPolls = this.#moves.size === 0 ? this.#calmPolls + 1 : 0
    const moving = new Set([...this.#moves.keys()].flatMap(({ from, to }) => [from, to]))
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
    return this.#moves.size > 0 || this.#calmPolls < SETTLING_POLLS
  }

  get loads(): WorkLoads {
    return {
      nodes: this.#reports.size,
      compared: this.#measured(this.#calmPolls),
      latest: this.#measured(Number.POSITIVE_INFINITY, 1),
      open: [...this.#moves.keys()],
      isRoundOver: this.#clock.now() > this.#roundEndMs,
    }
  }

  /** Forgets the moves that have ended. Call it before the rules of load. @param isDraining whether a move waits for running jobs */
  advance(snapshot: LoadSnapshot, isDraining: boolean): void {
    const nowMs = this.#clock.now()
    for (const [move, untilMs] of this.#moves) {
      // A transfer of leadership waits for running jobs.
      const isLate = nowMs >= untilMs && !(move.kind === 'lead' && isDraining)
      if (isLate || !isOpen(move, snapshot)) this.#moves.delete(move)
    }
    if (comparableNodes(snapshot).length > 0) this.#roundEndMs = nowMs + MAX_ROUND_MS
  }

  /** Records the moves that the rules of load have begun. */
  open(moves: readonly WorkMove[]): void {
    for (const move of moves) if (!this.#moves.has(move)) this.#moves.set(move, this.#clock.now() + MOVE_MS)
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

function isOpen({ kind, shard, from, to }: WorkMove, { map, loads, targets }: LoadSnapshot): boolean {
  if (kind === 'span') return isHandingOver(map, shard)
  const isMovable = loads.some((load) => load.shard === shard && load.leader === from && load.isPinned !== true)
  return isMovable && targets.includes(to)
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
