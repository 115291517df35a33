import { assert } from '../../rows/errors.ts'
import type { Listing, Page } from '../../rows/operations.ts'
import type { ClaimedShard, Writer } from './claimed-shard.ts'

/** The number of rows deleted together. With the longest keys that is at most 2.6 MiB. */
const MAX_ROWS = 1_024
/** Deletions wait this long to share a write. */
const DELETE_MS = 20

interface Deletion {
  readonly row: string
  readonly done: () => void
}

/** Deletes the rows of a claimed shard that no turn waits for: delivered messages, and earlier generations of collections. */
export class Deletions {
  readonly #shard: ClaimedShard
  readonly #wake: () => void
  /** The deletions for the next flush. */
  readonly #queued: Deletion[] = []
  /** The number of deletions that are queued or in flight. */
  #unsaved = 0
  /** Resolves when the latest `garbagePage` has been read. */
  #garbageRead: Promise<void> = Promise.resolve()

  /** @param wake requests a flush of the shard */
  constructor(shard: ClaimedShard, wake: () => void) {
    this.#shard = shard
    this.#wake = wake
  }

  /** Reads a page of rows that the caller then deletes. It waits for earlier deletions, so that many sweeps need little memory. */
  garbagePage(key: string, listing: Listing): Promise<Page> {
    const shard = this.#shard
    const read = async (): Promise<Page> => {
      while (this.#unsaved >= MAX_ROWS) await new Promise<void>((resolve) => shard.after(DELETE_MS, resolve))
      return shard.listings.page(key, listing)
    }
    const page = this.#garbageRead.then(read)
    this.#garbageRead = page.then(() => {})
    return page
  }

  /** Deletes a row soon. */
  add(row: string, done: () => void): void {
    this.#unsaved++
    if (this.#queued.push({ row, done }) === 1) this.#shard.after(DELETE_MS, this.#wake)
  }

  /** Adds the queued deletions to the writers of a flush. */
  takeWriters(writers: Writer[]): void {
    const queued = this.#queued
    for (let first = 0; first < queued.length; first += MAX_ROWS)
      writers.push(this.#writerOf(queued.slice(first, first + MAX_ROWS)))
    queued.length = 0
  }

  #writerOf(deletions: readonly Deletion[]): Writer {
    return {
      batch: () => deletions.map(({ row }) => ({ key: row, value: null })),
      saved: () => {
        assert(this.#unsaved >= deletions.length, 'a deletion is saved once')
        this.#unsaved -= deletions.length
        for (const { done } of deletions) done()
      },
      // A deletion requires no revision.
      conflicted: () => {},
    }
  }
}
