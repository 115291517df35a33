import { BUSY, type BusyNode, handlersOf, type Offload, offloads, shares } from '../../shards/offload.ts'
import { type LoadReport, NO_LOAD, offersOf } from '../placement/load-report.ts'
import { LoadWindow, type MeasuredLoad, type Work } from '../placement/load-window.ts'
import { partsForCut } from '../splits.ts'
import type { EntitySpace } from './entity-space.ts'
import type { Lease } from './lease.ts'

/** A round lasts this many leases, which is six heartbeats, and at least `MIN_ROUND_MS`. */
const ROUND_LEASES = 1.2
const MIN_ROUND_MS = 6_000
/** All nodes have published their loads after this part of a round. */
const PUBLISHED = 0.25
/** A shorter measurement moves nothing. */
const MIN_MEASURED_MS = 2_000
/** A lower load is published as none, so that the row of an idle node does not change. */
const IDLE = 0.1
/** A type is placed by busy time once it takes this share of a node, until it has been below `QUIET` for `QUIET_ROUNDS`. */
const BUSY_TYPE = 0.4
const QUIET = 0.02
const QUIET_ROUNDS = 50
/** The number of a node's shards may differ from the mean by this part. */
const UNEVEN = 0.15

/** A node in one round. Its load includes the moves that this node has ordered so far. */
interface Peer {
  readonly uid: string
  readonly published: LoadReport
  busy: number
  shards: number
}

/**
 * Gives work of this node to nodes that are less busy, or that run fewer shards of all types together.
 *
 * There is no coordinator. Rounds follow the database's clock: each node first publishes its load, and later reads those of all. The
 * n-th fullest node then gives only to the n-th emptiest, so that they do not all choose the same one.
 */
export class Rebalancer {
  readonly #lease: Lease
  readonly #window: LoadWindow
  #round = 0
  #report = NO_LOAD
  /** The measurement of this round, until it is used or outdated. */
  #load: MeasuredLoad | null = null
  /** The sum of `EntitySpace.changes` at the start of the window. */
  #changes = -1
  /** The last round in which each space counts as busy. */
  readonly #busyUntil = new Map<number, number>()

  constructor(lease: Lease) {
    this.#lease = lease
    this.#window = new LoadWindow(lease.system.clock)
  }

  /** The load of this node, for its next heartbeat. */
  get offers(): readonly number[] {
    return this.#report === NO_LOAD ? [] : offersOf({ ...this.#report, busySpaces: [...this.#busyUntil.keys()] })
  }

  beforeHeartbeat(all: readonly EntitySpace[]): void {
    const { peers, hasLapsed } = this.#lease
    const spaces = all.filter(({ mayRebalance }) => mayRebalance)
    if (spaces.length === 0 || hasLapsed || peers.census.live.size < 2) return
    const round = Math.floor(this.#rounds)
    if (round !== this.#round) {
      this.#round = round
      this.#measure(spaces)
    }
    const changes = spaces.reduce((sum, space) => sum + space.changes, 0)
    if (changes !== this.#changes) {
      this.#changes = changes
      this.#window.restart(workOf(spaces))
      this.#load = null
    }
  }

  /** @returns whether it has ordered moves. They start after another heartbeat, which publishes the types that have become busy */
  afterHeartbeat(all: readonly EntitySpace[]): boolean {
    if (this.#load === null || this.#rounds < this.#round + PUBLISHED) return false
    const spaces = all.filter(({ mayRebalance, moves }) => mayRebalance && moves.length === 0)
    if (this.#rounds < this.#round + 1) this.#rebalance(spaces, this.#load)
    this.#load = null
    return spaces.some(({ moves }) => moves.length > 0)
  }

  /** The time of the database, in rounds. */
  get #rounds(): number {
    const { clock, engine } = this.#lease
    return this.#lease.databaseUs(clock.now())! / 1_000 / Math.max(MIN_ROUND_MS, ROUND_LEASES * engine.leaseMs)
  }

  #measure(spaces: readonly EntitySpace[]): void {
    const load = this.#window.measure(workOf(spaces))
    const idle: BusyNode = { node: '', busy: 0, shards: [] }
    let hasSurplus = false
    for (const space of spaces) {
      const own = this.#describe(space, load, load.busy)
      if (handlersOf(own) >= (this.#busyUntil.has(space.id) ? QUIET : BUSY_TYPE)) this.#markBusy(space)
      hasSurplus ||= offloads([own, idle], load.measuredMs).length > 0
    }
    for (const [id, round] of this.#busyUntil) if (round < this.#round) this.#busyUntil.delete(id)
    const shards = spaces.reduce((sum, space) => sum + space.shardsOf(this.#lease.system.uid).length, 0)
    this.#report = { ...NO_LOAD, busy: load.busy < IDLE ? 0 : load.busy, shards, hasSurplus }
    this.#load = load.measuredMs < MIN_MEASURED_MS ? null : load
  }

  #markBusy({ id }: EntitySpace): void {
    this.#busyUntil.set(id, this.#round + QUIET_ROUNDS)
  }

  /** This node, with those shards of a type that it may still give away. */
  #describe(space: EntitySpace, load: MeasuredLoad, busy: number, withCuts: boolean = busy >= BUSY): BusyNode {
    const node = this.#lease.system.uid
    const owned = new Set(space.shardsOf(node))
    const work = space.work(withCuts && space.maySplit)
    for (const { shard, isPinned } of work) if (isPinned) owned.delete(shard)
    const cuts = new Map(work.map(({ shard, cuts }) => [shard, cuts]))
    const shards = (load.shards.get(space.id) ?? []).filter(({ shard }) => owned.has(shard))
    return { node, busy, shards: shards.map((shard) => ({ ...shard, cuts: cuts.get(shard.shard) ?? [] })) }
  }

  #rebalance(spaces: readonly EntitySpace[], load: MeasuredLoad): void {
    const peers = new Map<string, Peer>()
    for (const [uid, published] of this.#lease.peers.census.loads)
      peers.set(uid, { uid, published, busy: published.busy, shards: published.shards })
    const own = peers.get(this.#lease.system.uid)
    for (const space of spaces) {
      const candidates = space.candidates.map((uid) => peers.get(uid)!)
      if (own === undefined || !candidates.includes(own)) continue
      if (this.#offload(space, load, own, candidates) || this.#share(space, load, own, candidates)) continue
      if (!space.isBusy) evenOut(space, own, candidates)
    }
  }

  /** Moves work of this node to a less busy one. @returns whether it has ordered a move */
  #offload(space: EntitySpace, load: MeasuredLoad, own: Peer, candidates: readonly Peer[]): boolean {
    const givers = candidates.filter(({ published }) => published.hasSurplus)
    const partner = partnerOf(own, givers, candidates, 'busy')
    if (partner === undefined) return false
    for (let hasOrdered = false; ; hasOrdered = true) {
      const from = this.#describe(space, load, own.busy)
      const [offload] = offloads([from, { node: partner.uid, busy: partner.busy, shards: [] }], load.measuredMs)
      if (offload === undefined || !give(space, from, offload, own, partner)) return hasOrdered
      this.#markBusy(space)
    }
  }

  /** Moves work of a type to a node that has none of its shards. @returns whether it has ordered a move */
  #share(space: EntitySpace, load: MeasuredLoad, own: Peer, candidates: readonly Peer[]): boolean {
    if (space.hasChosenCount && !space.isBusy) return false
    const unused = candidates.filter(({ uid }) => space.shardsOf(uid).length === 0)
    const givers = candidates.filter((peer) => !unused.includes(peer))
    // The busiest nodes go first while any is too busy.
    const shift = givers.some(({ published }) => published.hasSurplus) ? 0 : this.#round * unused.length
    const partner = partnerOf(own, givers, unused, 'busy', shift)
    if (partner === undefined) return false
    const from = this.#describe(space, load, own.busy, true)
    const [offload] = shares([from, { node: partner.uid, busy: partner.busy, shards: [] }])
    return offload !== undefined && give(space, from, offload, own, partner)
  }
}

function workOf(spaces: readonly EntitySpace[]): Work {
  return new Map(spaces.map((space) => [space.id, space.work(false)]))
}

/** @param shift rotates the ranks of the givers, so that each gets a turn if there are fewer takers */
function partnerOf(
  own: Peer,
  givers: readonly Peer[],
  takers: readonly Peer[],
  measure: 'busy' | 'shards',
  shift = 0,
): Peer | undefined {
  const ascending = (a: Peer, b: Peer): number => a.published[measure] - b.published[measure]
  const rank = givers.toSorted(ascending).reverse().indexOf(own)
  const partner = rank < 0 ? undefined : takers.toSorted(ascending)[(rank + shift) % givers.length]
  return partner === own ? undefined : partner
}

/** @returns false if no split separates the keys on the two sides of the cut */
function give(space: EntitySpace, from: BusyNode, { shard, part }: Offload, own: Peer, partner: Peer): boolean {
  const { busy, cuts } = from.shards.find((one) => one.shard === shard)!
  const parts = part === null ? [{ shard, moves: true }] : partsForCut(shard, space.ranges.length, cuts, part)
  if (part !== null && parts.length === 1) return false
  space.order(
    shard,
    parts.map(({ shard, moves }) => ({ shard, owner: moves ? partner.uid : own.uid })),
  )
  const before = cuts.find(([at]) => at === part?.at)?.[1] ?? 0
  const moved = busy * (part?.side === 'before' ? before : 1 - before)
  own.busy -= moved
  partner.busy += moved
  return true
}

/** Moves one shard to a node with fewer shards of all types. The type itself stays as evenly spread as before. */
function evenOut(space: EntitySpace, own: Peer, candidates: readonly Peer[]): void {
  const partner = partnerOf(own, candidates, candidates, 'shards')
  if (partner === undefined || own.shards - partner.shards < 2 || partner.busy > own.busy + IDLE) return
  const mean = candidates.reduce((sum, { shards }) => sum + shards, 0) / candidates.length
  if (own.shards <= (1 + UNEVEN) * mean && partner.shards >= (1 - UNEVEN) * mean) return
  const shard = space.shardsOf(own.uid)[space.shardsOf(partner.uid).length]
  if (shard === undefined) return
  space.order(shard, [{ shard, owner: partner.uid }])
  own.shards--
  partner.shards++
}
