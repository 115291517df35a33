import { checkOptions, defined, is } from '@troupe/core/internal'

/** How many keys a balancer remembers with their last target, and for how long. */
export interface AffinityOptions {
  /** Maximum number of keys. Then the one that was unused for longest is dropped. Default 10,000. */
  readonly maxKeys?: number
  /** How long a key is remembered after its last request, in ms. Default 1,800,000, half an hour. */
  readonly ttlMs?: number
}

/** About a megabyte, and the length of most web sessions. */
const DEFAULTS = { maxKeys: 10_000, ttlMs: 1_800_000 } as const satisfies Required<AffinityOptions>

interface Home {
  readonly id: string
  readonly untilMs: number
}

/**
 * Remembers the target of each key, so that a session stays with its state when targets are added or return. If every
 * target can serve every key, a strategy by key is enough and needs no memory. O(1).
 *
 * @see HAProxy, "stick-table"
 */
export class Affinity {
  readonly #maxKeys: number
  readonly #ttlMs: number
  /** In order of their last use, because a Map keeps the order of insertion. */
  readonly #homes = new Map<string, Home>()

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: AffinityOptions = {}) {
    checkOptions('balancer affinity', options, { maxKeys: is.integer(1), ttlMs: is.number(1) })
    const { maxKeys, ttlMs } = { ...DEFAULTS, ...defined(options) }
    this.#maxKeys = maxKeys
    this.#ttlMs = ttlMs
  }

  get size(): number {
    return this.#homes.size
  }

  /** Returns the id of the target that had the last request with this key, or undefined if it is unknown. */
  homeOf(key: string, nowMs: number): string | undefined {
    const home = this.#homes.get(key)
    if (home === undefined || home.untilMs > nowMs) return home?.id
    this.#homes.delete(key)
    return undefined
  }

  /** Records that a request with this key goes to that target. */
  settle(key: string, id: string, nowMs: number): void {
    this.#homes.delete(key)
    this.#homes.set(key, { id, untilMs: nowMs + this.#ttlMs })
    for (const [oldest, { untilMs }] of this.#homes) {
      if (this.#homes.size <= this.#maxKeys && untilMs > nowMs) break
      this.#homes.delete(oldest)
    }
  }
}
