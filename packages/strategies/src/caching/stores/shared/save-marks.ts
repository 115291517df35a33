import { LEASE_MS, nameOfLock, type Versions } from './versions.ts'

/** The name that exists while some cache saves a key. It is a lock, so that a Redis Cluster keeps it beside the key's version. */
export function nameOfSave(key: string): string {
  return nameOfLock(key, 'save')
}

/**
 * Tells all caches on a server which keys are being saved. They store no load of such a key: it may have the previous value, and a
 * crash of the saving process would leave nobody to delete it. The mark of a crashed process expires.
 */
export class SaveMarks {
  readonly #versions: Versions
  /** The calls of `save` in progress, by key. */
  readonly #saves = new Map<string, number>()
  #isRenewing = false

  constructor(versions: Versions) {
    this.#versions = versions
  }

  begin(key: string): Promise<unknown> {
    this.#saves.set(key, (this.#saves.get(key) ?? 0) + 1)
    this.#renewLater()
    return this.#mark(key)
  }

  /** The call has ended. Its mark stays until `remove`, or until it expires. */
  end(key: string): void {
    const saves = this.#saves.get(key)! - 1
    if (saves === 0) this.#saves.delete(key)
    else this.#saves.set(key, saves)
  }

  /** Call it when the server has the outcome of a save, which invalidates the loads that began before. */
  remove(key: string): void {
    if (!this.#saves.has(key)) void this.#versions.delete(nameOfSave(key))
  }

  #mark(key: string): Promise<unknown> {
    return this.#versions.set(nameOfSave(key), '1', LEASE_MS)
  }

  #renewLater(): void {
    if (this.#isRenewing) return
    this.#isRenewing = true
    this.#versions.inBackground(LEASE_MS / 3, () => {
      this.#isRenewing = false
      for (const key of this.#saves.keys()) void this.#mark(key)
      if (this.#saves.size > 0) this.#renewLater()
    })
  }
}
