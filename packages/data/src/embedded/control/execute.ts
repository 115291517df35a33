import type { ActorSystem, Logger } from '@troupe/core'
import { type Named, titleOf } from '../../rows/errors.ts'
import { groupName, type ShardMap } from '../../shards/shard-map.ts'
import { describeMove, isWeighed, type LeadMove, type Move, type Split, type WeighedMove } from '../placement/move.ts'
import { nodesBeside, withReplicaMoves } from '../placement/rules/replicas.ts'
import { isOversized } from '../placement/rules/size.ts'
import type { Snapshot } from '../placement/snapshot.ts'
import { handoverStarted, mergeStarted, splitStarted } from '../placement/spans.ts'
import type { Replication } from '../replication/replication.ts'
import { CONTROL, type ControlClient, changeMap } from './control-group.ts'
import { drainShards } from './drains.ts'
import type { Reserve } from './node-usage.ts'
import { Transfers } from './transfers.ts'

interface ExecutorOptions extends Named {
  readonly replicate: Replication
}

/** Other keyspaces may have taken the best moves. */
const MAX_ATTEMPTS = 4
/** A move counts as waiting for this long after a node has last asked it to wait for running jobs. */
const DRAINING_MS = 5_000

/** Executes the moves of the rules: it reserves their nodes, drains their shards, changes the map, and logs each move with its reason. */
export class Executor {
  /** See `Snapshot`. */
  readonly indivisible: Map<number, number> = new Map()
  readonly #system: ActorSystem
  readonly #options: ExecutorOptions
  readonly #log: Logger
  readonly #transfers: Transfers
  /** An open move is repeated without a new reservation. */
  readonly #reserved = new WeakSet<Move>()
  /** The time at which a move last had to wait for running jobs. */
  #drainingMs = Number.NEGATIVE_INFINITY

  /** @param failed see `Transfers` */
  constructor(
    system: ActorSystem,
    options: ExecutorOptions,
    log: Logger,
    failed: (source: number, error: unknown) => void,
  ) {
    this.#system = system
    this.#options = options
    this.#log = log
    this.#transfers = new Transfers(system, options, failed)
  }

  get isDraining(): boolean {
    return this.#system.clock.now() - this.#drainingMs < DRAINING_MS
  }

  /** Continues the span transfers of the map. */
  resume(control: ControlClient, { map, loads, limits }: Snapshot): void {
    const oversized = loads.filter((load) => isOversized(load, limits)).map(({ shard }) => shard)
    this.#transfers.step(control, map, new Set(oversized))
  }

  /** The controllers of all keyspaces see the same nodes, so some moves need a grant. @returns those of one rule that may start */
  async reserve(moves: readonly Move[], reserve: Reserve): Promise<readonly Move[]> {
    if (moves.every(isWeighed)) return firstGranted(moves, reserve)
    const isGranted = async (move: Move): Promise<boolean> => {
      if ((move.kind !== 'lead' && move.kind !== 'span') || move.reason !== 'busy' || this.#reserved.has(move))
        return true
      this.#reserved.add(move)
      return (await reserve(move.from, { kind: 'work' })) && reserve(move.to, { kind: 'work' })
    }
    const granted = await Promise.all(moves.map(isGranted))
    return moves.filter((_, i) => granted[i])
  }

  /** Starts the moves of one stage. Those that need no query share one change of the map. */
  async start(control: ControlClient, snapshot: Snapshot, moves: readonly Move[]): Promise<void> {
    const needsMiddle = (move: Move): move is Split => move.kind === 'split' && move.at === null
    for (const split of moves.filter(needsMiddle)) await this.#splitInHalf(control, snapshot, split)
    const changes = moves.filter((move) => move.kind !== 'lead' && !needsMiddle(move))
    if (changes.length > 0) await this.#change(control, snapshot, changes)
    await this.lead(
      snapshot.map,
      moves.filter((move) => move.kind === 'lead'),
    )
  }

  /** A transfer of leadership waits for its replica and for running jobs, so the rules repeat it. It is logged when it happens. */
  async lead(map: ShardMap, moves: readonly LeadMove[]): Promise<void> {
    const { name, replicate } = this.#options
    const drain = async (move: LeadMove): Promise<boolean> => {
      const clearance = await drainShards(this.#system, name, [move.shard], true)
      if (clearance === 'draining') this.#drainingMs = this.#system.clock.now()
      if (clearance === 'granted') this.log([move], map)
      return clearance === 'granted'
    }
    const strategyOf = ({ shard }: LeadMove): Replication => (shard === 0 ? CONTROL : replicate)
    await Promise.all(
      moves.map((move) =>
        strategyOf(move).lead?.(this.#system, groupName(name, map, move.shard), move.copy, () => drain(move)),
      ),
    )
  }

  /** @param map has the names of the nodes */
  log(moves: readonly Move[], map: ShardMap): void {
    for (const move of moves) this.#log.info(`${titleOf(this.#options)}: ${describeMove(move, map)}`)
  }

  async #splitInHalf(control: ControlClient, snapshot: Snapshot, split: Split): Promise<void> {
    const at = await this.#transfers.middleOf(snapshot.map, split.shard)
    const { rows } = snapshot.loads.find(({ shard }) => shard === split.shard)!
    this.indivisible.set(split.shard, at === null ? rows : 0)
    if (typeof at === 'string') await this.#change(control, snapshot, [{ ...split, at }])
  }

  async #change(control: ControlClient, snapshot: Snapshot, moves: readonly Move[]): Promise<void> {
    let started: Move[] = []
    await changeMap(control, (latest) => {
      started = []
      return moves.reduce((map, move) => {
        const next = withMove(map, move, snapshot)
        if (next !== map) started.push(move)
        return next
      }, latest)
    })
    this.log(started, snapshot.map)
  }
}

/** @returns the same map if it no longer allows the move */
function withMove(map: ShardMap, move: Move, { map: planned, targets, limits }: Snapshot): ShardMap {
  switch (move.kind) {
    case 'replica':
      return map.epoch === planned.epoch ? withReplicaMoves(map, [move]) : map
    case 'span': {
      const nodes = nodesBeside(map, move.shard, move.to, targets)
      return nodes === null ? map : handoverStarted(map, move.shard, move.part, nodes)
    }
    case 'split': {
      const next = move.at === null ? map : splitStarted(map, move.shard, move.at)
      return next !== map && move.reason === 'first-shards' ? { ...next, askedShards: limits.shards } : next
    }
    case 'merge':
      return mergeStarted(map, move.shard, move.into)
    case 'lead':
      return map
  }
}

/** The first move that both of its nodes grant, if any. */
async function firstGranted(moves: readonly WeighedMove[], reserve: Reserve): Promise<readonly WeighedMove[]> {
  for (const move of moves.slice(0, MAX_ATTEMPTS)) {
    const { shard, from, to, weight, middle } = move
    if (!(await reserve(to, { kind: 'gain', shard, weight, limit: middle + weight / 4 }))) continue
    return (await reserve(from, { kind: 'loss', shard, weight, limit: middle - weight / 4 })) ? [move] : []
  }
  return []
}
