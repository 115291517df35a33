import { InvalidOptionError } from '@troupe/core'
import { type KeyspaceView, warnLimited } from '@troupe/core/internal'
import type { KeyspaceStatus, Operations } from '../../shards/status.ts'
import { EngineError, KeyspaceOptionsError, type Named, titleOf } from '../../rows/errors.ts'
import type { Partition } from '../../rows/partition.ts'
import type { Range } from '../../shards/shard-map.ts'
import type { Terms } from '../../rows/partition.ts'
import type { ShardListener } from '../../shards/shards.ts'
import { movesOf } from './assignment.ts'
import { CLOSED, type Leases, type Move, type OwnedShard, type ShardState, type Space } from '../engine.ts'
import type { Census, EngineNode } from './engine-node.ts'
import { engineStatus } from './engine-status.ts'
import { compareWithRivals } from './rivals.ts'
import type { Sweepable } from './sweeper.ts'

/** The number of expired rows that one query deletes. */
const EXPIRED_ROWS = 1_000

export interface SpaceOptions extends Named {
  readonly partition: Partition
  /** The number of shards of a new space. */
  readonly shards: number
  /** Whether this node accepts shards. For a keyspace: whether it may be the node that deletes expired rows. */
  readonly runsEntities: boolean
}

/** The `holder` of a claim, as JSON: the uid of the node, and its description of the claim. */
export type Holder = readonly [uid: string, claim: string]

/** The listener of a keyspace, whose shards have no owners. */
export interface SharedListener extends Pick<ShardListener, 'layout' | 'refused'> {
  /** Reports the shards after each heartbeat. */
  polled(shards: readonly ShardState[]): void
  /** Deletes some expired rows and old changes. One node calls it, and again while it returns true. */
  sweep(): Promise<boolean>
}

/** One entity type or keyspace in an engine. For entities it tracks the owners of the shards, and makes the moves that are up to this node. */
export class EngineSpace {
  readonly node: EngineNode
  /** Null until the space is open. */
  space: Space | null = null
  /** The range at index `i` belongs to shard `i + 1`. */
  ranges: readonly Range[] = []
  /** The latest claim of this node on each shard, with the revision of its latest write, until the table shows another fence. */
  readonly claimed: Map<number, ShardState> = new Map()
  /** The moves that would balance the shards, as of the last heartbeat. */
  moves: readonly Move[] = []
  /** The digest of the shards at the last heartbeat. */
  digest = ''
  readonly name: string
  readonly kind: Named['kind']
  readonly partition: Partition
  readonly operations: Operations = {
    status: async () => this.status(),
    drain: (node) => this.drain(node, true),
    undrain: (node) => this.drain(node, false),
  }
  readonly #initialShards: number
  readonly #runsEntities: boolean
  readonly #joinedMs: number
  /** Whether the other nodes were asked for their stores. Until then this node uses no shard. */
  #isCompared = false
  #listener: ShardListener | null = null
  #shared: SharedListener | null = null
  /** The reason why this node must not use the space. */
  #refusal: Error | null = null
  /** The shards at the last heartbeat; null before the first. */
  #shards: readonly OwnedShard[] | null = null
  /** The inputs from which `moves` and the candidates were computed. */
  #planned: { readonly census: Census; readonly owners: string } | null = null
  #offering: { readonly census: Census; readonly uids: readonly string[] } | null = null
  /** The fence of the last claim that was reported to the listener, by shard. */
  readonly #reported = new Map<number, number>()
  readonly #assigned = new Set<number>()
  /** The owners that this node has no connection to, and since when. */
  #strangers = new Map<string, number>()

  constructor(node: EngineNode, { name, kind, partition, shards, runsEntities }: SpaceOptions) {
    this.node = node
    this.name = name
    this.kind = kind
    this.partition = partition
    this.#initialShards = shards
    this.#runsEntities = runsEntities
    this.#joinedMs = node.system.clock.wall()
  }

  start(listener: ShardListener): void {
    this.#listener = listener
    const refusal = this.#refusal
    if (refusal !== null) listener.refused(refusal)
    this.#announceLayout()
    for (const shard of this.#assigned) listener.assigned(shard, true)
  }

  /** Call it before the space is open. */
  startShared(listener: SharedListener): void {
    this.#shared = listener
  }

  /** @throws unless the space is open */
  get id(): number {
    if (this.space === null) throw this.unavailable()
    return this.space.id
  }

  get refusal(): Error | null {
    return this.#refusal
  }

  /** Whether a restore had closed the shards at the last heartbeat. */
  get isClosed(): boolean {
    return this.#shards?.[0]?.fence === CLOSED
  }

  /** The error for work on a closed shard. */
  closed(): EngineError {
    const what = `${titleOf(this)} is being restored into ${this.node.engine.name}`
    return new EngineError('restoring', `${what}; if the restore was interrupted, run it again`)
  }

  /** Whether this node accepts shards. */
  get isOffered(): boolean {
    const { isLeaving, isIsolated, mismatch, clock } = this.node
    const isAble = this.#refusal === null && mismatch === null && !isLeaving && !isIsolated && clock.isCompared
    return this.#runsEntities && isAble
  }

  /** Whether this node still runs shards that another node should run. */
  get isHandingOver(): boolean {
    return this.claimed.size > 0 && this.#candidates().length > 0
  }

  /** Opens the space, unless it is open. The next heartbeat retries after a failure. */
  async open(): Promise<void> {
    if (this.space !== null || this.#refusal !== null) return
    const { name, partition, kind } = this
    const shards = partition.starts(this.#initialShards).length
    let space: Space
    try {
      space = await this.node.breakers.call('open', (database) => database.open(name, shards, partition.name))
    } catch (error) {
      return this.node.system.log.debug(`${titleOf(this)} is not open yet; retrying`, error)
    }
    // A backup may have opened it meanwhile.
    if (this.space !== null || this.node.isLeaving) return
    if (space.partition !== partition.name) {
      const termsOf = (partition: string): Terms => ({ partition, replicate: 'engine', copies: 0 })
      const refusal = new KeyspaceOptionsError(name, termsOf(partition.name), termsOf(space.partition), kind)
      this.node.system.log.error(refusal.message)
      return this.refuse(refusal)
    }
    this.space = space
    this.ranges = partition.starts(space.shards).map((from, i) => ({ from, shard: i + 1 }))
    void compareWithRivals(this, this.#joinedMs).then(() => {
      this.#isCompared = true
      this.#announceLayout()
    })
  }

  #announceLayout(): void {
    const numbers = this.ranges.map(({ shard }) => shard)
    if (this.#isCompared && this.#refusal === null)
      (this.#shared ?? this.#listener)?.layout(String(this.id), numbers, this.ranges)
  }

  /** A copy of `claimed`, to compare with a later read of the table. */
  claims(): ReadonlyMap<number, ShardState> {
    return new Map(this.claimed)
  }

  /**
   * Applies the result of a heartbeat.
   *
   * @param changed the shards, unless they are as before
   * @param claims the claims of this node from before the heartbeat
   * @returns whether this node has moved shards
   */
  async apply(
    changed: Leases['spaces'][number] | undefined,
    claims: ReadonlyMap<number, ShardState>,
  ): Promise<boolean> {
    const { system, breakers, census } = this.node
    const { live } = census
    const { id } = this.space!
    const shards = changed?.shards ?? this.#shards!
    this.#shards = shards
    this.digest = changed?.digest ?? this.digest
    const shared = this.#shared
    if (shared !== null) {
      shared.polled(shards)
      return false
    }
    this.#checkClaims(shards, claims)
    this.#reportClaims(shards)
    this.#plan(shards)
    // Only its owner gives a shard away, so that two live nodes never both consider it theirs.
    const moves = this.moves.filter(({ from }) => from === system.uid || from === null || !live.has(from))
    const given = new Set(moves.map(({ shard }) => shard))
    for (const { shard } of this.ranges)
      this.#assign(shard, shards[shard - 1]?.owner === system.uid && !given.has(shard))
    if (moves.length > 0) await breakers.call('assign', (database) => database.assign(id, moves))
    return moves.length > 0
  }

  #plan(shards: readonly OwnedShard[]): void {
    const { census, isInGrace } = this.node
    const planned = { census, owners: `${isInGrace} ${shards.map(({ owner }) => owner)}` }
    if (this.#planned?.census === census && this.#planned.owners === planned.owners) return
    this.#planned = planned
    const spared = new Set<string | null>(
      isInGrace ? census.nodes.filter(({ state }) => state === 'expired').map(({ uid }) => uid) : [],
    )
    const owners = shards.map(({ owner }, i) => [i + 1, owner] as const).filter(([, owner]) => !spared.has(owner))
    this.moves = movesOf(new Map(owners), this.#candidates(), this.id)
    this.#findStrangers(shards)
  }

  /** With links on demand, the nodes read the claims of others from the table, instead of announcing their own to all. */
  #reportClaims(shards: readonly OwnedShard[]): void {
    const { hasTable, system, census } = this.node
    for (const [i, { fence, holder }] of hasTable ? shards.entries() : []) {
      if (holder === null || this.#reported.get(i + 1) === fence) continue
      const [uid, claim] = JSON.parse(holder) as Holder
      if (uid === system.uid || !census.live.has(uid) || this.#listener === null) continue
      this.#reported.set(i + 1, fence)
      this.#listener.claimedElsewhere?.(i + 1, fence, claim)
    }
  }

  /** An idle shard makes no queries, so only the heartbeat shows that its claim has ended. */
  #checkClaims(shards: readonly OwnedShard[], claims: ReadonlyMap<number, ShardState>): void {
    let isRewound = false
    for (const [number, { fence, revision }] of claims) {
      const shard = shards[number - 1]
      if (shard?.fence === fence && shard.revision >= revision) continue
      isRewound ||= shard !== undefined && shard.revision < revision
      this.#listener?.fenced(number)
      if (shard?.fence !== fence && this.claimed.get(number)?.fence === fence) this.claimed.delete(number)
    }
    if (isRewound) this.rewound()
  }

  /** Reports that a shard has a lower revision than the database has acknowledged. */
  rewound(): void {
    const what = `${this.node.engine.name} has lost acknowledged saves of ${titleOf(this)}`
    const why = 'probably in a restore, or in a failover to an asynchronous standby'
    warnLimited(this.node.system, `${what}, ${why}; the entities continue from the stored states`, undefined, what)
  }

  #assign(shard: number, isAssigned: boolean): void {
    if (isAssigned === this.#assigned.has(shard)) return
    if (isAssigned) this.#assigned.add(shard)
    else this.#assigned.delete(shard)
    this.#listener?.assigned(shard, isAssigned)
  }

  /** Gives up all shards until the next heartbeat. @returns whether this node had any */
  release(): boolean {
    const shards = [...this.#assigned]
    for (const shard of shards) this.#assign(shard, false)
    return shards.length > 0
  }

  refuse(refusal: Error): void {
    this.release()
    this.#refusal = refusal
    ;(this.#shared ?? this.#listener)?.refused(refusal)
  }

  /** The nodes that should run shards, in order. Drained nodes do so only while there is no other. */
  #candidates(): readonly string[] {
    const { census } = this.node
    if (this.space === null) return []
    if (this.#offering?.census === census) return this.#offering.uids
    const { id } = this.space
    const offering = [...census.live.values()].filter(({ offers }) => offers.includes(id))
    const undrained = offering.filter(({ drained }) => !drained.includes(id))
    this.#offering = { census, uids: (undrained.length > 0 ? undrained : offering).map(({ uid }) => uid).sort() }
    return this.#offering.uids
  }

  #findStrangers(shards: readonly OwnedShard[]): void {
    const { system, clock, census } = this.node
    const { live } = census
    const known = new Set([system.uid, ...system.members.map(({ uid }) => uid)])
    const strangers = shards.flatMap(({ owner }) =>
      owner !== null && live.has(owner) && !known.has(owner) ? owner : [],
    )
    this.#strangers = new Map(strangers.map((uid) => [uid, this.#strangers.get(uid) ?? clock.now()]))
  }

  /** One node deletes the expired rows of all shards. Null on the other nodes. */
  get sweepable(): Sweepable | null {
    const { system, breakers, clock } = this.node
    const { id, digest } = this
    const shared = this.#shared
    if (shared !== null)
      return this.#candidates()[0] === system.uid ? { id, digest, hasHistory: true, sweep: () => shared.sweep() } : null
    const sweep = async (): Promise<boolean> =>
      (await breakers.call('expire', (database) => database.expire(id, clock.wall(), EXPIRED_ROWS))) === EXPIRED_ROWS
    return this.#assigned.has(1) ? { id, digest, hasHistory: false, sweep } : null
  }

  // Operation

  /** The reason why this node cannot serve all entities; null if it can. */
  get problem(): string | null {
    const { breakers, engine, clock, nodes } = this.node
    const failure = this.#refusal ?? breakers.failure
    if (failure !== null) return failure.message
    if (this.#shards?.length === 0)
      return `${engine.name} no longer has ${titleOf(this)}; restore the database, or restart the nodes to start without data`
    if (this.isClosed) return this.closed().message
    if (this.node.mismatch !== null) return this.node.mismatch
    if (this.#shared !== null) return null
    if (this.node.isIsolated) return "this node cannot reach any other node; check the network and the nodes' addresses"
    // A killed node is a stranger to its successor until its lease ends.
    const stranger = nodes.find(({ uid }) => clock.now() - (this.#strangers.get(uid) ?? Infinity) > 2 * engine.leaseMs)
    if (stranger === undefined) return null
    const what = `node "${stranger.name}" runs shards from ${engine.name}, but is not a member of this node's cluster`
    return `${what}; give all nodes the same "membership", or give each cluster its own schema`
  }

  /** The work that keeps this node from being ready; null for none. */
  get #waiting(): string | null {
    if (this.node.hasLapsed || this.#shards === null) return `this node is waiting for ${this.node.engine.name}`
    if (!this.node.clock.isCompared || !this.#isCompared) return 'this node is joining its cluster'
    return null
  }

  /** The error for work that needs a lease, or an open space. */
  unavailable(): Error {
    return (
      this.#refusal ??
      this.node.breakers.failure ??
      new EngineError('unreachable', `${this.node.engine.name} has not answered yet`)
    )
  }

  /** The status as of the last heartbeat. */
  status(): KeyspaceStatus {
    return engineStatus(this, this.#shards ?? [], {
      hasOwners: this.#shared === null,
      isWaiting: this.#waiting !== null,
    })
  }

  /** The status for consoles. The owner of a shard appears as its only replica. */
  view(): KeyspaceView {
    const shards = this.ranges.map(({ shard }) => {
      const owner = this.#shards?.[shard - 1]?.owner ?? null
      return { number: shard, copies: owner === null ? [] : [{ node: owner }] }
    })
    const problem = this.problem ?? this.node.clock.problem
    return { ...this.status(), shards, engine: this.node.engine.name, problem, waiting: this.#waiting }
  }

  /** @param node an `id` of the status */
  async drain(node: string, isDraining: boolean): Promise<void> {
    const { breakers } = this.node
    await this.node.refresh()
    const { space } = this
    if (space === null || this.node.hasLapsed) throw this.unavailable()
    const ids = this.status().nodes.map(({ id }) => id)
    if (!ids.includes(node))
      throw new InvalidOptionError(
        isDraining ? 'drain' : 'undrain',
        'node',
        `the id of a node: ${ids.join(', ')}`,
        node,
      )
    await breakers.call('drain', (database) => database.drain(node, space.id, isDraining))
    await this.node.refresh()
    this.node.wakeAll()
  }
}
