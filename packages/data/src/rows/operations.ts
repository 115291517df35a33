// The messages of a shard. All are plain data, because operations go through a replicated log.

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
  /** The new revision must also exceed this one, which the key had in another shard. */
  readonly above?: number
  /** By the wall clock. Absent: never. */
  readonly expiresAtMs?: number
  /** Only for an engine with an outbox: the call that ends together with this change. */
  readonly settles?: Settlement
}

/** The end of a call from the outbox of an engine. */
export interface Settlement {
  readonly token: string
  /** Null if the call was handled, which deletes it. A call that has failed temporarily keeps waiting. */
  readonly failure: { readonly error: string; readonly isTemporary: boolean } | null
}

/** Changes that are applied atomically. */
export type Batch = readonly Change[]

export type RowOperation =
  /**
   * Applies each batch independently, and returns a {@link BatchResult} for each. Rows that have expired by `nowMs` do not exist.
   * If `fence` is not the fencing token of the last claim, nothing is changed, and each batch returns `elsewhere`.
   */
  | {
      readonly kind: 'write'
      readonly batches: readonly Batch[]
      readonly nowMs: number
      readonly fence?: number
      readonly digest?: DigestRequest
    }
  /**
   * Makes the caller the only fenced writer, until the next claim or transfer. Returns a fencing token, higher than all earlier
   * ones.
   */
  | { readonly kind: 'claim' }
  /** Deletes at most 10,000 rows that have expired by `nowMs`. Returns the next expiry time, or null. */
  | { readonly kind: 'expire'; readonly nowMs: number }
  | TransferOperation

export type BatchResult =
  /**
   * The new revision, shared by all keys of the batch, and the number of existing keys that were deleted. The revision of a shard
   * increases with each batch.
   */
  | { readonly revision: number; readonly deleted: number }
  /** The revision of a key differs from the required one. Nothing was changed. */
  | { readonly conflict: { readonly key: string; readonly revision: number } }
  /** Another shard owns one of the keys. Nothing was changed. */
  | { readonly elsewhere: true }
  /** Too few replicas voted for the batch with this first key. Only with `Voting`. */
  | { readonly rejected: string }

/** A row as it is stored. */
export interface StoredRow {
  readonly value: Uint8Array
  readonly revision: number
  readonly expiresAtMs?: number
}

export type RowQuery =
  /** Returns a {@link Load}. */
  | { readonly kind: 'load' }
  /** Returns the {@link Digest} of that round, or null until its operation is applied. */
  | { readonly kind: 'digest'; readonly round: string }
  /** Returns {@link Holdings}. */
  | { readonly kind: 'holdings' }
  /** Hands {@link FrozenRows} for a round of a backup to the replica's node. Returns null. */
  | { readonly kind: 'freeze'; readonly round: string }
  /** Returns the fencing token of the last claim, or another number if a transfer has revoked that claim. */
  | { readonly kind: 'fence' }
  /** Returns the approximate median position of the rows; null if there is none. */
  | { readonly kind: 'middle' }
  /** Returns {@link Found}. */
  | {
      readonly kind: 'get'
      readonly keys: readonly string[]
      /** The answer omits the remaining keys once its rows reach this size. Default: no limit. */
      readonly maxBytes?: number
      /** Whether to include the replica's revision in the answer. */
      readonly withRevision?: boolean
    }
  /** Returns a {@link Page}. */
  | ({ readonly kind: 'list' } & Listing)
  /** Returns {@link Changes}. */
  | ({ readonly kind: 'changes' } & ChangesRequest)
  /** Asks the source of a transfer for its next rows. Returns an {@link ExportPage}, or null if the transfer is over. */
  | ({ readonly kind: 'export' } & ExportRequest)

/** The size and load of a shard. */
export interface Load {
  readonly rows: number
  readonly bytes: number
  readonly revision: number
  /** The number of keys read from this replica since it started. */
  readonly reads: number
  /** The number of batches that this replica has applied since it started. */
  readonly writes: number
  /** Whether a restore has locked the shard. */
  readonly isRestoring: boolean
  /** The wall time at which the next row expires; null if none does. */
  readonly nextExpiryMs: number | null
}

/** The positions that a shard owns, sends and receives. */
export interface Holdings {
  readonly rows: number
  readonly pieces: readonly Piece[]
  readonly outgoing: readonly Outgoing[]
  readonly incoming: readonly Incoming[]
  /** Whether a restore has locked the shard. */
  readonly isRestoring: boolean
}

/** Positions with the same ownership history. */
export interface Piece extends Span {
  readonly isOwned: boolean
  /** The latest transfer of these positions; 0 for none. Operations of earlier transfers are stale. */
  readonly transfer: number
}

/** A span that is leaving this shard. */
export interface Outgoing {
  readonly transfer: number
  readonly span: Span
  readonly state: 'copying' | 'fenced' | 'forgetting' | 'cancelling'
  /** The revision of the fence; null before it. */
  readonly revision: number | null
  /** Rows before this key are deleted. */
  readonly cleared: string
}

/** A span that this shard is receiving. */
export interface Incoming {
  readonly transfer: number
  readonly span: Span
  /** The cursor of the next page. */
  readonly after: string
  readonly isCancelled: boolean
  /** Rows before this key are deleted. */
  readonly cleared: string
}

/** Asks the replicas of a shard for a checksum of the same rows, at the same position of the log. */
export interface DigestRequest {
  /** Unique for each comparison. */
  readonly round: string
  /** The first key. */
  readonly start: string
}

export interface Digest {
  readonly checksum: number
  /** The first key of the next page; null after the last one. */
  readonly next: string | null
}

/** The rows that a shard owned at one revision. Later changes do not affect them. */
export interface FrozenRows {
  readonly round: string
  readonly revision: number
  readonly spans: readonly Span[]
  /** Can be iterated only once. */
  readonly rows: Iterable<readonly [key: string, row: StoredRow]>
  /** Frees the old rows. */
  release(): void
}

/** Rows, by key in the order of UTF-16 code units. */
export interface Listing {
  /** The first key. */
  readonly start: string
  /** The end key, exclusive; null for none. */
  readonly end: string | null
  readonly reverse: boolean
  readonly limit: number
  /**
   * The page ends before a row that exceeds this size, even if it is the first. An engine includes that row.
   * Default: the limit of a message.
   *
   * @internal
   */
  readonly maxBytes?: number
}

/** Rows in the order of the keys; null for a missing row. Above `maxBytes` there are fewer rows than keys, but at least one. */
export type Found =
  { readonly rows: readonly (StoredRow | null)[]; readonly revision?: number } | { readonly elsewhere: true }

export interface Page {
  /** At most `limit` rows. Fewer, or none, if they are large or sparse. */
  readonly rows: readonly (readonly [key: string, row: StoredRow])[]
  /** The continuation: `start` of the next page, or `end` of a reverse one. Null after the last page. */
  readonly next: string | null
  /** The positions that the shard owned at that moment. */
  readonly spans: readonly Span[]
  /** The revision of the shard at that moment. Later changes follow it. */
  readonly revision: number
}

// Changes

export interface ChangesRequest {
  /** The revision up to which the caller has the changes. */
  readonly after: number
  /** The first key. */
  readonly start: string
  /** The end key, exclusive; null for none. */
  readonly end: string | null
  /** Approximate, because changes of one revision stay together. */
  readonly limit: number
}

export type Changes =
  | {
      readonly changes: readonly ChangeRecord[]
      /** Continue after this revision. */
      readonly next: number
      /** Whether there was no later change. */
      readonly isLast: boolean
    }
  /** The shard no longer has all changes after that revision. List the rows, and continue after the revision of the listing. */
  | { readonly tooOld: true }

/** In the order in which they were made. */
export type ChangeRecord =
  /** Null if the key was deleted, or has expired. */
  | { readonly revision: number; readonly key: string; readonly row: StoredRow | null }
  /**
   * The shard has given up a span, or received it. The target's changes to its keys come after the source's: they follow the record
   * with the same transfer.
   */
  | { readonly revision: number; readonly transfer: number; readonly span: Span; readonly isOwner: boolean }

// Transfers

/** Identifies a transfer. Later transfers of a keyspace must have higher numbers. */
export interface Transfer {
  readonly transfer: number
  readonly span: Span
}

/** Moves a span to another shard. `transferSpan` applies these operations in order. Each one is idempotent. */
export type TransferOperation =
  /** Prepares the source. Returns a {@link SourceState}, like the following ones. */
  | ({ readonly kind: 'begin' } & Transfer)
  /** The source gives up the span, and answers `elsewhere` for its keys. From here on the transfer cannot be cancelled. */
  | { readonly kind: 'fence'; readonly transfer: number }
  /** The source deletes some of the rows, after the target owns them. */
  | { readonly kind: 'forget'; readonly transfer: number }
  /** Cancels the transfer, unless the source has given up the span. */
  | ({ readonly kind: 'cancel' } & Transfer)
  /** Prepares the target. Returns a {@link TargetState}, like the following ones. */
  | ({ readonly kind: 'receive' } & Transfer)
  /** Adds a page to the target, if it is the next one expected. These rows are not visible yet. */
  | ({ readonly kind: 'import' } & ImportedPage)
  /** Adds the last page. From now on the target owns the span. */
  | ({ readonly kind: 'own'; readonly revision: number } & ImportedPage)
  /** The target deletes some of the rows of a transfer that was cancelled. */
  | ({ readonly kind: 'discard' } & Transfer)

export interface ExportRequest {
  readonly transfer: number
  /** The cursor of this page. */
  readonly after: string
  readonly limit: number
}

/** Rows of the source, or their changes since the transfer started; null for a deleted key. */
export type ExportedRow = readonly [key: string, row: StoredRow | null]

export interface ExportPage {
  readonly rows: readonly ExportedRow[]
  /** The cursor of the next page. */
  readonly next: string
  /** Whether there were no more rows at that moment. */
  readonly isLast: boolean
  /** The revision of the fence if this is the final page, otherwise null. */
  readonly revision: number | null
  /** The number of changes that this replica has recorded for transfers since it started. */
  readonly recorded?: number
}

export interface ImportedPage {
  readonly transfer: number
  /** The cursor of this page. */
  readonly after: string
  readonly next: string
  readonly rows: readonly ExportedRow[]
}

export type SourceState =
  | 'copying'
  /** Neither shard serves the span. */
  | 'fenced'
  /** The target owns the span, but the source still has some of its data. Repeat `forget`. */
  | 'forgetting'
  /** The target owns the span. */
  | 'moved'
  /** Some data of the cancelled transfer is still here. Repeat `cancel`. */
  | 'cancelling'
  /** The transfer was cancelled, or the shard does not own the whole span, or another transfer of the span is newer or in progress. */
  | 'refused'

export type TargetState =
  /** The target expects the page after this cursor. */
  | { readonly after: string }
  | 'owned'
  /** Rows of an earlier or cancelled transfer are being deleted. Repeat `receive` or `discard`. */
  | 'clearing'
  /** The transfer was cancelled, or a later one has changed the span. */
  | 'refused'

export type RowResult = readonly BatchResult[] | number | null | SourceState | TargetState
export type RowAnswer = Found | Page | Changes | ExportPage | Load | Holdings | Digest | string | number | null
