import { hash32 } from '@troupe/core'
import { is } from '@troupe/core/internal/kernel'
import { checkKeyedOptions } from '../key-of-payload.ts'
import type { BalancingStrategy, Feedback, Target } from '../strategy.ts'
import { RoundRobin } from './round-robin.ts'
import { elsewhere, Seats } from './seats.ts'

/** The precision of the shares. */
export interface MaglevOptions {
  /** The number of entries of the table: a prime, at least 100 times the number of targets. Default 65,537. */
  readonly tableSize?: number
}

/**
 * Sends equal keys to the same target with a single lookup. The table contains each target in proportion to its
 * weight, to within one entry. O(1) for each key, with any number of targets. A change of the targets rebuilds the
 * table, which takes some ms and 2 bytes for each entry, and moves a few more keys than necessary. Requests without a
 * key go in turn.
 *
 * @see Eisenbud et al. 2016, "Maglev: A Fast and Reliable Software Network Load Balancer", §3.4
 */
export class Maglev implements BalancingStrategy {
  readonly name = 'maglev'
  readonly byKey = true
  readonly learnsFrom: Feedback = 'nothing'
  readonly #options: MaglevOptions
  readonly #keyless = new RoundRobin()
  readonly #seats: Seats<Uint16Array>

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: MaglevOptions = {}) {
    checkKeyedOptions('Maglev', options, { tableSize: isPrime })
    this.#options = options
    const { tableSize = 65_537 } = options
    this.#seats = new Seats((members) => tableOf(members, tableSize))
  }

  members(targets: readonly Target[]): void {
    this.#seats.members(targets)
  }

  forZone(): Maglev {
    return new Maglev(this.#options)
  }

  pick<T extends Target>(targets: readonly T[], key: string | undefined): T | undefined {
    if (key === undefined || targets.length === 0) return this.#keyless.pick(targets)
    const present = this.#seats.present(targets)
    const { table } = this.#seats
    return present[entryOf(table, key, 0)] ?? elsewhere(present, (attempt) => entryOf(table, key, attempt))
  }
}

/** Returns the entry of a key, by the upper bits of the hash: the remainder of a number above 2^31 is slower. */
function entryOf(table: Uint16Array, key: string, attempt: number): number {
  return table[Math.floor((hash32(key, attempt) * table.length) / 2 ** 32)]!
}

/** Fills the table. Each target has its own order of the entries, and takes the next free one in its turn. */
export function tableOf(members: readonly Target[], size: number): Uint16Array {
  const free = 0xffff
  const table = new Uint16Array(size).fill(free)
  const most = Math.max(...members.map(({ weight }) => weight))
  const takers = members.map(({ id, weight }, seat) => ({
    seat,
    weight,
    next: hash32(id) % size,
    skip: (hash32(id, 1) % (size - 1)) + 1,
    /** Its share so far, relative to the largest weight. It has a turn when the rounds exceed that. */
    taken: 0,
  }))
  for (let round = 1, left = size; left > 0; round++) {
    for (const taker of takers) {
      if (round * taker.weight < taker.taken || left === 0) continue
      taker.taken += most
      while (table[taker.next] !== free) taker.next = (taker.next + taker.skip) % size
      table[taker.next] = taker.seat
      left--
    }
  }
  return table
}

/** Only with a prime does each order contain every entry. */
function isPrime(value: unknown): string | null {
  const expected = 'a prime number from 3 to 10,000,000'
  if (is.integer(3, 10_000_000)(value) !== null) return expected
  for (let divisor = 2; divisor * divisor <= Number(value); divisor++)
    if (Number(value) % divisor === 0) return expected
  return null
}
