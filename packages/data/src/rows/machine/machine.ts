import { NewerFormatError } from '@troupe/core/internal/kernel'
import type { RaftMachine } from '@troupe/strategies/consensus'
import { FileTables } from '../files/file-tables.ts'
import { isPageFull } from '../limits.ts'
import type {
  Batch,
  BatchResult,
  ChangeRecord,
  Found,
  FrozenRows,
  Listing,
  Page,
  RowAnswer,
  RowOperation,
  RowQuery,
  RowResult,
  Span,
  StoredRow,
} from '../operations.ts'
import { isIn, Ownership } from '../ownership.ts'
import type { Partition } from '../partition.ts'
import { bytesOfListed, isExpired, storedRow } from '../row.ts'
import { memoryTables, type RowTables } from '../table.ts'
import { ValueCopies } from '../value-copies.ts'
import { checksumOfResult, Digests } from './digest.ts'
import { History } from './history.ts'
import { type HistoryPage, HistoryPages } from './history-pages.ts'
import {
  type FrozenShard,
  type Header,
  type Part,
  packSnapshot,
  release,
  unpackPart,
  VERSION,
  valueBytesOf,
} from './snapshot.ts'
import { StoredRows, type Totals } from './stored-rows.ts'
import { isRestore, Transfers } from './transfers.ts'

/** The approximate size of a saved row without its key and value. */
const ROW_BYTES = 12
/** Expiring more rows in one operation would block the node for more than a few milliseconds. */
const EXPIRED_ROWS = 10_000
/** The rows that are restored in one change of the tables. */
const RESTORED = { rows: 1_024, bytes: 256 * 1024 } as const
const PAGE_BYTES = 1024 * 1024
/** The maximum number of rows scanned for one page. Rows of other shards are skipped. */
const PAGE_STEPS = 20_000

/** The state that a checkpoint stores beside the tables. */
interface Checkpoint {
  readonly header: Header
  readonly totals: Totals
  readonly pages: readonly HistoryPage[]
}

/** The rows of a shard, ordered by key. It knows which positions it owns, and answers `elsewhere` for other keys. */
export class RowsMachine implements RaftMachine<RowOperation, RowResult, RowQuery, RowAnswer> {
  /** Undefined unless the tables are in a row file. */
  readonly files: FileTables | undefined
  readonly #partition: Partition
  readonly #ownership: Ownership
  readonly #rows: StoredRows
  readonly #history: History
  /** The snapshots that are not read to their end yet. */
  readonly #snapshots = new Set<FrozenShard>()
  readonly #tables: RowTables
  readonly #transfers: Transfers
  readonly #copies = new ValueCopies()
  readonly #digests = new Digests()
  readonly #onChange: () => void
  readonly #onFreeze: (frozen: FrozenRows) => void
  #revision = 0
  #reads = 0
  #writes = 0
  #updates = 0
  /** The revision of the last claim or transfer. */
  #fence = 0

  /**
   * @param spans the positions that a new shard owns
   * @param onChange called on this node after operations that changed something, and after a snapshot
   * @param tables empty tables. Default: in memory
   * @param onFreeze gets the result of the query `freeze`, which cannot be sent in a message
   */
  constructor(
    partition: Partition,
    spans: readonly Span[],
    onChange: () => void = () => {},
    tables: RowTables = memoryTables(),
    onFreeze: (frozen: FrozenRows) => void = (frozen) => frozen.release(),
  ) {
    this.#partition = partition
    this.#tables = tables
    this.files = tables instanceof FileTables ? tables : undefined
    this.#history = this.files === undefined ? new History() : this.#use(this.files)
    this.#ownership = new Ownership(spans)
    this.#rows = new StoredRows(partition, this.#ownership, tables)
    this.#transfers = new Transfers({
      partition,
      ownership: this.#ownership,
      rows: this.#rows,
      changed: tables.changed,
      moved: ({ transfer, span }, isOwner, least) => {
        this.#revision = Math.max(this.#revision, least) + 1
        // The shard's keys have changed, so the writer must claim it again.
        this.#fence = this.#revision
        // Watches list the rows of a restore, because those rows are in no shard's history.
        if (isRestore(transfer)) this.#history.restart(this.#revision)
        else this.#history.add({ revision: this.#revision, transfer, span, isOwner })
        return this.#revision
      },
    })
    this.#onChange = onChange
    this.#onFreeze = onFreeze
  }

  /** The number of rows, and the total of their key characters and value bytes. Includes rows that are being transferred. */
  get size(): { readonly rows: number; readonly bytes: number } {
    return this.#rows.size
  }

  /** The total of the key characters. */
  get keyLength(): number {
    return this.#rows.keyLength
  }

  get revision(): number {
    return this.#revision
  }

  get history(): History {
    return this.#history
  }

  /** Counts the operations of this object that have carried or changed rows. Rejected writes and transfers change no revision. */
  get updates(): number {
    return this.#updates
  }

  get ownsNothing(): boolean {
    return this.#ownership.spans.length === 0
  }

  onFailure(restart: (error: Error) => void): void {
    if (this.files !== undefined) this.files.onFailure = restart
  }

  sizeBytes(): number {
    const { rows, bytes } = this.size
    return bytes + ROW_BYTES * rows + this.#history.bytes
  }

  /** All rows, including those of spans that are being transferred. */
  entries(): Iterable<readonly [string, StoredRow]> {
    return this.#rows.entries('')
  }

  /**
   * Drops the history up to the last change that was a deletion, or whose row has changed since.
   *
   * @param upTo the revision after which the history stays
   * @returns whether the history has no such change any more
   */
  dropObsoleteHistory(upTo: number): boolean {
    const isObsolete = (record: ChangeRecord): boolean =>
      'key' in record && (record.row === null || this.#rows.get(record.key)?.revision !== record.revision)
    return this.#tables.change(() => this.#history.dropObsolete(upTo, isObsolete))
  }

  apply(operation: RowOperation): RowResult {
    const before = this.#revision
    const result = this.#tables.change(() => this.#apply(operation))
    const isCheck = operation.kind === 'expire' || (operation.kind === 'write' && operation.batches.length === 0)
    if (this.#revision !== before || !isCheck) this.#updates++
    if (this.#revision !== before) this.#onChange()
    return result
  }

  #apply(operation: RowOperation): RowResult {
    if (operation.kind === 'write') {
      const { batches, nowMs, fence = this.#fence, digest } = operation
      if (digest !== undefined) this.#digests.apply(digest, this.#revision, (start) => this.#rows.entries(start))
      return batches.map((batch) => (fence === this.#fence ? this.#write(batch, nowMs) : { elsewhere: true }))
    }
    if (operation.kind === 'claim') {
      this.#fence = ++this.#revision
      return this.#fence
    }
    if (operation.kind === 'expire') return this.#expire(operation.nowMs)
    return this.#transfers.apply(operation)
  }

  /** A replica that has missed a row, or has read another revision of it, differs in one of these numbers from then on. */
  checksum(result: RowResult): number {
    const { rows, bytes } = this.size
    return checksumOfResult(result, [this.#revision, rows, bytes])
  }

  query(query: RowQuery): RowAnswer {
    switch (query.kind) {
      case 'load':
        return {
          ...this.size,
          revision: this.#revision,
          reads: this.#reads,
          writes: this.#writes,
          isRestoring: this.#transfers.isRestoring,
          nextExpiryMs: this.#rows.expired(0, 0).nextMs,
        }
      case 'holdings': {
        const { outgoing, incoming, isRestoring } = this.#transfers
        return { rows: this.size.rows, pieces: this.#ownership.pieces, outgoing, incoming, isRestoring }
      }
      case 'digest':
        return this.#digests.read(query.round)
      case 'freeze':
        this.#onFreeze(this.#freeze(query.round))
        return null
      case 'fence':
        // Entities answer reads from memory, and this query is all that their shard sees of them.
        this.#reads++
        return this.#fence
      case 'middle':
        return this.#rows.middle()
      case 'get': {
        const found = this.#get(query.keys, query.maxBytes ?? Infinity)
        return query.withRevision === true ? { ...found, revision: this.#revision } : found
      }
      case 'list':
        return this.#list(query)
      case 'changes':
        return this.#history.read(query, this.#revision)
      case 'export':
        return this.#transfers.export(query)
    }
  }

  #write(batch: Batch, nowMs: number): BatchResult {
    for (const { key, revision } of batch) {
      if (!this.#rows.owns(key)) return { elsewhere: true }
      if (revision === undefined) continue
      const row = this.#rows.get(key)
      const current = row === undefined || isExpired(row, nowMs) ? 0 : row.revision
      if (current !== revision) return { conflict: { key, revision: current } }
    }
    for (const { above } of batch) if (above !== undefined && above > this.#revision) this.#revision = above
    const revision = ++this.#revision
    this.#writes++
    let deleted = 0
    for (const { key, value, expiresAtMs } of batch) {
      const row = value && storedRow(this.#copies.of(value), revision, expiresAtMs)
      const old = this.#set(key, row)
      if (row === null && old !== undefined && !isExpired(old, nowMs)) deleted++
    }
    return { revision, deleted }
  }

  /** @returns the previous row */
  #set(key: string, row: StoredRow | null): StoredRow | undefined {
    const old = this.#rows.set(key, row)
    if (row === null && old === undefined) return old
    this.#history.add({ revision: this.#revision, key, row })
    this.#transfers.changed(key, old, this.#revision)
    return old
  }

  #expire(nowMs: number): number | null {
    const { keys, nextMs } = this.#rows.expired(nowMs, EXPIRED_ROWS)
    if (keys.length > 0) this.#revision++
    for (const key of keys) this.#set(key, null)
    return nextMs
  }

  #get(keys: readonly string[], maxBytes: number): Found {
    const rows: (StoredRow | null)[] = []
    let bytes = 0
    for (const key of keys) {
      if (!this.#rows.owns(key)) return { elsewhere: true }
      const row = this.#rows.get(key) ?? null
      bytes += row?.value.length ?? 0
      if (bytes > maxBytes && rows.length > 0) break
      rows.push(row)
    }
    this.#reads += rows.length
    return { rows }
  }

  #list({ start, end, reverse, limit, maxBytes = Infinity }: Listing): Page {
    const rows: (readonly [string, StoredRow])[] = []
    const page = { rows, spans: this.#ownership.spans, revision: this.#revision }
    let bytes = 0
    let roomBytes = maxBytes
    let steps = 0
    for (const [key, row] of reverse ? this.#rows.reversed(end) : this.#rows.entries(start)) {
      if (reverse ? key < start : end !== null && key >= end) break
      const isFull = rows.length >= limit || isPageFull(bytes, PAGE_BYTES, row.value) || steps++ === PAGE_STEPS
      // The smallest string after a key is the key followed by a zero character.
      if (isFull || bytesOfListed(key, row) > roomBytes) return { ...page, next: reverse ? `${key}\0` : key }
      if (!this.#rows.owns(key)) continue
      rows.push([key, row])
      bytes += key.length + row.value.length
      roomBytes -= bytesOfListed(key, row)
    }
    return { ...page, next: null }
  }

  #freeze(round: string): FrozenRows {
    const { spans } = this.#ownership
    const partition = this.#partition
    const source = this.#frozenRows()[Symbol.iterator]()
    // A table frees its view when the iteration ends, so the iteration must be started.
    const first = source.next()
    const hasForeignRows = this.#transfers.outgoing.length + this.#transfers.incoming.length > 0
    const isOwned = (key: string): boolean => spans.some((span) => isIn(span, partition.positionOf(key)))
    function* rows(): Generator<readonly [string, StoredRow]> {
      for (let next = first; next.done !== true; next = source.next()) {
        const [key] = next.value
        if (!hasForeignRows || isOwned(key)) yield next.value
      }
    }
    return { round, revision: this.#revision, spans, rows: rows(), release: () => void source.return?.() }
  }

  // Snapshots

  rows(): Iterable<unknown> {
    const shard: FrozenShard = {
      header: this.#header,
      rows: this.#frozenRows(),
      pages: this.files?.history.frozen() ?? [],
      records: this.#history.records,
      changed: this.#tables.changed.frozen(),
    }
    if (this.files !== undefined) this.#snapshots.add(shard)
    return packSnapshot(shard, () => {
      if (this.#snapshots.delete(shard)) release(shard)
    })
  }

  #frozenRows(): Iterable<readonly [string, StoredRow]> {
    return this.files?.rows.frozen(this.size.rows) ?? this.#rows.frozen()
  }

  get #header(): Header {
    return {
      version: VERSION,
      revision: this.#revision,
      pieces: this.#ownership.pieces,
      outgoing: this.#transfers.outgoing,
      incoming: this.#transfers.incoming,
      since: this.#history.since,
      ...(this.#fence > 0 && { fence: this.#fence }),
    }
  }

  async restoreRows(rows: AsyncIterable<unknown>): Promise<void> {
    let isFirst = true
    let some: Part[] = []
    let bytes = 0
    const restore = (): void => {
      this.#tables.change(() => some.forEach((row) => void this.#restorePart(row)))
      some = []
      bytes = 0
    }
    for await (const row of rows) {
      if (isFirst) this.#restoreHeader(row as Header)
      else {
        some.push(row as Part)
        bytes += valueBytesOf(row as Part)
      }
      isFirst = false
      if (some.length < RESTORED.rows && bytes < RESTORED.bytes) continue
      restore()
      const room = this.files?.room() ?? null
      if (room !== null) await room
    }
    restore()
    this.#onChange()
  }

  snapshot(): unknown {
    return [...this.rows()]
  }

  restore(snapshot: unknown): void {
    const [header, ...rows] = snapshot as [Header, ...Part[]]
    this.#restoreHeader(header)
    this.#tables.change(() => {
      this.#rows.clear()
      this.#tables.changed.clear()
      for (const row of rows) this.#restorePart(row)
    })
  }

  /** Lets the tables write checkpoints of this machine. @returns a history whose older records are in those tables */
  #use(files: FileTables): History {
    const pages = new HistoryPages(files.history)
    const history = new History(pages)
    files.user = {
      sizeBytes: () => this.sizeBytes(),
      historyBytes: () => history.bytes,
      memoryBytes: () => history.memoryBytes,
      save: (): Checkpoint => {
        history.moveToPages()
        return { header: this.#header, totals: this.#rows.totals, pages: [...pages.all] }
      },
      restore: (saved) => {
        const checkpoint = saved as Checkpoint
        this.#restoreHeader(checkpoint.header)
        this.#rows.restore(checkpoint.totals)
        pages.restore(checkpoint.pages)
        this.#onChange()
      },
      closing: () => {
        for (const shard of this.#snapshots) release(shard)
        // Watchers still read the last changes of a merged shard.
        if (this.ownsNothing) history.moveFromPages()
      },
    }
    return history
  }

  #restoreHeader({ version, revision, pieces, outgoing, incoming, since, fence = 0 }: Header): void {
    if (version > VERSION) throw new NewerFormatError('the rows of a shard', version, VERSION)
    this.#revision = revision
    this.#fence = fence
    this.#ownership.pieces = pieces
    this.#transfers.restore(outgoing, incoming)
    this.#history.restart(since)
  }

  #restorePart(packed: Part): void {
    const part = unpackPart(packed)
    if ('changed' in part) this.#tables.changed.set(part.changed, true)
    else if ('record' in part) this.#history.add(withOwnValue(part.record))
    else this.#rows.set(part.key, storedRow(this.#copies.of(part.value), part.revision, part.expiresAtMs))
  }
}

/** Copies the value, so that it does not retain a larger part of the snapshot in memory. */
function withOwnValue(record: ChangeRecord): ChangeRecord {
  if (!('key' in record) || record.row === null) return record
  return { ...record, row: { ...record.row, value: record.row.value.slice() } }
}
