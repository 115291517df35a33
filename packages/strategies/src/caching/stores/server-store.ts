import { type Clock, DataCodec, is, type OptionCheck, realRuntime, type Scheduler } from '@troupe/core'
import type { CacheStore } from './store.ts'

/** A key-value server. Each call and each step of a walk may fail or never settle. */
export interface ValueServer {
  get(keys: readonly string[]): Promise<readonly (Uint8Array | null)[]>
  /** @param ttlMs how long the server must keep the entry; null for no limit */
  set(key: string, bytes: Uint8Array, ttlMs: number | null): Promise<unknown>
  delete(keys: readonly string[]): Promise<number>
  /** Deletes all entries, except those for whose key `isKept` returns true at that moment. */
  clear(isKept: (key: string) => boolean): Walk<void>
  size(): Walk<number>
}

/** Work in steps, between which the server can handle other requests. */
export type Walk<R> = AsyncGenerator<void, R>

export interface ServerStoreOptions {
  /** How long a command may take, in ms. Then the server counts as unavailable. Default 250. */
  readonly timeoutMs?: number
  /** How long an unavailable server gets no requests, in ms. Default 1,000. */
  readonly awayTimeoutMs?: number
  /** Called with the first error, and again after a call that succeeded. */
  readonly onError?: (error: unknown) => void
}

/** The checks of {@link ServerStoreOptions}, for the options of each store. */
export const serverStoreChecks: Readonly<Record<keyof ServerStoreOptions, OptionCheck>> = {
  timeoutMs: is.number(1),
  awayTimeoutMs: is.number(0),
  onError: is.function,
}

/** Maximum number of remembered stale keys. With more, all entries are deleted. */
const MAX_STALE = 10_000
/** Maximum number of new keys until all old ones are deleted. Further ones are not stored. */
const MAX_KEPT = 10_000
/** Keys deleted by one command. */
const BATCH = 1_000
/** The shortest delay before stale entries are deleted again, in ms. */
const MIN_RETRY_MS = 100

/**
 * A store on a shared server. If the server is unavailable, reads are misses at once and writes are dropped. Keys that
 * changed meanwhile are stale on the server. They are misses until they are deleted there, which begins when the
 * server is back, and delays neither reads nor writes.
 */
export class ServerStore<V> implements CacheStore<V> {
  readonly name: string
  readonly time = 'wall'
  readonly #server: ValueServer
  readonly #timeoutMs: number
  readonly #awayTimeoutMs: number
  readonly #onError: (error: unknown) => void
  readonly #clock: Clock
  readonly #scheduler: Scheduler
  readonly #codec = new DataCodec()
  #awayUntilMs = 0
  #isFailing = false
  /** Keys whose entry on the server is older than their last change, with the number of that change. */
  readonly #stale = new Map<string, number>()
  #lastChange = 0
  /** Keys that were set since `clear`; null when the server has deleted all others. */
  #kept: Set<string> | null = null
  /** Callers of `clear` that wait for a walk that has not begun. */
  #clearing: (() => void)[] = []
  /** Whether stale entries must be deleted, beyond the calls in progress. */
  #isOwing = false
  #isDeleting = false
  #isRetrying = false

  constructor(
    name: string,
    server: ValueServer,
    { timeoutMs = 250, awayTimeoutMs = 1_000, onError }: ServerStoreOptions,
  ) {
    const { clock, scheduler } = realRuntime()
    this.name = name
    this.#server = server
    this.#timeoutMs = timeoutMs
    this.#awayTimeoutMs = awayTimeoutMs
    this.#onError = onError ?? ignore
    this.#clock = clock
    this.#scheduler = scheduler
  }

  async get(key: string, nowMs: number): Promise<V | undefined> {
    return (await this.getMany([key], nowMs))[0]
  }

  async getMany(keys: readonly string[], nowMs: number): Promise<readonly (V | undefined)[]> {
    void this.#deleteStale()
    const asked = this.#isClean ? keys : keys.filter((key) => !this.#isStale(key))
    const found = asked.length === 0 ? [] : ((await this.#use(() => this.#server.get(asked))) ?? [])
    if (asked === keys) return keys.map((_, i) => this.#valueIn(found[i], nowMs))
    const byKey = new Map(asked.map((key, i) => [key, found[i]]))
    return keys.map((key) => this.#valueIn(byKey.get(key), nowMs))
  }

  /** @returns false if the server has not stored it, or the outcome is unknown */
  async set(key: string, value: V, expiresAtMs: number, nowMs: number): Promise<boolean> {
    void this.#deleteStale()
    if (this.#kept !== null && this.#kept.size >= MAX_KEPT && !this.#kept.has(key)) return false
    const isForever = expiresAtMs === Number.POSITIVE_INFINITY
    const bytes = this.#codec.encode([isForever ? null : expiresAtMs, value])
    const ttlMs = isForever ? null : Math.max(1, Math.ceil(expiresAtMs - nowMs))
    // A deletion that starts from here on either reaches the server before this entry or does not include it.
    this.#stale.delete(key)
    this.#kept?.add(key)
    const taken = await this.#use(() => this.#server.set(key, bytes, ttlMs).then(() => true))
    if (taken === undefined) {
      this.#markStale(key)
      this.#owe()
    }
    return taken ?? false
  }

  async delete(key: string): Promise<boolean> {
    const change = this.#markStale(key)
    const deleted = await this.#use(() => this.#server.delete([key]))
    if (deleted === undefined) this.#owe()
    else this.#forget(key, change)
    return deleted !== undefined && deleted > 0
  }

  /**
   * Makes all keys misses at once. Does not block reads or writes. Entries that are set afterwards are kept.
   *
   * @returns when the server has deleted them, or is unavailable
   */
  async clear(): Promise<void> {
    this.#stale.clear()
    this.#kept = new Set()
    const cleared = this.#isAway ? undefined : this.#nextWalk()
    this.#owe()
    await cleared
  }

  /** Returns NaN if the number is unknown. */
  async size(): Promise<number> {
    // Do not count cleared entries.
    if (this.#kept !== null && !this.#isAway) {
      const cleared = this.#nextWalk()
      void this.#deleteStale()
      await cleared
    }
    return (await this.#walk(this.#server.size()))?.result ?? Number.NaN
  }

  #valueIn(bytes: Uint8Array | null | undefined, nowMs: number): V | undefined {
    if (bytes === null || bytes === undefined) return undefined
    try {
      const [expiresAtMs, value] = this.#codec.decode(bytes) as [number | null, V]
      return expiresAtMs !== null && expiresAtMs <= nowMs ? undefined : value
    } catch {
      // An entry of another program with the same name.
      return undefined
    }
  }

  // Stale entries

  get #isClean(): boolean {
    return this.#stale.size === 0 && this.#kept === null
  }

  #isStale(key: string): boolean {
    return this.#stale.has(key) || (this.#kept !== null && !this.#kept.has(key))
  }

  #markStale(key: string): number {
    this.#kept?.delete(key)
    this.#stale.set(key, ++this.#lastChange)
    return this.#lastChange
  }

  /** The server has deleted a key. @param change the number of the last change at that time */
  #forget(key: string, change: number): void {
    if (this.#stale.get(key) === change) this.#stale.delete(key)
  }

  /** Schedules the deletion of stale entries. */
  #owe(): void {
    this.#isOwing = true
    if (this.#stale.size > MAX_STALE) {
      this.#stale.clear()
      this.#kept = new Set()
    }
    void this.#deleteStale()
  }

  /** @returns when the next walk that clears has ended, or the server is unavailable */
  #nextWalk(): Promise<void> {
    return new Promise((resolve) => void this.#clearing.push(resolve))
  }

  /** Deletes stale entries, now or when the server is back. Until then, other processes may read them. */
  async #deleteStale(): Promise<void> {
    if (!this.#isOwing || this.#isDeleting) return
    if (!this.#isAway) {
      this.#isDeleting = true
      while (!this.#isClean && (await this.#deleteSome()));
      this.#isDeleting = false
      this.#isOwing = !this.#isClean
      for (const resolve of this.#clearing.splice(0)) resolve()
    }
    if (!this.#isOwing || this.#isRetrying) return
    this.#isRetrying = true
    const again = (): void => {
      this.#isRetrying = false
      void this.#deleteStale()
    }
    this.#scheduler.after(Math.max(this.#awayTimeoutMs, MIN_RETRY_MS), again, true)
  }

  /** @returns false when the server is unavailable */
  async #deleteSome(): Promise<boolean> {
    const kept = this.#kept
    if (kept !== null) {
      const waiting = this.#clearing.splice(0)
      const isCleared = (await this.#walk(this.#server.clear((key) => !this.#isStale(key)))) !== undefined
      // `clear` was called again meanwhile, and there may be new entries in the part that this walk has passed.
      if (isCleared && this.#kept === kept) this.#kept = null
      for (const resolve of waiting) resolve()
      return isCleared
    }
    const changes = [...this.#stale].slice(0, BATCH)
    const deleted = await this.#inTime(() => this.#server.delete(changes.map(([key]) => key)))
    if (deleted === undefined) return false
    for (const [key, change] of changes) this.#forget(key, change)
    return true
  }

  // Time

  get #isAway(): boolean {
    return this.#clock.now() < this.#awayUntilMs
  }

  /** @returns undefined when the server is unavailable */
  #use<T>(work: () => Promise<T>): Promise<T | undefined> {
    return this.#isAway ? Promise.resolve(undefined) : this.#inTime(work)
  }

  /** @returns undefined when a step fails or takes too long */
  async #walk<R>(steps: Walk<R>): Promise<{ readonly result: R } | undefined> {
    for (;;) {
      const step = await this.#inTime(() => steps.next())
      if (step === undefined) return undefined
      if (step.done === true) return { result: step.value }
    }
  }

  /** @returns undefined when it fails or takes too long */
  async #inTime<T>(work: () => Promise<T>): Promise<T | undefined> {
    // A client may ask actors. An ask in a handler inherits the deadline of the message, but this call may serve
    // others.
    await null
    let isOver = false
    let cancel = (): void => {}
    const late = new Promise<never>((_, reject) => {
      const giveUp = (): void => {
        if (isOver) return
        this.#awayUntilMs = this.#clock.now() + this.#awayTimeoutMs
        reject(new Error(`the ${this.name} server did not answer within ${this.#timeoutMs} ms`))
      }
      // If this process was busy, the answer may have arrived already. Let it be read first.
      const timer = this.#scheduler.after(this.#timeoutMs, () => this.#scheduler.yield(giveUp))
      cancel = () => timer.cancel()
    })
    try {
      const result = await Promise.race([work(), late])
      this.#isFailing = false
      return result
    } catch (error) {
      // An error of the listener must not affect the store.
      if (!this.#isFailing) Promise.resolve(error).then(this.#onError).catch(ignore)
      this.#isFailing = true
      return undefined
    } finally {
      isOver = true
      cancel()
    }
  }
}

function ignore(): void {}
