import type { Random } from '@troupe/core'
import { is } from '@troupe/core/internal/kernel'
import { type BalancingStrategy, type LoadReport, MIN_SERVICE_MS, type Target } from '../strategy.ts'
import { Chance } from './chance.ts'

/** The number of probes, and the use of reports. */
export interface PrequalOptions {
  /** The mean number of targets that are asked for their load after each request. Default 3. */
  readonly probesPerRequest?: number
  /** Maximum number of reports, of which the newest are kept. Each is used once. Default 16. */
  readonly poolSize?: number
  /** The maximum age of a report, in ms. Default 1,000. */
  readonly maxAgeMs?: number
  /** Targets with more requests than this quantile of the recent reports are hot, the others cold. Default 0.84. */
  readonly coldQuantile?: number
}

const DEFAULTS = { probesPerRequest: 3, poolSize: 16, maxAgeMs: 1_000, coldQuantile: 0.84 } as const

interface Report {
  readonly target: Target
  readonly atMs: number
  requests: number
  readonly serviceMs: number
}

/**
 * Asks some random targets for their load before the next request. It picks the fastest cold one; if all are hot, the
 * one with the fewest requests. O(pool).
 *
 * `LeastLoaded` is faster and needs no probes. This strategy looks at few targets, which suits thousands of them.
 *
 * @see Wydrowski et al. 2024, "Load is not what you should balance: Introducing Prequal"
 */
export class Prequal implements BalancingStrategy {
  readonly name = 'prequal'
  readonly learnsFrom = 'reports'
  readonly #chance: Chance<PrequalOptions>
  readonly #settings: Required<PrequalOptions>
  /** Oldest first. */
  readonly #pool: Report[] = []
  /** The numbers of requests in recent reports, which define cold and hot. */
  readonly #seen: number[] = []
  #reports = 0
  /** The mean of all reports. */
  #serviceMs = 0
  #owed = 0

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: PrequalOptions = {}) {
    const { probesPerRequest, poolSize, maxAgeMs, coldQuantile } = DEFAULTS
    this.#chance = new Chance('Prequal', options, {
      probesPerRequest: is.number(0),
      poolSize: is.integer(1),
      maxAgeMs: is.number(1),
      coldQuantile: is.number(0, 1),
    })
    this.#settings = {
      probesPerRequest: options.probesPerRequest ?? probesPerRequest,
      poolSize: options.poolSize ?? poolSize,
      maxAgeMs: options.maxAgeMs ?? maxAgeMs,
      coldQuantile: options.coldQuantile ?? coldQuantile,
    }
  }

  useRandom(random: Random): void {
    this.#chance.random = random
  }

  forZone(): Prequal {
    return new Prequal(this.#chance.options)
  }

  pick<T extends Target>(targets: readonly T[], _key: string | undefined, nowMs: number): T | undefined {
    if (targets.length === 0) return undefined
    this.#owed += this.#settings.probesPerRequest
    const pool = this.#pool
    while (pool.length > 0 && nowMs - pool[0]!.atMs > this.#settings.maxAgeMs) pool.shift()
    const hotAbove = this.#hotAbove()
    while (pool.length > 0) {
      const bestAt = this.#best(hotAbove)
      // Reports of targets with errors are used last. When only these are left, pick at random.
      if ((pool[bestAt]!.target.penalty ?? 0) > 0) break
      const [best] = pool.splice(bestAt, 1)
      const target = targets.find(({ id }) => id === best!.target.id)
      if (target === undefined) continue
      // Correct the other reports of this target, which has one request more now.
      for (const report of pool) if (report.target.id === target.id) report.requests++
      return target
    }
    const drawn = targets[this.#chance.random.below(targets.length)]!
    return (drawn.penalty ?? 0) > 0 ? targets[this.#chance.random.below(targets.length)] : drawn
  }

  probe<T extends Target>(targets: readonly T[]): T | undefined {
    if (this.#owed < 1) return undefined
    this.#owed--
    return targets[this.#chance.random.below(targets.length)]
  }

  reported(target: Target, { requests, serviceMs }: LoadReport, nowMs: number): void {
    const { poolSize } = this.#settings
    this.#seen[this.#reports++ % 64] = requests
    if (serviceMs !== null) this.#serviceMs += (serviceMs - this.#serviceMs) / (this.#serviceMs === 0 ? 1 : 32)
    // Without a successful answer, a target is expected to be like the others.
    const expectedMs = Math.max(MIN_SERVICE_MS, serviceMs ?? this.#serviceMs)
    this.#pool.push({ target, atMs: nowMs, requests, serviceMs: expectedMs })
    if (this.#pool.length > poolSize) this.#pool.shift()
  }

  #hotAbove(): number {
    const sorted = this.#seen.toSorted((a, b) => a - b)
    return sorted[Math.floor(this.#settings.coldQuantile * (sorted.length - 1))] ?? 0
  }

  #best(hotAbove: number): number {
    let bestAt = 0
    for (let at = 1; at < this.#pool.length; at++)
      if (isBetter(this.#pool[at]!, this.#pool[bestAt]!, hotAbove)) bestAt = at
    return bestAt
  }
}

function isBetter(one: Report, other: Report, hotAbove: number): boolean {
  const ours = one.requests + (one.target.penalty ?? 0)
  const theirs = other.requests + (other.target.penalty ?? 0)
  const isHot = ours > hotAbove
  if (isHot !== theirs > hotAbove) return !isHot
  if (isHot) return ours < theirs
  return (ours + 1) * one.serviceMs < (theirs + 1) * other.serviceMs
}
