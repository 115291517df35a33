import type { Operations } from '../../shards/status.ts'
import type { Batch, Change, Found, Listing, Page, StoredRow } from '../../rows/operations.ts'
import { bytesOfChange, MAX_WRITE_BYTES, type ShardListener, type Shards, type WriteResult } from '../../shards/shards.ts'
import {
  CLOSED,
  type Commit,
  type Committed,
  type Listed,
  type Read,
  type ShardClaim,
  type ShardKey,
  type ShardListing,
  type ShardState,
} from '../engine.ts'
import type { EngineSpace, Holder } from './engine-space.ts'
import { Queue, type Queued } from '../queue.ts'

/** The size of the answer to a read, and of a page. */
const MAX_READ_BYTES = 2 * 1024 * 1024
/** Reads share a query up to this number of keys. */
const MAX_READ_KEYS = 2_048
/** Listings share a query up to this number, and this many such queries run concurrently. */
const MAX_LISTINGS = 64
const LIST_QUEUES = 4
/** Claims share a query up to this number. */
const MAX_CLAIMS = 256

interface Pending<T> extends Queued {
  readonly shard: number
  resolve(result: T): void
}

interface PendingClaim extends Pending<number>, ShardClaim {}

interface PendingList extends Pending<Listed>, ShardListing {}

interface PendingWrite extends Pending<readonly WriteResult[]> {
  readonly fence: number
  readonly batches: readonly Batch[]
  /** The results of the first batches, which earlier commits have carried. */
  readonly results: WriteResult[]
}

interface PendingRead extends Pending<{ readonly state: ShardState | null; readonly rows: Read['rows'] }> {
  readonly keys: readonly string[]
}

/** Shards in the database of an engine. Concurrent writes to many shards share one query, and so do reads, listings and claims. */
export class EngineShards implements Shards {
  /** The status and the operations of the entity type. */
  readonly keyspace: Operations
  readonly lookUpClaims: (() => void) | undefined
  readonly #type: EngineSpace
  /** Odd and even shards take turns, so that this node runs handlers while the database commits. */
  readonly #writes: readonly Queue<PendingWrite>[]
  readonly #reads: Queue<PendingRead>
  readonly #lists: readonly Queue<PendingList>[]
  readonly #claims: Queue<PendingClaim>
  #serial = 0
  /** The `next` of the latest commit, by shard. */
  readonly #attempted = new Map<number, number>()

  constructor(type: EngineSpace) {
    this.#type = type
    const { node } = type
    this.#writes = [0, 1].map(() => new Queue(node, (writes) => this.#commit(writes)))
    this.#reads = new Queue(node, (reads) => this.#read(reads))
    this.#lists = Array.from({ length: LIST_QUEUES }, () => new Queue(node, (lists) => this.#list(lists), MAX_LISTINGS))
    this.#claims = new Queue(node, (claims) => this.#claim(claims), MAX_CLAIMS)
    this.keyspace = type.operations
    this.lookUpClaims = type.node.hasTable ? () => type.node.lookUp() : undefined
  }

  start(listener: ShardListener): void {
    this.#type.start(listener)
  }

  async claim(shard: number, description?: string): Promise<number> {
    const { node, claimed } = this.#type
    const holder = description && JSON.stringify([node.system.uid, description] satisfies Holder)
    const fence = this.#type.isClosed
      ? CLOSED
      : await new Promise<number>((resolve, reject) => this.#claims.add({ shard, holder, resolve, reject }))
    this.#checkOpen(fence)
    claimed.set(shard, { fence, revision: fence })
    return fence
  }

  /** Returns 0 if the database has lost writes of this node's claim, which ends that claim. */
  async fence(shard: number): Promise<number> {
    const known = this.#type.claimed.get(shard)
    const { state } = await this.#get(shard, [])
    if (state === null) return 0
    if (known === undefined || state.revision >= known.revision) return state.fence
    this.#type.rewound()
    return state.fence === known.fence ? 0 : state.fence
  }

  write(shard: number, fence: number, batches: readonly Batch[]): Promise<readonly WriteResult[]> {
    if (batches.length === 0) return Promise.resolve([])
    return new Promise((resolve, reject) =>
      this.#writes[shard % 2]!.add({ shard, fence, batches, results: [], resolve, reject }),
    )
  }

  async get(shard: number, keys: readonly string[], revision: number, untilMs?: number): Promise<Found> {
    const { state, rows } = await this.#get(shard, keys, untilMs)
    this.#checkOpen(state?.fence)
    if (state !== null && state.revision >= revision) return { rows }
    if (state !== null) this.#type.rewound()
    return { elsewhere: true }
  }

  async list(shard: number, listing: Listing, _revision?: number, untilMs?: number): Promise<Page> {
    const { rows, following, fence, revision } = await new Promise<Listed>((resolve, reject) =>
      this.#lists[shard % LIST_QUEUES]!.add({ shard, listing, untilMs, resolve, reject }),
    )
    const { ranges } = this.#type
    this.#checkOpen(fence)
    const spans = [{ from: ranges[shard - 1]!.from, to: ranges[shard]?.from ?? null }]
    // The smallest string after a key is the key followed by a zero character.
    return { rows, next: following !== null && listing.reverse ? `${following}\0` : following, spans, revision }
  }

  listBacklogMs(shard: number): number {
    return this.#lists[shard % LIST_QUEUES]!.backlogMs
  }

  #checkOpen(fence: number | undefined): void {
    if (fence === CLOSED) throw this.#type.closed()
  }

  #get(
    shard: number,
    keys: readonly string[],
    untilMs?: number,
  ): Promise<{ readonly state: ShardState | null; readonly rows: readonly (StoredRow | null)[] }> {
    return new Promise((resolve, reject) => this.#reads.add({ shard, keys, untilMs, resolve, reject }))
  }

  async #claim(claims: readonly PendingClaim[]): Promise<readonly PendingClaim[]> {
    const { node, id } = this.#type
    // A node that resumes after a pause must not take its former shards from their new owners.
    if (node.hasLapsed && this.#type.release()) throw this.#type.unavailable()
    const sorted = claims.toSorted((a, b) => a.shard - b.shard)
    const fences = await node.breakers.call('claim', (database) => database.claim(id, sorted))
    for (const [i, { resolve }] of sorted.entries()) resolve(fences[i]!)
    return []
  }

  /** @returns the listings that have no answer yet */
  async #list(lists: readonly PendingList[]): Promise<readonly PendingList[]> {
    const { node, id } = this.#type
    const pages = await node.breakers.call(
      'list',
      (database) => database.list(id, lists, MAX_READ_BYTES),
      lastDeadline(lists),
    )
    for (const [i, page] of pages.entries()) lists[i]!.resolve(page)
    return lists.slice(pages.length)
  }

  /** @returns the reads that have no answer yet */
  async #read(reads: readonly PendingRead[]): Promise<readonly PendingRead[]> {
    const id = this.#type.id
    const shards = [...new Set(reads.map(({ shard }) => shard))]
    const keys: ShardKey[] = []
    for (const read of reads) if (keys.length < MAX_READ_KEYS) for (const key of read.keys) keys.push([read.shard, key])
    const found = await this.#type.node.breakers.call(
      'read',
      (database) => database.read(id, shards, keys, MAX_READ_BYTES),
      lastDeadline(reads),
    )
    const states = new Map(shards.map((shard, i) => [shard, found.shards[i]!]))
    const unanswered: PendingRead[] = []
    let next = 0
    for (const read of reads) {
      const rows = found.rows.slice(next, next + read.keys.length)
      next += read.keys.length
      if (rows.length > 0 || read.keys.length === 0) read.resolve({ state: states.get(read.shard)!, rows })
      else unanswered.push(read)
    }
    return unanswered
  }

  /** @returns the writes with batches that did not fit in the commit */
  async #commit(writes: readonly PendingWrite[]): Promise<readonly PendingWrite[]> {
    const { node, claimed } = this.#type
    const id = this.#type.id
    const { fences, batches } = packed(writes)
    const shards = [...fences]
      .sort(([a], [b]) => a - b)
      .map(([shard, fence]) => {
        const claim = claimed.get(shard)
        if (claim?.fence !== fence) return { shard, fence, revision: 0 }
        const next = Math.max(claim.revision, this.#attempted.get(shard) ?? 0) + 1
        this.#attempted.set(shard, next)
        return { shard, fence, revision: claim.revision, next }
      })
    const commit: Commit = { serial: ++this.#serial, nowMs: node.clock.wall(), shards, batches }
    const committed = await node.breakers.call('commit', (database) => database.commit(id, commit))
    const revisions = new Map(shards.map(({ shard }, i) => [shard, committed.revisions[i]!]))
    for (const { shard, fence } of shards) {
      const revision = revisions.get(shard)!
      if (revision > 0 && claimed.get(shard)?.fence === fence) claimed.set(shard, { fence, revision })
    }
    // A heartbeat shows whether the shard has another owner, or the database has lost writes.
    if (committed.revisions.includes(0)) void node.refresh()
    const conflicts = new Map<number, Committed['conflicts'][number]>()
    for (const conflict of committed.conflicts) conflicts.set(conflict.batch, conflict)
    for (const [i, { shard, write }] of batches.entries()) {
      const [revision, conflict] = [revisions.get(shard)!, conflicts.get(i)]
      if (conflict !== undefined) write.results.push({ conflict: { key: conflict.key, revision: conflict.revision } })
      else write.results.push(revision === 0 ? { elsewhere: true } : { revision })
      if (write.results.length === write.batches.length) write.resolve(write.results)
    }
    return writes.filter(({ results, batches }) => results.length < batches.length)
  }
}

function lastDeadline(requests: readonly Queued[]): number {
  return requests.reduce((last, { untilMs = Number.POSITIVE_INFINITY }) => Math.max(last, untilMs), 0)
}

interface Packed {
  /** By shard. */
  readonly fences: ReadonlyMap<number, number>
  readonly batches: readonly (Commit['batches'][number] & { readonly write: PendingWrite })[]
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
        return { fences, batches }
      const before = keys.size
      for (const { key } of batch) keys.add(key)
      fences.set(shard, fence)
      batches.push({ shard, write, changes: keys.size - before === batch.length ? batch : merged(batch) })
    }
  }
  return { fences, batches }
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
