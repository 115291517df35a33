import { hash32 } from '@troupe/core'
import { NewerFormatError } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import type { RaftMachine } from '@troupe/strategies/consensus'
import { BTree } from '../../../rows/b-tree.ts'
import { isPageFull } from '../../../rows/limits.ts'
import type {
  Batch,
  BatchResult,
  Found,
  Holdings,
  Page,
  RowAnswer,
  RowOperation,
  RowQuery,
  RowResult,
} from '../../../rows/operations.ts'
import { compareKeys } from '../../../rows/row.ts'
import { compareVersions, joinVersions, type MergeRule, type Versions, type Written } from './merge.ts'

export type Rows = RaftMachine<RowOperation, RowResult, RowQuery, RowAnswer>

/** The metadata of the last write to a key, which may be a deletion. */
interface Entry {
  readonly versions: Versions
  /** A hybrid logical timestamp: milliseconds and a 10-bit counter. */
  readonly stamp: number
  /** The replica that assigned the timestamp. */
  readonly writer: string
  /** Metadata that the merge rule stores with the value. */
  readonly notes?: unknown
  /** The position in this replica's sequence of changes. */
  readonly place: number
  /** The replica that sent exactly this entry; null if it was created here. */
  readonly source: string | null
}

/** A change that is sent to another replica. */
export interface SentEntry extends Pick<Entry, 'versions' | 'stamp' | 'writer' | 'notes'> {
  readonly key: string
  /** Null for a deleted key. */
  readonly value: Uint8Array | null
  readonly expiresAtMs?: number
}

/** Merges the changes of another replica. Returns a list of {@link MergeConflict}. */
export interface MergeOperation {
  readonly kind: 'merge'
  readonly from: string
  /** The position of the sender's next changes. */
  readonly next: number
  readonly entries: readonly SentEntry[]
  readonly nowMs: number
}

/** A key was written concurrently on two replicas. */
export interface MergeConflict {
  readonly key: string
  /** Undefined if the key was deleted. */
  readonly earlier: unknown
  readonly later: unknown
  readonly merged: unknown
}

export interface SentPage {
  readonly entries: readonly SentEntry[]
  readonly next: number
}

/** The first row of a snapshot. */
interface Header {
  readonly version: number
  readonly place: number
  readonly stamp: number
  readonly received: readonly (readonly [replica: string, place: number])[]
  /** The number of rows that are entries. The rows of the inner state machine follow them. */
  readonly entries: number
}

const VERSION = 1
/** The writer of restored rows. It cannot collide with a replica id, which always has a dot. */
const BACKUP = 'backup'
const PAGE_BYTES = 1024 * 1024
const PAGE_ENTRIES = 5_000
/** Timestamps count fractions of a millisecond. */
const STAMPS_PER_MS = 1_024

/** The rows of a replica that accepts writes independently, with the metadata to merge them with other replicas. */
export class MultiWriterRows
  implements RaftMachine<RowOperation | MergeOperation, RowResult | readonly MergeConflict[], RowQuery, RowAnswer>
{
  readonly #rows: Rows
  readonly #replica: string
  readonly #rule: MergeRule
  readonly #changed: () => void
  readonly #codec = new DataCodec()
  readonly #revisions: OwnRevisions
  #entries: BTree<string, Entry> = new BTree(undefined, compareKeys)
  /** The key of each entry, by its position. */
  #places: BTree<number, string> = new BTree()
  #place = 0
  #stamp = 0
  /** The position up to which the changes of each other replica have arrived. */
  #received = new Map<string, number>()

  /** @param changed called after each change that other replicas may lack */
  constructor(rows: Rows, replica: string, rule: MergeRule, changed: () => void) {
    this.#rows = rows
    this.#replica = replica
    this.#revisions = new OwnRevisions(replica)
    this.#rule = rule
    this.#changed = changed
  }

  /** The position of the last change. */
  get place(): number {
    return this.#place
  }

  receivedFrom(replica: string): number {
    return this.#received.get(replica) ?? 0
  }

  apply(operation: RowOperation | MergeOperation): RowResult | readonly MergeConflict[] {
    if (operation.kind === 'merge') return this.#merge(operation)
    if (operation.kind === 'own') return this.#openRestored(operation)
    if (operation.kind !== 'write') return this.#rows.apply(operation)
    const results = operation.batches.map((batch) => this.#write(batch, operation.nowMs))
    this.#changed()
    return results
  }

  query(query: RowQuery): RowAnswer {
    // The revision of a load is only a count of writes.
    if (query.kind === 'load') return this.#rows.query(query)
    if (query.kind === 'changes') {
      // A position in another replica's changes is meaningless here.
      if (!this.#revisions.isOwn(query.after)) return { tooOld: true }
      return this.#revisions.tagged(this.#rows.query({ ...query, after: this.#revisions.inner(query.after) }))
    }
    return this.#revisions.tagged(this.#rows.query(query))
  }

  #write(batch: Batch, nowMs: number): BatchResult {
    const foreign = batch.find(({ revision = 0 }) => !this.#revisions.isOwn(revision))
    if (foreign !== undefined) {
      const { key } = foreign
      const found = this.query({ kind: 'get', keys: [key] }) as Found
      return 'rows' in found ? { conflict: { key, revision: found.rows[0]?.revision ?? 0 } } : { elsewhere: true }
    }
    const inner = batch.map((change) =>
      change.revision === undefined ? change : { ...change, revision: this.#revisions.inner(change.revision) },
    )
    const [result] = this.#rows.apply({ kind: 'write', batches: [inner], nowMs }) as readonly BatchResult[]
    if ('revision' in result!) for (const { key, value } of batch) this.#wrote(key, value, nowMs)
    return this.#revisions.tagged(result!)
  }

  // Local writes

  #wrote(key: string, value: Uint8Array | null, nowMs: number): void {
    const old = this.#entries.get(key)
    // A write that this replica has lost, and got back from a peer, may have a later position than its last change.
    const place = Math.max(this.#place, old?.versions[this.#replica] ?? 0) + 1
    this.#stamp = Math.max(this.#stamp + 1, Math.floor(nowMs) * STAMPS_PER_MS)
    const versions = { ...old?.versions, [this.#replica]: place }
    const noted = this.#rule.noted?.(
      old === undefined ? null : { value: undefined, versions: old.versions, notes: old.notes },
      this.#decoded(value),
      this.#replica,
      place,
    )
    this.#set(key, {
      versions,
      stamp: this.#stamp,
      writer: this.#replica,
      source: null,
      ...(noted !== undefined && { notes: noted }),
    })
  }

  #set(key: string, entry: Omit<Entry, 'place'>): void {
    const old = this.#entries.get(key)
    if (old !== undefined) this.#places.delete(old.place)
    const place = ++this.#place
    this.#places.set(place, key)
    this.#entries.set(key, { ...entry, place })
  }

  #decoded(value: Uint8Array | null): unknown {
    return value === null ? undefined : this.#codec.decode(value)
  }

  /** Each replica gets the rows of a backup with the same version, so replicating them changes nothing. */
  #openRestored(operation: RowOperation): RowResult {
    const wasRestoring = this.#isRestoring
    const result = this.#rows.apply(operation)
    if (!wasRestoring || this.#isRestoring) return result
    for (let start: string | null = ''; start !== null;) {
      const page = this.#rows.query({ kind: 'list', start, end: null, reverse: false, limit: PAGE_ENTRIES }) as Page
      start = page.next
      for (const [key, { value }] of page.rows) {
        const versions = { ...this.#entries.get(key)?.versions, [BACKUP]: 1 }
        const notes = this.#rule.noted?.(null, this.#decoded(value), BACKUP, 1)
        this.#set(key, { versions, stamp: 0, writer: BACKUP, source: null, ...(notes !== undefined && { notes }) })
      }
    }
    this.#changed()
    return result
  }

  get #isRestoring(): boolean {
    return (this.#rows.query({ kind: 'holdings' }) as Holdings).isRestoring
  }

  // Replication

  /** The changes after a position that another replica may lack. @param replica null includes the changes that came from it */
  changesFor(replica: string | null, after: number): SentPage {
    const entries: SentEntry[] = []
    let next = after
    let bytes = 0
    for (const [place, key] of this.#places.entries(after + 1)) {
      // A snapshot is being restored. Entries arrive before their rows, which would look deleted.
      if (place > this.#place) break
      const { versions, stamp, writer, notes, source } = this.#entries.get(key)!
      const isKnown = replica !== null && source === replica
      const row = isKnown ? null : this.#rowOf(key)
      if (entries.length === PAGE_ENTRIES || isPageFull(bytes, PAGE_BYTES, row?.value)) return { entries, next }
      next = place
      if (isKnown) continue
      const expiry = row?.expiresAtMs === undefined ? {} : { expiresAtMs: row.expiresAtMs }
      const value = row?.value ?? null
      entries.push({ key, value, versions, stamp, writer, ...expiry, ...(notes !== undefined && { notes }) })
      bytes += key.length + (value?.length ?? 0) + 100
    }
    return { entries, next: this.#place }
  }

  #rowOf(key: string): { readonly value: Uint8Array; readonly expiresAtMs?: number } | null {
    const found = this.#rows.query({ kind: 'get', keys: [key] }) as Found
    return 'rows' in found ? found.rows[0]! : null
  }

  #merge({ from, next, entries, nowMs }: MergeOperation): readonly MergeConflict[] {
    // The sender retries its changes.
    if (this.#isRestoring) throw new Error('the replica is being restored')
    const conflicts: MergeConflict[] = []
    const before = this.#place
    for (const entry of entries) {
      const own = this.#entries.get(entry.key)
      const order = own === undefined ? 'later' : compareVersions(entry.versions, own.versions)
      this.#stamp = Math.max(this.#stamp, entry.stamp)
      if (order === 'later') this.#take(entry, from, nowMs)
      else if (order === 'concurrent') conflicts.push(...this.#join(entry, own!, nowMs))
    }
    this.#received.set(from, Math.max(next, this.receivedFrom(from)))
    if (this.#place > before) this.#changed()
    return conflicts
  }

  #take(
    { key, value, versions, stamp, writer, notes, expiresAtMs }: SentEntry,
    source: string | null,
    nowMs: number,
  ): void {
    const change = { key, value, ...(expiresAtMs !== undefined && { expiresAtMs }) }
    this.#rows.apply({ kind: 'write', batches: [[change]], nowMs })
    this.#set(key, { versions, stamp, writer, source, ...(notes !== undefined && { notes }) })
  }

  #join(sent: SentEntry, entry: Entry, nowMs: number): MergeConflict[] {
    const { key } = sent
    const row = this.#rowOf(key)
    const own: SentEntry = {
      ...entry,
      key,
      value: row?.value ?? null,
      ...(row?.expiresAtMs !== undefined && { expiresAtMs: row.expiresAtMs }),
    }
    const isOwnLater = own.stamp > sent.stamp || (own.stamp === sent.stamp && own.writer > sent.writer)
    const [first, second] = isOwnLater ? [sent, own] : [own, sent]
    const earlier: Written = { value: this.#decoded(first.value), versions: first.versions, notes: first.notes }
    const later: Written = { value: this.#decoded(second.value), versions: second.versions, notes: second.notes }
    const { value, notes } = this.#rule.merged(earlier, later, key)
    const encoded =
      value === later.value ? second.value : value === undefined ? null : this.#codec.encode(value).slice()
    this.#take(
      { ...second, value: encoded, notes, versions: joinVersions(first.versions, second.versions) },
      null,
      nowMs,
    )
    return sameBytes(first.value, second.value)
      ? []
      : [{ key, earlier: earlier.value, later: later.value, merged: value }]
  }

  onFailure(restart: (error: Error) => void): void {
    this.#rows.onFailure?.(restart)
  }

  // Snapshots

  sizeBytes(): number {
    return this.#rows.sizeBytes?.() ?? 0
  }

  rows(): Iterable<unknown> {
    const entries = this.#entries.clone()
    const header: Header = {
      version: VERSION,
      place: this.#place,
      stamp: this.#stamp,
      received: [...this.#received],
      entries: entries.size,
    }
    const rows = this.#rows.rows!()
    return (function* () {
      yield header
      yield* entries.entries()
      yield* rows
    })()
  }

  async restoreRows(rows: AsyncIterable<unknown>): Promise<void> {
    const source = rows[Symbol.asyncIterator]()
    const header = (await source.next()).value as Header
    if (header.version > VERSION) throw new NewerFormatError('a multi-writer replica', header.version, VERSION)
    for (let i = 0; i < header.entries; i++) {
      const [key, entry] = (await source.next()).value as readonly [string, Entry]
      this.#entries.set(key, entry)
      this.#places.set(entry.place, key)
    }
    await this.#rows.restoreRows!({ [Symbol.asyncIterator]: () => source })
    this.#place = header.place
    this.#stamp = header.stamp
    this.#received = new Map(header.received)
  }

  snapshot(): unknown {
    return [...this.rows()]
  }

  restore(): void {
    throw new Error('a multi-writer snapshot must consist of rows')
  }
}

/** Replicas count revisions independently, so each tags its own. A client that switches replicas must not appear up to date. */
export class OwnRevisions {
  readonly #mark: number

  constructor(replica: string) {
    this.#mark = hash32(replica) % MARKS
  }

  isOwn(revision: number): boolean {
    return revision === 0 || revision % MARKS === this.#mark
  }

  inner(revision: number): number {
    return Math.floor(revision / MARKS)
  }

  /** Tags all revisions in an answer. */
  tagged<T>(answer: T): T {
    if (Array.isArray(answer)) return answer.map((part) => this.tagged(part)) as T
    if (typeof answer !== 'object' || answer === null || answer instanceof Uint8Array) return answer
    const parts = Object.entries(answer).map(([name, part]) => {
      const isRevision = typeof part === 'number' && part > 0 && (name === 'revision' || name === 'next')
      return [name, isRevision ? part * MARKS + this.#mark : this.tagged(part)]
    })
    return Object.fromEntries(parts) as T
  }
}

/** Leaves room for revisions up to 2^37. */
const MARKS = 65_536

function sameBytes(a: Uint8Array | null, b: Uint8Array | null): boolean {
  if (a === null || b === null) return a === b
  return a.length === b.length && a.every((byte, i) => byte === b[i])
}
