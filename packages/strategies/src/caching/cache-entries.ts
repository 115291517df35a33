import { type Context, InvalidOptionError } from '@troupe/core'
import { warnLimited } from '@troupe/core/internal/operations'
import type { CacheOptions } from './cache-options.ts'
import type { Count } from './cache-protocol.ts'
import type { Cached, StoreFor, ValueOptions } from './cached.ts'
import { copyOf } from './copy.ts'
import type { Invalidation } from './distributed/messages.ts'
import { SLOTS, slotOf } from './distributed/slots.ts'
import { CacheStoreError } from './errors.ts'
import { tagsOf } from './ids.ts'
import type { ReadStrategy } from './patterns/read-strategy.ts'
import { PersistentStore } from './stores/persistent.ts'
import { SharedStore } from './stores/shared/shared-store.ts'
import type { FailureListener, Shareable, Versions } from './stores/shared/versions.ts'
import { TagTimes } from './tag-times.ts'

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
  /** The same store, if other caches use it too. */
  readonly shared: SharedStore | null
  /** Separates a value from the user's code that has given it, or gets it. @throws {InvalidOptionError} */
  readonly copy: (value: unknown) => unknown
  /** The same store, if only this cache uses it, and a crash in a save could leave an old value there. */
  readonly #persistent: PersistentStore | null
  readonly #tags: TagTimes
  readonly #ctx: Context<unknown>
  readonly #isOnWall: boolean
  readonly #count: Count
  readonly #ttlMs: number
  readonly #ttlJitter: number
  readonly #absentTtlMs: number
  /** How long expired values are kept. */
  readonly #keepMs: number
  readonly #startedAtMs: number
  /** Whether entries may never expire: by default, or because this cache has made or read such an entry. */
  #hasEndlessEntries: boolean
  #lastStampMs = 0
  /** For a store with wall time: the last time that was read, and when, by the monotonic clock. */
  #wallMs = 0
  #wallReadAtMs = 0
  /** By key, until when changes have failed: the store may still have the entry from before. */
  readonly #undone = new TagTimes(Number.NEGATIVE_INFINITY)
  /** By slot, until when entries are invalid. Null until a slot is dropped. */
  #droppedAtMs: Float64Array | null = null

  constructor(
    ctx: Context<unknown>,
    store: StoreFor<unknown> & Shareable,
    options: CacheOptions<unknown>,
    reads: readonly ReadStrategy[],
    count: Count,
  ) {
    const { ttlMs = Number.POSITIVE_INFINITY, ttlJitter = 0, absentTtlMs = 0 } = options
    this.copy = options.shareValues ? (value) => value : copyOf
    this.#ctx = ctx
    this.#isOnWall = store.time === 'wall'
    this.#count = count
    this.#ttlMs = ttlMs
    this.#ttlJitter = ttlJitter
    this.#absentTtlMs = absentTtlMs
    this.#keepMs = Math.max(0, ...reads.map(({ keepMs }) => keepMs))
    this.#hasEndlessEntries = ttlMs + this.#keepMs === Number.POSITIVE_INFINITY
    this.#startedAtMs = this.stamp()
    this.#tags = new TagTimes(this.#startedAtMs)
    const versions = store.sharedVersions
    const sharing = {
      tags: this.#tags,
      stamp: () => this.stamp(),
      keepMs: this.#keepMs,
      hasLoader: options.load !== undefined || options.loadMany !== undefined,
      writesBehind: options.writes?.acknowledges === 'taken',
    }
    this.shared = versions === undefined ? null : new SharedStore(store, versions, sharing)
    const savesFirst = options.save !== undefined && !sharing.writesBehind
    this.#persistent = this.shared === null && this.#isOnWall && savesFirst ? new PersistentStore(store) : null
    this.store = this.shared ?? this.#persistent ?? store
    if (versions !== undefined) reportOutages(ctx, store.name, versions, count)
    // The program may close its client after the stop, which would leave the locks on the server.
    const locks = this.shared?.locks
    if (locks !== undefined) ctx.onStop(() => locks.released())
  }

  now(): number {
    const { clock } = this.#ctx
    const nowMs = clock.now()
    if (!this.#isOnWall) return nowMs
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
   * Makes an entry with a copy of the value.
   *
   * @param storedAtMs a stamp; the value is at least as new
   * @throws {InvalidOptionError} for a value or options that would make later reads fail
   */
  entry(value: unknown, { ttlMs = this.#ttlMs, tags }: ValueOptions, storedAtMs: number): Cached {
    if (!(ttlMs >= Number.NEGATIVE_INFINITY)) throw new InvalidOptionError('cache value', 'ttlMs', 'a number', ttlMs)
    const lifeMs = value === undefined ? this.#absentTtlMs : ttlMs
    if (lifeMs === Number.POSITIVE_INFINITY) this.#hasEndlessEntries = true
    const part = this.#ttlJitter === 0 ? 1 : 1 - (this.#ttlJitter * this.#ctx.random.below(2 ** 20)) / 2 ** 20
    return { value: this.copy(value), storedAtMs, freshUntilMs: this.now() + lifeMs * part, tags: tagsOf(tags) }
  }

  /** Takes some time off the life of a new entry. @returns null if no read strategy would accept it any more */
  aged(cached: Cached, ageMs: number): Cached | null {
    const aged = { ...cached, freshUntilMs: cached.freshUntilMs - ageMs }
    // By default an absence is not stored, but it may answer the waiting gets for as long as a value may.
    const isRecentAbsence = cached.value === undefined && ageMs < this.#ttlMs
    return isRecentAbsence || this.leftMs(aged) > 0 ? aged : null
  }

  /** For how long an entry is fresh, or a read strategy may still accept it. Negative once that has ended. */
  leftMs({ freshUntilMs }: Cached): number {
    return freshUntilMs + this.#keepMs - this.now()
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
    // A missing value may not be worth an entry, but an older value must be removed. A shared store does that itself.
    if (cached.freshUntilMs + keepMs <= now && this.shared === null) return this.delete(key)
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

  invalidate(tags: readonly string[]): void | Promise<void> {
    const atMs = this.stamp()
    for (const tag of tags) this.#tags.invalidate(tag, atMs)
    return this.shared?.invalidate(tags)
  }

  /**
   * Runs a save that precedes its `put`. Meanwhile the store has no value of the key that could outlive a crash.
   *
   * @returns rejects without a save if the store may keep the previous value forever
   */
  whileSaving(key: string, cached: Cached, save: () => unknown): unknown {
    return this.shared === null && this.#persistent === null ? save() : this.#whileCleared(key, cached, save)
  }

  async #whileCleared(key: string, cached: Cached, save: () => unknown): Promise<unknown> {
    const { shared } = this
    const persistent = this.#persistent
    try {
      let isCleared = shared === null || (await shared.beforeSave(key, cached))
      const failed = (): void => {
        isCleared = false
      }
      if (persistent !== null) await this.#safely(key, () => persistent.beginSave(key, this.get(key)), failed)
      if (!isCleared && this.#hasEndlessEntries) throw new CacheStoreError(`"${key}" was not written`, this.store.name)
      return await save()
    } finally {
      shared?.saveMarks.end(key)
      persistent?.endSave(key)
    }
  }

  /**
   * Runs a change that replaces or deletes some values. Only this process remembers a change that its store has missed.
   *
   * @returns rejects with a `CacheStoreError` if a crash could then leave a previous value forever
   */
  confirmed(changed: Invalidation, change: () => MaybeLater<void>): MaybeLater<void> {
    if (!this.#isOnWall || !this.#hasEndlessEntries) return change()
    const sinceMs = this.stamp()
    return Promise.resolve(change()).then(async () => {
      const isConfirmed = await (this.shared?.confirm(changed) ?? this.#confirmOwn(changed, sinceMs))
      if (!isConfirmed) throw new CacheStoreError('the change may not outlast this process', this.store.name)
    })
  }

  /** Tags need no check, because a new cache ignores all earlier entries with tags. */
  async #confirmOwn({ keys = [], all = false }: Invalidation, sinceMs: number): Promise<boolean> {
    if (all) return !this.#undone.isBefore('', sinceMs)
    let isConfirmed = true
    const failed = (): void => {
      isConfirmed = false
    }
    // A store that cannot take a value may still delete the previous one.
    for (const key of keys)
      if (this.#undone.isBefore(key, sinceMs)) await this.#safely(key, () => this.store.delete(key), failed)
    return isConfirmed
  }

  /** Whether this cache has invalidated a tag of the entry since a stamp. */
  isInvalidated(cached: Cached, sinceMs: number): boolean {
    return this.#tags.hasInvalidated(cached, sinceMs)
  }

  /** Makes all entries of some slots misses. */
  dropSlots(slots: Iterable<number>): void {
    this.#droppedAtMs ??= new Float64Array(SLOTS).fill(Number.NEGATIVE_INFINITY)
    const atMs = this.stamp()
    for (const slot of slots) this.#droppedAtMs[slot] = atMs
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
    if (freshUntilMs === Number.POSITIVE_INFINITY) this.#hasEndlessEntries = true
    // An invalidation would have no effect on it before that time.
    if (this.#isOnWall && storedAtMs! > Math.max(this.now(), this.#lastStampMs) + CLOCK_SKEW_MS) return undefined
    if (this.#droppedAtMs !== null && storedAtMs! <= this.#droppedAtMs[slotOf(key)]!) return undefined
    // The entries of a shared store have stamps of other clocks. That store has checked their tags already.
    if (tags && this.shared === null && this.#tags.hasInvalidated(found as Cached)) return undefined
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

/** A new outage within this time of a warning is logged only if it outlasts that time, in ms. */
const QUIET_MS = 2_000

/** Counts the failures of a shared server for one cache, logs each outage once, and logs the changes that a stop leaves undone. */
function reportOutages(ctx: Context<unknown>, store: string, versions: Versions, count: Count): void {
  let quietUntilMs = Number.NEGATIVE_INFINITY
  let unlogged: Parameters<FailureListener>[1] = null
  versions.onFailure((key, news) => {
    count('storeFailures', key, 1)
    unlogged = news ?? unlogged
    if (unlogged === null || ctx.clock.now() < quietUntilMs) return
    quietUntilMs = ctx.clock.now() + QUIET_MS
    ctx.log.warn(
      `the ${store} store failed; until it recovers, other caches may miss the changes of this one`,
      unlogged.error,
    )
    unlogged = null
  }, ctx.signal)
  ctx.onStop(() =>
    versions.catchUp()?.then((isCurrent) => {
      if (isCurrent) return
      ctx.log.warn(`the ${store} store may have missed changes; send clear to a cache when the server is back`)
    }),
  )
}
