import { renewed } from '@troupe/core/internal'
import type { Change, Listing, Page } from '../../rows/operations.ts'
import { bytesOfChange } from '../../shards/shards.ts'
import type { Activation } from '../activation/activation.ts'
import { after, generationRows, rowsOfEntity } from '../format/row-keys.ts'
import type { Write } from '../shard/output-gate.ts'

/** The stored form of `Collections`. */
export type StoredCollections = readonly [
  generation: string | null,
  lastNumbers: readonly (readonly [collection: string, number: number])[],
  hasGarbage: boolean,
]

/** The number of rows in a page that is read or deleted. */
export const PAGE_ROWS = 1_000

/** The changes of one turn to the collections of its entity. */
export class RowChanges {
  readonly generation: string
  /** By row key. */
  readonly changes: Map<string, Change> = new Map()
  /** The collections whose highest number the turn has raised. */
  readonly lastNumbers: Map<string, number> = new Map()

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
 * The collections of an entity after its last committed turn. Their rows stay in the storage, and are read on demand.
 *
 * Invariants:
 * - Only the rows of `generation` exist for readers. So one small write deletes any number of rows, and `sweep` frees their space.
 * - A generation is never used again, so a delayed deletion cannot hit a newer row.
 * - A row is in `unsaved` from the commit of its turn until a read of the storage reflects that turn.
 */
export class Collections {
  /** Null while the entity has no collection. */
  generation: string | null
  /** The highest number that each collection has had as a key. */
  readonly lastNumbers: Map<string, number>
  /** Whether rows of other generations may be stored. */
  hasGarbage: boolean
  /** By row key. */
  unsaved: Map<string, Change> = new Map()
  #isSweeping = false
  #clears = 0

  constructor([generation, lastNumbers, hasGarbage]: StoredCollections = [null, [], false]) {
    this.generation = generation
    this.lastNumbers = new Map(lastNumbers)
    this.hasGarbage = hasGarbage
  }

  /** Undefined if there is nothing to store. */
  get stored(): StoredCollections | undefined {
    const { generation, lastNumbers, hasGarbage } = this
    return generation === null && !hasGarbage ? undefined : [generation, [...lastNumbers], hasGarbage]
  }

  /** Applies the changes of a turn, and adds them to its write. */
  apply({ generation, changes, lastNumbers }: RowChanges, write: Write): void {
    this.generation = generation
    for (const [collection, number] of lastNumbers) this.lastNumbers.set(collection, number)
    for (const [row, change] of changes) {
      this.unsaved.set(row, change)
      write.changes.push(change)
    }
    write.outputs.push(() => {
      for (const [row, change] of changes) if (this.unsaved.get(row) === change) this.unsaved.delete(row)
      this.unsaved = renewed(this.unsaved)
    })
  }

  /** Deletes all collections. */
  clear(): void {
    if (this.generation === null) return
    this.generation = null
    this.lastNumbers.clear()
    this.hasGarbage = true
    this.#clears++
  }

  /** Deletes the rows of other generations, a page at a time. The next owner of the shard continues an interrupted sweep. */
  async sweep(activation: Activation): Promise<void> {
    if (!this.hasGarbage || this.#isSweeping) return
    this.#isSweeping = true
    const { shard, key } = activation
    const end = after(rowsOfEntity(key))
    for (let clears = -1; clears !== this.#clears; ) {
      clears = this.#clears
      // Rows before this moment's generation are garbage only once the turn that ended theirs is saved.
      await new Promise<void>((resolve) => activation.release(resolve))
      for (let start: string | null = rowsOfEntity(key); start !== null; ) {
        const page = await shard.page(key, { start, end, reverse: false, limit: PAGE_ROWS })
        if (clears !== this.#clears) break
        const live = this.generation === null ? null : generationRows(key, this.generation)
        const isLive = (row: string): boolean => live !== null && row.startsWith(live)
        const garbage = page.rows.filter(([row]) => !isLive(row))
        await Promise.all(garbage.map(([row]) => new Promise<void>((resolve) => shard.delete(row, resolve))))
        start = page.next !== null && isLive(page.next) ? after(live!) : page.next
      }
    }
    this.hasGarbage = false
    this.#isSweeping = false
    activation.saveAgain()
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
  const inOrder = (a: readonly [string, unknown], b: readonly [string, unknown]): number =>
    a[0] < b[0] === reverse ? 1 : -1
  let { start, end, limit: left } = listing
  while (left > 0) {
    const { rows, next } = await pageOf({ start, end, reverse, limit: Math.min(PAGE_ROWS, left + unsaved.size) })
    const [from, to] = reverse ? [next ?? start, end] : [start, next ?? end]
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
