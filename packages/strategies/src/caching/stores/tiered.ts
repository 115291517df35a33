import { InvalidOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import type { StoreOf } from '../cached.ts'
import { MemoryStore } from './memory.ts'
import type { MemoryStoreOptions } from './memory-options.ts'
import type { Shareable, Versions } from './shared/versions.ts'
import type { CacheStore, Removal } from './store.ts'

/** An entry of the lower store, with its expiry, because a store does not return that. */
export interface Demoted<V> {
  readonly value: V
  readonly expiresAtMs: number
}

/** An entry in memory. */
interface Held<V> extends Demoted<V> {
  wasRead: boolean
  /** Whether the lower store has the same value. */
  isBelow: boolean
  /** Whether the lower store may have an older value, which is being deleted. */
  hasOlderBelow: boolean
  /** Whether the lower store must not get it. */
  readonly isLocal?: true
}

/** A store of two tiers. */
export interface Tiered<V> extends CacheStore<V> {
  /** Writes all entries in memory to the lower store. Call it before you close that. */
  flush(): Promise<void>
}

export interface TieredOptions {
  /**
   * Whether each `set` waits until the lower store has the value. Then a killed process loses no acknowledged value,
   * and each `set` costs a write there. Default false: values that are only in memory are lost.
   */
  readonly writeThrough?: boolean
}

/** Maximum number of remembered keys that were found in the lower store once. */
const MAX_SEEN = 10_000

/**
 * Combines two stores: memory for entries in use, and a larger, slower one, such as an `LmdbStore`. An entry that is
 * evicted from memory moves to the lower store if it was read. It moves back when it is found there a second time, so
 * keys that are used once cost no write.
 *
 * A write is complete when the lower store has no older value of its key, so none comes back after a crash. The new
 * value itself may be lost in a crash, unless you set `writeThrough`.
 *
 * @param memory options of the `MemoryStore`
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function tiered<V = unknown>(
  memory: Omit<MemoryStoreOptions<V>, 'onRemoved'>,
  below: StoreOf<Demoted<V>>,
  options: TieredOptions = {},
): Tiered<V> {
  const wrong = is.objectWith('a store, such as an LmdbStore', 'get', 'set', 'delete')(below)
  if (wrong !== null) throw new InvalidOptionError('tiered', 'below', wrong, below)
  checkOptions('tiered', options, { writeThrough: is.boolean })
  return new TieredStore(memory, below, options.writeThrough ?? false)
}

class TieredStore<V> implements Tiered<V>, Shareable {
  readonly name: string
  readonly time: CacheStore['time']
  readonly sharedVersions: Versions | undefined
  readonly writesThrough: boolean
  readonly #memory: MemoryStore<Held<V>>
  readonly #below: StoreOf<Demoted<V>>
  /** Keys that were found in the lower store once. */
  readonly #seen = new Set<string>()
  /** Pending reads of the lower store, by key, with the latest request. A write removes its key. */
  readonly #asked = new Map<string, object>()
  /** Number of entries that are in both stores. */
  #copies = 0
  #nowMs = 0

  constructor(memory: Omit<MemoryStoreOptions<V>, 'onRemoved'>, below: StoreOf<Demoted<V>>, writesThrough: boolean) {
    const { sizeOf, ...others } = memory
    this.#memory = new MemoryStore<Held<V>>({
      ...others,
      ...(sizeOf === undefined ? {} : { sizeOf: ({ value }, key) => sizeOf(value, key) }),
      onRemoved: (removal) => this.#removed(removal),
    })
    this.#below = below
    this.writesThrough = writesThrough
    this.name = `memory over ${below.name}`
    this.time = below.time
    this.sharedVersions = (below as Shareable).sharedVersions
  }

  get(key: string, nowMs: number): V | undefined | Promise<V | undefined> {
    this.#nowMs = nowMs
    const held = this.#memory.get(key, nowMs)
    if (held !== undefined) {
      held.wasRead = true
      return held.value
    }
    const found = this.#below.get(key, nowMs)
    if (!(found instanceof Promise)) return this.#found(key, found as Demoted<V> | undefined, true)
    const question = {}
    this.#asked.set(key, question)
    return found.then((later: Demoted<V> | undefined) => {
      const isCurrent = this.#asked.get(key) === question
      if (isCurrent) this.#asked.delete(key)
      return this.#found(key, later, isCurrent)
    })
  }

  set(key: string, value: V, expiresAtMs: number, nowMs: number): boolean | Promise<boolean> {
    this.#nowMs = nowMs
    this.#asked.delete(key)
    const before = this.#memory.peek(key, nowMs)
    const hasOlderBelow = before === undefined || before.isBelow || before.hasOlderBelow
    const held: Held<V> = { value, expiresAtMs, wasRead: false, isBelow: false, hasOlderBelow }
    const isAbove = this.#memory.set(key, held, expiresAtMs, nowMs)
    if (this.writesThrough || !isAbove) {
      if (isAbove) this.#markBelow(held)
      return Promise.resolve(this.#below.set(key, { value, expiresAtMs }, expiresAtMs, nowMs)).then(
        (taken) => taken !== false,
      )
    }
    if (!hasOlderBelow) return true
    const deleted = (): true => {
      held.hasOlderBelow = false
      return true
    }
    const gone = this.#below.delete(key)
    return gone instanceof Promise ? gone.then(deleted) : deleted()
  }

  delete(key: string): boolean | Promise<boolean> {
    this.#asked.delete(key)
    const above = this.#memory.delete(key)
    const below = this.#below.delete(key)
    return below instanceof Promise ? below.then((deleted) => deleted || above) : below || above
  }

  dropLocalCopy(key: string): void {
    this.#memory.delete(key)
  }

  setLocalCopy(key: string, value: V, expiresAtMs: number, nowMs: number): void {
    this.#nowMs = nowMs
    this.#asked.delete(key)
    const held: Held<V> = { value, expiresAtMs, wasRead: false, isBelow: false, hasOlderBelow: true, isLocal: true }
    this.#memory.set(key, held, expiresAtMs, nowMs)
  }

  clear(): void | Promise<void> {
    this.#asked.clear()
    this.#memory.clear()
    return this.#below.clear()
  }

  size(): number | Promise<number> {
    const above = (): number => this.#memory.size() - this.#copies
    const below = this.#below.size()
    return below instanceof Promise ? below.then((size) => size + above()) : below + above()
  }

  async flush(): Promise<void> {
    const held = [...this.#memory.entries(this.#nowMs)].filter(({ value }) => !value.isBelow && !value.isLocal)
    // Set it before the write, so that a `set` meanwhile deletes the entry below.
    for (const { value } of held) value.isBelow = true
    this.#copies += held.length
    await Promise.all(held.map(({ key, value }) => this.#demote(key, value)))
  }

  #found(key: string, demoted: Demoted<V> | undefined, mayRise: boolean): V | undefined {
    // An entry without an expiry was not written by a tiered store.
    if (typeof demoted?.expiresAtMs !== 'number') return undefined
    const { value, expiresAtMs } = demoted
    if (mayRise && this.#seen.delete(key)) {
      const held: Held<V> = { value, expiresAtMs, wasRead: false, isBelow: false, hasOlderBelow: false }
      if (this.#memory.set(key, held, expiresAtMs, this.#nowMs)) {
        this.#markBelow(held)
      }
    } else {
      this.#seen.add(key)
      if (this.#seen.size > MAX_SEEN) this.#seen.delete(this.#seen.values().next().value!)
    }
    return value
  }

  #markBelow(held: Held<V>): void {
    held.isBelow = true
    this.#copies++
  }

  #removed({ key, value: held, cause }: Removal<Held<V>>): void {
    if (held.isBelow) this.#copies--
    else if (cause === 'size' && held.wasRead && held.expiresAtMs > this.#nowMs) {
      // A write that misses a shared server would later delete the entry there.
      if (held.isLocal || this.sharedVersions?.isAway()) return
      // A store may drop any entry. This one does if the lower store fails.
      this.#demote(key, held).catch(() => {})
    }
  }

  async #demote(key: string, { value, expiresAtMs }: Held<V>): Promise<void> {
    await this.#below.set(key, { value, expiresAtMs }, expiresAtMs, this.#nowMs)
  }
}
