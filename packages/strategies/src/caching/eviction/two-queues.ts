import type { EvictionPolicy } from './policy.ts'
import { grown, SlotLists } from './slot-lists.ts'

const SMALL = 0
const MAIN = 1
/** The mark of an entry: its number of uses, up to 3, and whether it is in the main queue. */
const USES = 3
const IN_MAIN = 4

/** The part of the cache for new entries with `trial`, as in S3-FIFO. */
const TRIAL_PART = 1 / 10
/**
 * The part of the cache for new entries with `steady`. Uses within one pass through this queue count as one: a row
 * that a transaction reads three times is not popular.
 */
const BURST_PART = 1 / 32

/**
 * After this many misses per entry, an unused entry of a `steady` cache may be replaced. A cache can hold at most 3 %
 * of a loop that is 32 times as large, and entries of an earlier load make room.
 */
const OUT_OF_USE = 32

/**
 * The rule for entering the main queue.
 *
 * - `recency`: every entry does. The cache is LRU.
 * - `trial`: an entry that is used again in the small queue, or comes back soon after it. As in S3-FIFO.
 * - `steady`: an entry that comes back sooner than the coldest one of the main queue was used. As in LIRS, it holds
 *   a part of a loop.
 */
export type Manner = 'recency' | 'trial' | 'steady'

/**
 * A small queue for new entries and a main queue for proven ones, with one of three rules. When the rule changes, the
 * entries stay where they are.
 *
 * Time is counted in misses, as the part of the cache that was replaced. O(1), amortised for an eviction.
 *
 * @see Jiang & Zhang 2002, "LIRS: an efficient low inter-reference recency set replacement policy"
 * @see Yang et al. 2023, "FIFO queues are all you need for cache eviction"
 */
export class TwoQueues implements EvictionPolicy {
  readonly name = 'two-queues'
  #manner: Manner
  readonly #lists = new SlotLists()
  /** Null before the first eviction. */
  #gone: RecentKeys | null = null
  #marks: Uint8Array = new Uint8Array(0)
  #small = 0
  #main = 0
  #maxEntries = 0
  #maxMain = 0
  #burst = 0
  #now = 1
  /** The last use of the expected key; 0 if it is unknown. */
  #returning = 0

  constructor(manner: Manner) {
    this.#manner = manner
  }

  get manner(): Manner {
    return this.#manner
  }

  set manner(manner: Manner) {
    this.#manner = manner
    const part = manner === 'trial' ? TRIAL_PART : BURST_PART
    this.#maxMain = this.#maxEntries - Math.max(1, Math.floor(this.#maxEntries * part))
  }

  reserve(slots: number): void {
    this.#lists.reserve(slots)
    this.#marks = grown(this.#marks, slots)
  }

  resize(maxEntries: number): void {
    this.#maxEntries = maxEntries
    this.#burst = Math.ceil(maxEntries * BURST_PART)
    this.#gone = null
    this.manner = this.#manner
  }

  /** The hash of the key in a slot. */
  hashOf(slot: number): number {
    return this.#lists.hash(slot)
  }

  expect(hash: number): void {
    this.#now = (this.#now + 1) | 0 || 1
    this.#returning = this.#gone === null ? 0 : this.#gone.take(hash)
  }

  evict(): number {
    const slot = this.#manner === 'trial' ? this.#tried() : this.#coldest()
    this.#gone ??= new RecentKeys(2 * this.#maxEntries)
    this.#gone.put(this.#lists.hash(slot), this.#lists.note(slot))
    return slot
  }

  insert(slot: number, hash: number): void {
    this.#lists.setHash(slot, hash)
    this.#lists.setNote(slot, this.#now)
    // While there is room, every entry enters the main queue. So the first round of a loop fills the cache and stays.
    if (this.#main < this.#maxMain || this.#manner === 'recency') this.#enter(MAIN, slot)
    else if (this.#manner === 'trial') this.#enter(this.#isBackSoon() ? MAIN : SMALL, slot)
    else this.#settle(slot, this.#returning)
  }

  /** @returns false if the use followed the last one so soon that both count as one; then nothing has changed */
  touch(slot: number): boolean {
    const usedAt = this.#lists.note(slot)
    if (((this.#now - usedAt) | 0) < this.#burst) return false
    this.#lists.setNote(slot, this.#now)
    this.#use(slot, usedAt)
    return true
  }

  remove(slot: number): void {
    this.#lists.unlink(slot)
    if (this.#marks[slot]! >= IN_MAIN) this.#main--
    else this.#small--
  }

  *slots(): Generator<number> {
    yield* this.#lists.slots(MAIN)
    yield* this.#lists.slots(SMALL)
  }

  #use(slot: number, usedAt: number): void {
    const marks = this.#marks[slot]!
    if (this.#manner === 'trial') {
      if ((marks & USES) < USES) this.#marks[slot] = marks + 1
    } else if (marks >= IN_MAIN) {
      this.#marks[slot] = IN_MAIN
      this.#lists.unlink(slot)
      this.#lists.pushFront(MAIN, slot)
    } else {
      this.remove(slot)
      if (this.#manner === 'recency') this.#enter(MAIN, slot)
      else this.#settle(slot, usedAt)
    }
  }

  #isBackSoon(): boolean {
    return this.#returning !== 0 && ((this.#now - this.#returning) | 0) <= 2 * this.#maxEntries
  }

  /** Puts an entry into the main queue if it was used later than the coldest entry there, which then leaves. */
  #settle(slot: number, usedAt: number): void {
    const coldest = this.#lists.last(MAIN)
    // The last use is unknown. Treat the entry like one that has just become replaceable.
    const warmth = usedAt === 0 ? this.#now - OUT_OF_USE * this.#maxEntries : usedAt
    const isCold = this.#main > 0 && ((warmth - this.#lists.note(coldest)) | 0) <= 0
    if (isCold || this.#maxMain === 0) return void this.#enter(SMALL, slot)
    if (this.#main >= this.#maxMain) {
      this.remove(coldest)
      this.#enter(SMALL, coldest)
    }
    this.#enter(MAIN, slot)
  }

  #coldest(): number {
    const fromSmall = this.#small > 0 && (this.#manner === 'recency' || this.#main <= this.#maxMain)
    const slot = this.#lists.last(fromSmall ? SMALL : MAIN)
    this.remove(slot)
    return slot
  }

  /**
   * Evicts from the small queue, from which used entries move to the main one, or from the main queue, where used
   * entries get another round.
   */
  #tried(): number {
    while (this.#small > 0 && this.#main <= this.#maxMain) {
      const slot = this.#lists.last(SMALL)
      this.remove(slot)
      if (this.#marks[slot] === 0) return slot
      this.#enter(MAIN, slot)
    }
    for (;;) {
      const slot = this.#lists.last(MAIN)
      this.remove(slot)
      const uses = this.#marks[slot]! & USES
      if (uses === 0) return slot
      this.#enter(MAIN, slot)
      this.#marks[slot] = IN_MAIN | (uses - 1)
    }
  }

  #enter(list: typeof SMALL | typeof MAIN, slot: number): void {
    this.#lists.pushFront(list, slot)
    if (list === MAIN) {
      this.#marks[slot] = IN_MAIN
      this.#main++
    } else {
      this.#marks[slot] = 0
      this.#small++
    }
  }
}

/**
 * The last uses of evicted keys, by hash. Each hash has one place, which the next hash with the same place takes over:
 * so the older an entry, the more likely it is gone. 8 bytes for each place. O(1), without a list to maintain.
 *
 * Times are 32-bit integers; 0 means none.
 */
export class RecentKeys {
  /** Hash and time alternate. */
  readonly #places: Int32Array

  /** @param keys how many keys to remember; the number of places is the next power of two */
  constructor(keys: number) {
    this.#places = new Int32Array(2 * 2 ** Math.ceil(Math.log2(keys)))
  }

  put(hash: number, time: number): void {
    const place = this.#placeOf(hash)
    this.#places[place] = hash
    this.#places[place + 1] = time
  }

  /** Removes a key. @returns its last use, or 0 if it is unknown */
  take(hash: number): number {
    const place = this.#placeOf(hash)
    if (this.#places[place] !== (hash | 0)) return 0
    const time = this.#places[place + 1]!
    this.#places[place + 1] = 0
    return time
  }

  #placeOf(hash: number): number {
    return (hash << 1) & (this.#places.length - 1)
  }
}
