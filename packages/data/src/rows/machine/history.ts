import type { ChangeRecord, Changes, ChangesRequest } from '../operations.ts'
import { type HistoryPages, sizeOf } from './history-pages.ts'

/** The limits of the history, in changes and in bytes of rows. The oldest changes are dropped first. */
const MAX_CHANGES = 10_000
const MAX_BYTES = 8 * 1024 * 1024
const PAGE_BYTES = 1024 * 1024
/** A revision with more bytes of rows gets a page of its own. The latest such revision does not count towards `MAX_BYTES`. */
const LARGE_BYTES = MAX_BYTES / 2

/** The heap of a record beside its key and value. */
const RECORD_BYTES = 100

/** The latest changes of a shard, for watches. */
export class History {
  /** The records before those in memory; null unless the shard's rows can be in a file. */
  readonly #pages: HistoryPages | null
  /** In order. Records before `#first` are dropped, and null. */
  #records: (ChangeRecord | null)[] = []
  #first = 0
  #bytes = 0
  #since = 0
  #keepsRows = true
  /** The sizes of the latest revision, and of the latest large one. */
  #latest = { revision: 0, bytes: 0 }
  #large = { revision: 0, bytes: 0 }

  constructor(pages: HistoryPages | null = null) {
    this.#pages = pages
  }

  /** The history has all changes after this revision. */
  get since(): number {
    return this.#since
  }

  /** The size of the keys and values. */
  get bytes(): number {
    return this.#bytes + (this.#pages?.bytes ?? 0)
  }

  /** The memory of the records that `moveToPages` would move. */
  get memoryBytes(): number {
    return this.#bytes + RECORD_BYTES * (this.#records.length - this.#first)
  }

  /** The records in memory. */
  get records(): readonly ChangeRecord[] {
    return this.#records.slice(this.#first) as ChangeRecord[]
  }

  /** Keeps only the transfers from now on. For rows that nobody can watch. */
  omitRows(): void {
    this.#keepsRows = false
  }

  add(record: ChangeRecord): void {
    if (!this.#keepsRows && 'key' in record) {
      this.#since = record.revision
      return
    }
    this.#records.push(record)
    this.#bytes += sizeOf(record)
    if (record.revision !== this.#latest.revision) this.#latest = { revision: record.revision, bytes: 0 }
    this.#latest.bytes += sizeOf(record)
    if (this.#latest.bytes > LARGE_BYTES) this.#large = this.#latest
    if (this.#dropPages()) this.#dropRecords()
  }

  /** A page stays until the limits are reached without it. @returns whether no page is left */
  #dropPages(): boolean {
    const pages = this.#pages
    if (pages === null) return true
    for (let [oldest] = pages.all; oldest !== undefined; [oldest] = pages.all) {
      const count = pages.count - oldest.count + this.#records.length - this.#first
      if (count < MAX_CHANGES && this.bytes - oldest.bytes < this.#maxBytes) return false
      pages.dropOldest()
      this.#since = Math.max(this.#since, oldest.lastRevision)
    }
    return true
  }

  #dropRecords(): void {
    while (this.#records.length - this.#first > MAX_CHANGES || this.#bytes > this.#maxBytes) this.#dropRecord()
    // Compact only when half of the array is garbage, so that the amortized cost is low.
    if (this.#first > MAX_CHANGES) {
      this.#records = this.#records.slice(this.#first)
      this.#first = 0
    }
  }

  #dropRecord(): void {
    const oldest = this.#records[this.#first]!
    this.#records[this.#first++] = null
    this.#bytes -= sizeOf(oldest)
    this.#since = Math.max(this.#since, oldest.revision)
  }

  /**
   * Drops the oldest changes, until none up to a revision is obsolete.
   *
   * @returns whether no later one is obsolete either
   */
  dropObsolete(upTo: number, isObsolete: (record: ChangeRecord) => boolean): boolean {
    let last = 0
    let isClean = true
    for (const record of this.#after(-1)) {
      if (!isObsolete(record)) continue
      if (record.revision <= upTo) last = record.revision
      else isClean = false
    }
    const pages = this.#pages
    while (pages !== null && pages.all.length > 0 && this.#after(-1).next().value!.revision <= last) {
      this.#since = Math.max(this.#since, pages.all[0]!.lastRevision)
      pages.dropOldest()
    }
    while ((this.#records[this.#first]?.revision ?? Infinity) <= last) this.#dropRecord()
    return isClean
  }

  get #maxBytes(): number {
    return MAX_BYTES + (this.#large.revision > this.#since ? this.#large.bytes : 0)
  }

  /** @param revision the current revision */
  read({ after, start, end, limit }: ChangesRequest, revision: number): Changes {
    if (after < this.#since) return { tooOld: true }
    const changes: ChangeRecord[] = []
    let bytes = 0
    let last = after
    /** The end of the previous revision. */
    let before = { length: 0, revision: after }
    for (const record of this.#after(after)) {
      const isFull = changes.length >= limit || bytes >= PAGE_BYTES
      if (isFull && record.revision !== last) return { changes, next: last, isLast: false }
      if (record.revision !== last) before = { length: changes.length, revision: last }
      last = record.revision
      if ('key' in record && (record.key < start || (end !== null && record.key >= end))) continue
      changes.push(record)
      bytes += sizeOf(record)
      if (bytes > LARGE_BYTES && before.length > 0)
        return { changes: changes.slice(0, before.length), next: before.revision, isLast: false }
    }
    // A lagging member may know less than the member that was asked before.
    return { changes, next: Math.max(after, revision), isLast: true }
  }

  /** The revision at which the shard gave up a span in a transfer; undefined if it has no such record. */
  givenAt(transfer: number): number | undefined {
    const isGiving = (one: ChangeRecord | null): boolean =>
      one !== null && 'transfer' in one && one.transfer === transfer && !one.isOwner
    const inPages = (): readonly ChangeRecord[] => this.#pages?.all.flatMap(({ transfers }) => transfers) ?? []
    return (this.#records.findLast(isGiving) ?? inPages().findLast(isGiving))?.revision
  }

  *#after(revision: number): Generator<ChangeRecord> {
    if (this.#pages !== null) yield* this.#pages.after(revision)
    for (let i = this.#placeAfter(revision); i < this.#records.length; i++) yield this.#records[i]!
  }

  /** The index of the first record after a revision. */
  #placeAfter(revision: number): number {
    let low = this.#first
    // The index is in low..high.
    for (let high = this.#records.length; low < high;) {
      const middle = (low + high) >>> 1
      if (this.#records[middle]!.revision > revision) high = middle
      else low = middle + 1
    }
    return low
  }

  moveToPages(): void {
    this.#pages!.add(this.records)
    this.#forgetRecords()
  }

  /** Reads all pages into memory, so that watchers can read them after the file is closed. */
  moveFromPages(): void {
    const all = [...this.#after(-1)]
    this.restart(this.#since)
    this.#records = all
    for (const record of all) this.#bytes += sizeOf(record)
  }

  restart(since: number): void {
    while (this.#pages !== null && this.#pages.all.length > 0) this.#pages.dropOldest()
    this.#forgetRecords()
    this.#since = since
  }

  #forgetRecords(): void {
    this.#records = []
    this.#first = 0
    this.#bytes = 0
  }
}
