import type { StoreReport } from '../blocks/block-store.ts'
import type { Blocks } from '../blocks/blocks.ts'
import type { LivingStores } from '../blocks/living-stores.ts'
import type { BlockId } from '../model/block.ts'
import { PackedSet, SHELVES, unpackIds } from '../model/packed-ids.ts'

/**
 * The event for which a block waits:
 *
 * - `retry`: the next attempt, because a copy was just made, has failed, or is another node's task.
 * - `absence`: the end of the wait for a node that has left.
 * - `room:NODE`: that node takes blocks again.
 */
export type Wait = 'retry' | 'absence' | `room:${string}`

/** The blocks of one round. */
const BATCH = 2_000

/**
 * The blocks of this node whose replicas must be checked. A block enters when any node gains or loses a replica of it. All blocks
 * enter only when the nodes themselves change, or when a node no longer remembers its changes.
 */
export class HealingQueue {
  readonly #own: Blocks['ids']
  readonly #due = new PackedSet()
  readonly #waiting = new Map<Wait, PackedSet>()
  /** By node, the number of its changes that have entered. */
  #seen: ReadonlyMap<string, number> = new Map()
  #layout = ''
  /** A new scan continues at the current shelf, so that frequent restarts leave none out. */
  #shelf = 0
  #shelvesLeft = 0

  constructor(own: Blocks['ids']) {
    this.#own = own
  }

  get hasDue(): boolean {
    return this.#shelvesLeft > 0 || this.#due.size > 0
  }

  /** Enters the changes since the last call. */
  async update(stores: LivingStores, reports: readonly StoreReport[]): Promise<void> {
    const layout = reports.map(({ node, run, namesCreatedMs }) => [run, namesCreatedMs, stores.isDraining(node)]).join()
    const changed =
      layout === this.#layout ? await Promise.all(reports.map((one) => this.#changesOf(stores, one))) : [null]
    for (const ids of changed) {
      if (ids === null) this.#shelvesLeft = SHELVES
      else for (const id of unpackIds(ids)) this.#due.add(id)
    }
    this.#layout = layout
    this.#seen = new Map(reports.map(({ node, changes }) => [node, changes]))
  }

  async #changesOf(stores: LivingStores, { node, changes }: StoreReport): Promise<Uint8Array | null> {
    const seen = this.#seen.get(node)!
    if (seen === changes) return new Uint8Array()
    return stores.ref(node).ask('changedSince', seen)
  }

  /** Removes the blocks of a round. Each one that needs another check must be postponed. */
  take(): BlockId[] {
    while (this.#shelvesLeft > 0 && this.#due.size < BATCH) {
      for (const id of unpackIds(this.#own.packed(this.#shelf, this.#shelf + 1))) this.#due.add(id)
      this.#shelf = (this.#shelf + 1) % SHELVES
      this.#shelvesLeft--
    }
    const ids = this.#due.some(BATCH)
    for (const set of [this.#due, ...this.#waiting.values()]) for (const id of ids) set.delete(id)
    return ids
  }

  postpone(id: BlockId, wait: Wait): void {
    this.#waiting.getOrInsertComputed(wait, () => new PackedSet()).add(id)
  }

  /** Makes the blocks due that wait for an event. */
  resume(wait: Wait): void {
    const ids = this.#waiting.get(wait)
    if (ids !== undefined) this.#due.addAll(ids)
    this.#waiting.delete(wait)
  }

  count(wait: Wait): number {
    return this.#waiting.get(wait)?.size ?? 0
  }

  /** Any block that waits for an event. */
  sample(wait: Wait): BlockId | undefined {
    return this.#waiting.get(wait)?.some(1)[0]
  }
}
