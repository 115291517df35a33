import type { BlockId } from '../model/block.ts'

/** How long a promise holds without a release, in ms: longer than dropping the other copy takes. */
export const KEEP_MS = 15_000

interface Promised {
  readonly untilMs: number
  readonly askers: number
}

/** Blocks that a node has promised to keep while other nodes drop their copies. */
export class Promises {
  readonly #byBlock = new Map<BlockId, Promised>()

  add(id: BlockId, nowMs: number): void {
    const askers = this.has(id, nowMs) ? this.#byBlock.get(id)!.askers : 0
    this.#byBlock.set(id, { untilMs: nowMs + KEEP_MS, askers: askers + 1 })
  }

  /** One of the askers has dropped its copy, or keeps it. */
  release(id: BlockId): void {
    const promised = this.#byBlock.get(id)
    if (promised === undefined) return
    if (promised.askers === 1) this.#byBlock.delete(id)
    else this.#byBlock.set(id, { ...promised, askers: promised.askers - 1 })
  }

  has(id: BlockId, nowMs: number): boolean {
    const promised = this.#byBlock.get(id)
    if (promised === undefined) return false
    if (promised.untilMs > nowMs) return true
    this.#byBlock.delete(id)
    return false
  }
}
