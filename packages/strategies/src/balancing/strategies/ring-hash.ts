import { hash32 } from '@troupe/core'
import { is } from '@troupe/core/internal/kernel'
import { checkKeyedOptions } from '../key-of-payload.ts'
import type { BalancingStrategy, Feedback, Target } from '../strategy.ts'
import { RoundRobin } from './round-robin.ts'
import { Seats } from './seats.ts'

/** The distribution of keys on the ring. */
export interface RingHashOptions {
  /**
   * The number of points on the ring for a weight of 1. Default 160, with which the fullest of 10 targets has 16 %
   * more keys than the average. The ring has at most about a million points; with larger weights, each target gets
   * fewer.
   */
  readonly points?: number
}

/** Point and target are one number, so that one sort orders both. */
const SEATS = 2 ** 20

/**
 * Sends equal keys to the same target: the one whose point on a ring follows that of the key. If it leaves,
 * the next ones on the ring share its keys. O(log points) for each key, with 8 bytes for each point. Requests without
 * a key go in turn.
 *
 * @see Karger et al. 1997, "Consistent Hashing and Random Trees"; ketama
 */
export class RingHash implements BalancingStrategy {
  readonly name = 'ring-hash'
  readonly byKey = true
  readonly learnsFrom: Feedback = 'nothing'
  readonly #options: RingHashOptions
  readonly #keyless = new RoundRobin()
  readonly #seats: Seats<Float64Array>

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: RingHashOptions = {}) {
    checkKeyedOptions('RingHash', options, { points: is.integer(1, 10_000) })
    this.#options = options
    const { points = 160 } = options
    this.#seats = new Seats((members) => ringOf(members, points))
  }

  members(targets: readonly Target[]): void {
    this.#seats.members(targets)
  }

  forZone(): RingHash {
    return new RingHash(this.#options)
  }

  pick<T extends Target>(targets: readonly T[], key: string | undefined): T | undefined {
    return key === undefined ? this.#keyless.pick(targets) : this.along(targets, key, () => true)
  }

  /** Returns the first available target for which `willDo` is true, starting at the key. */
  along<T extends Target>(targets: readonly T[], key: string, willDo: (target: T) => boolean): T | undefined {
    const present = this.#seats.present(targets)
    const ring = this.#seats.table
    const first = firstFrom(ring, hash32(key) * SEATS)
    for (let i = 0; i < ring.length; i++) {
      const point = ring[(first + i) % ring.length]!
      const target = present[point - Math.floor(point / SEATS) * SEATS]
      if (target !== undefined && willDo(target)) return target
    }
    return undefined
  }
}

const MAX_POINTS = 2 ** 20

function ringOf(members: readonly Target[], pointsForOne: number): Float64Array {
  const ring: number[] = []
  // Weights may be parts of 1, or sizes in bytes. The number of points only changes by powers of two. So a new target
  // rarely moves the points of others.
  const least = members.reduce((weight, other) => Math.min(weight, other.weight), 1)
  const enough = pointsForOne * 2 ** Math.ceil(-Math.log2(least))
  const all = members.reduce((sum, { weight }) => sum + weight, 0) * enough
  const pointsPerWeight = all <= MAX_POINTS ? enough : enough * 2 ** Math.floor(Math.log2(MAX_POINTS / all))
  for (const [seat, { id, weight }] of members.entries()) {
    const points = Math.max(1, Math.round(pointsPerWeight * weight))
    for (let i = 0; i < points; i++) ring.push(hash32(`${id}#${i}`) * SEATS + seat)
  }
  return Float64Array.from(ring).sort()
}

/** The index of the first number not below `start`, or the length if there is none. */
function firstFrom(ring: Float64Array, start: number): number {
  let low = 0
  let high = ring.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (ring[middle]! < start) low = middle + 1
    else high = middle
  }
  return low
}
