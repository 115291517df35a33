/** Maximum number of keys. Only those with a load in progress matter, and they are the latest. */
const MAX_KEYS = 10_000

/**
 * The keys that changed during a load, so that a second load may run beside the first. The source may answer the two in either order:
 * the discarded load can return the newer value.
 */
export class Overlaps {
  /** By key, whether the present entry comes from a second load. */
  readonly #isLoaded = new Map<string, boolean>()

  add(key: string): void {
    const isLoaded = this.hasSecondEntry(key)
    this.#isLoaded.delete(key)
    this.#isLoaded.set(key, isLoaded)
    if (this.#isLoaded.size > MAX_KEYS) this.#isLoaded.delete(this.#isLoaded.keys().next().value!)
  }

  changed(key: string): void {
    if (this.#isLoaded.has(key)) this.#isLoaded.set(key, false)
  }

  stored(key: string): void {
    if (this.#isLoaded.has(key)) this.#isLoaded.set(key, true)
  }

  hasSecondEntry(key: string): boolean {
    return this.#isLoaded.get(key) === true
  }
}
