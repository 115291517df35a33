import { EngineError } from '../../rows/errors.ts'
import type { Listing, Page, StoredRow } from '../../rows/operations.ts'
import { isIn } from '../../rows/ownership.ts'
import { positionOf } from '../format/row-keys.ts'
import type { ClaimedShard } from './claimed-shard.ts'

export type Row = readonly [key: string, row: StoredRow]

export const PAGE_ROWS = 1_000

/** Reads ranges of rows from a claimed shard: events, collections and the alarm index. A listing does not wait for a flush. */
export class Listings {
  readonly #shard: ClaimedShard

  constructor(shard: ClaimedShard) {
    this.#shard = shard
  }

  /**
   * The rows from `start` to `end`, exclusive. Ends early if the claim ends. Waits for an engine; throws if replicas time out.
   * The claim may also end while a row is on its way, so a caller that acts on the shard uses `forEach`, or checks `isOver`.
   *
   * @param firstRows the size of the first page, for a caller that often stops early. Each page is four times the one before
   */
  async *rows(start: string, end: string, firstRows: number = PAGE_ROWS): AsyncGenerator<Row, void, undefined> {
    const shard = this.#shard
    let limit = firstRows
    for (let next: string | null = start; next !== null;) {
      const listing: Listing = { start: next, end, reverse: false, limit }
      const page: Page | null = await shard.type.retry(
        `list rows of shard ${shard.number}`,
        () => shard.type.shards.list(shard.number, listing),
        { isFinal: (error) => !(error instanceof EngineError), isOver: () => shard.isOver },
      )
      if (page === null) return
      for (const row of page.rows) {
        if (shard.isOver) return
        yield row
      }
      next = page.next
      limit = Math.min(PAGE_ROWS, 4 * limit)
    }
  }

  /**
   * Calls `visit` with each of those rows until it returns false, and never after the end of the claim.
   *
   * @returns whether it has visited all rows
   */
  async forEach(start: string, end: string, visit: (row: Row) => boolean, firstRows?: number): Promise<boolean> {
    for await (const row of this.rows(start, end, firstRows)) if (this.#shard.isOver || !visit(row)) return false
    return !this.#shard.isOver
  }

  /** Reads a page of one entity's rows, as this claim last wrote them. Retries until it succeeds; never settles once the claim is over. */
  page(key: string, listing: Listing): Promise<Page> {
    const shard = this.#shard
    const { revision } = shard
    return new Promise((resolve) => {
      const list = (): Promise<Page> => shard.type.shards.list(shard.number, listing, revision)
      void shard.retry('read rows of', list).then((page) => {
        if (page === null) return
        // A transfer has ended the claim, or the storage has lost writes.
        const isOwned = page.spans.some((span) => isIn(span, positionOf(key)))
        if (!isOwned || page.revision < revision) shard.end()
        if (!shard.isOver) resolve(page)
      })
    })
  }

  /** The expected time for a listing, if listings queue up; otherwise 0. */
  get backlogMs(): number {
    const { type, number } = this.#shard
    return type.shards.listBacklogMs?.(number) ?? 0
  }
}
