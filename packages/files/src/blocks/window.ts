/** A faster answer widens a window, and a slower one narrows it, in ms. Delays may reach twice this before that takes effect. */
export const TARGET_MS = 1_000
/** One transfer has this many blocks in flight, so it never waits for itself. */
const MIN_BLOCKS = 4

/**
 * Limits the blocks in flight to what a link carries in about {@link TARGET_MS}, so that a backlog waits on its own node. On the
 * link, it would delay all other requests to the same store.
 */
export class Window {
  readonly #maxBlocks: number
  #size = MIN_BLOCKS
  #used = 0

  constructor(maxBlocks: number) {
    this.#maxBlocks = maxBlocks
  }

  get hasRoom(): boolean {
    return this.#used < this.#size
  }

  enter(): void {
    this.#used++
  }

  /** The size doubles with each fast round trip. It stays within twice its use, because light load proves nothing about a link. */
  leave(isFast: boolean): void {
    const wanted = this.#size + (isFast ? 1 : -1)
    this.#size = Math.max(MIN_BLOCKS, Math.min(wanted, 2 * this.#used, this.#maxBlocks))
    this.#used--
  }
}
