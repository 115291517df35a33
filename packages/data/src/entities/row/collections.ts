import { renewed } from '@troupe/core/internal/kernel'
import { assert } from '../../rows/errors.ts'
import type { Change, Listing, Page } from '../../rows/operations.ts'
import { bytesOfChange } from '../../shards/shards.ts'
import type { SavedCollections } from '../format/row-format.ts'

/** The number of rows in a page that is read or deleted. */
export const PAGE_ROWS = 1_000

/** The changes of one turn to the collections of its entity. */
export class RowChanges {
  readonly generation: string
  /** By row key. */
  readonly changes: Map<string, Change> = new Map()
  /** The collections whose highest number the turn has raised. */
  readonly lastNumbers: Map<string, number> = new Map()
  /** Whether the rows stay invisible, because a restore makes their generation the current one later. */
  isStaged = false

  constructor(generation: string) {
    this.generation = generation
  }

  /** The maximum size of the changes in a write. */
  get bytes(): number {
    let bytes = 0
    for (const { key, value } of this.changes.values()) bytes += bytesOfChange(key, value?.length ?? 0)
    return bytes
  }
}

/**
 * The collections of an entity after its last applied turn. Their rows stay in the storage, and are read on demand.
 *
 * Invariants:
 * - Only the rows of `generation` exist for readers. So one small write deletes any number of rows, and a sweep frees their space.
 * - A generation is never used again, so a delayed deletion cannot hit a newer row.
 * - A row is in `unsaved` from when its turn is applied until a read of the storage reflects that turn.
 */
export class Collections {
  /** Null while the entity has no collection. */
  generation: string | null
  /** The highest number that each collection has had as a key. */
  readonly lastNumbers: Map<string, number>
  /** By row key. */
  unsaved: Map<string, Change> = new Map()
  /** The number of generations that have ended since the load. */
  clears = 0
  /** `littered`: rows of other generations may be stored. `staging`: some of them are those of a restore, so no sweep starts. */
  #phase: 'clean' | 'littered' | 'sweeping' | 'staging'

  constructor(saved?: SavedCollections) {
    this.generation = saved?.generation ?? null
    this.lastNumbers = new Map(saved?.lastNumbers)
    this.#phase = saved?.hasGarbage === true ? 'littered' : 'clean'
  }

  get hasGarbage(): boolean {
    return this.#phase !== 'clean'
  }

  /** Null if there is nothing to store. */
  get saved(): SavedCollections | null {
    return this.generation === null && !this.hasGarbage ? null : this
  }

  /** Applies the changes of a turn, and adds them to those of its write. @returns a function to call when that write is durable */
  apply({ generation, changes, lastNumbers }: RowChanges, written: Change[]): () => void {
    this.generation = generation
    for (const [collection, number] of lastNumbers) this.lastNumbers.set(collection, number)
    for (const [row, change] of changes) {
      this.unsaved.set(row, change)
      written.push(change)
    }
    return () => {
      for (const [row, change] of changes) if (this.unsaved.get(row) === change) this.unsaved.delete(row)
      this.unsaved = renewed(this.unsaved)
    }
  }

  /** Deletes all collections. */
  clear(): void {
    if (this.generation === null) return
    this.generation = null
    this.lastNumbers.clear()
    this.clears++
    if (this.#phase === 'clean') this.#phase = 'littered'
  }

  /** @returns false if there is no garbage, or a sweep is running */
  startSweep(): boolean {
    if (this.#phase !== 'littered') return false
    this.#phase = 'sweeping'
    return true
  }

  endSweep(): void {
    assert(this.#phase === 'sweeping', 'only a sweep that has started ends')
    this.#phase = 'clean'
  }

  /** @returns false while a sweep is running */
  startStaging(): boolean {
    if (this.#phase === 'sweeping') return false
    this.#phase = 'staging'
    return true
  }

  endStaging(): void {
    assert(this.#phase === 'staging', 'only a staging that has started ends')
    this.#phase = 'littered'
  }
}

/** The maximum stored size of `Collections` with these numbered collections. */
export function bytesOfCollections(lastNumbers: ReadonlyMap<string, number> | undefined): number {
  if (lastNumbers === undefined) return 0
  let bytes = 64
  for (const collection of lastNumbers.keys()) bytes += 16 + 3 * collection.length
  return bytes
}

/**
 * Yields the rows of a range as they are after some unsaved changes, up to the listing's `limit`.
 *
 * @param unsaved by row key, and only those within the range
 * @param pageOf reads the storage, which may or may not reflect those changes
 */
export async function* overlaid(
  listing: Listing,
  unsaved: ReadonlyMap<string, Uint8Array | null>,
  pageOf: (listing: Listing) => Promise<Pick<Page, 'rows' | 'next'>>,
): AsyncGenerator<(readonly [row: string, value: Uint8Array])[], void, undefined> {
  const { reverse } = listing
  const inOrder = ([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number =>
    a < b === reverse ? 1 : -1
  let { start, end, limit: left } = listing
  while (left > 0) {
    const { rows, next } = await pageOf({ start, end, reverse, limit: Math.min(PAGE_ROWS, left + unsaved.size) })
    const from = reverse ? (next ?? start) : start
    const to = reverse ? end : (next ?? end)
    const found: (readonly [string, Uint8Array])[] = []
    for (const [row, { value }] of rows) if (!unsaved.has(row)) found.push([row, value])
    for (const [row, value] of unsaved)
      if (value !== null && row >= from && (to === null || row < to)) found.push([row, value])
    if (unsaved.size > 0) found.sort(inOrder)
    yield found.slice(0, left)
    if (next === null) return
    left -= found.length
    if (reverse) end = next
    else start = next
  }
}
