import type { StoredRow } from '../rows/operations.ts'
import { MemoryTable, memoryTables, type RowStore, type RowTables } from '../rows/table.ts'

export type Lie = 'hides' | 'changes'

/** Rows in memory, whose table can lie without any error, as faulty memory does. No checksum of a file notices that. */
export class LyingRows implements RowStore {
  /** The lie about the next existing row that an operation reads; null afterwards. */
  next: Lie | null = null
  #isApplying = false

  tables(): RowTables {
    const rows = new MemoryTable<StoredRow>()
    const get = rows.get.bind(rows)
    rows.get = (key) => this.#told(get(key))
    return { ...memoryTables(), rows, change: (run) => this.#applying(run) }
  }

  drop(): void {}

  #applying<T>(run: () => T): T {
    this.#isApplying = true
    try {
      return run()
    } finally {
      this.#isApplying = false
    }
  }

  #told(row: StoredRow | undefined): StoredRow | undefined {
    const lie = this.next
    if (lie === null || row === undefined || !this.#isApplying) return row
    this.next = null
    return lie === 'hides' ? undefined : { ...row, revision: row.revision + 1, value: Uint8Array.of(...row.value, 0) }
  }
}
