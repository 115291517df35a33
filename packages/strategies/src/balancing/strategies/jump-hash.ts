import { hash32 } from '@troupe/core'
import { checkKeyedOptions } from '../key-of-payload.ts'
import type { BalancingStrategy, Feedback, Target } from '../strategy.ts'
import type { NoOptions } from './chance.ts'
import { RoundRobin } from './round-robin.ts'
import { elsewhere, Seats } from './seats.ts'

/**
 * Sends equal keys to the same target without a table. O(log targets) for each key. Keys are distributed as evenly as
 * by chance. It ignores weights. Requests without a key go in turn.
 *
 * Use it for numbered targets that are added and removed at the end, like those of a `pool`. Then the minimum of keys
 * moves. If any target may leave for good, use `HashBalancing`, because other keys would move too.
 *
 * @see Lamping & Veach 2014, "A Fast, Minimal Memory, Consistent Hash Algorithm"
 */
export class JumpHash implements BalancingStrategy {
  readonly name = 'jump-hash'
  readonly byKey = true
  readonly learnsFrom: Feedback = 'nothing'
  readonly #keyless = new RoundRobin()
  readonly #seats = new Seats((members) => members.length)

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options?: NoOptions) {
    checkKeyedOptions('JumpHash', options)
  }

  members(targets: readonly Target[]): void {
    this.#seats.members(targets)
  }

  forZone(): JumpHash {
    return new JumpHash()
  }

  pick<T extends Target>(targets: readonly T[], key: string | undefined): T | undefined {
    if (key === undefined || targets.length === 0) return this.#keyless.pick(targets)
    const present = this.#seats.present(targets)
    const size = this.#seats.table
    return present[bucketOf(key, 0, size)] ?? elsewhere(present, (attempt) => bucketOf(key, attempt, size))
  }
}

function bucketOf(key: string, attempt: number, size: number): number {
  return jump(hash32(key, 2 * attempt), hash32(key, 2 * attempt + 1), size)
}

const FACTOR_HIGH = 0x27bb2ee6
const FACTOR_LOW = 0x87b0b0fd

/**
 * Returns the bucket of a key, from 0 to `buckets - 1`.
 *
 * @param high upper 32 bits of the key
 * @param low lower 32 bits
 */
export function jump(high: number, low: number, buckets: number): number {
  let bucket = 0
  let next = 0
  while (next < buckets) {
    bucket = next
    // key = key * 2862933555777941757 + 1, in two halves: a BigInt costs 20 times as much.
    high = (Math.imul(high, FACTOR_LOW) + Math.imul(low, FACTOR_HIGH) + upperProduct(low, FACTOR_LOW)) | 0
    low = (Math.imul(low, FACTOR_LOW) + 1) | 0
    if (low === 0) high = (high + 1) | 0
    next = Math.floor((bucket + 1) * (2 ** 31 / ((high >>> 1) + 1)))
  }
  return bucket
}

/** The upper 32 bits of a 64-bit product. */
function upperProduct(a: number, b: number): number {
  const aLow = a & 0xffff
  const aHigh = a >>> 16
  const bLow = b & 0xffff
  const bHigh = b >>> 16
  const middle = (Math.imul(aHigh, bLow) >>> 0) + (Math.imul(aLow, bLow) >>> 16)
  const other = (Math.imul(aLow, bHigh) >>> 0) + (middle & 0xffff)
  return (Math.imul(aHigh, bHigh) + (middle >>> 16) + (other >>> 16)) | 0
}
