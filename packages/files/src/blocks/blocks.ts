import type { Clock } from '@troupe/core'
import type { BlockId } from '../model/block.ts'
import { JournaledSet } from '../model/packed-ids.ts'

/** The facts that a node stores beside its blocks. */
export interface Label {
  /** The creation time of the names that refer to these blocks; null until the node has learnt it. */
  readonly namesCreatedMs: number | null
  readonly isDraining: boolean
  /** The serial of the collector's latest mark in the names. Absent before the first one. */
  readonly markSerial?: number
  /** The last slot of time whose shelf the background scrub has read. Absent like `markSerial`. */
  readonly scrubbedSlot?: number
  /** The most storage nodes that this one has seen together, up to three. Absent like `markSerial`. */
  readonly peakNodes?: number
}

export const NEW_LABEL: Label = { namesCreatedMs: null, isDraining: false }

export type Loss = 'corrupt' | 'missing' | 'inaccessible'

/** A rebuilt replica inherits the age of its source. Otherwise it would look like a new upload, and outlast its deletion. */
export interface Age {
  /** The time since its last write. */
  readonly idleMs: number
}

/** The space on a file system. */
export interface Room {
  readonly freeBytes: number
  /** 0 for one without a size. */
  readonly totalBytes: number
}

/** The replicas of one node, on shelves by the first byte of their ids. */
export interface Blocks {
  /** The replicas that count as intact. */
  readonly ids: Omit<JournaledSet, 'add' | 'addAll' | 'delete'>
  /** The corrupt replicas. Each stays until an intact one replaces it, or no file needs it. */
  readonly setAside: ReadonlySet<BlockId>
  readonly label: Label
  /** Called when a replica turns out to be unusable. */
  onLoss: (id: BlockId, how: Loss) => void
  relabel(change: Partial<Label>): Promise<void>
  /**
   * Resolves when the block is durable.
   *
   * @param age applies only to a new replica
   * @returns false if an intact replica was there already
   */
  write(id: BlockId, bytes: Uint8Array, age?: Age): Promise<boolean>
  /** @returns undefined without a replica */
  ageOf(id: BlockId): Promise<Age | undefined>
  /** @returns undefined without an intact replica */
  read(id: BlockId): Promise<Uint8Array | undefined>
  remove(id: BlockId): Promise<void>
  /** Deletes a block that no file needs, unless it was written since `beforeMs` of the wall clock. @returns whether it has deleted one */
  discard(id: BlockId, beforeMs: number): Promise<boolean>
  /** Finds the replicas of a shelf that have vanished or appeared. */
  relist(shelf: number): Promise<void>
  room(): Promise<Room>
}

/** Blocks for tests and simulations. They end with their process. */
export class MemoryBlocks implements Blocks {
  readonly ids: JournaledSet = new JournaledSet()
  readonly setAside: ReadonlySet<BlockId> = new Set()
  label: Label = NEW_LABEL
  onLoss: Blocks['onLoss'] = () => {}
  readonly #clock: Clock
  readonly #blocks = new Map<BlockId, { readonly bytes: Uint8Array; readonly writtenMs: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async relabel(change: Partial<Label>): Promise<void> {
    this.label = { ...this.label, ...change }
  }

  async write(id: BlockId, bytes: Uint8Array, age?: Age): Promise<boolean> {
    const isNew = !this.#blocks.has(id)
    if (isNew || age === undefined) this.#blocks.set(id, { bytes, writtenMs: this.#clock.wall() - (age?.idleMs ?? 0) })
    this.ids.add(id)
    return isNew
  }

  async ageOf(id: BlockId): Promise<Age | undefined> {
    const block = this.#blocks.get(id)
    return block && { idleMs: this.#clock.wall() - block.writtenMs }
  }

  async read(id: BlockId): Promise<Uint8Array | undefined> {
    return this.#blocks.get(id)?.bytes
  }

  async remove(id: BlockId): Promise<void> {
    this.#blocks.delete(id)
    this.ids.delete(id)
  }

  async discard(id: BlockId, beforeMs: number): Promise<boolean> {
    const block = this.#blocks.get(id)
    if (block === undefined || block.writtenMs >= beforeMs) return false
    await this.remove(id)
    return true
  }

  async relist(): Promise<void> {}

  async room(): Promise<Room> {
    return { freeBytes: 0, totalBytes: 0 }
  }
}
