/** Maximum number of keys. The oldest one is forgotten, and its source is asked a little too early. */
const MAX_HELD = 10_000

interface Hold {
  readonly error: unknown
  readonly untilMs: number
}

/** Keys whose load has failed, and that are not loaded again for a while. */
export class Holds {
  readonly #holds = new Map<string, Hold>()

  /** @param untilMs when the key may be loaded again */
  hold(key: string, error: unknown, untilMs: number): void {
    this.#holds.delete(key)
    this.#holds.set(key, { error, untilMs })
    if (this.#holds.size > MAX_HELD) this.#holds.delete(this.#holds.keys().next().value!)
  }

  release(key: string): void {
    this.#holds.delete(key)
  }

  keys(): Iterable<string> {
    return this.#holds.keys()
  }

  /** The error of the last load, until the key may be loaded again. */
  of(key: string, nowMs: number): { readonly error: unknown } | null {
    const hold = this.#holds.get(key)
    if (hold === undefined) return null
    if (nowMs < hold.untilMs) return hold
    this.#holds.delete(key)
    return null
  }
}
