import type { Random } from '@troupe/core'
import { is } from '@troupe/core/internal/kernel'
import { type BalancingStrategy, MIN_SERVICE_MS, type Target } from '../strategy.ts'
import { Chance } from './chance.ts'
import { PerTarget } from './per-target.ts'
import { drawTwo } from './two-choices.ts'

/** The memory of the strategy. */
export interface PeakEwmaOptions {
  /** After this time, in ms, the weight of an answer has decreased to about a third. Default 10,000. */
  readonly decayMs?: number
}

interface Latency {
  ms: number
  atMs: number
}

/** Longer than any latency, for busy targets without an answer. */
const UNKNOWN_MS = 1e12

/**
 * Draws two targets and picks the one with the lower latency multiplied by its requests in flight. An answer slower
 * than the mean replaces it at once. So one slow answer diverts requests, which return slowly. O(1).
 *
 * Use it for targets that do not report their load, such as services of others. For those that do, `LeastLoaded` is
 * better.
 *
 * @see Finagle, PeakEwma.scala
 */
export class PeakEwma implements BalancingStrategy {
  readonly name = 'peak-ewma'
  readonly learnsFrom = 'answers'
  readonly #chance: Chance<PeakEwmaOptions>
  readonly #decayMs: number
  readonly #latencies = new PerTarget<Latency>(() => ({ ms: 0, atMs: 0 }))

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options?: PeakEwmaOptions) {
    this.#chance = new Chance('PeakEwma', options, { decayMs: is.number(1) })
    this.#decayMs = this.#chance.options.decayMs ?? 10_000
  }

  members(targets: readonly Target[]): void {
    this.#latencies.all(targets)
  }

  useRandom(random: Random): void {
    this.#chance.random = random
  }

  forZone(): PeakEwma {
    return new PeakEwma(this.#chance.options)
  }

  pick<T extends Target>(targets: readonly T[], _key: string | undefined, nowMs: number): T | undefined {
    if (targets.length < 2) return targets[0]
    const [one, other] = drawTwo(targets, this.#chance.random)
    return this.cost(other, nowMs) < this.cost(one, nowMs) ? other : one
  }

  ended(target: Target, nowMs: number, tookMs: number, failed: boolean): void {
    const latency = this.#latencies.of(target)
    const kept = this.#kept(latency, nowMs)
    const present = latency.ms * kept
    // A fast failure must not make a target look fast, so a failure can only increase the mean.
    latency.ms = tookMs > present || failed ? Math.max(tookMs, present) : present + tookMs * (1 - kept)
    latency.atMs = nowMs
  }

  /** Returns the expected wait of a request at the target, in ms, for a weight of 1. */
  cost(target: Target, nowMs: number): number {
    const { inFlight, weight } = target
    const latency = this.#latencies.of(target)
    // An old mean decreases, so that every target is tried again.
    const latencyMs = latency.ms * this.#kept(latency, nowMs)
    // A new target gets one request, and no other until that is answered.
    if (latencyMs === 0) return inFlight === 0 ? 0 : UNKNOWN_MS + inFlight
    return (Math.max(MIN_SERVICE_MS, latencyMs) * (inFlight + 1)) / weight
  }

  /** The part of a mean that is left after the time since its last update. */
  #kept({ atMs }: Latency, nowMs: number): number {
    return Math.exp(-Math.max(0, nowMs - atMs) / this.#decayMs)
  }
}
