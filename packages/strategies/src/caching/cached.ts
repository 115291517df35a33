import type { CacheId } from './ids.ts'
import type { CacheStore } from './stores/store.ts'

/**
 * The entry that a cache keeps in its store: the value and what the cache needs to know about it. It is plain data, so
 * any store can hold it.
 */
export interface Cached<V = unknown> {
  /** Undefined if the source has no value for the key. */
  readonly value: V | undefined
  /** The value is at least as new as this time, by the clock of the store. No two entries of a cache have the same. */
  readonly storedAtMs: number
  /** End of the time to live. A store may keep the entry longer, for strategies that use expired values. */
  readonly freshUntilMs: number
  readonly tags: readonly string[] | null
}

/** Options of a single value, given with `set` or with {@link Loaded}. */
export interface ValueOptions {
  /** How long the value is fresh, in ms. Default: `ttlMs` of the cache. */
  readonly ttlMs?: number
  /** Names for `invalidate`, which removes all values with the same tag. */
  readonly tags?: readonly CacheId[]
}

/** No read strategy accepts such a value, and it removes the previous one from a store. */
export const NOT_KEPT: ValueOptions = { ttlMs: Number.NEGATIVE_INFINITY }

/**
 * A value as a loader may give it, where there is more to say than the value:
 *
 * ```ts
 * load: async (id) => {
 *   const user = await db.user(id)
 *   return new Loaded(user, { tags: [`team:${user.team}`] })
 * }
 * ```
 */
export class Loaded<V> {
  readonly value: V | undefined
  readonly options: ValueOptions

  constructor(value: V | undefined, options: ValueOptions = {}) {
    this.value = value
    this.options = options
  }
}

/** A store that accepts a `T`. It returns what it was given, so only the type of `set` matters. */
export interface StoreOf<T> extends Omit<CacheStore, 'get' | 'getMany' | 'set'> {
  get: (key: string, nowMs: number) => unknown
  getMany?: (keys: readonly string[], nowMs: number) => Promise<readonly unknown[]>
  // A property, not a method: the compiler would accept a store of strings for a store of any values.
  set: (key: string, value: T, expiresAtMs: number, nowMs: number) => unknown
}

/** A store for a cache of `V`: a `MemoryStore`, or `MemoryStore<Cached<V>>` if you need its type. */
export type StoreFor<V> = StoreOf<Cached<V>>
