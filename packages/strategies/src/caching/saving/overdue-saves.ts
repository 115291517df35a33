import type { Cached } from '../cached.ts'
import type { Invalidation } from '../distributed/messages.ts'

/** Maximum number of keys. Saves that never end would otherwise be kept forever. */
const MAX_KEYS = 10_000

/** A call of `save` that has timed out, and may still reach the source. */
export interface OverdueSave {
  readonly key: string
  readonly cached: Cached
  /** From then on the call counts as lost, and newer values no longer wait for it. */
  readonly lostAtMs: number
  /** The latest newer value that was saved since. */
  overtakenBy: Cached | null
}

/** The overdue saves that have not ended, by key. */
export class OverdueSaves {
  readonly #byKey = new Map<string, Set<OverdueSave>>()

  add(save: OverdueSave): void {
    this.#byKey.getOrInsert(save.key, new Set()).add(save)
    if (this.#byKey.size > MAX_KEYS) this.#byKey.delete(this.#byKey.keys().next().value!)
  }

  /** @returns false if the save was forgotten */
  delete(save: OverdueSave): boolean {
    const saves = this.#byKey.get(save.key)
    if (!saves?.delete(save)) return false
    if (saves.size === 0) this.#byKey.delete(save.key)
    return true
  }

  forget(isForgotten: (key: string) => boolean): void {
    for (const key of this.#byKey.keys()) if (isForgotten(key)) this.#byKey.delete(key)
  }

  /** The saves that do not count as lost yet. */
  awaited(nowMs: number): OverdueSave[] {
    return [...this.#byKey.values()].flatMap((saves) => [...saves].filter(({ lostAtMs }) => lostAtMs > nowMs))
  }

  /** Until when a value has to wait for saves of older ones. */
  blocksUntilMs(key: string, cached: Cached): number {
    let untilMs = Number.NEGATIVE_INFINITY
    for (const save of this.#byKey.get(key) ?? [])
      if (save.cached !== cached) untilMs = Math.max(untilMs, save.lostAtMs)
    return untilMs
  }

  cancelRepairs({ keys = [], tags = [], all = false }: Invalidation): void {
    for (const key of all || tags.length > 0 ? this.#byKey.keys() : keys) {
      for (const save of this.#byKey.get(key) ?? []) {
        if (all || keys.includes(key) || save.overtakenBy?.tags?.some((tag) => tags.includes(tag)))
          save.overtakenBy = null
      }
    }
  }

  /** Records that a value is saved. */
  overtake(key: string, cached: Cached): void {
    for (const save of this.#byKey.get(key) ?? []) if (save.cached !== cached) save.overtakenBy = cached
  }
}
