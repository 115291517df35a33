import { FIRST_SLOT } from '../eviction/policy.ts'
import { grown } from '../eviction/slot-lists.ts'

/** Keys up to this length are hashed here. V8's hash has a higher fixed cost, but is stored with each string. */
const SHORT = 16
/** Maximum number of keys in a bucket. In one of a million buckets there are 10 by chance. */
const CROWD = 12
/** The next slot of a slot that is in no chain. */
const ELSEWHERE = -1

/**
 * Assigns a slot to each key. A `Map` does the same. But a full cache deletes a key for each new one, which is the
 * slowest case of a `Map`: it is copied when it has too many holes. This table only changes a few numbers, and takes a
 * third of the memory.
 *
 * Long keys are in a `Map`, and so are those whose bucket is full. So keys with chosen hashes cannot make it slow.
 */
export class KeyTable {
  readonly #keys: (string | undefined)[] = new Array(FIRST_SLOT).fill(undefined)
  /** By slot: the hash, and the next slot of its bucket or 0. Free slots are chained too. */
  #records: Int32Array = new Int32Array(2 * FIRST_SLOT)
  /** By the lower bits of a hash: the first slot. */
  #buckets: Int32Array = new Int32Array(FIRST_SLOT)
  #mask: number = FIRST_SLOT - 1
  /** 0 when none is free. */
  #free = 0
  readonly #others = new Map<string, number>()
  #size = 0
  /** The last key that was not found, and its hash, because it is often added next. */
  #absent: string | undefined = undefined
  #absentHash = 0

  get size(): number {
    return this.#size
  }

  /** Whether `reserve` must be called before the next `add`. */
  get isFull(): boolean {
    return this.#free === 0
  }

  /** Makes room for slots below `slots`. */
  reserve(slots: number): void {
    const known = this.#keys.length
    this.#records = grown(this.#records, 2 * slots)
    for (let slot = known; slot < slots; slot++) this.#keys.push(undefined)
    // The lowest is taken first.
    for (let slot = slots - 1; slot >= known; slot--) this.#release(slot)
    let buckets = this.#buckets.length
    while (buckets < 2 * slots) buckets *= 2
    if (buckets > this.#buckets.length) this.#rehash(buckets)
  }

  keyOf(slot: number): string | undefined {
    return this.#keys[slot]
  }

  /** @returns the slot of a key, or 0 */
  find(key: string): number {
    if (key.length > SHORT) return this.#others.get(key) ?? 0
    const hash = keyHash(key)
    const records = this.#records
    let slot = this.#buckets[hash & this.#mask]!
    while (slot !== 0) {
      if (records[slot << 1] === hash && this.#keys[slot] === key) return slot
      slot = records[(slot << 1) | 1]!
    }
    return this.#findElsewhere(key, hash)
  }

  /** Does the same, without a search if the last `find` did not find this key. */
  findAgain(key: string): number {
    return key === this.#absent ? 0 : this.find(key)
  }

  hashOf(key: string): number {
    return key === this.#absent ? this.#absentHash : keyHash(key)
  }

  /** Adds a new key. @returns its slot, the one that was released last */
  add(key: string, hash: number): number {
    const slot = this.#free
    this.#free = this.#records[(slot << 1) | 1]!
    this.#records[slot << 1] = hash
    this.#keys[slot] = key
    this.#absent = undefined
    this.#size++
    if (key.length <= SHORT && !this.#isCrowded(hash)) this.#chain(slot, hash)
    else {
      this.#records[(slot << 1) | 1] = ELSEWHERE
      this.#others.set(key, slot)
    }
    return slot
  }

  remove(slot: number): void {
    const next = this.#records[(slot << 1) | 1]!
    const bucket = this.#records[slot << 1]! & this.#mask
    if (this.#buckets[bucket] === slot) this.#buckets[bucket] = next
    else if (next === ELSEWHERE) this.#others.delete(this.#keys[slot]!)
    else this.#unchain(slot, bucket, next)
    this.#keys[slot] = undefined
    this.#size--
    this.#release(slot)
  }

  #findElsewhere(key: string, hash: number): number {
    const slot = this.#others.size === 0 ? undefined : this.#others.get(key)
    if (slot !== undefined) return slot
    this.#absent = key
    this.#absentHash = hash
    return 0
  }

  #release(slot: number): void {
    this.#records[(slot << 1) | 1] = this.#free
    this.#free = slot
  }

  #chain(slot: number, hash: number): void {
    const bucket = hash & this.#mask
    this.#records[(slot << 1) | 1] = this.#buckets[bucket]!
    this.#buckets[bucket] = slot
  }

  /** Removes a slot that is not the first of its bucket. */
  #unchain(slot: number, bucket: number, next: number): void {
    const records = this.#records
    let before = this.#buckets[bucket]!
    while (records[(before << 1) | 1] !== slot) before = records[(before << 1) | 1]!
    records[(before << 1) | 1] = next
  }

  #isCrowded(hash: number): boolean {
    let slot = this.#buckets[hash & this.#mask]!
    for (let keys = 0; slot !== 0; slot = this.#records[(slot << 1) | 1]!) if (++keys === CROWD) return true
    return false
  }

  #rehash(buckets: number): void {
    const before = this.#buckets
    this.#buckets = new Int32Array(buckets)
    this.#mask = buckets - 1
    for (const first of before) {
      for (let slot = first; slot !== 0;) {
        const next = this.#records[(slot << 1) | 1]!
        this.#chain(slot, this.#records[slot << 1]!)
        slot = next
      }
    }
  }
}

const ZERO = 0x30
const NINE = 0x39
/** The number of digits of the largest 32-bit integer. */
const DIGITS = 10

/**
 * Returns a signed 32-bit hash whose bits each depend on the whole key. Whole numbers below 2 ** 32, such as ids of
 * rows, have distinct hashes.
 *
 * 3 ns for each character.
 */
export function keyHash(key: string): number {
  const first = key.charCodeAt(0)
  if (first >= ZERO && first <= NINE && key.length <= DIGITS) {
    const number = numberOf(key)
    if (number >= 0) return mixed(number | 0)
  }
  let hash = Math.imul(first ^ (key.length << 16), 0x9e3779b1)
  let i = 2
  // Two characters at a time need half as many multiplications, each of which waits for the last one.
  for (; i < key.length; i += 2) {
    hash = Math.imul(hash ^ (key.charCodeAt(i - 1) | (key.charCodeAt(i) << 16)), 0x9e3779b1)
    hash ^= hash >>> 15
  }
  if (i === key.length) hash = Math.imul(hash ^ key.charCodeAt(i - 1), 0x9e3779b1)
  return mixed(hash)
}

/** Parses the result of `String(number)`; -1 for anything else, and from 2 ** 32. */
function numberOf(key: string): number {
  let number = 0
  for (let i = 0; i < key.length; i++) {
    const digit = key.charCodeAt(i) - ZERO
    // `007` and `7` are different keys.
    if (digit < 0 || digit > 9 || (i === 1 && number === 0)) return -1
    number = 10 * number + digit
  }
  return number < 2 ** 32 ? number : -1
}

/** A bijection of 32-bit integers in which every bit depends on all others. */
function mixed(x: number): number {
  const once = Math.imul(x ^ (x >>> 16), 0x45d9f3b)
  const twice = Math.imul(once ^ (once >>> 16), 0x45d9f3b)
  return twice ^ (twice >>> 16)
}
