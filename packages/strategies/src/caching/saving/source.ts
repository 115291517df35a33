import type { Context } from '@troupe/core'
import { warnLimited } from '@troupe/core/internal/operations'
import type { CacheEntries } from '../cache-entries.ts'
import type { CacheOptions } from '../cache-options.ts'
import type { Count } from '../cache-protocol.ts'
import type { Cached } from '../cached.ts'
import type { WriteStrategy } from '../patterns/write-strategy.ts'
import { signalFor } from '../signal-for.ts'

/** The number of lost keys in one line of the log. */
const KEYS_PER_LINE = 500

/** The parts of a cache that saves affect. */
interface SavingCache {
  readonly entries: CacheEntries
  /** The writes to the store of entries that are saved behind. */
  readonly storing: WeakMap<Cached, Promise<void>>
  readonly count: Count
  /** Replaces the cached value of a key, or deletes it. */
  replace(key: string, cached: Cached | null): void | Promise<void>
}

type SourceOptions = CacheOptions<unknown> & { readonly writes: WriteStrategy }

/** Calls the user's `save`, and applies each outcome to the cache. */
export class Source {
  readonly #ctx: Context<unknown>
  readonly #options: SourceOptions
  readonly #cache: SavingCache
  readonly #isBehind: boolean

  constructor(ctx: Context<unknown>, options: SourceOptions, cache: SavingCache) {
    this.#ctx = ctx
    this.#options = options
    this.#cache = cache
    this.#isBehind = options.writes.acknowledges === 'taken'
  }

  async save(key: string, cached: Cached, abort: AbortController): Promise<unknown> {
    const save = this.#options.save!
    // An ask in a handler inherits the deadline of the message. This save serves later writers and flushes too.
    await null
    const { entries, storing } = this.#cache
    const call = (): unknown => save(key, entries.copy(cached.value), signalFor(save, 2, abort))
    if (!this.#isBehind) return await entries.whileSaving(key, cached, call)
    // Until then the store has the previous value, which would outlive a crash.
    if (storing.has(cached)) await storing.get(cached)
    return call()
  }

  /** The write is acknowledged when this is done. @param cached null if the cache must not keep the value */
  saved(key: string, cached: Cached | null): void | Promise<void> {
    this.#cache.count('saves', key, 1)
    // Another cache may have loaded the key while the source was behind.
    if (this.#isBehind) return this.#cache.entries.shared?.invalidateLoaded(key)
    return this.#replace(key, this.#options.writes.keeps ? cached : null)
  }

  /** Called after each failed save, whether it is repeated or not. */
  failed(key: string, error: unknown): void {
    this.#cache.count('saveFailures', key, 1)
    if (this.#isBehind) warnLimited(this.#ctx, `${JSON.stringify(key)} is not saved yet`, error, 'unsaved')
    // The value in the source is unknown now.
    else void this.#replace(key, null)
  }

  /** An overdue save has ended. It may have replaced the value that was loaded since. */
  endedLate(key: string): void {
    if (!this.#isBehind) void this.#replace(key, null)
  }

  savedTooLate(key: string): void {
    const line = `a save of ${JSON.stringify(key)} ended long after its timeout, and may have replaced a newer value`
    warnLimited(this.#ctx, `${line}; pass the signal of save to the database`, undefined, 'too late')
  }

  /** Hands over acknowledged writes that the cache will not save. The log gets their keys, but never their values. */
  async lost(writes: readonly (readonly [key: string, cached: Cached])[], error: unknown): Promise<void> {
    const { log } = this.#ctx
    const { onUnsaved } = this.#options
    const fate = onUnsaved === undefined ? 'are lost; set onUnsaved to keep them' : 'go to onUnsaved'
    for (let at = 0; at < writes.length; at += KEYS_PER_LINE) {
      const keys = writes.slice(at, at + KEYS_PER_LINE).map(([key]) => JSON.stringify(key))
      log.error(`${writes.length} writes could not be saved, and ${fate}. Keys: ${keys.join(', ')}`, error)
    }
    try {
      await onUnsaved?.(new Map(writes.map(([key, { value }]) => [key, this.#cache.entries.copy(value)])))
    } catch (thrown) {
      log.error('the onUnsaved callback failed', thrown)
    }
  }

  #replace(key: string, cached: Cached | null): void | Promise<void> {
    const replaced = this.#cache.replace(key, cached)
    const { shared } = this.#cache.entries
    // The writer's next save may go through another cache, and must not find the mark.
    return shared === null ? replaced : Promise.resolve(replaced).then(() => shared.saveMarks.remove(key))
  }
}
