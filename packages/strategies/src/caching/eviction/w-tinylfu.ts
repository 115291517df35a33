import type { EvictionPolicy } from './policy.ts'
import { grown, SlotLists } from './slot-lists.ts'

const WINDOW = 0
const PROBATION = 1
const PROTECTED = 2

/**
 * New entries enter a window of 1 % of the cache. When one leaves it, it stays in the cache only if it was used more
 * often recently than the entry that it would replace. A scan has no effect, and the cache holds a part of a loop that
 * is larger than itself. It does not recognise keys that come back soon but rarely.
 *
 * O(1); each use updates four counters. The sizes and the rule for ties are those of Caffeine's simulator, so
 * published results apply to this implementation.
 *
 * @see Einziger, Friedman & Manes 2017, "TinyLFU: A Highly Efficient Cache Admission Policy"
 */
export class WTinyLfu implements EvictionPolicy {
  readonly name = 'w-tinylfu'
  readonly #lists = new SlotLists()
  readonly #sizes = [0, 0, 0]
  #sketch = new FrequencySketch(0)
  #listOf: Uint8Array = new Uint8Array(0)
  #maxWindow = 0
  #maxProtected = 0

  reserve(slots: number): void {
    this.#lists.reserve(slots)
    this.#listOf = grown(this.#listOf, slots)
  }

  resize(maxEntries: number): void {
    const main = Math.floor(maxEntries * 0.99)
    this.#maxWindow = maxEntries - main
    this.#maxProtected = Math.floor(main * 0.8)
    this.#sketch = new FrequencySketch(maxEntries)
  }

  expect(hash: number): void {
    // Before any eviction: this use may halve all counts.
    this.#sketch.add(hash)
  }

  evict(): number {
    const candidate = this.#lists.last(WINDOW)
    const victim = this.#lists.last(PROBATION) === PROBATION ? this.#lists.last(PROTECTED) : this.#lists.last(PROBATION)
    if (candidate === WINDOW || this.#sizes[WINDOW]! < this.#maxWindow) return this.#leave(victim)
    if (victim === PROTECTED) return this.#leave(candidate)
    // In a tie the older entry stays. Otherwise each round of a loop would replace the last one.
    if (this.#sketch.count(this.#lists.hash(candidate)) <= this.#sketch.count(this.#lists.hash(victim)))
      return this.#leave(candidate)
    this.#move(PROBATION, candidate)
    return this.#leave(victim)
  }

  insert(slot: number, hash: number): void {
    this.#lists.setHash(slot, hash)
    // While there is room, every entry stays.
    if (this.#sizes[WINDOW]! >= this.#maxWindow) this.#move(PROBATION, this.#lists.last(WINDOW))
    this.#enter(WINDOW, slot)
  }

  touch(slot: number): void {
    this.#sketch.add(this.#lists.hash(slot))
    if (this.#listOf[slot] === WINDOW) return void this.#move(WINDOW, slot)
    this.#move(PROTECTED, slot)
    if (this.#sizes[PROTECTED]! > this.#maxProtected) this.#move(PROBATION, this.#lists.last(PROTECTED))
  }

  remove(slot: number): void {
    this.#lists.unlink(slot)
    this.#sizes[this.#listOf[slot]!]!--
  }

  *slots(): Generator<number> {
    for (const list of [PROTECTED, WINDOW, PROBATION]) yield* this.#lists.slots(list)
  }

  #leave(slot: number): number {
    this.remove(slot)
    return slot
  }

  #move(list: number, slot: number): void {
    this.remove(slot)
    this.#enter(list, slot)
  }

  #enter(list: number, slot: number): void {
    this.#lists.pushFront(list, slot)
    this.#listOf[slot] = list
    this.#sizes[list]!++
  }
}

const MAX = 15
/** All counts are halved after this many uses for each entry. */
const PERIOD = 10
const LOWER_HALF = 0xffff_ffffn

/**
 * Estimates how often each key was used recently, without storing keys. Each key has 4 counters, one in each row; the
 * lowest is exact or too high. After ten times as many uses as the size, all counters are halved, so that old uses
 * fade.
 *
 * The size is the number of entries, rounded up to a power of two, with 8 bytes for each and two counters of up to 15
 * in a byte. The paper leaves layout, hashing and ageing open, and small caches depend on them. This is the version of
 * Caffeine's simulator 3.1.8: for numeric keys the misses are exactly the same.
 *
 * @see Einziger, Friedman & Manes 2017, "TinyLFU: A Highly Efficient Cache Admission Policy"
 */
export class FrequencySketch {
  readonly #counters: Uint8Array
  readonly #size: number
  #counted = 0

  constructor(entries: number) {
    this.#size = 2 ** Math.ceil(Math.log2(Math.max(1, entries)))
    this.#counters = new Uint8Array(8 * this.#size)
  }

  /** Counts a use. */
  add(hash: number): void {
    // Unrolled, because a loop over the rows takes three times as long.
    this.#counted +=
      this.#increment(this.#counter(hash, 0, rowHash(hash, A0, B0, C0, D0))) |
      this.#increment(this.#counter(hash, 1, rowHash(hash, A1, B1, C1, D1))) |
      this.#increment(this.#counter(hash, 2, rowHash(hash, A2, B2, C2, D2))) |
      this.#increment(this.#counter(hash, 3, rowHash(hash, A3, B3, C3, D3)))
    if (this.#counted >= PERIOD * this.#size) this.#halve()
  }

  /** Uses counted, 0 to 15. */
  count(hash: number): number {
    return Math.min(
      this.#read(this.#counter(hash, 0, rowHash(hash, A0, B0, C0, D0))),
      this.#read(this.#counter(hash, 1, rowHash(hash, A1, B1, C1, D1))),
      this.#read(this.#counter(hash, 2, rowHash(hash, A2, B2, C2, D2))),
      this.#read(this.#counter(hash, 3, rowHash(hash, A3, B3, C3, D3))),
    )
  }

  /**
   * Counters are in blocks of 16, four of each row. A key has a block for each row, at the same position in all of
   * them.
   */
  #counter(x: number, row: number, block: number): number {
    return ((block & (this.#size - 1)) << 4) | ((x & 3) << 2) | row
  }

  #read(counter: number): number {
    return (this.#counters[counter >> 1]! >> ((counter & 1) << 2)) & MAX
  }

  /** @returns how much was added: 0 if the counter is full */
  #increment(counter: number): number {
    const shift = (counter & 1) << 2
    const byte = this.#counters[counter >> 1]!
    if (((byte >> shift) & MAX) === MAX) return 0
    this.#counters[counter >> 1] = byte + (1 << shift)
    return 1
  }

  #halve(): void {
    let odd = 0
    for (let i = 0; i < this.#counters.length; i++) {
      const byte = this.#counters[i]!
      odd += (byte & 1) + ((byte >> 4) & 1)
      this.#counters[i] = (byte >> 1) & 0x77
    }
    // Halving rounds odd counters down. Subtract the loss, which occurred once in each row.
    this.#counted = (this.#counted - (odd >> 2)) >> 1
  }
}

/**
 * Returns the sum of both halves of (x + seed) · seed in 64 bits. Numbers have 53 bits, so it is calculated as x ·
 * seed + seed², in parts from {@link partsOf}.
 */
function rowHash(x: number, low: number, squareLow: number, halves: number, squareHalves: number): number {
  return (Math.imul(x, halves) + squareHalves + Math.floor((x * low + squareLow) / 2 ** 32)) | 0
}

function partsOf(seed: bigint): readonly [low: number, squareLow: number, halves: number, squareHalves: number] {
  const square = BigInt.asUintN(64, seed * seed)
  const halvesOf = (whole: bigint): number => Number(BigInt.asIntN(32, (whole >> 32n) + whole))
  return [Number(seed & LOWER_HALF), Number(square & LOWER_HALF), halvesOf(seed), halvesOf(square)]
}

// One seed for each row: three constants of CityHash, and the offset basis of FNV-1a.
const [A0, B0, C0, D0] = partsOf(0xc3a5_c85c_97cb_3127n)
const [A1, B1, C1, D1] = partsOf(0xb492_b66f_be98_f273n)
const [A2, B2, C2, D2] = partsOf(0x9ae1_6a3b_2f90_404fn)
const [A3, B3, C3, D3] = partsOf(0xcbf2_9ce4_8422_2325n)
