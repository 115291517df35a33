import type { Range } from '../../control/shard-map.ts'
import type { Batch, BatchResult, Found, Listing, Page } from '../../rows/operations.ts'

/** The most that a write may have, by `bytesOfChange`. An operation of Raft has at most 4 MiB. */
export const MAX_WRITE_BYTES: number = 4 * 1024 * 1024 - 16 * 1024

/**
 * The storage of one type of entities: rows in shards, each shard with one fenced writer. `shardsContract` tests an implementation.
 *
 * A method rejects when the storage cannot be reached. Then a claim or a write may have taken effect, or may still do so.
 */
export interface Shards {
  /** Sends the notices of this node to `listener`, from now on. Call it once. */
  start(listener: ShardListener): void
  /**
   * Makes the caller the only writer of a shard, until the next claim, or until the shard gains or loses positions.
   *
   * @returns the fence: higher than each earlier fence and revision of the shard's rows, also from other shards
   */
  claim(shard: number): Promise<number>
  /** The fence that is valid at some moment after the call. */
  fence(shard: number): Promise<number>
  /**
   * Applies each batch atomically and durably, if its revisions match. With an old fence each result is `elsewhere`, and nothing
   * changes. A row counts as absent from its `expiresAtMs` on, though reads may return it a while longer.
   */
  write(shard: number, fence: number, batches: readonly Batch[]): Promise<readonly BatchResult[]>
  /**
   * Reads rows by key: the first ones, at least one, and as many as fit one answer.
   *
   * @param revision the rows reflect all writes up to this revision or fence. They may lack later ones, which lets a local replica answer
   */
  get(shard: number, keys: readonly string[], revision: number): Promise<Found>
  /** Reads rows in the order of their keys. The page reflects all writes that were acknowledged before the call. */
  list(shard: number, listing: Listing): Promise<Page>
}

export interface ShardListener {
  /**
   * The shards, and the positions that each owns or is about to own.
   *
   * @param storage names the storage. Fences may begin again only under another name
   */
  layout(storage: string, shards: readonly number[], ranges: readonly Range[]): void
  /** This node is to claim a shard, or no longer is. A shard is assigned to one node most of the time; safety rests on fences. */
  assigned(shard: number, isAssigned: boolean): void
  /** This node cannot use the storage until it is restarted. */
  refused(error: Error): void
}
