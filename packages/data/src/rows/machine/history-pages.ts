import { DataCodec } from '@troupe/core/internal/network'
import type { ChangeRecord } from '../operations.ts'
import { ordered, type Table } from '../table.ts'

/** The metadata of a page, which stays in memory. */
export interface HistoryPage {
  readonly number: number
  readonly count: number
  readonly bytes: number
  readonly lastRevision: number
  /** Its records without a row. */
  readonly transfers: readonly ChangeRecord[]
}

/** A lagging watcher decodes a whole page. */
const PAGE = { count: 512, bytes: 128 * 1024 } as const

const codec = /* @__PURE__ */ new DataCodec()

/** The older part of a history, in a table of a row file. */
export class HistoryPages {
  /** Oldest first. The table has no other pages. */
  all: HistoryPage[] = []
  count = 0
  bytes = 0
  readonly #table: Table<Uint8Array>

  constructor(table: Table<Uint8Array>) {
    this.#table = table
  }

  /** The table was reopened with these pages. */
  restore(pages: readonly HistoryPage[]): void {
    for (const page of pages) this.#keep(page)
  }

  add(records: readonly ChangeRecord[]): void {
    let from = 0
    let bytes = 0
    for (const [i, record] of records.entries()) {
      bytes += sizeOf(record)
      if (bytes < PAGE.bytes && i + 1 - from < PAGE.count && i < records.length - 1) continue
      const some = records.slice(from, i + 1)
      const number = (this.all.at(-1)?.number ?? 0) + 1
      const transfers = some.filter((one) => 'transfer' in one)
      this.#table.set(ordered(number), codec.encode(some).slice())
      this.#keep({ number, count: some.length, bytes, lastRevision: record.revision, transfers })
      from = i + 1
      bytes = 0
    }
  }

  #keep(page: HistoryPage): void {
    this.all.push(page)
    this.count += page.count
    this.bytes += page.bytes
  }

  dropOldest(): void {
    const { number, count, bytes } = this.all.shift()!
    this.#table.delete(ordered(number))
    this.count -= count
    this.bytes -= bytes
  }

  /** The records after a revision. */
  *after(revision: number): Generator<ChangeRecord> {
    const first = this.all.find(({ lastRevision }) => lastRevision > revision)
    if (first === undefined) return
    for (const record of recordsIn(this.#table.entries(ordered(first.number))))
      if (record.revision > revision) yield record
  }
}

export function* recordsIn(pages: Iterable<readonly [string, Uint8Array]>): Generator<ChangeRecord> {
  for (const [, page] of pages) yield* codec.decode(page) as readonly ChangeRecord[]
}

/** The size of its key and value. */
export function sizeOf(record: ChangeRecord): number {
  return 'key' in record ? record.key.length + (record.row?.value.length ?? 0) : 0
}
