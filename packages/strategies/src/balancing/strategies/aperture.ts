import { hash32, type Random } from '@troupe/core'
import { is, requireOptions } from '@troupe/core/internal/kernel'
import { type BalancingStrategy, copyForZone, feedbackOf, type LoadReport, type Target } from '../strategy.ts'
import { Seats } from './seats.ts'

/** The place of this caller among all callers, and the strategy for its targets. */
export interface ApertureOptions {
  /** The number of this caller, from 0. */
  readonly caller: number
  readonly callers: number
  /** The minimum number of targets. Default 12: with fewer, the failure of one matters. */
  readonly minTargets?: number
  /**
   * Picks one of these targets. It must respect weights: a target at the end of a slice is shared with the next
   * caller.
   */
  readonly within: BalancingStrategy
}

/**
 * Gives each of many callers a few of many targets, with the same number of callers for each target. Callers and
 * targets are placed on two rings, and each caller uses the slice next to it. This saves connections. O(1) besides the
 * inner strategy.
 *
 * @see Finagle, "Deterministic Aperture"
 */
export class Aperture implements BalancingStrategy {
  readonly name: string
  readonly learnsFrom: 'nothing' | 'answers' | 'reports'
  readonly byKey: boolean
  readonly spills: boolean
  readonly probeEveryMs: number | undefined
  readonly #options: ApertureOptions
  readonly #within: BalancingStrategy
  /** The part of each target that is in the slice. */
  readonly #seats: Seats<readonly number[]>
  #of: readonly unknown[] | null = null
  #slice: readonly Sliced[] = []
  readonly #byTarget = new WeakMap<Target, Sliced>()

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: ApertureOptions) {
    requireOptions(
      'Aperture',
      options,
      {
        callers: is.integer(1),
        caller: is.integer(0, (options?.callers ?? 1) - 1),
        within: is.objectWith('a strategy, such as new Weighted()', 'pick'),
      },
      { minTargets: is.integer(1) },
    )
    const { caller, callers, minTargets = 12, within } = options
    const { name, byKey = false, spills = false, probeEveryMs } = within
    this.name = `${name} in an aperture`
    this.learnsFrom = feedbackOf(within)
    this.byKey = byKey
    this.spills = spills
    this.probeEveryMs = probeEveryMs
    this.#options = options
    this.#within = within
    this.#seats = new Seats((members) => sliceOf(members, caller, callers, minTargets))
  }

  useRandom(random: Random): void {
    this.#within.useRandom?.(random)
  }

  forZone(): Aperture {
    return new Aperture({ ...this.#options, within: copyForZone(this.#within) })
  }

  members(targets: readonly Target[]): void {
    this.#seats.members(targets)
  }

  pick<T extends Target>(targets: readonly T[], key: string | undefined, nowMs: number): T | undefined {
    return this.#within.pick(this.#sliceOf(targets), key, nowMs)?.target as T | undefined
  }

  atMost(): number {
    return this.#within.atMost?.() ?? Number.POSITIVE_INFINITY
  }

  ended(target: Target, nowMs: number, tookMs: number, failed: boolean): void {
    this.#within.ended?.(this.#byTarget.get(target) ?? target, nowMs, tookMs, failed)
  }

  reported(target: Target, report: LoadReport, nowMs: number): void {
    this.#within.reported?.(this.#byTarget.get(target) ?? target, report, nowMs)
  }

  probe<T extends Target>(targets: readonly T[], nowMs: number): T | undefined {
    return this.#within.probe?.(this.#sliceOf(targets), nowMs)?.target as T | undefined
  }

  #sliceOf(targets: readonly Target[]): readonly Sliced[] {
    const present = this.#seats.present(targets)
    if (present === this.#of) return this.#slice
    this.#of = present
    const parts = this.#seats.table
    const slice = present.flatMap((target, seat) =>
      target === undefined || parts[seat] === 0 ? [] : [new Sliced(target, parts[seat]!)],
    )
    // Without an available target in its slice, the caller uses those of other slices.
    this.#slice = slice.length > 0 ? slice : targets.map((target) => new Sliced(target, 1))
    for (const sliced of this.#slice) this.#byTarget.set(sliced.target, sliced)
    return this.#slice
  }
}

/** A target with the weight of its part in the slice. */
class Sliced implements Target {
  readonly target: Target
  readonly #part: number

  constructor(target: Target, part: number) {
    this.target = target
    this.#part = part
  }

  get id(): string {
    return this.target.id
  }

  get place(): string | undefined {
    return this.target.place
  }

  get weight(): number {
    return this.target.weight * this.#part
  }

  get inFlight(): number {
    return this.target.inFlight
  }

  get penalty(): number | undefined {
    return this.target.penalty
  }

  get zone(): string | undefined {
    return this.target.zone
  }
}

/** @returns the part of each target that belongs to the caller, from 0 to 1 */
function sliceOf(members: readonly Target[], caller: number, callers: number, minTargets: number): number[] {
  const size = members.length
  // All slices have the same length, a multiple of the distance between two callers. So each target has the same number
  // of callers.
  const length = Math.min(callers, Math.ceil((Math.min(minTargets, size) * callers) / size)) * (size / callers)
  const start = caller * (size / callers)
  // Targets with adjacent ids are often in one rack. Shuffle them, so that a slice is spread over several.
  const around = members
    .map(({ id }, seat) => ({ seat, place: hash32(id) }))
    .sort((a, b) => a.place - b.place || a.seat - b.seat)
  const parts = members.map(() => 0)
  for (const [at, { seat }] of around.entries()) {
    // The slice may continue at the beginning of the ring.
    const part = overlap(at, start, start + length) + overlap(at + size, start, start + length)
    parts[seat] = part < 1e-9 ? 0 : Math.min(1, part)
  }
  return parts
}

/** How much of the place from `at` to the next one lies between `from` and `to`. */
function overlap(at: number, from: number, to: number): number {
  return Math.max(0, Math.min(at + 1, to) - Math.max(at, from))
}
