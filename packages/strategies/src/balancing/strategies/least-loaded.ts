import type { Random } from '@troupe/core'
import {
  type BalancingStrategy,
  type LoadReport,
  MIN_SERVICE_MS,
  recentMean,
  SAMPLES,
  type Target,
} from '../strategy.ts'
import { Chance, type NoOptions } from './chance.ts'
import { PerTarget } from './per-target.ts'

/** The record of one target. */
interface Known {
  /** Requests of other callers in its last report. */
  others: number
  /** Requests of this caller at that time. */
  ours: number
  /** Requests that were sent to it since then. */
  sent: number
  /** The time of that report. */
  atMs: number
  /** Whether it has never reported. */
  isSilent: boolean
  /** For how long one request occupies it. Without reports, the duration of its answers. */
  meanMs: number
  /** The number of measurements. */
  heard: number
  /** `meanMs` if it differs significantly from that of all targets; else 0. */
  oddMs: number
}

/**
 * In service times: a report of this age counts half, and the mean of all targets the other half. Values from 20 to
 * 100 work as well.
 */
const MEMORY = 50
/**
 * The same for the speed of a target, which is forgotten after that time. After few measurements it is forgotten sooner: a
 * target that was slow at first is idle, so nothing else would correct it.
 */
const LONG_MEMORY = 1_000
/** A target may have half a request more than the next best is expected to have: less is not worth another hop. */
const TOLERANCE = 0.5
/**
 * The error of a mean of n service times is their standard deviation divided by the square root of n, and twice that
 * in 5 % of all cases. A target within this many of such errors counts as equally fast: following noise costs more
 * than missing a small difference.
 */
const DEVIATIONS = 4
/** The first service times say nothing: they may include a pause of the process, or the time to open connections. */
const SIGNIFICANT = 6

/**
 * Picks the target that will complete a new request first. Each answer includes the load of its target: its requests
 * from all callers, and how long one takes. Own requests in flight are counted exactly. If the estimate was wrong, the
 * target rejects the request, and the next best one gets it. O(targets), without additional messages: probes before
 * each request make answers slower (`npm run bench -- balance` compares it with `prequal`).
 *
 * The best strategy for many callers, and as good as `LeastConnections` for a single one. It needs targets that report
 * their load: those behind a `node`, and actors on the same node. For others it uses its own requests and their
 * latency. Weights apply in addition to reports: leave them equal, unless some targets should get less than they can
 * handle.
 *
 * Service times below 1 ms count as 1 ms, and older reports carry less weight. A local actor reports its load only if its mailbox
 * is visible. A target that is not a `node` receives one load probe, which becomes a dead letter (`unhandled`). Retrying a
 * rejected ask sends its payload again. Tells are never rejected.
 *
 * @see Eager, Lazowska & Zahorjan 1986, "Adaptive Load Sharing in Homogeneous Distributed Systems": the threshold
 *   policy
 */
export class LeastLoaded implements BalancingStrategy {
  readonly name = 'least-loaded'
  readonly learnsFrom = 'reports'
  readonly #chance: Chance<NoOptions>
  readonly #known = new PerTarget<Known>(() => ({
    others: 0,
    ours: 0,
    sent: 0,
    atMs: 0,
    isSilent: true,
    meanMs: 0,
    heard: 0,
    oddMs: 0,
  }))
  /** Means over all reports, for targets without a recent one. */
  #others = 0
  #serviceMs = 0
  #atMost = Number.POSITIVE_INFINITY

  constructor(options?: NoOptions) {
    this.#chance = new Chance('LeastLoaded', options, {})
  }

  useRandom(random: Random): void {
    this.#chance.random = random
  }

  forZone(): LeastLoaded {
    return new LeastLoaded(this.#chance.options)
  }

  pick<T extends Target>(targets: readonly T[], _key: string | undefined, nowMs: number): T | undefined {
    const size = targets.length
    if (size === 0) return undefined
    const known = this.#known.all(targets)
    // Start at a random target, because other callers see the same ties.
    const first = this.#chance.random.below(size)
    let bestAt = first
    let best = Number.POSITIVE_INFINITY
    let next = Number.POSITIVE_INFINITY
    for (let i = 0; i < size; i++) {
      const at = first + i < size ? first + i : first + i - size
      const waitMs = this.#waitMs(targets[at]!, known[at]!, nowMs)
      if (waitMs < best) {
        next = best
        best = waitMs
        bestAt = at
      } else if (waitMs < next) next = waitMs
    }
    const picked = known[bestAt]!
    picked.sent++
    this.#atMost = Math.floor((next * targets[bestAt]!.weight) / this.#serviceOf(picked, nowMs) - 1 + TOLERANCE)
    return targets[bestAt]
  }

  atMost(): number {
    return this.#atMost
  }

  reported(target: Target, { requests, serviceMs }: LoadReport, nowMs: number): void {
    const known = this.#known.of(target)
    known.ours = openAsksOf(target)
    // Requests that are still on their way to the target are in flight too, and are not those of other callers.
    known.others = Math.max(0, requests - known.ours)
    known.sent = 0
    known.atMs = nowMs
    known.isSilent = false
    this.#others += (known.others - this.#others) / 32
    if (serviceMs !== null) this.#learn(known, serviceMs)
  }

  ended(target: Target, nowMs: number, tookMs: number, failed: boolean): void {
    const known = this.#known.of(target)
    // Without a report, the end of the request must be counted here.
    if (known.isSilent || failed) known.sent = Math.max(0, known.sent - 1)
    if (!known.isSilent || failed) return
    known.atMs = nowMs
    this.#learn(known, recentMean(known.meanMs, tookMs, known.heard + 1))
  }

  #learn(known: Known, meanMs: number): void {
    known.meanMs = meanMs
    if (++known.heard < SIGNIFICANT) return
    this.#serviceMs += (meanMs - this.#serviceMs) / (this.#serviceMs === 0 ? 1 : SAMPLES)
    const chance = 1 + DEVIATIONS / Math.sqrt(Math.min(known.heard, SAMPLES))
    known.oddMs = meanMs > this.#serviceMs * chance || meanMs * chance < this.#serviceMs ? meanMs : 0
  }

  #serviceOf({ oddMs, atMs, heard }: Known, nowMs: number): number {
    const averageMs = this.#serviceMs || 1
    if (oddMs === 0) return Math.max(MIN_SERVICE_MS, averageMs)
    const memoryMs = (LONG_MEMORY * averageMs * Math.min(heard, SAMPLES)) / SAMPLES
    const ageMs = nowMs - atMs
    const presentMs = ageMs > memoryMs ? averageMs : averageMs + ((oddMs - averageMs) * memoryMs) / (memoryMs + ageMs)
    return Math.max(MIN_SERVICE_MS, presentMs)
  }

  /** The expected duration of a request at the target, including its wait. */
  #waitMs(target: Target, known: Known, nowMs: number): number {
    const memoryMs = MEMORY * (this.#serviceMs || 1)
    const trust = memoryMs / (memoryMs + nowMs - known.atMs)
    const others = this.#others + (known.others - this.#others) * trust
    // Tells are never in flight. It is only known that they were sent.
    const told = Math.max(0, known.ours + known.sent - openAsksOf(target)) * trust
    return ((target.inFlight + others + told + 1) * this.#serviceOf(known, nowMs)) / target.weight
  }
}

function openAsksOf({ inFlight, penalty = 0 }: Target): number {
  return inFlight - penalty
}
