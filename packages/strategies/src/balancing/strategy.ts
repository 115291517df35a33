import type { Random } from '@troupe/core'
import { is } from '@troupe/core/internal/kernel'

/** A target of requests, as strategies see it. */
export interface Target {
  /** The id of this run of the target. */
  readonly id: string
  /**
   * The id of the target across restarts, the same for every balancer. Strategies place keys by it, so a restarted
   * target gets its keys back. Default: `id`.
   */
  readonly place?: string | undefined
  /** Its share of the work relative to the others; positive. */
  readonly weight: number
  /**
   * Asks from this balancer that it has not answered yet, plus its `penalty`. It may be 0 for a strategy that learns from `nothing`.
   */
  readonly inFlight: number
  /** The number of requests that its recent errors count as, if other targets did not have them. Default 0. */
  readonly penalty?: number | undefined
  /** Its location, for strategies that prefer near targets. Default: none. */
  readonly zone?: string | undefined
}

/**
 * Shorter service times count as this long, in ms. Below it, they say more about the event loop than about a target,
 * and one caller would send everything to the target that was fastest by chance.
 */
export const MIN_SERVICE_MS = 1

/** Maximum number of service times in a mean. */
export const SAMPLES = 32

/**
 * Adds a service time to the mean of about the last 32. The second one replaces the first, which may include the time to
 * open files and connections.
 *
 * @param count number of service times with this one
 */
export function recentMean(meanMs: number, tookMs: number, count: number): number {
  return meanMs + (tookMs - meanMs) / Math.min(Math.max(1, count - 1), SAMPLES)
}

/** Returns the id by which keys are placed on a target. */
export function placeOf({ place, id }: Target): string {
  return place ?? id
}

/** The load of a target, from its report or from the runtime for an actor on this node. */
export interface LoadReport {
  /** Its requests from all callers, including those that wait. */
  readonly requests: number
  /** For how long one request occupies it, in ms: recent busy time by successful answers. Null before the first one. */
  readonly serviceMs: number | null
}

/**
 * Picks the target of each request. It sends nothing and reads no clock. It may keep its own state, by the id of the
 * targets. All times are monotonic ms of the clock of its caller.
 *
 * Only `name` and `pick` are required.
 */
export interface BalancingStrategy {
  readonly name: string
  /**
   * The feedback that the strategy needs. `nothing`: a pool or a group forwards asks, which is faster, and does not see their answers.
   * `answers`, the default: `inFlight` is counted, and `ended` is called for every ask. `reports`: in addition, targets that can
   * report their load do so with each answer, and when `probe` returns them.
   */
  readonly learnsFrom?: Feedback
  /**
   * Whether equal keys go to the same target. For a request with a key, `pick` then gets all targets, available or not, and the
   * request waits for the picked one. A payload without a key is refused.
   */
  readonly byKey?: boolean
  /** Whether a strategy `byKey` only prefers a target. `pick` then gets the available ones, and a request may be retried elsewhere. */
  readonly spills?: boolean
  /**
   * Returns the target of the next request. The strategy may count it as sent.
   *
   * @param targets the available targets, but see `byKey`. The same list object means the same targets with the same weights as
   *   before
   * @param key the key of the request, for strategies that send equal keys to the same target
   * @param nowMs 0 if the strategy learns from nothing, because reading a clock costs more than a pick
   * @returns undefined only if there is no target
   */
  pick<T extends Target>(targets: readonly T[], key: string | undefined, nowMs: number): T | undefined
  /**
   * Returns the maximum number of requests that the picked target may have to accept this one. With more, it rejects
   * the request unseen and reports its load, and `pick` is called again. A wrong estimate then costs a round trip and
   * not a wait. Called after `pick`, for asks of strategies that learn from reports. Default: the target accepts it in
   * any case.
   */
  atMost?(): number
  /**
   * Sets all targets, available or not. Called before the first pick, and after a target was added or removed or has
   * another weight. It is for strategies with a table, which should not be rebuilt when a target is unavailable for a
   * moment. Without this call, tables are built from the targets of `pick`.
   */
  members?(targets: readonly Target[]): void
  /**
   * Called after an ask has ended. For a strategy that learns from nothing, only a balancer calls it.
   *
   * @param tookMs the duration; for an error at least that of successful answers, because a fast failure does not
   *   mean a fast target
   * @param failed whether this counts against the target: it was unreachable, full, or silent until the deadline. An
   *   error that its handler returns does not count
   */
  ended?(target: Target, nowMs: number, tookMs: number, failed: boolean): void
  /** The load of a target at the time of its message. If that was an answer, this is called before `ended`. */
  reported?(target: Target, report: LoadReport, nowMs: number): void
  /**
   * Returns a target to ask for a report. Called after each message that was sent to a target, and every
   * `probeEveryMs`, until it returns undefined. The report leads to a call of `reported`.
   */
  probe?<T extends Target>(targets: readonly T[], nowMs: number): T | undefined
  /** The interval between calls of `probe` without messages, in ms. Default: none. */
  readonly probeEveryMs?: number | undefined
  /** Called before the first pick with the random numbers of the actor, which keep a simulation reproducible. */
  useRandom?(random: Random): void
  /** Returns a new strategy with the same options, for one zone of `Zones`. Without it, this object serves all zones. */
  forZone?(): BalancingStrategy
}

export type Feedback = 'nothing' | 'answers' | 'reports'

export function feedbackOf({ learnsFrom }: BalancingStrategy): Feedback {
  return learnsFrom ?? 'answers'
}

/** Whether a strategy ties each key to one target. */
export function tiesKeys({ byKey, spills }: BalancingStrategy): boolean {
  return byKey === true && spills !== true
}

export function copyForZone(strategy: BalancingStrategy): BalancingStrategy {
  const copy = strategy.forZone?.()
  // An inherited `forZone` would lose the methods of a subclass.
  return copy?.constructor === strategy.constructor ? copy : strategy
}

/** The value of the option `strategy`. */
export type BalancingChoice = BalancingStrategy

/** Checks the option `strategy`. */
export function isStrategy(value: unknown): string | null {
  return is.objectWith('a strategy, such as new RoundRobin()', 'pick')(value)
}

/** @param random the random numbers of the actor that uses the strategy */
export function withRandom<S extends BalancingStrategy>(strategy: S, random: Random): S {
  strategy.useRandom?.(random)
  return strategy
}
