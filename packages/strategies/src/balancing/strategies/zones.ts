import { hash32, type Random } from '@troupe/core'
import { is, requireOptions } from '@troupe/core/internal/kernel'
import {
  type BalancingStrategy,
  copyForZone,
  feedbackOf,
  isStrategy,
  type LoadReport,
  type Target,
} from '../strategy.ts'

/** The order of the zones, and the strategy within each. */
export interface ZonesOptions {
  /** The nearest zone first, often only that of the caller. All other targets come after these. */
  readonly zones: readonly string[]
  /** Picks within a zone. Each zone gets a copy from its `forZone`. */
  readonly within: BalancingStrategy
}

/**
 * Prefers near targets. The nearest zone gets all requests while at least 72 % of its targets are available. If only half are
 * available, the nearest zone gets 70 % of the requests, and the next zones get the rest. Another strategy picks the target
 * within a zone. O(1) besides that.
 *
 * @see Envoy, "Priority levels" in load_balancers.rst
 */
export class Zones implements BalancingStrategy {
  readonly name: string
  readonly learnsFrom: 'nothing' | 'answers' | 'reports'
  readonly byKey: boolean
  readonly spills: boolean
  readonly probeEveryMs: number | undefined
  readonly #zones: readonly string[]
  /** One strategy for each zone, and one for all other targets. */
  readonly #within: readonly BalancingStrategy[]
  /** The number of targets in each zone, available or not. Empty until `members` is called. */
  #sizes: readonly number[] = []
  #list: readonly Target[] | null = null
  #available: readonly (readonly Target[])[] = []
  #shares: readonly number[] = []
  #turn = 0
  #last: BalancingStrategy

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: ZonesOptions) {
    requireOptions('Zones', options, { zones: areZones, within: isStrategy })
    this.#zones = options.zones
    const { within } = options
    this.#within = [...options.zones, null].map(() => copyForZone(within))
    this.#last = this.#within[0]!
    const { name, byKey = false, spills = false, probeEveryMs } = this.#last
    this.name = `${name} by zones`
    this.learnsFrom = feedbackOf(this.#last)
    this.byKey = byKey
    this.spills = spills
    this.probeEveryMs = probeEveryMs
  }

  useRandom(random: Random): void {
    for (const strategy of new Set(this.#within)) strategy.useRandom?.(random)
  }

  members(targets: readonly Target[]): void {
    const levels = this.#split(targets)
    this.#sizes = levels.map(({ length }) => length)
    this.#list = null
    // A strategy without `forZone` serves all zones.
    if (this.#within[0] === this.#within[1]) this.#last.members?.(targets)
    else for (const [level, strategy] of this.#within.entries()) strategy.members?.(levels[level]!)
  }

  pick<T extends Target>(targets: readonly T[], key: string | undefined, nowMs: number): T | undefined {
    if (targets.length === 0) return undefined
    if (targets !== this.#list) this.#learn(targets)
    const level = this.#next(key)
    this.#last = this.#within[level]!
    return this.#last.pick(this.#available[level] as readonly T[], key, nowMs)
  }

  atMost(): number {
    return this.#last.atMost?.() ?? Number.POSITIVE_INFINITY
  }

  ended(target: Target, nowMs: number, tookMs: number, failed: boolean): void {
    this.#within[this.#levelOf(target)]!.ended?.(target, nowMs, tookMs, failed)
  }

  reported(target: Target, report: LoadReport, nowMs: number): void {
    this.#within[this.#levelOf(target)]!.reported?.(target, report, nowMs)
  }

  probe<T extends Target>(targets: readonly T[], nowMs: number): T | undefined {
    if (this.#last.probe === undefined) return undefined
    if (targets !== this.#list) this.#learn(targets)
    for (const [level, strategy] of this.#within.entries()) {
      const available = this.#available[level] as readonly T[]
      const target = available.length === 0 ? undefined : strategy.probe?.(available, nowMs)
      if (target !== undefined) return target
    }
    return undefined
  }

  #levelOf({ zone }: Target): number {
    const level = zone === undefined ? -1 : this.#zones.indexOf(zone)
    return level === -1 ? this.#zones.length : level
  }

  #split<T extends Target>(targets: readonly T[]): T[][] {
    const levels: T[][] = this.#within.map(() => [])
    for (const target of targets) levels[this.#levelOf(target)]!.push(target)
    return levels
  }

  #learn(targets: readonly Target[]): void {
    this.#list = targets
    this.#available = this.#split(targets)
    this.#shares = zoneShares(
      this.#available.map(({ length }, i) => ({ available: length, all: this.#sizes[i] ?? length })),
    )
  }

  /** Returns the next zone: in turn by share, or always the same one for a key if the strategies need that. */
  #next(key: string | undefined): number {
    // Steps of the golden ratio fall into each share in proportion to its size, without long runs in one of them.
    this.#turn = (this.#turn + 0.618033988749895) % 1
    let left = this.byKey && key !== undefined ? hash32(key, 1) / 2 ** 32 : this.#turn
    const level = this.#shares.findIndex((share) => {
      left -= share
      return left < 0
    })
    // Rounding may leave a remainder.
    return level === -1 ? this.#shares.findLastIndex((share) => share > 0) : level
  }
}

function areZones(value: unknown): string | null {
  const areNames = Array.isArray(value) && value.length > 0 && value.every((zone) => is.string(zone) === null)
  return areNames && new Set(value).size === value.length ? null : 'an array of unique zone names, nearest first'
}

/**
 * Returns the part of the requests for each level, the preferred one first. A level gets at most 1.4 times the part of
 * its targets that is available. If all levels together cannot take everything, the requests are shared in proportion.
 */
export function zoneShares(levels: readonly { readonly available: number; readonly all: number }[]): number[] {
  const health = levels.map(({ available, all }) =>
    all === 0 ? 0 : Math.min(1, (1.4 * available) / Math.max(available, all)),
  )
  const total = Math.min(
    1,
    health.reduce((sum, each) => sum + each, 0),
  )
  let left = 1
  return health.map((each) => {
    const share = total === 0 ? 0 : Math.min(left, each / total)
    left -= share
    return share
  })
}
