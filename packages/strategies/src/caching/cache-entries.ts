import { type Context, InvalidOptionError } from '@troupe/core'
import { warnLimited } from '@troupe/core/internal'
import type { CacheOptions } from './cache-options.ts'
import type { Count } from './cache-protocol.ts'
import type { Cached, StoreFor, ValueOptions } from './cached.ts'
import type { ReadStrategy } from './patterns/read-strategy.ts'

/**
 * The largest difference between clocks of machines that share a store. Entries from further ahead have a wrong time.
 */
const CLOCK_SKEW_MS = 60_000

/** Smaller than the step of any clock, and exact in a number of this size. */
const STAMP_STEP_MS = 2 ** -10

/**
 * Calls the store of a cache with the time that it needs, and handles its failures. A failed read is a miss. Entries
 * that a failed call did not replace or delete are misses too, even after the store works again.
 */
export class CacheEntries {
  readonly store: StoreFor<unknown>
  readonly #ctx: Context<unknown>
  readonly #count: Count
  readonly #ttlMs: number
  readonly #ttlJitter: number
  readonly #absentTtlMs: number
  /** How long expired values are kept. */
  readonly #keepMs: number
  readonly #startedAtMs: number
  #lastStampMs = 0
  /** For a store with wall time: the last time that was read, and when, by the monotonic clock. */
  #wallMs = 0
  #wallReadAtMs = 0
  /** By key, until when changes have failed: the store may still have the entry from before. */
  readonly #undone = new TagTimes(Number.NEGATIVE_INFINITY)

  constructor(
    ctx: Context<unknown>,
    store: StoreFor<unknown>,
    { ttlMs = Number.POSITIVE_INFINITY, ttlJitter = 0, absentTtlMs = 0 }: CacheOptions<unknown>,
    reads: readonly ReadStrategy[],
    count: Count,
  ) {
    this.#ctx = ctx
    this.store = store
    this.#count = count
    this.#ttlMs = ttlMs
    this.#ttlJitter = ttlJitter
    this.#absentTtlMs = absentTtlMs
    this.#keepMs = Math.max(0, ...reads.map(({ keepMs }) => keepMs))
    this.#startedAtMs = this.stamp()
  }

  now(): number {
    const { clock } = this.#ctx
    const nowMs = clock.now()
    if (this.store.time !== 'wall') return nowMs
    // If the wall clock is set back, values must not live longer.
    this.#wallMs = Math.max(clock.wall(), this.#wallMs + nowMs - this.#wallReadAtMs)
    this.#wallReadAtMs = nowMs
    return this.#wallMs
  }

  /** The present time, but later than all earlier stamps, so that stamps are in the order of events. */
  stamp(): number {
    this.#lastStampMs = Math.max(this.now(), this.#lastStampMs + STAMP_STEP_MS)
    return this.#lastStampMs
  }

  /**
   * @param storedAtMs a stamp; the value is at least as new
   * @throws {InvalidOptionError} for options that would make later reads fail
   */
  entry(value: unknown, { ttlMs = this.#ttlMs, tags }: ValueOptions, storedAtMs: number): Cached {
    if (!(ttlMs >= Number.NEGATIVE_INFINITY)) throw new InvalidOptionError('cache value', 'ttlMs', 'a number', ttlMs)
    if (!Array.isArray(tags ?? [])) throw new InvalidOptionError('cache value', 'tags', 'an array of strings', tags)
    const lifeMs = value === undefined ? this.#absentTtlMs : ttlMs
    const part = this.#ttlJitter === 0 ? 1 : 1 - (this.#ttlJitter * this.#ctx.random.below(2 ** 20)) / 2 ** 20
    return { value, storedAtMs, freshUntilMs: this.now() + lifeMs * part, tags: tags?.length ? tags : null }
  }

  get(key: string): MaybeLater<Cached | undefined> {
    const found = this.#safely(key, () => this.store.get(key, this.now()))
    return found instanceof Promise ? found.then((later) => this.#valid(key, later)) : this.#valid(key, found)
  }

  getMany(keys: readonly string[]): MaybeLater<readonly (Cached | undefined)[]> {
    if (this.store.getMany !== undefined && keys.length > 1) {
      const found = this.#safely(keys[0]!, () => this.store.getMany!(keys, this.now()))
      return Promise.resolve(found).then((all) => keys.map((key, i) => this.#valid(key, all?.[i])))
    }
    const found = keys.map((key) => this.get(key))
    return found.some((each) => each instanceof Promise) ? Promise.all(found) : (found as (Cached | undefined)[])
  }

  put(key: string, cached: Cached): void | Promise<void> {
    const now = this.now()
    const keepMs = cached.value === undefined ? 0 : this.#keepMs
    // A missing value may not be worth an entry, but an older value must be removed.
    if (cached.freshUntilMs + keepMs <= now) return this.delete(key)
    const set = (): unknown => this.store.set(key, cached, cached.freshUntilMs + keepMs, now)
    return nothing(this.#safely(key, set, this.#undoing(key)))
  }

  delete(key: string): void | Promise<void> {
    return nothing(this.#safely(key, () => this.store.delete(key), this.#undoing(key)))
  }

  clear(): void | Promise<void> {
    const untilMs = this.#lastStampMs
    return nothing(
      this.#safely(
        '',
        () => this.store.clear(),
        () => this.#undone.invalidateAll(untilMs),
      ),
    )
  }

  /** Makes all entries misses that the store had before this cache started. */
  dropEarlier(): void {
    this.#undone.invalidateAll(this.#startedAtMs)
  }

  /** Number of entries; NaN if the store does not know it. */
  size(): MaybeLater<number> {
    const size = this.#safely('', () => this.store.size())
    return size instanceof Promise ? size.then((later) => later ?? Number.NaN) : (size ?? Number.NaN)
  }

  /** Returns what to do if a change of a key fails: the store may still have any earlier entry. */
  #undoing(key: string): () => void {
    const untilMs = this.#lastStampMs
    return () => this.#undone.invalidate(key, untilMs)
  }

  /** Checks an entry. A store that outlives the cache may have entries of other programs or versions. */
  #valid(key: string, found: unknown): Cached | undefined {
    const { freshUntilMs, storedAtMs, tags } = (found ?? {}) as Partial<Cached>
    if (typeof freshUntilMs !== 'number' || !Array.isArray(tags ?? [])) return undefined
    // An invalidation would have no effect on it before that time.
    const isOnWall = this.store.time === 'wall'
    if (isOnWall && storedAtMs! > Math.max(this.now(), this.#lastStampMs) + CLOCK_SKEW_MS) return undefined
    return this.#undone.isBefore(key, storedAtMs!) ? undefined : (found as Cached)
  }

  #safely<T>(key: string, use: () => T | Promise<T>, failed?: () => void): T | undefined | Promise<T | undefined> {
    const report = (error: unknown): undefined => {
      failed?.()
      return this.#report(key, error)
    }
    try {
      const result = use()
      // `instanceof Promise` is false for promises of other realms and for thenables of libraries.
      const isLater = typeof (result as { then?: unknown } | undefined)?.then === 'function'
      return isLater ? Promise.resolve(result).catch(report) : result
    } catch (error) {
      return report(error)
    }
  }

  #report(key: string, error: unknown): undefined {
    this.#count('storeFailures', key, 1)
    if (!this.#ctx.signal.aborted) warnLimited(this.#ctx, `the ${this.store.name} store failed`, error)
  }
}

type MaybeLater<T> = T | Promise<T>

function nothing(result: unknown): void | Promise<void> {
  if (result instanceof Promise) return result.then(() => {})
}

/** Maximum number of tags. An entry older than the last forgotten tag counts as invalidated. */
const MAX_TAGS = 100_000

/**
 * The time at which each tag was last invalidated. It is checked when an entry is read, so an invalidation costs the
 * same for any number of entries.
 */
export class TagTimes {
  /** The tag that was invalidated first comes first. */
  readonly #invalidatedAtMs = new Map<string, number>()
  #floorMs: number

  /** @param startedAtMs earlier entries may have been invalidated before this was created */
  constructor(startedAtMs: number) {
    this.#floorMs = startedAtMs
  }

  invalidate(tag: string, atMs: number): void {
    const beforeMs = this.#invalidatedAtMs.get(tag) ?? atMs
    this.#invalidatedAtMs.delete(tag)
    this.#invalidatedAtMs.set(tag, Math.max(atMs, beforeMs))
    if (this.#invalidatedAtMs.size <= MAX_TAGS) return
    const [oldest, oldestAtMs] = this.#invalidatedAtMs.entries().next().value!
    this.#invalidatedAtMs.delete(oldest)
    this.invalidateAll(oldestAtMs)
  }

  /** Invalidates all tags. */
  invalidateAll(atMs: number): void {
    this.#floorMs = Math.max(this.#floorMs, atMs)
  }

  /** Whether one of its tags was invalidated since the entry was stored. */
  hasInvalidated({ tags, storedAtMs }: Cached): boolean {
    if (tags === null) return false
    return tags.some((tag) => this.isBefore(tag, storedAtMs))
  }

  /** Whether a tag was invalidated then or later. */
  isBefore(tag: string, storedAtMs: number): boolean {
    return storedAtMs <= this.#floorMs || storedAtMs <= (this.#invalidatedAtMs.get(tag) ?? 0)
  }
}
