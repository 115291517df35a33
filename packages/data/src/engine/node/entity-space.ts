import { logRetry, warnLimited } from '@troupe/core/internal/operations'
import { EngineError, titleOf } from '../../rows/errors.ts'
import type { ShardWork } from '../../shards/busy-time.ts'
import type { Clearance, ShardListener } from '../../shards/shards.ts'
import type { KeyspaceStatus } from '../../shards/status.ts'
import { type Move, RELAYS, type ShardPart, type ShardState } from '../engine.ts'
import { adoptionsOf, movesOf } from '../placement/assignment.ts'
import { partsForCount } from '../splits.ts'
import { type ChangedShards, EngineSpace, type SpaceOptions } from './engine-space.ts'
import type { Lease } from './lease.ts'
import type { Census } from './peers.ts'
import type { Sweepable } from './sweeper.ts'

export interface EntitySpaceOptions extends SpaceOptions {
  /** Whether this node accepts shards. */
  readonly runsEntities: boolean
}

/** The number of expired rows that one query deletes. */
const EXPIRED_ROWS = 1_000
/** Load splits a type up to this many shards for each node. Whole shards are then small enough to balance it. */
const MAX_SHARDS_PER_NODE = 16
/** A type with costly handlers has at least this many for each node, so that none gets 1.5 times its share of a rush. */
const COSTLY_SHARDS_PER_NODE = 2
/** The time after which a node that lacks the privilege for a split tries again. */
const SPLIT_RETRY_MS = 60_000

/** An entity type in an engine. It tracks the owners of the shards, and makes the moves that are up to this node. */
export class EntitySpace extends EngineSpace {
  readonly kind = 'entities'
  /** The latest claim of this node on each shard, with the revision of its latest write, until the table shows another fence. */
  readonly claimed: Map<number, ShardState> = new Map()
  /** Increases whenever this node gains or loses a shard. */
  changes = 0
  /** Whether a move waits for the running jobs of this node. */
  isDraining = false
  protected listener: ShardListener | null = null
  readonly #runsEntities: boolean
  /** The shards that the table gives to this node. The listener is told of each change. */
  readonly #assigned = new Set<number>()
  /** A copy of `claimed` from before the latest heartbeat. Its answer must show at least these revisions. */
  #noted: ReadonlyMap<number, ShardState> = new Map()
  /** The moves on which all nodes agree, as of the last heartbeat. */
  #agreed: readonly Move[] = []
  /** The moves and splits on which this node has decided, by shard. A move has the shard itself as its only part. */
  readonly #orders = new Map<number, readonly ShardPart[]>()
  /** This node orders no split before this time. */
  #splitsFromMs = Number.NEGATIVE_INFINITY
  #hasWarnedOfCount = false
  /** The inputs from which `#agreed` was computed. */
  #planned: { readonly census: Census; readonly owners: string } | null = null
  /** The fence of the last claim that was reported to the listener, by shard. */
  readonly #reported = new Map<number, number>()
  /** The owners that this node has no connection to, and since when. */
  #strangers = new Map<string, number>()

  constructor(lease: Lease, options: EntitySpaceOptions) {
    super(lease, options)
    this.#runsEntities = options.runsEntities
  }

  start(listener: ShardListener): void {
    this.listener = listener
    if (this.refusal !== null) listener.refused(this.refusal)
    this.announceLayout()
    for (const shard of this.#assigned) listener.assigned(shard, true)
  }

  override refuse(refusal: Error): void {
    this.release()
    super.refuse(refusal)
  }

  // Owners

  override get isOffered(): boolean {
    return this.#runsEntities && super.isOffered
  }

  /** Whether this node still runs shards that another node should run. */
  get isHandingOver(): boolean {
    return this.claimed.size > 0 && this.candidates.length > 0
  }

  /** The moves that are planned, as far as this node knows. */
  get moves(): readonly Move[] {
    const from = this.lease.system.uid
    const ordered = [...this.#orders].flatMap(([shard, parts]) =>
      parts.map(({ owner }) => ({ shard, from, to: owner })),
    )
    return [...this.#agreed, ...ordered]
  }

  /** Call it before each heartbeat. */
  noteClaims(): void {
    this.#noted = new Map(this.claimed)
  }

  async apply(changed: ChangedShards): Promise<boolean> {
    const { system, breakers, peers } = this.lease
    const { live } = peers.census
    this.record(changed)
    this.#checkClaims()
    this.#reportClaims()
    this.#plan()
    this.#reviewOrders()
    // Only its owner gives a shard away, so that two live nodes never both consider it theirs.
    const due = this.moves.filter(({ from }) => from === system.uid || from === null || !live.has(from))
    const answers = due.map((move) => this.#drain(move))
    const moves = due.filter((_, i) => answers[i] === 'granted')
    this.isDraining = answers.includes('draining')
    for (const [i, { shard }] of due.entries()) if (answers[i] === 'refused') this.#orders.delete(shard)
    const given = new Set(moves.map(({ shard }) => shard))
    const kept = new Set(this.#ownedBy(system.uid).filter((shard) => !given.has(shard)))
    for (const shard of new Set([...this.#assigned, ...kept])) this.#assign(shard, kept.has(shard))
    const isSplit = (shard: number): boolean => (this.#orders.get(shard)?.length ?? 0) > 1
    const whole = moves.filter(({ shard }) => !isSplit(shard))
    if (whole.length > 0) await breakers.call('assign', (database) => database.assign(this.id, whole))
    await Promise.all([...given].filter(isSplit).map((shard) => this.#split(shard)))
    return moves.length > 0
  }

  #ownedBy(uid: string): readonly number[] {
    return this.shards.filter(({ owner }) => owner === uid).map(({ shard }) => shard)
  }

  /** A node that offers nothing is isolated, or has already waited for its jobs in its stop. */
  #drain({ shard, from }: Move): Clearance {
    if (from !== this.lease.system.uid || !this.isOffered) return 'granted'
    const isOptional = this.candidates.includes(from)
    return this.listener?.drain?.(shard, isOptional) ?? 'granted'
  }

  #plan(): void {
    const { shards } = this
    const { isInGrace, peers } = this.lease
    const { census } = peers
    const planned = { census, owners: `${isInGrace} ${shards.map(({ shard, owner }) => `${shard} ${owner}`)}` }
    if (this.#planned?.census === census && this.#planned.owners === planned.owners) return
    this.#planned = planned
    const spared = new Set<string | null>(
      isInGrace ? census.nodes.filter(({ state }) => state === 'expired').map(({ uid }) => uid) : [],
    )
    const owners = new Map(shards.filter(({ owner }) => !spared.has(owner)).map(({ shard, owner }) => [shard, owner]))
    this.#agreed = this.isBusy
      ? adoptionsOf(owners, new Map(this.candidates.map((uid) => [uid, census.loads.get(uid)!.busy])))
      : movesOf(owners, this.candidates, this.id)
    this.#findStrangers()
  }

  #findStrangers(): void {
    const { system, clock, peers } = this.lease
    const { live } = peers.census
    const known = new Set([system.uid, ...system.members.map(({ uid }) => uid)])
    const strangers = this.shards.flatMap(({ owner }) =>
      owner !== null && live.has(owner) && !known.has(owner) ? owner : [],
    )
    this.#strangers = new Map(strangers.map((uid) => [uid, this.#strangers.get(uid) ?? clock.now()]))
  }

  #assign(shard: number, isAssigned: boolean): void {
    if (isAssigned === this.#assigned.has(shard)) return
    this.changes++
    if (isAssigned) this.#assigned.add(shard)
    else this.#assigned.delete(shard)
    this.listener?.assigned(shard, isAssigned)
  }

  /** Gives up all shards until the next heartbeat. @returns whether this node had any */
  release(): boolean {
    const shards = [...this.#assigned]
    for (const shard of shards) this.#assign(shard, false)
    return shards.length > 0
  }

  /** The owner of the first shard sweeps. */
  get sweepable(): Sweepable | null {
    if (!this.#assigned.has(this.shards[0]?.shard ?? 1)) return null
    const { breakers, clock } = this.lease
    const { id, digest } = this
    const sweep = async (): Promise<boolean> =>
      (await breakers.call('expire', (database) => database.expire(id, clock.wall(), EXPIRED_ROWS))) === EXPIRED_ROWS
    return { id, digest, hasHistory: false, sweep }
  }

  /** Whether this node delivers the calls of the outbox to this type. All types prefer the same node, so that only one polls. */
  get isRelay(): boolean {
    const { peers, system, hasLapsed } = this.lease
    if (hasLapsed || !this.isOpen || !this.isOffered || this.isClosed) return false
    const { live } = peers.census
    const relays = (uid: string): boolean => live.get(uid)!.offers.includes(RELAYS)
    // A drained node is no candidate, but it may be the only one with an outbox.
    const offering = (): string[] => [...live.keys()].filter((uid) => live.get(uid)!.offers.includes(this.id)).sort()
    return (this.candidates.find(relays) ?? offering().find(relays)) === system.uid
  }

  // Load and splits

  /** Whether this node may give orders. */
  get mayRebalance(): boolean {
    return this.isOpen && this.isOffered && !this.isClosed && this.lease.release.allows('engine-splits', this.name)
  }

  get maySplit(): boolean {
    const hasRoom = this.shards.length < MAX_SHARDS_PER_NODE * this.candidates.length + (this.minShards ?? 0)
    return hasRoom && this.lease.clock.now() >= this.#splitsFromMs
  }

  /** Whether any node reports the type as busy. Its shards are then placed by their busy time, and not by their number. */
  get isBusy(): boolean {
    return [...this.lease.peers.census.loads.values()].some(({ busySpaces }) => busySpaces.includes(this.id))
  }

  get hasChosenCount(): boolean {
    return this.minShards !== undefined
  }

  work(withCuts: boolean): readonly ShardWork[] {
    return this.listener?.work?.(withCuts) ?? []
  }

  /** The shards of a node, without those that have an order. */
  shardsOf(uid: string): readonly number[] {
    return this.#ownedBy(uid).filter((shard) => !this.#orders.has(shard))
  }

  /** Moves or splits a shard of this node after a later heartbeat, once its running jobs have ended. */
  order(shard: number, parts: readonly ShardPart[]): void {
    this.#orders.set(shard, parts)
  }

  /** Drops the orders that are done or outdated, and adds those for more shards. */
  #reviewOrders(): void {
    const { ranges } = this
    const minShards = this.minShards ?? this.#shardsForCost
    if (this.#orders.size === 0 && minShards <= ranges.length) return
    const { system, release } = this.lease
    const staying = new Set(this.mayRebalance ? this.#ownedBy(system.uid) : [])
    for (const { shard } of this.#agreed) staying.delete(shard)
    for (const [shard, parts] of this.#orders)
      if (!staying.has(shard) || parts.some(({ owner }) => !this.candidates.includes(owner))) this.#orders.delete(shard)
    if (minShards <= this.layout.length || !this.maySplit) return
    for (const shard of staying) {
      const parts = partsForCount(shard, ranges.length, minShards).map((part) => ({ shard: part, owner: system.uid }))
      if (parts.length > 1) this.order(shard, parts)
    }
    if (this.#hasWarnedOfCount || !this.hasChosenCount || release.allows('engine-splits', this.name)) return
    this.#hasWarnedOfCount = true
    const what = `${titleOf(this)} gets its ${minShards} shards once the cluster has raised its release`
    system.log.warn(`${what}; update all nodes, and remove "keepRelease"`)
  }

  /** The shards that the type needs before a rush. They are of equal width. A split by another node shows that it needs them. */
  get #shardsForCost(): number {
    let count = this.ranges.length
    const wanted = COSTLY_SHARDS_PER_NODE * this.candidates.length
    if (count === 0 || count >= wanted || this.isBusy) return 0
    if (!this.isSplit && !this.work(false).some(({ isCostly }) => isCostly)) return 0
    while (count < wanted) count *= 2
    return count
  }

  /** The type works without the split, so a failure does not make this node unready. */
  async #split(shard: number): Promise<void> {
    const { system, breakers, clock, engine } = this.lease
    const parts = this.#orders.get(shard)!
    try {
      await breakers.callUnguarded('split', (database) => database.split(this.id, shard, system.uid, parts))
    } catch (error) {
      if (!(error instanceof EngineError)) throw error
      const isLasting = error.reason === 'privilege' || error.reason === 'query'
      this.#orders.delete(shard)
      this.#splitsFromMs = clock.now() + (isLasting ? SPLIT_RETRY_MS : engine.leaseMs)
      const what = `cannot split a shard of ${titleOf(this)}: ${error.message}`
      logRetry(system, error, { what, isExpected: () => !isLasting })
    }
  }

  // Claims

  /** With links on demand, the nodes read the claims of others from the table, instead of announcing their own to all. */
  #reportClaims(): void {
    const { hasTable, system, peers } = this.lease
    const { listener } = this
    if (!hasTable || listener === null) return
    for (const { shard, fence, holder } of this.shards) {
      if (holder === null || this.#reported.get(shard) === fence) continue
      const { uid, claim } = decodeHolder(holder)
      if (uid === system.uid || !peers.census.live.has(uid)) continue
      this.#reported.set(shard, fence)
      listener.claimedElsewhere?.(shard, fence, claim)
    }
  }

  /** An idle shard makes no queries, so only the heartbeat shows that its claim has ended. */
  #checkClaims(): void {
    let isRewound = false
    const shards = new Map(this.shards.map((shard) => [shard.shard, shard]))
    for (const [number, { fence, revision }] of this.#noted) {
      const shard = shards.get(number)
      if (shard?.fence === fence && shard.revision >= revision) continue
      isRewound ||= shard !== undefined && shard.revision < revision
      this.listener?.fenced(number)
      if (shard?.fence !== fence && this.claimed.get(number)?.fence === fence) this.claimed.delete(number)
    }
    if (isRewound) this.rewound()
  }

  /** Reports that a shard has a lower revision than the database has acknowledged. */
  rewound(): void {
    const what = `${this.lease.engine.name} has lost acknowledged saves of ${titleOf(this)}`
    const why = 'probably in a restore, or in a failover to an asynchronous standby'
    warnLimited(this.lease.system, `${what}, ${why}; the entities continue from the stored states`, undefined, what)
  }

  // Status

  override get problem(): string | null {
    return super.problem ?? this.#networkProblem
  }

  /** Entities need their owners, so unlike a keyspace they depend on the links between the nodes. */
  get #networkProblem(): string | null {
    const { engine, clock, peers } = this.lease
    if (peers.isIsolated) return "this node cannot reach any other node; check the network and the nodes' addresses"
    // A killed node is a stranger to its successor until its lease ends.
    const stranger = peers.nodes.find(
      ({ uid }) => clock.now() - (this.#strangers.get(uid) ?? Infinity) > 2 * engine.leaseMs,
    )
    if (stranger === undefined) return null
    const what = `node "${stranger.name}" runs shards from ${engine.name}, but is not a member of this node's cluster`
    return `${what}; give all nodes the same "membership", or give each cluster its own schema`
  }

  override status(): KeyspaceStatus {
    const status = super.status()
    const { live } = this.lease.peers.census
    const unowned = this.shards.filter(({ owner }) => owner === null || !live.has(owner)).length
    return { ...status, moving: this.moves.length, withoutMajority: status.withoutMajority || unowned }
  }
}

/** The node that has claimed a shard, and its description of the claim. The database stores it as a JSON array. */
interface Holder {
  readonly uid: string
  readonly claim: string
}

export function encodeHolder({ uid, claim }: Holder): string {
  return JSON.stringify([uid, claim])
}

function decodeHolder(holder: string): Holder {
  const [uid, claim] = JSON.parse(holder) as [string, string]
  return { uid, claim }
}
