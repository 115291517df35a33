import { SystemStoppedError } from '@troupe/core/internal/kernel'
import { logRetry } from '@troupe/core/internal/operations'
import { EngineError, KeyspaceOptionsError, type Named, titleOf } from '../../rows/errors.ts'
import type { Partition, Terms } from '../../rows/partition.ts'
import type { Range } from '../../shards/shard-map.ts'
import type { ShardListener } from '../../shards/shards.ts'
import type { KeyspaceStatus } from '../../shards/status.ts'
import { describeOutdated, hasJoinedBefore } from '../../shards/versions.ts'
import type { KeyspaceView } from '../../shards/views.ts'
import { CLOSED, type Leases, type NodeLease, type OwnedShard, type Space } from '../engine.ts'
import type { CallKind } from '../outbox.ts'
import { isRoot, spanOf } from '../splits.ts'
import { engineStatus } from './engine-status.ts'
import type { Lease } from './lease.ts'
import type { Census } from './peers.ts'
import { checkStorageConflicts } from './storage-conflicts.ts'
import type { Sweepable } from './sweeper.ts'

export interface SpaceOptions {
  readonly name: string
  readonly partition: Partition
  /** The number of shards of a new space. */
  readonly shards: number
  /** The option `shards`, if the program has set it. */
  readonly minShards?: number | undefined
  /** See `Database.open`. */
  readonly takes?: CallKind
}

export type SpaceListener = Pick<ShardListener, 'layout' | 'refused'>

/** The shards of a space in the answer to a heartbeat; undefined if they are as before. */
export type ChangedShards = Leases['spaces'][number] | undefined

/**
 * The phases follow each other in this order. A refusal may come in any of them, and is permanent.
 *
 * - `opening`: the database has not returned the space yet
 * - `comparing`: this node asks the others where they store the name, and uses no shard meanwhile
 * - `ready`: the listener knows the layout
 */
type State = { readonly phase: 'opening' } | { readonly phase: 'comparing' | 'ready'; readonly id: number }

/** The rows of one name in an engine. In an `EntitySpace` each shard has an owner; in a `SharedSpace` every node uses all shards. */
export abstract class EngineSpace {
  abstract readonly kind: Named['kind']
  readonly name: string
  readonly partition: Partition
  readonly lease: Lease
  /** The roots, under which the rows are stored. The range at index `i` belongs to shard `i + 1`. Empty until the space is open. */
  ranges: readonly Range[] = []
  /** The digest of the shards at the last heartbeat. */
  digest = ''
  protected abstract readonly listener: SpaceListener | null
  protected readonly minShards: number | undefined
  /** The current shards: `ranges`, until one of those is split. */
  protected layout: readonly Range[] = []
  readonly #initialShards: number
  readonly #takes: CallKind | undefined
  readonly #joinedMs: number
  #state: State = { phase: 'opening' }
  #refusal: Error | null = null
  /** The shards at the last heartbeat; null before the first. */
  #shards: readonly OwnedShard[] | null = null
  /** The result of `candidates`, and its input. */
  #offering: { readonly census: Census; readonly uids: readonly string[] } | null = null

  constructor(lease: Lease, { name, partition, shards, minShards, takes }: SpaceOptions) {
    this.minShards = minShards
    this.lease = lease
    this.name = name
    this.partition = partition
    this.#initialShards = shards
    this.#takes = takes
    this.#joinedMs = lease.system.clock.wall()
  }

  /** Applies the answer to a heartbeat. @returns whether this node has moved shards */
  abstract apply(changed: ChangedShards): Promise<boolean>

  /** One node deletes the expired rows of all shards. Null on the other nodes. */
  abstract get sweepable(): Sweepable | null

  // Start

  get isOpen(): boolean {
    return this.#state.phase !== 'opening'
  }

  get isSplit(): boolean {
    return this.layout !== this.ranges && this.#state.phase === 'ready'
  }

  /** @throws unless the space is open */
  get id(): number {
    if (this.#state.phase === 'opening') throw this.unavailable()
    return this.#state.id
  }

  /** The reason why this node must not use the space. */
  get refusal(): Error | null {
    return this.#refusal
  }

  /** Opens the space, unless it is open. The next heartbeat retries after a failure. */
  async open(): Promise<void> {
    if (this.isOpen || this.#refusal !== null) return
    const { name, partition, kind, lease } = this
    const shards = partition.starts(this.#initialShards).length
    let space: Space
    try {
      space = await lease.breakers.call('open', (database) => database.open(name, shards, partition.name, this.#takes))
    } catch (error) {
      return logRetry(lease.system, error, { what: `${titleOf(this)} is not open yet`, isExpected: true })
    }
    // A backup may have opened it meanwhile.
    if (this.isOpen || lease.phase !== 'running') return
    if (space.partition !== partition.name) {
      const refusal = new KeyspaceOptionsError(name, engineTerms(partition.name), engineTerms(space.partition), kind)
      lease.system.log.error(refusal.message)
      return this.refuse(refusal)
    }
    const { id } = space
    this.#state = { phase: 'comparing', id }
    this.ranges = partition.starts(space.shards).map((from, i) => ({ from, shard: i + 1 }))
    this.layout = this.ranges
    if (kind === 'entities' && this.minShards !== undefined && shards < space.shards)
      lease.system.log.warn(
        `${titleOf(this)} keeps at least ${space.shards} shards, because shards in a database never merge; for ${shards}, restore a backup into a new schema`,
      )
    if (kind === 'keyspace' && this.minShards !== undefined && shards !== space.shards)
      lease.system.log.warn(
        `${titleOf(this)} keeps its ${space.shards} shards, which all nodes use; for ${shards}, restore a backup into a new schema`,
      )
    void checkStorageConflicts(lease, {
      name,
      kind,
      id,
      sinceMs: this.#joinedMs,
      isRefused: () => this.#refusal !== null,
      refuse: (refusal) => this.refuse(refusal),
    }).then(
      () => {
        this.#state = { phase: 'ready', id }
        this.announceLayout()
      },
      (error: unknown) => {
        // A stopping node keeps its lease for a while, but spawns no actor that could compare the space.
        if (!(error instanceof SystemStoppedError)) throw error
      },
    )
  }

  protected announceLayout(): void {
    if (this.#state.phase !== 'ready' || this.#refusal !== null) return
    const numbers = this.layout.map(({ shard }) => shard)
    this.listener?.layout(String(this.id), numbers, this.layout)
  }

  refuse(refusal: Error): void {
    this.#refusal = refusal
    this.listener?.refused(refusal)
  }

  // Heartbeats

  /** Whether this node accepts work for the space: its shards, or the deletion of its expired rows. */
  get isOffered(): boolean {
    const { phase, peers, clock } = this.lease
    const isConnected = peers.mismatch === null && !peers.isIsolated
    return this.#refusal === null && phase === 'running' && isConnected && clock.isCompared && !this.#yields
  }

  /** The outdated nodes that accept the work of this space. */
  get #outdatedNodes(): readonly NodeLease[] {
    return this.isOpen ? this.lease.peers.outdated.filter(({ offers }) => offers.includes(this.id)) : []
  }

  get #outdated(): string | null {
    const [node] = this.#outdatedNodes
    return node === undefined ? null : describeOutdated(this, node.name)
  }

  /** Whether an outdated node was there first. Until the release is raised, one that comes later is only reported. */
  get #yields(): boolean {
    return this.#outdatedNodes.some(({ uid }) => !hasJoinedBefore(this.lease.system, uid))
  }

  /** The nodes that should do that work, in order. Drained nodes do so only while there is no other. */
  get candidates(): readonly string[] {
    const { census } = this.lease.peers
    if (!this.isOpen) return []
    if (this.#offering?.census === census) return this.#offering.uids
    const { id } = this
    const offering = [...census.live.values()].filter(({ offers }) => offers.includes(id))
    const undrained = offering.filter(({ drained }) => !drained.includes(id))
    this.#offering = { census, uids: (undrained.length > 0 ? undrained : offering).map(({ uid }) => uid).sort() }
    return this.#offering.uids
  }

  /** The shards at the last heartbeat, in the order of their numbers. */
  protected get shards(): readonly OwnedShard[] {
    return this.#shards ?? []
  }

  protected record(changed: ChangedShards): void {
    if (changed === undefined) return
    const { shards } = changed
    const isSame =
      shards.length === this.shards.length && shards.every(({ shard }, i) => shard === this.shards[i]!.shard)
    this.#shards = shards
    this.digest = changed.digest
    if (isSame) return
    const layout = shards.every(({ shard }) => isRoot(shard))
      ? this.ranges
      : shards
          .map(({ shard }) => ({ from: spanOf(shard, this.ranges.length).from, shard }))
          .sort((a, b) => (a.from < b.from ? -1 : 1))
    if (layout === this.layout) return
    this.layout = layout
    this.announceLayout()
  }

  // Errors and status

  /** Whether a restore had closed the shards at the last heartbeat. */
  get isClosed(): boolean {
    return this.#shards?.[0]?.fence === CLOSED
  }

  /** The error for work on a closed shard. */
  closed(): EngineError {
    const what = `${titleOf(this)} is being restored into ${this.lease.engine.name}`
    return new EngineError('restoring', `${what}; if the restore was interrupted, run it again`)
  }

  /** The error for work that needs a lease, or an open space. */
  unavailable(): Error {
    return (
      this.#refusal ??
      this.lease.breakers.failure ??
      new EngineError('unreachable', `${this.lease.engine.name} has not answered yet`)
    )
  }

  /** The reason why this node cannot serve all requests; null if it can. */
  get problem(): string | null {
    const { breakers, engine, peers } = this.lease
    const failure = this.#refusal ?? breakers.failure
    if (failure !== null) return failure.message
    if (this.#shards?.length === 0)
      return `${engine.name} no longer has ${titleOf(this)}; restore the database, or restart the nodes to start without data`
    if (this.isClosed) return this.closed().message
    return peers.mismatch ?? this.#outdated
  }

  /** The work that keeps this node from being ready; null for none. */
  get #waiting(): string | null {
    const { hasLapsed, engine, clock } = this.lease
    if (hasLapsed || this.#shards === null) return `this node is waiting for ${engine.name}`
    if (!clock.isCompared || this.#state.phase !== 'ready') return 'this node is joining its cluster'
    return this.#yields ? this.#outdated : null
  }

  /** The status as of the last heartbeat. */
  status(): KeyspaceStatus {
    return engineStatus(this.lease, {
      id: this.isOpen ? this.id : 0,
      shardCount: this.layout.length,
      shards: this.shards,
      problem: this.problem,
      isWaiting: this.#waiting !== null,
    })
  }

  /** The status for consoles. The owner of a shard appears as its only replica. */
  view(): KeyspaceView {
    const owners = new Map(this.shards.map(({ shard, owner }) => [shard, owner]))
    const shards = this.layout.map(({ shard }) => {
      const owner = owners.get(shard) ?? null
      return { number: shard, copies: owner === null ? [] : [{ node: owner }] }
    })
    const problem = this.problem ?? this.lease.clock.problem
    const { engine, release } = this.lease
    return { ...this.status(), shards, engine: engine.name, release: release.status, problem, waiting: this.#waiting }
  }
}

/** The options of a space, in the terms of the embedded store. */
export function engineTerms(partition: string): Terms {
  return { partition, replicate: 'engine', copies: 0 }
}
