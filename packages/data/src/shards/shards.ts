import { MAX_BATCH_BYTES } from '../rows/limits.ts'
import type { Batch, BatchResult, Found, Listing, Page } from '../rows/operations.ts'
import type { ShardWork } from './busy-time.ts'
import type { Range } from './shard-map.ts'

/** The maximum size of an ordinary write, measured by `bytesOfChange`. A Raft operation has at most 4 MiB. */
export const MAX_WRITE_BYTES: number = 4 * 1024 * 1024 - 16 * 1024
/** The same for a write with large values. An operation in parts has at most 64 MiB. */
export const MAX_LARGE_WRITE_BYTES: number = 64 * 1024 * 1024 - 16 * 1024

/** Whether a batch is kept apart from other writes, because they would have to wait too long for it. */
export function isLargeBatch(batch: Batch): boolean {
  let bytes = 0
  for (const { key, value } of batch) {
    if (value !== null && value.length > MAX_BATCH_BYTES) return true
    bytes += bytesOfChange(key, value?.length ?? 0)
  }
  return bytes > MAX_WRITE_BYTES
}

/** The maximum size of a change in a write, without a revision and an expiry. A character takes up to 3 bytes. */
export function bytesOfChange(row: string, valueBytes: number): number {
  return 3 * row.length + valueBytes + 24
}

/** A `BatchResult` without the number of deleted rows. Batches with different rows may share a revision. */
export type WriteResult = { readonly revision: number } | Exclude<BatchResult, { readonly revision: number }>

/**
 * The storage of one entity type: rows in shards, each shard with one fenced writer. `shardsContract` tests an implementation.
 *
 * A method rejects when the storage is unreachable. A claim or a write may then have taken effect, or may still do so.
 */
export interface Shards {
  /** Reads the claims of other nodes again soon. Only a storage that publishes claims has it; otherwise nodes announce their own. */
  readonly lookUpClaims?: (() => void) | undefined
  /** Whether `write` settles the calls that its changes name. */
  readonly hasOutbox?: boolean
  /** The shards to list for the rows of all entities, if they are not those of the layout. */
  readonly storedRanges?: readonly Range[] | undefined
  /** Starts sending this node's notifications to `listener`. Call it once. */
  start(listener: ShardListener): void
  /**
   * Makes the caller the only writer of a shard, until the next claim, or until the shard gains or loses positions.
   *
   * @param description for `claimedElsewhere` on other nodes, if the storage publishes claims
   * @returns the fencing token. It exceeds every earlier token and revision of the shard's rows, including those from other shards
   */
  claim(shard: number, description?: string): Promise<number>
  /** Returns a fencing token that was valid at some moment after the call. */
  fence(shard: number): Promise<number>
  /**
   * Applies each batch atomically and durably, if its revisions match. With a stale fencing token each result is `elsewhere`, and
   * nothing changes. A row counts as absent from its `expiresAtMs` on, though reads may return it a while longer.
   */
  write(shard: number, fence: number, batches: readonly Batch[]): Promise<readonly WriteResult[]>
  /**
   * Reads rows by key: as many of the first keys as fit in one answer, and at least one.
   *
   * @param revision the rows reflect all writes up to this revision or fence. They may lack later ones, which lets a local replica
   * answer
   * @param untilMs the caller's deadline, in ms of the system's clock. An overloaded storage may reject a read that would miss it
   */
  get(shard: number, keys: readonly string[], revision: number, untilMs?: number): Promise<Found>
  /**
   * Reads rows in the order of their keys.
   *
   * @param revision as for `get`. Default: the page reflects all writes that were acknowledged before the call
   */
  list(shard: number, listing: Listing, revision?: number, untilMs?: number): Promise<Page>
  /** The expected time for a listing of a shard, if listings queue up; otherwise 0. Infinite if no more are accepted. */
  listBacklogMs?(shard: number): number
  /** The error for a request that would add data; null while the storage has room. `write` itself never fails with it. */
  growthRefusal?(): Error | null
  /** Called when a job starts on this node, or a handler is slow. A storage that has this need not call `ShardListener.drain` before that. */
  expectJobs?(): void
}

/**
 * The answer of a shard to a planned move. `granted`: its jobs have ended and are saved, or their time is over. `draining`: ask again.
 * `refused`: give the move up for now.
 */
export type Clearance = 'granted' | 'draining' | 'refused'

export interface ShardListener {
  /**
   * Reports the shards, and the positions that each owns or is about to own.
   *
   * @param storage identifies the storage. Fencing tokens may restart only under another name
   */
  layout(storage: string, shards: readonly number[], ranges: readonly Range[]): void
  /** The storage was deleted. The next layout belongs to a new one, whose shard numbers and fencing tokens start again. */
  reset?(): void
  /** Tells this node to claim a shard, or to release it. A shard is usually assigned to one node; safety relies on fencing. */
  assigned(shard: number, isAssigned: boolean): void
  /** A claim of this node may have ended. A storage calls this where an idle node would not notice otherwise. */
  fenced(shard: number): void
  /**
   * Announces a planned move, split or merge, so that the shard starts no more jobs. Repeat it at least every second until the move.
   *
   * @param isOptional whether the move only balances. It then aborts no job or slow handler, and is refused while the shard runs long
   * ones, unless the type is overloaded
   */
  drain?(shard: number, isOptional: boolean): Clearance
  /** The work of the shards that this node has claimed. */
  work?(withCuts: boolean): readonly ShardWork[]
  /** Reports a claim that the storage has published. */
  claimedElsewhere?(shard: number, fence: number, description: string): void
  /** This node cannot use the storage until it is restarted. */
  refused(error: Error): void
}
