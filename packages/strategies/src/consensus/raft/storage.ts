import type { DiskFullError } from '@troupe/core'
import type { SnapshotId } from './core/message.ts'
import type { Entry, EntryId } from './core/raft-log.ts'
import type { Persist, Stored } from './core/ready.ts'

/**
 * The durable data of a member: its term, its vote, its log, and the latest snapshot of its state machine.
 *
 * Calls of `write` and `compact` run and resolve in order. After one that rejects, the contents of the disk are
 * uncertain, and the storage rejects all further calls. The member then stops and loads again.
 */
export interface RaftStorage {
  /**
   * Called first, and again after a restart of the member. It waits for calls in progress. Returns null if this member
   * has never run.
   */
  load(): Promise<Stored | null>
  /**
   * Appends to the log, or replaces its end, atomically. With `sync` the change is durable when this resolves. With a
   * `snapshot`, which `writeSnapshot` has stored before, the log restarts behind it.
   */
  write(persist: Persist): Promise<void>
  /**
   * Replaces the stored state. It is durable when this resolves; until then the older one is valid. The first call of
   * a new member stores the empty state with the founders. A snapshot older than the latest has no effect, nor has one
   * whose `state` throws. `state` must end, because `load` and the next call wait for it.
   */
  writeSnapshot(snapshot: SnapshotId, state: StateChunks): Promise<void>
  /** Returns the latest snapshot. It stays readable, and takes up space, until it is read or released. */
  readSnapshot(): Promise<StoredSnapshot | null>
  /** Removes entries up to `index`, all of which are in the latest snapshot. */
  compact(index: number): Promise<void>
  /** Called after `load`. The storage may use the member's clock and logger until `close`. */
  attach?(host: StorageHost): void
  /** Frees the room of compacted entries now, where that otherwise waits for further writes. */
  reclaim?(): Promise<void>
  /**
   * Waits for this member's turn, and verifies its stored data. Call it again when it has settled.
   *
   * @param more further work for that turn, at the same pace. Each step yields the number of bytes that it has read
   */
  scrub?(sleep: Sleep, more?: Iterable<number>): Promise<Scrubbed>
  /** Used only for a machine with `files`. Without it, such a member frees the memory of its log by taking a snapshot. */
  readonly archive?: RaftArchive
  close(): Promise<void>
}

/** Waits on the clock of a member. It rejects when that member stops. */
export type Sleep = (ms: number) => Promise<unknown>

export interface StorageHost {
  readonly sleep: Sleep
  readonly warn: (message: string) => void
  /** With it, an append to a full disk waits for room instead of failing. Called at each attempt. */
  readonly diskFull?: ((error: DiskFullError) => void) | undefined
}

/** Descriptions of the corruption that a scrub has found; null for none. */
export interface Scrubbed {
  /** The storage has rewritten the log from memory. */
  readonly log: string | null
  /** The next `writeSnapshot` replaces the snapshot and its archive. */
  readonly snapshot: string | null
}

/**
 * Entries that have left the log, and continue the stored state. `load` returns the last of them as its `snapshot`, whereas
 * `readSnapshot` returns the state before the first. The next `writeSnapshot` deletes them.
 */
export interface RaftArchive {
  /** The size of the stored state. */
  readonly stateBytes: number
  /** The size of the archived entries. */
  readonly bytes: number
  /** Copies the entries up to `last` from the log, so that they can be compacted. @returns false if that takes a snapshot */
  add(last: SnapshotId): Promise<boolean>
  /** Returns some entries from an index on; null if that entry is not archived. */
  read(from: number): Promise<ArchivedEntries | null>
}

export interface ArchivedEntries {
  /** The entry before the first one. */
  readonly previous: EntryId
  readonly entries: readonly Entry[]
}

/** A state in pieces of about 100 KiB. */
export type StateChunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

export interface StoredSnapshot {
  readonly snapshot: SnapshotId
  readonly state: StateChunks
}
