import { backoffMs } from '@troupe/core/internal/kernel'
import { LEASE_MS, type Versions } from './versions.ts'

/** `none`: the server is unavailable, or refuses writes. `busy`: another load is storing its value. */
export type LockState = 'held' | 'busy' | 'none'

/** Polls of a busy lock, with pauses of 127 ms in all. Its holder needs about two round trips. */
export const MAX_LOCK_POLLS = 7

/**
 * Makes "store this value unless another load has stored one" atomic. Concurrent loads share the version of their key, but return
 * different values if the source changes between them. Nothing tells which is newer, so all of them must answer with the first.
 *
 * A lock is held only after the load, and belongs to one version of a key. Deleting that version breaks the lock safely, because it
 * also invalidates the entry that the holder may still write. Null stands for no lock.
 */
export class LoadLocks {
  readonly #versions: Versions
  readonly #held = new Set<string>()
  readonly #releasing = new Set<Promise<unknown>>()

  constructor(versions: Versions) {
    this.#versions = versions
  }

  /** Tries to take each lock, and then calls `read`. On an ordered server both share one round trip. */
  async acquire<R>(names: readonly (string | null)[], read: () => Promise<R>): Promise<[LockState[], R]> {
    const holder = this.#versions.unique()
    const adding = names.map((name) => (name === null ? null : this.#versions.add(name, holder, LEASE_MS)))
    // Even without a wait, the other loads of this turn add their locks first, and then all share one read.
    await (this.#versions.isOrdered ? null : Promise.all(adding))
    const states = names.map((name, i) => (name === null ? 'none' : this.#stateOf(name, holder, adding[i]!)))
    return Promise.all([Promise.all<LockState>(states), read()])
  }

  /** @param storing ends when the server has the entry */
  async release(name: string, storing: Promise<void> | undefined): Promise<void> {
    const releasing = Promise.resolve(storing).then(async () => {
      if (this.#held.delete(name)) await this.#versions.delete(name)
    })
    this.#releasing.add(releasing)
    await releasing
    this.#releasing.delete(releasing)
  }

  /** Called when a commit has deleted a lock. */
  deleted(name: string): void {
    this.#held.delete(name)
  }

  /** Waits for the releases in progress. */
  async released(): Promise<void> {
    await Promise.all(this.#releasing)
  }

  /** @param polls the number of earlier pauses */
  pause(polls: number): Promise<void> {
    return this.#versions.pause(backoffMs(1, Number.POSITIVE_INFINITY, polls))
  }

  async #stateOf(name: string, holder: string, adding: Promise<boolean>): Promise<LockState> {
    const found = await this.#versions.get([name])
    if (found === undefined) return 'none'
    if (found[0] === null && !(await adding)) return 'none'
    if (found[0] !== holder) return 'busy'
    this.#held.add(name)
    return 'held'
  }
}
