import { backoffMs } from '@troupe/core/internal'
import { UNUSED_TTL_MS, type Versions } from './versions.ts'

/** `none`: the server is unavailable, or refuses writes. `busy`: another load is storing its value. */
export type LockState = 'held' | 'busy' | 'none'

/** Polls of a busy lock, with pauses of 127 ms in all. Its holder needs about two round trips. */
export const MAX_LOCK_POLLS = 7

/**
 * Makes "store this value unless another load has stored one" atomic. Concurrent loads share the version of their key, but return
 * different values if the source changes between them. Nothing tells which is newer, so all of them must answer with the first.
 *
 * A lock is held only after the load, and belongs to one version of a key. Deleting that version breaks the lock safely, because it
 * also invalidates the entry that the holder may still write. A null version has no lock.
 */
export class LoadLocks {
  readonly #versions: Versions
  readonly #releasing = new Set<Promise<unknown>>()

  constructor(versions: Versions) {
    this.#versions = versions
  }

  /** Tries to lock each version, and then calls `read`. On an ordered server both share one round trip. */
  async acquire<R>(versions: readonly (string | null)[], read: () => Promise<R>): Promise<[LockState[], R]> {
    const holder = this.#versions.unique()
    const adding = versions.map((version) =>
      version === null ? null : this.#versions.add(nameOfLock(version), holder, UNUSED_TTL_MS),
    )
    // Even without a wait, the other loads of this turn add their locks first, and then all share one read.
    await (this.#versions.isOrdered ? null : Promise.all(adding))
    const states = versions.map((version, i) =>
      version === null ? 'none' : this.#stateOf(version, holder, adding[i]!),
    )
    return Promise.all([Promise.all<LockState>(states), read()])
  }

  /** @param storing ends when the server has the entry */
  async release(version: string, storing: Promise<void> | undefined): Promise<void> {
    const releasing = Promise.resolve(storing).then(() => this.#versions.delete(nameOfLock(version)))
    this.#releasing.add(releasing)
    await releasing
    this.#releasing.delete(releasing)
  }

  /** Waits for the releases in progress. */
  async released(): Promise<void> {
    await Promise.all(this.#releasing)
  }

  /** @param polls the number of earlier pauses */
  pause(polls: number): Promise<void> {
    return this.#versions.pause(backoffMs(1, Number.POSITIVE_INFINITY, polls))
  }

  async #stateOf(version: string, holder: string, adding: Promise<boolean>): Promise<LockState> {
    const found = await this.#versions.get([nameOfLock(version)])
    if (found === undefined) return 'none'
    if (found[0] === null && !(await adding)) return 'none'
    return found[0] === holder ? 'held' : 'busy'
  }
}

function nameOfLock(version: string): string {
  return `lock:${version}`
}
