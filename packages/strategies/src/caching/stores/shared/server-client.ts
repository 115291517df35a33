import type { Scheduler } from '@troupe/core'
import type { CircuitBreaker } from './circuit-breaker.ts'
import { GENERATION, type Lease, nameOfKey, type Seen } from './versions.ts'

/** The first character of a name says whether the rest is the key of an entry, or the name of a version. */
export const ENTRY = 'e'
export const VERSION = 'v'

/** A key-value server. Each call and each step of a walk may fail or never settle. Calls for one name take effect in order. */
export interface ValueServer {
  /** Whether calls for different names take effect in order too. */
  readonly isOrdered?: boolean
  /** Whether that order may hold only among the names of one key. */
  readonly isSharded?: boolean
  /** Whether `commit` is known to work. */
  readonly canCommit?: boolean
  /** @param leases the entry and the version of each are among the names */
  get(names: readonly string[], leases: readonly Lease[]): Promise<Values>
  /** See `Versions.commit`. @param bytes null to delete the entry */
  commit?(key: string, versions: Seen, bytes: Uint8Array | null, ttlMs: number | null): Promise<boolean>
  /** @param ttlMs how long the server must keep the value; null for no limit */
  set(name: string, bytes: Uint8Array, ttlMs: number | null): Promise<unknown>
  /** Sets a version, unless it exists. */
  add(name: string, bytes: Uint8Array, ttlMs: number | null): Promise<unknown>
  delete(names: readonly string[]): Promise<number>
  readonly increment: ((name: string) => Promise<number>) | null
  /** Lets a version live at least so long. A server without this method keeps versions until it evicts them. */
  prolong?(name: string, ttlMs: number | null): Promise<unknown>
  /** Deletes all entries, except those for whose name `isKept` returns true at that moment. */
  clear(isKept: (name: string) => boolean): Walk<void>
  size?(): Walk<number>
  /** Whether an error concerns one value, and says nothing about the server. */
  concernsValue?(error: unknown): boolean
  /** Lets the client learn of a failover. It is called about once for each pause of an outage. */
  rediscover?(): void
}

/** Work in steps, between which the server can handle other requests. */
export type Walk<R> = AsyncGenerator<void, R>

export type Values = readonly (Uint8Array | null)[]

/** Reads that share one command, with the place of each name in it. */
interface Reads {
  readonly places: Map<string, number>
  readonly leases: Lease[]
  readonly values: Promise<Values | undefined>
}

/** A test that an entry on the server has to pass, or else it is deleted. */
interface Doubt {
  readonly accepts: (bytes: Uint8Array) => boolean
  /** Whether the key has changed. Then the test applies until the version of the key is deleted. */
  readonly isChange: boolean
}

/** Maximum number of remembered stale names, which is two for each of 100,000 keys. With more, all entries are deleted. */
const MAX_STALE = 200_000
/** Maximum number of new names until all old ones are deleted. Further ones are not stored. */
const MAX_KEPT = 10_000
/** Maximum number of entries to verify. Further ones are trusted, unless their key has changed. */
const MAX_DOUBTS = 100_000
/** Names in one command. */
const BATCH = 1_000
/** Entries that one command verifies. They may be large. */
const DOUBT_BATCH = 50
/** The delay before stale values are deleted again, unless the server is bypassed, in ms. */
const RETRY_MS = 100

/**
 * Uses a server through its outages. Names that change meanwhile are stale on the server. They have no value here until they are
 * deleted there, which begins when the server is back, and delays neither reads nor writes. Entries that are only in doubt are read
 * then, and stay if they are right.
 */
export class ServerClient {
  readonly #server: ValueServer
  readonly #breaker: CircuitBreaker
  readonly #scheduler: Scheduler
  /** The reads that are not sent yet. Each write ends them, so that no read overtakes it. */
  #reads: Reads | null = null
  /** Names whose value on the server is older than their last change, with the number of that change. */
  readonly #stale = new Map<string, number>()
  #lastChange = 0
  /** The latest `set` of each name, while it is in flight. */
  readonly #setting = new Map<string, Promise<boolean | undefined>>()
  readonly #doubts = new Map<string, Doubt>()
  /** Names that were set since `clear`; null when the server has deleted all others. */
  #kept: Set<string> | null = null
  /** Callers that wait for a walk that has not begun. */
  readonly #clearing: ((isCleared: boolean) => void)[] = []
  /** Whether stale values must be deleted, beyond the calls in progress. */
  #isOwing = false
  #isDeleting = false
  #isRetrying = false

  constructor(server: ValueServer, breaker: CircuitBreaker, scheduler: Scheduler) {
    this.#server = server
    this.#breaker = breaker
    this.#scheduler = scheduler
  }

  /** @returns undefined when the server is unavailable */
  async get(names: readonly string[], lease?: Lease): Promise<Values | undefined> {
    if (names.length === 0) return []
    if (this.#reads === null || this.#reads.places.size >= BATCH) this.#reads = this.#beginReads(names[0]!)
    const { places, leases, values } = this.#reads
    const placeOf = (name: string): number => {
      return places.getOrInsert(name, places.size)
    }
    if (lease !== undefined && this.#server.commit !== undefined) {
      placeOf(ENTRY + lease.key)
      leases.push(lease)
    }
    const asked = names.map((name) => ({ place: placeOf(name), filter: this.#filterOf(name) }))
    const found = await values
    return found && asked.map(({ place, filter }) => filter(found[place] ?? null))
  }

  canCommit(key: string): boolean {
    if (this.#server.canCommit !== true || this.#kept !== null || this.#doubts.has(ENTRY + key)) return false
    return !this.#stale.has(ENTRY + key) && !this.#stale.has(VERSION + nameOfKey(key))
  }

  /** A commit that arrives late is harmless, so a failed one makes nothing stale. */
  commit(key: string, versions: Seen, bytes: Uint8Array | null, ttlMs: number | null): Promise<boolean | undefined> {
    this.#reads = null
    return this.#breaker.call('set', ENTRY + key, () => this.#server.commit!(key, versions, bytes, ttlMs))
  }

  async verify(key: string, doubt: Doubt): Promise<void> {
    const name = ENTRY + key
    const earlier = this.#doubts.get(name)
    if (earlier === undefined && !doubt.isChange && this.#doubts.size >= MAX_DOUBTS) return
    // One test cannot stand for both kinds. The key has changed, so its entry may go.
    const isMixed = earlier !== undefined && earlier.isChange !== doubt.isChange
    const deleting = isMixed ? this.delete(name) : null
    if (!isMixed || doubt.isChange) this.#doubts.set(name, doubt)
    if (doubt.isChange) await this.delete(VERSION + nameOfKey(key))
    if (!this.#breaker.isAway) await Promise.all([deleting, this.get([name])])
    if (this.#doubts.has(name)) this.#owe()
    // Other caches must not see the entry after the change has ended.
    else if (doubt.isChange && this.#stale.has(name)) await this.delete(name)
  }

  /** @returns false if the server has not stored it, or the outcome is unknown */
  async set(name: string, bytes: Uint8Array, ttlMs: number | null): Promise<boolean> {
    if (this.#kept !== null && this.#kept.size >= MAX_KEPT && !this.#kept.has(name)) return false
    this.#reads = null
    // A deletion that starts from here on either reaches the server before this value or does not include it.
    this.#stale.delete(name)
    if (this.#doubts.get(name)?.isChange === false) this.#doubts.delete(name)
    this.#kept?.add(name)
    const storing = this.#breaker.call('set', name, () => this.#server.set(name, bytes, ttlMs).then(() => true))
    this.#setting.set(name, storing)
    const isStored = await storing
    if (this.#setting.get(name) === storing) this.#setting.delete(name)
    if (isStored) return true
    this.#markStale(name)
    this.#owe()
    return false
  }

  /** @returns false if the command has failed */
  async add(name: string, bytes: Uint8Array, ttlMs: number | null): Promise<boolean> {
    if (this.#isStale(name)) return this.set(name, bytes, ttlMs)
    this.#reads = null
    return (await this.#breaker.call('set', name, () => this.#server.add(name, bytes, ttlMs).then(() => true))) ?? false
  }

  async increment(name: string): Promise<number | undefined> {
    if (this.#server.increment === null) return undefined
    this.#reads = null
    return this.#breaker.call('other', name, () => this.#server.increment!(name))
  }

  async prolong(name: string, ttlMs: number | null): Promise<void> {
    if (this.#server.prolong === undefined || this.#breaker.isAway) return
    await this.#breaker.call('other', name, () => this.#server.prolong!(name, ttlMs))
  }

  async delete(name: string): Promise<boolean> {
    const deleted = await this.#deleteNames([[name, this.#markStale(name)]])
    if (deleted === undefined) this.#owe()
    return deleted !== undefined && deleted > 0
  }

  async clear(): Promise<void> {
    this.#markAllStale()
    const cleared = this.#breaker.isAway ? undefined : this.#nextWalk()
    this.#owe()
    await cleared
  }

  async size(): Promise<number> {
    // Do not count cleared entries.
    if (this.#kept !== null) await this.confirmClear()
    if (this.#server.size === undefined || this.#breaker.isAway) return Number.NaN
    return (await this.#walk(this.#server.size()))?.result ?? Number.NaN
  }

  /** Deletes those of some names whose change has not reached the server. @returns false if it may still have their earlier values */
  async confirm(names: readonly string[]): Promise<boolean> {
    // A later `set` hides that a name is stale, until it fails too.
    const later = names.flatMap((name) => this.#setting.get(name) ?? [])
    if (later.length > 0) await Promise.all(later)
    const stale = names.filter((name) => this.#isStale(name))
    if (stale.length === 0) return true
    if (this.#breaker.isAway) return false
    return (await this.#deleteNames(stale.map((name) => [name, this.#markStale(name)]))) !== undefined
  }

  /** @returns false if the server may still have entries from before the latest `clear` */
  async confirmClear(): Promise<boolean> {
    if (this.#kept === null) return true
    if (this.#breaker.isAway) return false
    const cleared = this.#nextWalk()
    void this.#deleteStale()
    return cleared
  }

  catchUp(): Promise<boolean> | null {
    const isChanged = this.#hasStale || [...this.#doubts.values()].some(({ isChange }) => isChange)
    if (!this.#isOwing || !isChanged) return null
    this.#breaker.endPause()
    return this.#deleteAll()
  }

  #beginReads(first: string): Reads {
    const places = new Map<string, number>()
    const leases: Lease[] = []
    // Queued before the command, and also if that is bypassed.
    void Promise.resolve().then(() => {
      if (this.#reads?.places === places) this.#reads = null
    })
    const values = this.#breaker.call('get', first, () => this.#server.get([...places.keys()], leases))
    return { places, leases, values }
  }

  // Stale values

  get #isClean(): boolean {
    return !this.#hasStale && this.#doubts.size === 0
  }

  get #hasStale(): boolean {
    return this.#stale.size > 0 || this.#kept !== null
  }

  #isStale(name: string): boolean {
    return this.#stale.has(name) || (this.#kept !== null && !this.#kept.has(name))
  }

  #markStale(name: string): number {
    this.#kept?.delete(name)
    this.#stale.set(name, ++this.#lastChange)
    return this.#lastChange
  }

  #markAllStale(): void {
    this.#stale.clear()
    this.#doubts.clear()
    this.#kept = new Set()
  }

  /** Returns what to do with the result of a read that is sent now. */
  #filterOf(name: string): (bytes: Uint8Array | null) => Uint8Array | null {
    if (this.#isStale(name)) return hidden
    const doubt = this.#doubts.get(name)
    if (doubt === undefined) return unchanged
    // While the version exists, a load of another cache can still commit.
    const isFinal = !this.#stale.has(VERSION + nameOfKey(name.slice(1)))
    return (bytes) => {
      const endsDoubt = isFinal && this.#doubts.get(name) === doubt
      if (endsDoubt) this.#doubts.delete(name)
      if (bytes === null || doubt.accepts(bytes)) return bytes
      if (endsDoubt) {
        this.#markStale(name)
        this.#owe()
      }
      return null
    }
  }

  /** Schedules the deletion of stale values. */
  #owe(): void {
    this.#isOwing = true
    if (this.#stale.size > MAX_STALE) this.#markAllStale()
    void this.#deleteStale()
  }

  /** @returns true when the next walk that clears has ended, and false when the server is unavailable */
  #nextWalk(): Promise<boolean> {
    return new Promise((resolve) => void this.#clearing.push(resolve))
  }

  /** Deletes stale values, now or when the server is back. Until then, other processes may read them. */
  async #deleteStale(): Promise<void> {
    if (!this.#isOwing || this.#isDeleting) return
    if (!this.#breaker.isAway) {
      this.#isDeleting = true
      await this.#deleteAll()
      this.#isDeleting = false
      this.#isOwing = !this.#isClean
      for (const resolve of this.#clearing.splice(0)) resolve(this.#kept === null)
    }
    if (!this.#isOwing || this.#isRetrying) return
    this.#isRetrying = true
    const again = (): void => {
      this.#isRetrying = false
      void this.#deleteStale()
    }
    this.#scheduler.after(RETRY_MS, again, true)
  }

  async #deleteAll(): Promise<boolean> {
    while (!this.#isClean) if (!(await this.#deleteSome())) return false
    return true
  }

  /** @returns false when the server is unavailable */
  async #deleteSome(): Promise<boolean> {
    const kept = this.#kept
    if (kept === null) {
      if (this.#stale.size > 0 && (await this.#deleteNames(firstOf(this.#stale, BATCH))) === undefined) return false
      return (await this.get(firstOf(this.#doubts.keys(), DOUBT_BATCH))) !== undefined
    }
    const waiting = this.#clearing.splice(0)
    // The generation ends the loads in progress of all caches, which a walk would miss.
    const generation = VERSION + GENERATION
    const ends = await Promise.all([
      kept.has(generation) ? 0 : this.#deleteNames([[generation, this.#markStale(generation)]]),
      this.#walk(this.#server.clear((name) => !this.#isStale(name))),
    ])
    const isCleared = !ends.includes(undefined)
    // `clear` was called again meanwhile, and there may be new entries in the part that this walk has passed.
    if (isCleared && this.#kept === kept) this.#kept = null
    for (const resolve of waiting) resolve(isCleared)
    return isCleared
  }

  /** @returns the number of deleted values, or undefined when the server is unavailable */
  async #deleteNames(changes: readonly (readonly [name: string, change: number])[]): Promise<number | undefined> {
    const names = changes.map(([name]) => name)
    const deleted = await this.#breaker.call('delete', names[0]!, () => this.#server.delete(names))
    if (deleted === undefined) return undefined
    for (const [name, change] of changes) if (this.#stale.get(name) === change) this.#stale.delete(name)
    return deleted
  }

  /** @returns undefined when a step fails or takes too long */
  async #walk<R>(steps: Walk<R>): Promise<{ readonly result: R } | undefined> {
    for (;;) {
      const step = await this.#breaker.call('other', '', () => steps.next())
      if (step === undefined) return undefined
      if (step.done === true) return { result: step.value }
    }
  }
}

function unchanged(bytes: Uint8Array | null): Uint8Array | null {
  return bytes
}

function hidden(): null {
  return null
}

function firstOf<T>(items: Iterable<T>, count: number): T[] {
  const first: T[] = []
  for (const item of items) if (first.push(item) === count) break
  return first
}
