/**
 * The place where a cache keeps its values. Methods may return results or promises.
 *
 * Calls for one key take effect in the order in which they were made, awaited or not. A store may drop any entry at
 * any time: a missing entry is a miss, not an error.
 */
export interface CacheStore<V = unknown> {
  readonly name: string
  /** The clock that `nowMs` belongs to: `wall` for a store that survives the process. */
  readonly time: 'monotonic' | 'wall'
  /** Returns the value, or undefined if there is none or it has expired at `nowMs`. */
  get(key: string, nowMs: number): V | undefined | Promise<V | undefined>
  /** Returns several values in the order of their keys. Implement it if it costs less than a `get` for each. */
  getMany?(keys: readonly string[], nowMs: number): Promise<readonly (V | undefined)[]>
  /**
   * @param expiresAtMs the first instant at which the value has expired; infinite for never
   * @returns false when the store has not stored it, if it knows
   */
  // biome-ignore lint/suspicious/noConfusingVoidType: the method of a store may be declared to return `void`
  set(key: string, value: V, expiresAtMs: number, nowMs: number): boolean | void | Promise<boolean | void>
  /** @returns whether there was an entry, as far as the store knows */
  delete(key: string): boolean | Promise<boolean>
  clear(): void | Promise<void>
  /** Number of entries, including expired ones that are not removed yet; NaN if it is unknown. */
  size(): number | Promise<number>
}

/**
 * Why an entry was removed: for lack of room (`size`), after its expiry (`expired`), by a new value (`replaced`), or
 * by a call (`explicit`).
 */
export type RemovalCause = 'size' | 'expired' | 'replaced' | 'explicit'

/** A removed entry. */
export interface Removal<V = unknown> {
  readonly key: string
  readonly value: V
  readonly cause: RemovalCause
}
