import { checkOptions, defined, is } from '@troupe/core/internal/kernel'

/** How many keys a balancer remembers with their last target, and for how long. */
export interface AffinityOptions {
  /** Maximum number of keys. Further keys are placed as by `HashBalancing`. Default 10,000. */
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
  /** Until this time, a key may be in use that has found no room here. */
  #overflowsUntilMs = Number.NEGATIVE_INFINITY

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

  /** Whether a key without a home has to be placed by its hash, so that it stays with its target without being remembered. */
  overflows(nowMs: number): boolean {
    this.#forgetExpired(nowMs)
    return this.#homes.size >= this.#maxKeys || nowMs < this.#overflowsUntilMs
  }

  /** Records that a request with this key goes to that target. */
  settle(key: string, id: string, nowMs: number): void {
    this.#forgetExpired(nowMs)
    this.#homes.delete(key)
    const untilMs = nowMs + this.#ttlMs
    if (this.#homes.size < this.#maxKeys) this.#homes.set(key, { id, untilMs })
    else this.#overflowsUntilMs = untilMs
  }

  #forgetExpired(nowMs: number): void {
    for (const [oldest, { untilMs }] of this.#homes) {
      if (untilMs > nowMs) break
      this.#homes.delete(oldest)
    }
  }
}
