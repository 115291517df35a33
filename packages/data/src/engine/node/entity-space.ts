import { warnLimited } from '@troupe/core/internal'
import { titleOf } from '../../rows/errors.ts'
import type { ShardListener } from '../../shards/shards.ts'
import type { KeyspaceStatus } from '../../shards/status.ts'
import { type Move, RELAYS, type ShardState } from '../engine.ts'
import { movesOf } from './assignment.ts'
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

/** An entity type in an engine. It tracks the owners of the shards, and makes the moves that are up to this node. */
export class EntitySpace extends EngineSpace {
  readonly kind = 'entities'
  /** The latest claim of this node on each shard, with the revision of its latest write, until the table shows another fence. */
  readonly claimed: Map<number, ShardState> = new Map()
  /** The moves that would balance the shards, as of the last heartbeat. */
  moves: readonly Move[] = []
  /** Whether one of those moves waits for the running jobs of this node. */
  isDraining = false
  protected listener: ShardListener | null = null
  readonly #runsEntities: boolean
  /** The shards that the table gives to this node. The listener is told of each change. */
  readonly #assigned = new Set<number>()
  /** A copy of `claimed` from before the latest heartbeat. Its answer must show at least these revisions. */
  #noted: ReadonlyMap<number, ShardState> = new Map()
  /** The inputs from which `moves` was computed. */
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
    // Only its owner gives a shard away, so that two live nodes never both consider it theirs.
    const due = this.moves.filter(({ from }) => from === system.uid || from === null || !live.has(from))
    const moves = due.filter((move) => this.#isDrained(move))
    this.isDraining = moves.length < due.length
    const given = new Set(moves.map(({ shard }) => shard))
    for (const { shard } of this.ranges)
      this.#assign(shard, this.shards[shard - 1]?.owner === system.uid && !given.has(shard))
    if (moves.length > 0) await breakers.call('assign', (database) => database.assign(this.id, moves))
    return moves.length > 0
  }

  /** A node that offers nothing is isolated, or has already waited for its jobs in its stop. */
  #isDrained({ shard, from }: Move): boolean {
    return from !== this.lease.system.uid || !this.isOffered || this.listener?.drain?.(shard) !== false
  }

  #plan(): void {
    const { shards } = this
    const { isInGrace, peers } = this.lease
    const { census } = peers
    const planned = { census, owners: `${isInGrace} ${shards.map(({ owner }) => owner)}` }
    if (this.#planned?.census === census && this.#planned.owners === planned.owners) return
    this.#planned = planned
    const spared = new Set<string | null>(
      isInGrace ? census.nodes.filter(({ state }) => state === 'expired').map(({ uid }) => uid) : [],
    )
    const owners = shards.map(({ owner }, i) => [i + 1, owner] as const).filter(([, owner]) => !spared.has(owner))
    this.moves = movesOf(new Map(owners), this.candidates, this.id)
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
    if (!this.#assigned.has(1)) return null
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

  // Claims

  /** With links on demand, the nodes read the claims of others from the table, instead of announcing their own to all. */
  #reportClaims(): void {
    const { hasTable, system, peers } = this.lease
    const { listener } = this
    if (!hasTable || listener === null) return
    for (const [i, { fence, holder }] of this.shards.entries()) {
      if (holder === null || this.#reported.get(i + 1) === fence) continue
      const { uid, claim } = decodeHolder(holder)
      if (uid === system.uid || !peers.census.live.has(uid)) continue
      this.#reported.set(i + 1, fence)
      listener.claimedElsewhere?.(i + 1, fence, claim)
    }
  }

  /** An idle shard makes no queries, so only the heartbeat shows that its claim has ended. */
  #checkClaims(): void {
    let isRewound = false
    for (const [number, { fence, revision }] of this.#noted) {
      const shard = this.shards[number - 1]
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
