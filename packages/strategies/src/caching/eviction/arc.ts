import { Ghosts } from './ghosts.ts'
import type { EvictionPolicy } from './policy.ts'
import { grown, SlotLists } from './slot-lists.ts'

const ONCE = 0
const OFTEN = 1

/**
 * Two LRU lists, of entries used once and of entries used again, with as many ghosts as entries. When an evicted key
 * comes back, the list that it was in grows. Rarely bad and rarely the best. A loop that is larger than the cache
 * defeats it.
 *
 * O(1), with four links for each use.
 *
 * @see Megiddo & Modha 2003, "ARC: A Self-Tuning, Low Overhead Replacement Cache", figure 4
 */
export class Arc implements EvictionPolicy {
  readonly name = 'arc'
  readonly #lists = new SlotLists()
  readonly #sizes = [0, 0]
  readonly #ghosts = [new Ghosts(), new Ghosts()] as const
  #listOf: Uint8Array = new Uint8Array(0)
  #maxEntries = 0
  /** The target size of the list of entries used once: p in the paper. */
  #target = 0
  /** The list that the expected key was evicted from, or null. */
  #returning: typeof ONCE | typeof OFTEN | null = null

  reserve(slots: number): void {
    this.#lists.reserve(slots)
    this.#listOf = grown(this.#listOf, slots)
  }

  resize(maxEntries: number): void {
    this.#maxEntries = maxEntries
    this.#target = Math.min(this.#target, maxEntries)
  }

  expect(hash: number): void {
    const [once, often] = this.#ghosts
    const onceSize = once.size
    const oftenSize = often.size
    this.#returning = null
    if (once.take(hash)) {
      this.#returning = ONCE
      this.#target = Math.min(this.#maxEntries, this.#target + Math.max(1, Math.floor(oftenSize / onceSize)))
    } else if (often.take(hash)) {
      this.#returning = OFTEN
      this.#target = Math.max(0, this.#target - Math.max(1, Math.floor(onceSize / oftenSize)))
    }
  }

  evict(): number {
    const once = this.#sizes[ONCE]!
    const [onceGhosts, oftenGhosts] = this.#ghosts
    if (this.#returning === null) {
      if (once >= this.#maxEntries) return this.#leave(ONCE)
      if (once + onceGhosts.size >= this.#maxEntries) onceGhosts.shift()
      else if (onceGhosts.size + oftenGhosts.size >= this.#maxEntries) oftenGhosts.shift()
    }
    const over = once > this.#target || (once === this.#target && this.#returning === OFTEN)
    const list = (once > 0 && over) || this.#sizes[OFTEN] === 0 ? ONCE : OFTEN
    const slot = this.#leave(list)
    this.#ghosts[list].push(this.#lists.hash(slot))
    return slot
  }

  insert(slot: number, hash: number): void {
    this.#lists.setHash(slot, hash)
    this.#enter(this.#returning === null ? ONCE : OFTEN, slot)
    this.#returning = null
  }

  touch(slot: number): void {
    this.remove(slot)
    this.#enter(OFTEN, slot)
  }

  remove(slot: number): void {
    this.#lists.unlink(slot)
    this.#sizes[this.#listOf[slot]!]!--
  }

  *slots(): Generator<number> {
    yield* this.#lists.slots(OFTEN)
    yield* this.#lists.slots(ONCE)
  }

  #leave(list: number): number {
    const slot = this.#lists.last(list)
    this.remove(slot)
    return slot
  }

  #enter(list: number, slot: number): void {
    this.#lists.pushFront(list, slot)
    this.#listOf[slot] = list
    this.#sizes[list]!++
  }
}
