import type { Batch, Change, Found, Listing, Page } from '../../rows/operations.ts'
import type { Range } from '../../shards/shard-map.ts'
import {
  bytesOfChange,
  isLargeBatch,
  MAX_WRITE_BYTES,
  type ShardListener,
  type Shards,
  type WriteResult,
} from '../../shards/shards.ts'
import type { Operations } from '../../shards/status.ts'
import { CLOSED, type Commit, type Committed, type ShardClaim } from '../engine.ts'
import { Queue, type Queued } from '../queue.ts'
import type { EngineNode } from './engine-node.ts'
import { type EntitySpace, encodeHolder } from './entity-space.ts'
import { ShardReads } from './shard-reads.ts'

/** Claims share a query up to this number. */
const MAX_CLAIMS = 256

interface PendingClaim extends Queued, ShardClaim {
  resolve(fence: number): void
}

interface PendingWrite extends Queued {
  readonly shard: number
  readonly fence: number
  readonly batches: readonly Batch[]
  /** The results of the first batches, which earlier commits have carried. */
  readonly results: WriteResult[]
  resolve(results: readonly WriteResult[]): void
}

/** The shards of an entity type in the database of an engine. Concurrent writes to many shards share one query, and so do claims. */
export class EngineShards implements Shards {
  /** The status and the operations of the entity type. */
  readonly keyspace: Operations
  readonly lookUpClaims: (() => void) | undefined
  readonly #node: EngineNode
  readonly #space: EntitySpace
  /** Odd and even shards take turns, so that this node runs handlers while the database commits. */
  readonly #writes: readonly Queue<PendingWrite>[]
  /** Takes over the writes of a shard while one of them is large, so that the other shards do not wait. */
  readonly #slowWrites: Queue<PendingWrite>
  /** The number of writes in that queue, by shard. */
  readonly #slowShards = new Map<number, number>()
  readonly #claims: Queue<PendingClaim>
  readonly #reads: ShardReads
  #serial = 0
  /** The `next` of the latest commit, by shard. */
  readonly #attempted = new Map<number, number>()

  constructor(node: EngineNode, space: EntitySpace) {
    const { lease } = node
    this.#node = node
    this.#space = space
    this.#writes = [0, 1].map(() => new Queue(lease, (writes) => this.#commit(this.#divertSlow(writes))))
    this.#slowWrites = new Queue(lease, (writes) => this.#commit(writes))
    this.#claims = new Queue(lease, (claims) => this.#claim(claims), MAX_CLAIMS)
    this.#reads = new ShardReads(space)
    this.keyspace = node.operationsOf(space)
    this.lookUpClaims = lease.hasTable ? () => node.lookUp() : undefined
  }

  get hasOutbox(): boolean {
    return this.#space.lease.engine.outboxPollMs !== undefined
  }

  get storedRanges(): readonly Range[] | undefined {
    return this.#space.isSplit ? this.#space.ranges : undefined
  }

  start(listener: ShardListener): void {
    this.#space.start(listener)
  }

  async claim(shard: number, description?: string): Promise<number> {
    const { lease, claimed } = this.#space
    const holder = description && encodeHolder({ uid: lease.system.uid, claim: description })
    const fence = this.#space.isClosed
      ? CLOSED
      : await new Promise<number>((resolve, reject) => this.#claims.add({ shard, holder, resolve, reject }))
    if (fence === CLOSED) throw this.#space.closed()
    if (fence === 0) throw new Error(`shard ${shard} no longer exists; the next heartbeat reads its successors`)
    claimed.set(shard, { fence, revision: fence })
    return fence
  }

  /** Returns 0 if the database has lost writes of this node's claim, which ends that claim. */
  async fence(shard: number): Promise<number> {
    const known = this.#space.claimed.get(shard)
    const { state } = await this.#reads.get(shard, [])
    if (state === null) return 0
    if (known === undefined || state.revision >= known.revision) return state.fence
    this.#space.rewound()
    return state.fence === known.fence ? 0 : state.fence
  }

  write(shard: number, fence: number, batches: readonly Batch[]): Promise<readonly WriteResult[]> {
    if (batches.length === 0) return Promise.resolve([])
    return new Promise((resolve, reject) =>
      this.#writes[shard % 2]!.add({ shard, fence, batches, results: [], resolve, reject }),
    )
  }

  async get(shard: number, keys: readonly string[], revision: number, untilMs?: number): Promise<Found> {
    const { state, rows } = await this.#reads.get(shard, keys, untilMs)
    if (state?.fence === CLOSED) throw this.#space.closed()
    if (state !== null && state.revision >= revision) return { rows }
    if (state !== null) this.#space.rewound()
    return { elsewhere: true }
  }

  list(shard: number, listing: Listing, _revision?: number, untilMs?: number): Promise<Page> {
    return this.#reads.list(shard, listing, untilMs)
  }

  listBacklogMs(shard: number): number {
    return this.#reads.listBacklogMs(shard)
  }

  async #claim(claims: readonly PendingClaim[]): Promise<readonly PendingClaim[]> {
    const { lease, id } = this.#space
    // A node that resumes after a pause must not take its former shards from their new owners.
    if (lease.hasLapsed && this.#space.release()) throw this.#space.unavailable()
    const sorted = claims.toSorted((a, b) => a.shard - b.shard)
    const fences = await lease.breakers.call('claim', (database) => database.claim(id, sorted))
    for (const [i, { resolve }] of sorted.entries()) resolve(fences[i]!)
    return []
  }

  /** The commits of a shard must not overtake each other, so all its writes change the queue together. @returns the other writes */
  #divertSlow(writes: readonly PendingWrite[]): readonly PendingWrite[] {
    const counts = this.#slowShards
    for (const { shard, batches } of writes) if (!counts.has(shard) && batches.some(isLargeBatch)) counts.set(shard, 0)
    if (counts.size === 0) return writes
    for (const write of writes) {
      const { shard } = write
      if (!counts.has(shard)) continue
      counts.set(shard, counts.get(shard)! + 1)
      const ended = (): void => {
        if (counts.get(shard) === 1) counts.delete(shard)
        else counts.set(shard, counts.get(shard)! - 1)
      }
      void new Promise<readonly WriteResult[]>((resolve, reject) => this.#slowWrites.add({ ...write, resolve, reject }))
        .then(write.resolve, write.reject)
        .then(ended)
    }
    return writes.filter(({ shard }) => !counts.has(shard))
  }

  /** @returns the writes with batches that did not fit in the commit */
  async #commit(writes: readonly PendingWrite[]): Promise<readonly PendingWrite[]> {
    if (writes.length === 0) return writes
    const { lease, claimed } = this.#space
    const id = this.#space.id
    const { fences, batches, bytes } = packed(writes)
    const shards = [...fences]
      .sort(([a], [b]) => a - b)
      .map(([shard, fence]) => {
        const claim = claimed.get(shard)
        if (claim?.fence !== fence) return { shard, fence, revision: 0 }
        const next = Math.max(claim.revision, this.#attempted.get(shard) ?? 0) + 1
        this.#attempted.set(shard, next)
        return { shard, fence, revision: claim.revision, next }
      })
    const commit: Commit = { serial: ++this.#serial, nowMs: lease.clock.wall(), shards, batches }
    const committed = await this.#node.commits.commit(id, commit, bytes)
    const revisions = new Map(shards.map(({ shard }, i) => [shard, committed.revisions[i]!]))
    for (const { shard, fence } of shards) {
      const revision = revisions.get(shard)!
      if (revision > 0 && claimed.get(shard)?.fence === fence) claimed.set(shard, { fence, revision })
    }
    // A heartbeat shows whether the shard has another owner, or the database has lost writes.
    if (committed.revisions.includes(0)) void this.#node.refresh()
    const conflicts = new Map<number, Committed['conflicts'][number]>()
    for (const conflict of committed.conflicts) conflicts.set(conflict.batch, conflict)
    for (const [i, { shard, write }] of batches.entries()) {
      const revision = revisions.get(shard)!
      const conflict = conflicts.get(i)
      if (conflict !== undefined) write.results.push({ conflict: { key: conflict.key, revision: conflict.revision } })
      else write.results.push(revision === 0 ? { elsewhere: true } : { revision })
      if (write.results.length === write.batches.length) write.resolve(write.results)
    }
    return writes.filter(({ results, batches }) => results.length < batches.length)
  }
}

interface Packed {
  /** By shard. */
  readonly fences: ReadonlyMap<number, number>
  readonly batches: readonly (Commit['batches'][number] & { readonly write: PendingWrite })[]
  /** At least the size of the batches. */
  readonly bytes: number
}

/** Takes batches in order, until the commit is full, a key repeats, or a shard would have two fences. */
function packed(writes: readonly PendingWrite[]): Packed {
  const fences = new Map<number, number>()
  const batches: Packed['batches'][number][] = []
  const keys = new Set<string>()
  let bytes = 0
  for (const write of writes) {
    const { shard, fence } = write
    if ((fences.get(shard) ?? fence) !== fence) break
    for (const batch of write.batches.slice(write.results.length)) {
      for (const { key, value } of batch) bytes += bytesOfChange(key, value?.length ?? 0)
      if (batches.length > 0 && (bytes > MAX_WRITE_BYTES || batch.some(({ key }) => keys.has(key))))
        return { fences, batches, bytes }
      const before = keys.size
      for (const { key } of batch) keys.add(key)
      fences.set(shard, fence)
      batches.push({ shard, write, changes: keys.size - before === batch.length ? batch : merged(batch) })
    }
  }
  return { fences, batches, bytes }
}

/** Keeps the last change of each key, with the revision that an earlier change requires. */
function merged(batch: Batch): Batch {
  const changes = new Map<string, Change>()
  for (const change of batch) {
    const revision = changes.get(change.key)?.revision
    changes.set(change.key, revision === undefined ? change : { ...change, revision })
  }
  return [...changes.values()]
}
