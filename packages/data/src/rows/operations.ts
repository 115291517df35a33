// The messages of a shard. All are plain data, because operations go through a replicated log.
import type { Digest, DigestRequest } from './digest.ts'
import type { Piece } from './ownership.ts'
import type { Incoming, Outgoing } from './transfers.ts'

/** A half-open interval of positions, `from <= position < to`. A partition assigns each key its position. */
export interface Span {
  readonly from: string
  /** Null for the end of all positions. */
  readonly to: string | null
}

/** A change of one key. */
export interface Change {
  readonly key: string
  /** The encoded value; null deletes the key. */
  readonly value: Uint8Array | null
  /** The revision that the key must have now; 0 if it must not exist. Absent: any. */
  readonly revision?: number
  /** The new revision is higher than this one too: the key had it in another shard. */
  readonly above?: number
  /** By the wall clock. Absent: never. */
  readonly expiresAtMs?: number
}

/** Changes that are made together or not at all. */
export type Batch = readonly Change[]

export type RowOperation =
  /**
   * Applies each batch by itself. Returns a {@link BatchResult} for each. Rows that have expired by `nowMs` do not exist. With
   * a `fence` that is not that of the last claim, nothing is changed, and each batch returns `elsewhere`.
   */
  | {
      readonly kind: 'write'
      readonly batches: readonly Batch[]
      readonly nowMs: number
      readonly fence?: number
      readonly digest?: DigestRequest
    }
  /** Makes the caller the only writer with a fence, until the next claim or transfer. Returns its fence, higher than all before. */
  | { readonly kind: 'claim' }
  /** Deletes rows that have expired by then, at most 10,000. Returns the time of the next one, or null. */
  | { readonly kind: 'expire'; readonly nowMs: number }
  | TransferOperation

export type BatchResult =
  /**
   * The new revision, the same for all keys of the batch, and the number of keys that existed and were deleted. Revisions of a
   * shard grow with each batch.
   */
  | { readonly revision: number; readonly deleted: number }
  /** A key has another revision than the one required. Nothing was changed. */
  | { readonly conflict: { readonly key: string; readonly revision: number } }
  /** Another shard owns one of the keys. Nothing was changed. */
  | { readonly elsewhere: true }
  /** Too few copies have agreed to the change, whose first key this is. Only with `voting`. */
  | { readonly rejected: string }

/** A row as it is stored. */
export interface StoredRow {
  readonly value: Uint8Array
  readonly revision: number
  readonly expiresAtMs?: number
}

export type RowQuestion =
  /** Returns a {@link Load}. */
  | { readonly kind: 'load' }
  /** Returns the {@link Digest} of a write with that round, or null until it is applied. Replicas of the first release do not know it. */
  | { readonly kind: 'digest'; readonly round: string }
  /** Returns {@link Holdings}. Replicas of the first release do not know it. */
  | { readonly kind: 'holdings' }
  /** Gives the node of the replica {@link FrozenRows} for a round of a backup. Returns null. */
  | { readonly kind: 'freeze'; readonly round: string }
  /** Returns the fence of the last claim; another number if a transfer has ended that. */
  | { readonly kind: 'fence' }
  /** Returns a position that has about half of the rows before it; null if there is none. */
  | { readonly kind: 'middle' }
  /** Returns {@link Found}. */
  | {
      readonly kind: 'get'
      readonly keys: readonly string[]
      /** After rows of this size the answer ends, before the last keys. Default: never. */
      readonly maxBytes?: number
      /** Whether the answer is to have the revision of the replica. Replicas of the first release leave it out. */
      readonly withRevision?: boolean
    }
  /** Returns a {@link Page}. */
  | ({ readonly kind: 'list' } & Listing)
  /** Returns {@link Changes}. */
  | ({ readonly kind: 'changes' } & ChangesRequest)
  /** Asks the source of a transfer for its next rows. Returns an {@link ExportPage}, or null if the transfer is over. */
  | ({ readonly kind: 'export' } & ExportRequest)

/** The size and use of a shard. */
export interface Load {
  readonly rows: number
  readonly bytes: number
  readonly revision: number
  /** Number of keys that were read from this copy since it started. */
  readonly reads: number
  /** Number of batches that this replica has applied since it started. */
  readonly writes: number
  /** Whether a restore has locked the shard. */
  readonly isRestoring: boolean
  /** When the next row expires, by the wall clock; null if none does. */
  readonly nextExpiryMs: number | null
}

/** The positions that a shard owns, gives away and receives. */
export interface Holdings {
  readonly rows: number
  readonly pieces: readonly Piece[]
  readonly outgoing: readonly Outgoing[]
  readonly incoming: readonly Incoming[]
  /** Whether a restore has locked the shard. */
  readonly isRestoring: boolean
}

/** The rows that a shard has owned at one revision. Later changes do not affect them. */
export interface FrozenRows {
  readonly round: string
  readonly revision: number
  readonly spans: readonly Span[]
  /** They can be read once. */
  readonly rows: Iterable<readonly [key: string, row: StoredRow]>
  /** Frees the old rows. */
  release(): void
}

/** Rows, by key in the order of UTF-16 code units. */
export interface Listing {
  /** The first key. */
  readonly start: string
  /** The first key that is not included; null for none. */
  readonly end: string | null
  readonly reverse: boolean
  readonly limit: number
}

/** Rows in the order of the keys; null for one that does not exist. Fewer than keys if they exceed `maxBytes`, and at least one. */
export type Found =
  | { readonly rows: readonly (StoredRow | null)[]; readonly revision?: number }
  | { readonly elsewhere: true }

export interface Page {
  /** At most `limit`. Fewer, or none, if they are large or far apart. */
  readonly rows: readonly (readonly [key: string, row: StoredRow])[]
  /** Where the listing goes on: `start` of the next page, or `end` of a reverse one. Null after the last page. */
  readonly next: string | null
  /** The positions that the shard owned at that moment. */
  readonly spans: readonly Span[]
  /** The revision of the shard at that moment. Later changes follow it. */
  readonly revision: number
}

// Changes

export interface ChangesRequest {
  /** The revision up to which the changes are known. */
  readonly after: number
  /** The first key. */
  readonly start: string
  /** The first key that is not included; null for none. */
  readonly end: string | null
  /** Approximate, because changes of one revision stay together. */
  readonly limit: number
}

export type Changes =
  | {
      readonly changes: readonly ChangeRecord[]
      /** Go on after this revision. */
      readonly next: number
      /** Whether there was no later change. */
      readonly isLast: boolean
    }
  /** The shard no longer has all changes after that revision. List the rows, and go on after the revision of the list. */
  | { readonly tooOld: true }

/** In the order in which they were made. */
export type ChangeRecord =
  /** Null if the key was deleted, or has expired. */
  | { readonly revision: number; readonly key: string; readonly row: StoredRow | null }
  /**
   * The shard has given a span away, or received it. The receiver's changes of its keys come after those of the giver: they are
   * the ones behind the record with the same transfer.
   */
  | { readonly revision: number; readonly transfer: number; readonly span: Span; readonly isOwner: boolean }

// Transfers

/** Identifies a transfer. Later transfers of a keyspace must have higher numbers. */
export interface Transfer {
  readonly transfer: number
  readonly span: Span
}

/** Moves a span to another shard. `transferSpan` does them in order. Each may be repeated at any time. */
export type TransferOperation =
  /** Prepares the source. Returns a {@link SourceState}, like the following ones. */
  | ({ readonly kind: 'begin' } & Transfer)
  /** The source gives up the span, and answers `elsewhere` for its keys. There is no way back from here. */
  | { readonly kind: 'fence'; readonly transfer: number }
  /** The source deletes some of the rows, after the target owns them. */
  | { readonly kind: 'forget'; readonly transfer: number }
  /** Ends the transfer, if the source has not given up the span. */
  | ({ readonly kind: 'cancel' } & Transfer)
  /** Prepares the target. Returns a {@link TargetState}, like the following ones. */
  | ({ readonly kind: 'receive' } & Transfer)
  /** Adds a page to the target, if it is the one that follows there. Nobody sees these rows yet. */
  | ({ readonly kind: 'import' } & ImportedPage)
  /** Adds the last page. From now on the target owns the span. */
  | ({ readonly kind: 'own'; readonly revision: number } & ImportedPage)
  /** The target deletes some of the rows of a transfer that was cancelled. */
  | ({ readonly kind: 'discard' } & Transfer)

export interface ExportRequest {
  readonly transfer: number
  /** The place of the page. */
  readonly after: string
  readonly limit: number
}

/** Rows of the source, or their changes since the transfer began; null for a deleted key. */
export type ExportedRow = readonly [key: string, row: StoredRow | null]

export interface ExportPage {
  readonly rows: readonly ExportedRow[]
  /** The place of the next page. */
  readonly next: string
  /** Whether nothing followed at that moment. */
  readonly isLast: boolean
  /** The revision of the fence if this is the last page for good, else null. */
  readonly revision: number | null
}

export interface ImportedPage {
  readonly transfer: number
  /** The place of this page. */
  readonly after: string
  readonly next: string
  readonly rows: readonly ExportedRow[]
}

export type SourceState =
  | 'copying'
  /** Neither shard answers for the span. */
  | 'fenced'
  /** The target owns the span, and some data of it is still here. Repeat `forget`. */
  | 'forgetting'
  /** The target owns the span. */
  | 'moved'
  /** Some data of the cancelled transfer is still here. Repeat `cancel`. */
  | 'cancelling'
  /** The transfer was cancelled, or the shard does not own the whole span, or another transfer of the span is newer or in progress. */
  | 'refused'

export type TargetState =
  /** The page that follows this place is missing. */
  | { readonly after: string }
  | 'owned'
  /** Rows of an earlier or cancelled transfer are being deleted. Repeat `receive` or `discard`. */
  | 'clearing'
  /** The transfer was cancelled, or a later one has changed the span. */
  | 'refused'

export type RowResult = readonly BatchResult[] | number | null | SourceState | TargetState
export type RowAnswer = Found | Page | Changes | ExportPage | Load | Holdings | Digest | string | number | null
