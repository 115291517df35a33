import type { SimulatedNode } from '@troupe/testkit'
import { type Age, MemoryBlocks, type Room } from '../../../packages/files/src/blocks/blocks.ts'
import type { BlockId } from '../../../packages/files/src/model/block.ts'

export type Harm = 'corrupt' | 'missing'

const MAX_WRITE_MS = 40
const LARGE_BYTES = 2 ** 40

/** The blocks of a machine, which outlast its processes. As on a real disk, a harmed replica counts as intact until it is read or listed. */
export class Drive extends MemoryBlocks {
  override readonly setAside = new Set<BlockId>()
  readonly harmed = new Map<BlockId, Harm>()
  /** Writes fail, although the drive may report free space, as with a quota. */
  isFull = false
  #totalBytes = LARGE_BYTES
  readonly #sizes = new Map<BlockId, number>()
  readonly #node: () => SimulatedNode

  /** @param node the latest process of the machine */
  constructor(node: () => SimulatedNode) {
    super({ now: () => node().runtime.clock.now(), wall: () => node().runtime.clock.wall() })
    this.#node = node
  }

  isIntact(id: BlockId): boolean {
    return this.ids.has(id) && !this.harmed.has(id)
  }

  /** Resizes the drive. @param freeBytes null for plenty */
  leaveFree(freeBytes: number | null): void {
    this.#totalBytes = freeBytes === null ? LARGE_BYTES : this.#usedBytes + freeBytes
  }

  override async room(): Promise<Room> {
    return { freeBytes: Math.max(0, this.#totalBytes - this.#usedBytes), totalBytes: this.#totalBytes }
  }

  get #usedBytes(): number {
    return [...this.#sizes.values()].reduce((sum, bytes) => sum + bytes, 0)
  }

  override remove(id: BlockId): Promise<void> {
    this.#sizes.delete(id)
    return super.remove(id)
  }

  override async write(id: BlockId, bytes: Uint8Array, age?: Age): Promise<boolean> {
    const { runtime, random } = this.#node()
    // A crash meanwhile loses the write.
    await new Promise<void>((resolve) => runtime.scheduler.after(random.below(MAX_WRITE_MS), resolve))
    if (this.isFull) throw Object.assign(new Error('the drive is full'), { code: 'ENOSPC' })
    this.#sizes.set(id, bytes.length)
    this.harmed.delete(id)
    this.setAside.delete(id)
    return super.write(id, bytes, age)
  }

  override read(id: BlockId): Promise<Uint8Array | undefined> {
    this.#notice(id)
    return super.read(id)
  }

  override discard(id: BlockId, beforeMs: number): Promise<boolean> {
    this.setAside.delete(id)
    return super.discard(id, beforeMs)
  }

  override async relist(shelf?: number): Promise<void> {
    for (const [id, harm] of this.harmed)
      if (harm === 'missing' && Number.parseInt(id.slice(0, 2), 16) === shelf) this.#notice(id)
  }

  #notice(id: BlockId): void {
    const harm = this.harmed.get(id)
    if (harm === undefined || !this.ids.has(id)) return
    void this.remove(id)
    if (harm === 'corrupt') this.setAside.add(id)
    this.onLoss(id, harm)
  }
}
