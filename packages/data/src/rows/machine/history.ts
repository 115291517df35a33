import type { ChangeRecord, Changes, ChangesRequest } from '../operations.ts'

/** The limits of the history, in changes and in bytes of rows. The oldest changes are dropped first. */
const MAX_CHANGES = 10_000
const MAX_BYTES = 8 * 1024 * 1024
const PAGE_BYTES = 1024 * 1024

/** The latest changes of a shard, for watches. */
export class History {
  /** In order. Records before `#first` are dropped, and null. */
  #records: (ChangeRecord | null)[] = []
  #first = 0
  #bytes = 0
  #since = 0
  #keepsRows = true

  /** The history has all changes after this revision. */
  get since(): number {
    return this.#since
  }

  /** The size of the keys and values. */
  get bytes(): number {
    return this.#bytes
  }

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
    while (this.#records.length - this.#first > MAX_CHANGES || this.#bytes > MAX_BYTES) {
      const oldest = this.#records[this.#first]!
      this.#records[this.#first++] = null
      this.#bytes -= sizeOf(oldest)
      this.#since = Math.max(this.#since, oldest.revision)
    }
    // Compact only when half of the array is garbage, so that the amortized cost is low.
    if (this.#first > MAX_CHANGES) {
      this.#records = this.#records.slice(this.#first)
      this.#first = 0
    }
  }

  /** @param revision the current revision */
  read({ after, start, end, limit }: ChangesRequest, revision: number): Changes {
    if (after < this.#since) return { tooOld: true }
    const changes: ChangeRecord[] = []
    let bytes = 0
    let last = after
    for (let i = this.#placeAfter(after); i < this.#records.length; i++) {
      const record = this.#records[i]!
      const isFull = changes.length >= limit || bytes >= PAGE_BYTES
      if (isFull && record.revision !== last) return { changes, next: last, isLast: false }
      last = record.revision
      if ('key' in record && (record.key < start || (end !== null && record.key >= end))) continue
      changes.push(record)
      bytes += sizeOf(record)
    }
    // A lagging member may know less than the member that was asked before.
    return { changes, next: Math.max(after, revision), isLast: true }
  }

  /** The revision at which the shard gave up a span in a transfer; undefined if it has no such record. */
  givenAt(transfer: number): number | undefined {
    return this.#records.findLast(
      (one) => one !== null && 'transfer' in one && one.transfer === transfer && !one.isOwner,
    )?.revision
  }

  /** The index of the first record after a revision. */
  #placeAfter(revision: number): number {
    let low = this.#first
    // The index is in low..high.
    for (let high = this.#records.length; low < high; ) {
      const middle = (low + high) >>> 1
      if (this.#records[middle]!.revision > revision) high = middle
      else low = middle + 1
    }
    return low
  }

  restart(since: number): void {
    this.#records = []
    this.#first = 0
    this.#bytes = 0
    this.#since = since
  }
}

function sizeOf(record: ChangeRecord): number {
  return 'key' in record ? record.key.length + (record.row?.value.length ?? 0) : 0
}
