import { Lru } from './lru.ts'
import type { EvictionPolicy } from './policy.ts'
import { ShadowCaches } from './shadow-caches.ts'
import { type Manner, TwoQueues } from './two-queues.ts'

/** In order of preference. The first one holds its part of a loop from the start, and a wrong choice shows soon. */
const MANNERS: readonly Manner[] = ['steady', 'trial', 'recency']
/** How long a contest remembers, in uses per entry. TinyLFU uses the same period. */
const MEMORY = 10
/** Uses per entry until the shadows become smaller, if the leader has not changed: twice the memory of a contest. */
const PATIENCE = 2 * MEMORY
/** Maximum number of entries of a shadow that decides about the leader. Three of them need half a megabyte. */
const CLOSELY = 2_048
/** Maximum number of entries of a shadow that only detects a change. */
const AT_A_GLANCE = 64
/**
 * Uses that are passed to the shadows at a time. One by one they cost more, because each evicts other code and data
 * from the processor's caches.
 */
const NOTES = 32

/**
 * The default policy. Two queues behave like LRU, S3-FIFO or LIRS: like the one that would have had the most hits
 * recently. Three shadow caches, one for each, see the same keys. It is hardly worse than LRU, and close to the best
 * of the others.
 *
 * At first and after each change, the shadows see all keys, or as many as {@link CLOSELY} entries allow; later they
 * see a sample. O(1). The constants matter little: half or twice of each changes the mean miss ratio of synthetic
 * loads by less than 0.2 points.
 *
 * @see Waldspurger et al. 2015, "Efficient MRC Construction with SHARDS", for the accuracy of samples
 */
export class Adaptive implements EvictionPolicy {
  readonly name = 'adaptive'
  readonly #queues = new TwoQueues(MANNERS[0]!)
  #shadows = new ShadowCaches([], 0)
  #contest = new Contest(0, 1)
  #leader = 0
  #maxEntries = 0
  /** Entries of each shadow. */
  #shadowEntries = 0
  /** The sample consists of the keys whose hash has none of these bits. */
  #unsampled = 0
  /** Uses that the shadows have not seen yet. */
  readonly #noted = new Int32Array(NOTES)
  #notes = 0
  /** Uses until the large shadows are replaced by small ones; 0 with small ones. */
  #closely = 0

  reserve(slots: number): void {
    this.#queues.reserve(slots)
  }

  resize(maxEntries: number): void {
    this.#maxEntries = maxEntries
    this.#queues.resize(maxEntries)
    this.#watch(CLOSELY)
  }

  expect(hash: number): void {
    this.#note(hash)
    this.#queues.expect(hash)
  }

  evict(): number {
    return this.#queues.evict()
  }

  insert(slot: number, hash: number): void {
    this.#queues.insert(slot, hash)
  }

  touch(slot: number): void {
    // Two uses in quick succession are a hit with every policy.
    if (this.#queues.touch(slot)) this.#note(this.#queues.hashOf(slot))
  }

  remove(slot: number): void {
    this.#queues.remove(slot)
  }

  slots(): Iterable<number> {
    return this.#queues.slots()
  }

  /** Starts new shadows with at most `entries`, and more than half as many if the cache is large enough. */
  #watch(entries: number): void {
    const oneIn = 2 ** Math.max(0, Math.ceil(Math.log2(this.#maxEntries / entries)))
    const each = Math.ceil(this.#maxEntries / oneIn)
    this.#shadowEntries = each
    // The highest bits, because the lower ones select the bucket of a hash.
    this.#unsampled = ((oneIn - 1) * (2 ** 32 / oneIn)) | 0
    this.#closely = entries === CLOSELY ? PATIENCE * each : 0
    this.#contest = new Contest(MANNERS.length, MEMORY * each)
    this.#shadows = new ShadowCaches(
      MANNERS.map((manner) => (manner === 'recency' ? new Lru() : new TwoQueues(manner))),
      each,
    )
  }

  #note(hash: number): void {
    if ((hash & this.#unsampled) === 0) this.#noteSampled(hash)
  }

  #noteSampled(hash: number): void {
    this.#noted[this.#notes++] = hash
    if (this.#notes === NOTES) this.#catchUp()
  }

  #catchUp(): void {
    this.#notes = 0
    for (const hash of this.#noted) if ((hash & this.#unsampled) === 0) this.#observe(hash)
  }

  #observe(hash: number): void {
    const differed = this.#contest.round(this.#shadows.use(hash))
    if (this.#closely > 0 && --this.#closely === 0) return void this.#watch(AT_A_GLANCE)
    if (!differed) return
    const leader = this.#contest.leader(this.#leader)
    if (leader === this.#leader) return
    // Small shadows detect a change. Large ones then decide.
    if (this.#closely === 0) return void this.#watch(CLOSELY)
    this.#leader = leader
    this.#queues.manner = MANNERS[leader]!
    this.#closely = PATIENCE * this.#shadowEntries
  }
}

/** A lead counts if it exceeds this many standard deviations of a random result. */
const DEVIATIONS = 3

/**
 * Finds out which of several candidates was better recently. Only the rounds count in which they differ. If two are
 * equally good, each such round is the toss of a fair coin, so a lead needs an unlikely number of them.
 *
 * All counts are halved after `memory` rounds, so that old results fade.
 */
export class Contest {
  readonly #size: number
  readonly #memory: number
  /** By candidate: how often it was right when others were not. */
  readonly #right: Float64Array
  /** By pair: how often the two differed. */
  readonly #differences: Float64Array
  #rounds = 0

  constructor(candidates: number, memory: number) {
    this.#size = candidates
    this.#memory = memory
    this.#right = new Float64Array(candidates)
    this.#differences = new Float64Array(candidates * candidates)
  }

  /** @param right one bit for each candidate @returns whether they differed */
  round(right: number): boolean {
    if (++this.#rounds >= this.#memory) this.#halve()
    if (right === 0 || right === (1 << this.#size) - 1) return false
    for (let a = 0; a < this.#size; a++) {
      if (((right >> a) & 1) === 0) continue
      this.#right[a]!++
      for (let b = 0; b < this.#size; b++) {
        if (((right >> b) & 1) === 1) continue
        this.#differences[a * this.#size + b]!++
        this.#differences[b * this.#size + a]!++
      }
    }
    return true
  }

  /** The candidate with the largest significant lead over `present`, or `present` if there is none. */
  leader(present: number): number {
    let leader = present
    let most = 0
    for (let candidate = 0; candidate < this.#size; candidate++) {
      const lead = this.#right[candidate]! - this.#right[present]!
      if (lead <= most || lead ** 2 <= DEVIATIONS ** 2 * this.#differences[candidate * this.#size + present]!) continue
      leader = candidate
      most = lead
    }
    return leader
  }

  #halve(): void {
    this.#rounds = 0
    for (let i = 0; i < this.#right.length; i++) this.#right[i]! /= 2
    for (let i = 0; i < this.#differences.length; i++) this.#differences[i]! /= 2
  }
}
