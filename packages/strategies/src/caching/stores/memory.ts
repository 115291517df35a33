import { InvalidOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { invalidVictimError, KeySlots } from '../eviction/key-policy.ts'
import { type EvictionPolicy, FIRST_SLOT } from '../eviction/policy.ts'
import { grown } from '../eviction/slot-lists.ts'
import { type Expiring, Expiry } from './expiry.ts'
import { KeyTable } from './key-table.ts'
import {
  checkKeyPolicy,
  isSlotPolicy,
  type MemoryStoreOptions,
  memoryStoreSettings,
  takePolicy,
  withoutSizes,
} from './memory-options.ts'
import type { CacheStore, Removal, RemovalCause } from './store.ts'

/** The state of a `MemoryStore` at one moment. Counts begin at its start. */
export interface MemoryStoreStats {
  readonly policy: string
  readonly entries: number
  readonly sizeBytes: number
  readonly hits: number
  readonly misses: number
  /** Entries that were rejected because they were larger than the whole store. */
  readonly refused: number
  /** Removed entries by cause. */
  readonly removed: Readonly<Record<RemovalCause, number>>
}

/** An entry as plain data, for `entries`, `snapshot` and `restore`. */
export interface MemoryEntry<V> {
  readonly key: string
  readonly value: V
  /** The remaining time to live, in ms; null for no expiry. */
  readonly ttlMs: number | null
}

const NEVER = Number.POSITIVE_INFINITY

/**
 * A cache in memory. When it is full, a policy selects the entry to evict. An entry that is larger than the store is
 * rejected. The caller passes the time. O(1) for each call.
 */
export class MemoryStore<V = unknown> implements CacheStore<V> {
  readonly name = 'memory'
  readonly time = 'monotonic'
  readonly #policy: EvictionPolicy
  #maxEntries: number

  readonly #keys = new KeyTable()
  // By slot, including free ones
  readonly #values: (V | undefined)[] = new Array(FIRST_SLOT).fill(undefined)
  /** Null without `sizeOf`. */
  readonly #sizes: Sizes<V> | null
  readonly #expiry: Expiry
  /** The number of slots that there is room for. */
  #reserved: number = FIRST_SLOT
  /** The number of entries that the policy was told. */
  #room: number

  #hits = 0
  #misses = 0
  #refused = 0
  readonly #removals: Removals<V>

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: MemoryStoreOptions<V> = {}) {
    const { maxEntries, maxSizeBytes, sizeOf, policy, maxIdleMs, onRemoved } = memoryStoreSettings(options)
    this.#maxEntries = maxEntries
    this.#sizes = sizeOf === null ? null : new Sizes(sizeOf, maxSizeBytes)
    this.#expiry = new Expiry(maxIdleMs)
    this.#removals = new Removals(onRemoved)
    const made = takePolicy(policy)
    this.#policy = isSlotPolicy(made) ? made : new KeySlots(checkKeyPolicy(made), (slot) => this.#keys.keyOf(slot)!)
    this.#room = this.#maxEntries
    this.#policy.resize(this.#room)
  }

  /** Sum of the sizes of all entries. */
  get sizeBytes(): number {
    return this.#sizes?.totalBytes ?? 0
  }

  /** The number of entries that were evicted to make room. */
  get evictions(): number {
    return this.#removals.counts.size
  }

  get(key: string, nowMs: number): V | undefined {
    const slot = this.#keys.find(key)
    if (slot === 0 || (this.#expiry.isNeeded && !this.#isAlive(slot, nowMs))) return this.#missed()
    this.#hits++
    this.#policy.touch(slot)
    return this.#values[slot]
  }

  /** Returns a value without counting a use, a hit or a miss. */
  peek(key: string, nowMs: number): V | undefined {
    const slot = this.#keys.find(key)
    return slot === 0 || this.#expiry.endsAtMs(slot) <= nowMs ? undefined : this.#values[slot]
  }

  /**
   * @param expiresAtMs the first instant at which the value has expired; infinite for never
   * @returns whether the value is stored. An entry that is larger than the store is not, and an earlier value is
   *   removed.
   */
  set(key: string, value: V, expiresAtMs: number, nowMs: number): boolean {
    const sizeBytes = this.#sizes === null ? 0 : this.#sizes.measure(value, key)
    // Remove expired entries before evicting others.
    if (this.#expiry.isNeeded) this.#expire(nowMs)
    const held = this.#keys.findAgain(key)
    if (this.#sizes !== null && !this.#sizes.canHold(sizeBytes)) {
      this.#refused++
      if (held !== 0) this.#drop(held, 'replaced')
      this.#removals.tell()
      return false
    }
    if (held === 0) this.#insert(key, value, sizeBytes, expiresAtMs, nowMs)
    else this.#replace(held, value, sizeBytes, expiresAtMs, nowMs)
    const kept = held === 0 || this.#keys.keyOf(held) === key
    this.#removals.tell()
    return kept
  }

  delete(key: string): boolean {
    const slot = this.#keys.find(key)
    if (slot === 0) return false
    this.#drop(slot, 'explicit')
    this.#removals.tell()
    return true
  }

  clear(): void {
    const slots = new Set(this.#policy.slots())
    if (slots.size !== this.#keys.size || [...slots].some((slot) => this.#keys.keyOf(slot) === undefined))
      throw new InvalidOptionError(
        'MemoryStore',
        'policy',
        'a policy whose "slots" lists each entry',
        this.#policy.name,
      )
    for (const slot of slots) this.#drop(slot, 'explicit')
    this.#removals.tell()
  }

  size(): number {
    return this.#keys.size
  }

  /** The first instant at which the entry has expired: infinite for never, undefined if there is no entry. */
  expiresAtMs(key: string, nowMs: number): number | undefined {
    const slot = this.#keys.find(key)
    if (slot === 0) return undefined
    const endsAtMs = this.#expiry.endsAtMs(slot)
    return endsAtMs <= nowMs ? undefined : endsAtMs
  }

  /** Changes the expiry of an entry without reading it. @returns whether the entry exists */
  expire(key: string, expiresAtMs: number, nowMs: number): boolean {
    const slot = this.#keys.find(key)
    if (slot === 0 || this.#expiry.endsAtMs(slot) <= nowMs) return false
    this.#expiry.set(slot, expiresAtMs, nowMs, false)
    return true
  }

  /** Removes all expired entries. @returns how many */
  removeExpired(nowMs: number): number {
    const before = this.#removals.counts.expired
    this.#expire(nowMs)
    this.#removals.tell()
    return this.#removals.counts.expired - before
  }

  /** Changes the limits, and evicts entries if there is less room. @throws {InvalidOptionError} */
  resize(limits: { readonly maxEntries?: number; readonly maxSizeBytes?: number }): void {
    checkOptions('MemoryStore.resize', limits, { maxEntries: is.integer(1), maxSizeBytes: is.number(1) })
    if (this.#sizes === null && limits.maxSizeBytes !== undefined) throw withoutSizes('MemoryStore.resize')
    this.#maxEntries = limits.maxEntries ?? this.#maxEntries
    if (this.#sizes !== null) this.#sizes.maxBytes = limits.maxSizeBytes ?? this.#sizes.maxBytes
    this.#makeRoom(0, 0)
    this.#resizePolicy(this.#maxEntries)
    this.#removals.tell()
  }

  /** Lists all entries, the last one to be evicted first; with a `KeyPolicy`, the newest first. Do not change the store meanwhile. */
  *entries(nowMs: number): Generator<MemoryEntry<V>> {
    for (const slot of this.#policy.slots()) {
      if (this.#expiry.endsAtMs(slot) <= nowMs) continue
      const expiresAtMs = this.#expiry.expiresAtMs(slot)
      const ttlMs = expiresAtMs === NEVER ? null : expiresAtMs - nowMs
      yield { key: this.#keys.keyOf(slot)!, value: this.#values[slot]!, ttlMs }
    }
  }

  /** Returns all entries for `restore`, in this process or, if the values can be encoded, in another one. */
  snapshot(nowMs: number): MemoryEntry<V>[] {
    return [...this.entries(nowMs)]
  }

  /** Sets the entries of a snapshot, in an order that keeps those which it would have kept. */
  restore(snapshot: readonly MemoryEntry<V>[], nowMs: number): void {
    for (const { key, value, ttlMs } of snapshot.toReversed()) {
      this.set(key, value, ttlMs === null ? NEVER : nowMs + ttlMs, nowMs)
    }
  }

  /** Counts entries that have an expiry, including expired ones that are not removed yet. O(1). */
  expiring(nowMs: number): Expiring {
    return this.#expiry.expiring(nowMs)
  }

  stats(): MemoryStoreStats {
    return {
      policy: this.#policy.name,
      entries: this.#keys.size,
      sizeBytes: this.sizeBytes,
      hits: this.#hits,
      misses: this.#misses,
      refused: this.#refused,
      removed: { ...this.#removals.counts },
    }
  }

  #missed(): undefined {
    this.#misses++
    // Last, because the listener may use the store and read its counts.
    this.#removals.tell()
  }

  /** Whether an entry has not expired. If so, this counts as a use; if not, the entry is removed. */
  #isAlive(slot: number, nowMs: number): boolean {
    const isAlive = this.#expiry.endsAtMs(slot) > nowMs
    if (isAlive) this.#expiry.use(slot, nowMs)
    else this.#drop(slot, 'expired')
    return isAlive
  }

  #expire(nowMs: number): void {
    this.#expiry.turn(nowMs, (slot) => this.#drop(slot, 'expired'))
  }

  #insert(key: string, value: V, sizeBytes: number, expiresAtMs: number, nowMs: number): void {
    const hash = this.#keys.hashOf(key)
    this.#policy.expect(hash)
    // Without sizes at most one entry must go. Nearly every miss of a full store takes this path.
    if (this.#sizes === null && this.#keys.size === this.#maxEntries) this.#evict()
    else this.#makeRoom(1, sizeBytes)
    if (this.#keys.isFull) this.#grow()
    const slot = this.#keys.add(key, hash)
    this.#values[slot] = value
    this.#sizes?.set(slot, sizeBytes)
    this.#expiry.set(slot, expiresAtMs, nowMs, true)
    this.#policy.insert(slot, hash)
  }

  #replace(slot: number, value: V, sizeBytes: number, expiresAtMs: number, nowMs: number): void {
    this.#removing(slot, 'replaced')
    this.#values[slot] = value
    this.#sizes?.set(slot, sizeBytes)
    this.#expiry.set(slot, expiresAtMs, nowMs, true)
    this.#policy.touch(slot)
    this.#makeRoom(0, 0)
  }

  #makeRoom(entries: number, sizeBytes: number): void {
    while (this.#keys.size + entries > this.#maxEntries || this.#sizes?.isOver(sizeBytes)) {
      if (this.#keys.size === 0) return void this.#sizes?.clear()
      if (this.#sizes !== null) this.#learnRoom(entries)
      this.#evict()
    }
  }

  #evict(): void {
    const slot = this.#policy.evict()
    if (this.#keys.keyOf(slot) === undefined) throw invalidVictimError(this.#policy.name, slot)
    this.#removing(slot, 'size')
    this.#release(slot)
  }

  /**
   * Tells the policy how many entries fit into a store with a limit in bytes, because its queues are parts of that
   * number. An error of a quarter does not matter.
   */
  #learnRoom(coming: number): void {
    const held = this.#keys.size + coming
    if (held < 0.75 * this.#room || held > 1.25 * this.#room) this.#resizePolicy(Math.min(held, this.#maxEntries))
  }

  #resizePolicy(entries: number): void {
    this.#room = entries
    this.#policy.resize(entries)
  }

  #drop(slot: number, cause: RemovalCause): void {
    this.#removing(slot, cause)
    this.#policy.remove(slot)
    this.#release(slot)
  }

  #release(slot: number): void {
    this.#keys.remove(slot)
    this.#values[slot] = undefined
    this.#expiry.remove(slot)
    this.#sizes?.set(slot, 0)
  }

  #removing(slot: number, cause: RemovalCause): void {
    this.#removals.counts[cause]++
    if (this.#removals.areHeard) this.#removals.add(this.#keys.keyOf(slot)!, this.#values[slot]!, cause)
  }

  #grow(): void {
    this.#reserved = Math.min(FIRST_SLOT + this.#maxEntries, 2 * this.#reserved + 64)
    this.#keys.reserve(this.#reserved)
    this.#policy.reserve(this.#reserved)
    this.#expiry.reserve(this.#reserved)
    while (this.#values.length < this.#reserved) this.#values.push(undefined)
    this.#sizes?.reserve(this.#reserved)
  }
}

/** Counts removed entries by cause, and calls the listener. */
class Removals<V> {
  readonly #listener: ((removal: Removal<V>) => void) | null
  readonly counts: Record<RemovalCause, number> = { size: 0, expired: 0, replaced: 0, explicit: 0 }
  /** Removals that are reported when the store is consistent again, because the listener may use it. */
  #untold: Removal<V>[] = []
  /** How many of them were reported. */
  #told = 0

  constructor(listener: ((removal: Removal<V>) => void) | null) {
    this.#listener = listener
  }

  get areHeard(): boolean {
    return this.#listener !== null
  }

  add(key: string, value: V, cause: RemovalCause): void {
    this.#untold.push({ key, value, cause })
  }

  /** Reports all removals since the last call. */
  tell(): void {
    if (this.#untold.length > 0) this.#tellAll()
  }

  /** Reports in order, even if the listener removes more entries. If it throws, the next call reports the rest. */
  #tellAll(): void {
    while (this.#told < this.#untold.length) this.#listener!(this.#untold[this.#told++]!)
    this.#untold = []
    this.#told = 0
  }
}

/** The sizes of the entries by slot, and their sum, for a store with `sizeOf`. 8 bytes for each slot. */
class Sizes<V> {
  readonly #sizeOf: (value: V, key: string) => number
  maxBytes: number
  #totalBytes = 0
  /** 0 for a free slot. */
  #bytes: Float64Array = new Float64Array(0)

  constructor(sizeOf: (value: V, key: string) => number, maxBytes: number) {
    this.#sizeOf = sizeOf
    this.maxBytes = maxBytes
  }

  get totalBytes(): number {
    return this.#totalBytes
  }

  /** Makes room for slots below `slots`. */
  reserve(slots: number): void {
    this.#bytes = grown(this.#bytes, slots)
  }

  /** @throws {InvalidOptionError} when `sizeOf` returns an invalid size */
  measure(value: V, key: string): number {
    const bytes = this.#sizeOf(value, key)
    if (bytes >= 0) return bytes
    throw new InvalidOptionError('MemoryStore', 'sizeOf', 'a function that returns a non-negative number', bytes)
  }

  /** Whether an empty store has room for that much. An infinite size would make the sum infinite forever. */
  canHold(bytes: number): boolean {
    return bytes <= this.maxBytes && bytes < Number.POSITIVE_INFINITY
  }

  /** Whether the limit is exceeded with that much more. */
  isOver(moreBytes: number): boolean {
    return this.#totalBytes + moreBytes > this.maxBytes
  }

  set(slot: number, bytes: number): void {
    this.#totalBytes += bytes - this.#bytes[slot]!
    this.#bytes[slot] = bytes
  }

  /** Resets the sum when the store is empty. Subtracting fractions one by one leaves a rounding error. */
  clear(): void {
    this.#totalBytes = 0
  }
}
