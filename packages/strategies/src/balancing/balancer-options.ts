import type { Protocol, Ref } from '@troupe/core'
import { defined, is, requireOptions } from '@troupe/core/internal/kernel'
import { type KeyFinder, keyOfPayload } from './key-of-payload.ts'
import { type QueueOptions, queueSettings } from './requests/request-queue.ts'
import { HedgeDelay, type HedgeOptions } from './resilience/hedge-delay.ts'
import { type LimitOptions, Limits } from './resilience/limits.ts'
import { type EjectOptions, OutlierEjection } from './resilience/outlier-ejection.ts'
import { RetryBudget, type RetryBudgetOptions } from './resilience/retry-budget.ts'
import { SlowStart, type SlowStartOptions } from './resilience/slow-start.ts'
import { type BalancingChoice, isStrategy } from './strategy.ts'
import { Affinity, type AffinityOptions } from './targets/affinity.ts'
import type { WeightedTarget } from './targets/member.ts'
import { areTargets, isProtocol } from './targets/target-set.ts'

/**
 * The targets of a balancer, and its behaviour when they are full, slow, failing or gone. Options are on by default unless they
 * send extra requests, use memory per key, or drop requests that could still succeed.
 */
export interface BalancerOptions<P> {
  /** Picks the target of each request. */
  readonly strategy: BalancingChoice
  /**
   * Targets from the start. One that ends is removed until it is added again. Default none: without `follow` too, name the
   * protocol, as in `balancer<Store>({ strategy })`.
   */
  readonly targets?: readonly (Ref<P> | WeightedTarget<P>)[]
  /** Follows the actors registered under this protocol, here and on connected nodes. A `node` may announce its `weight`. */
  readonly follow?: Protocol<P>
  /** Finds the key of a request, for strategies that use one. Default: a string payload, or its `key`. A payload without one is refused. */
  readonly key?: KeyFinder
  /** How urgent a request is: any number, the lowest first, each with `limits` of its own. Default: all 0. */
  readonly priority?: (name: string, payload: unknown) => number
  /**
   * Messages that may be handled twice. Only these are sent again after a connection was lost, and only these are hedged.
   * Default none.
   */
  readonly idempotent?: readonly (keyof P & string)[] | 'all'

  /**
   * Maximum number of concurrent requests from this balancer to one target. Further requests wait. Default: no limit.
   *
   * For long jobs, match the limit to the target's concurrency. Otherwise jobs queue at the target. If that target is lost, their
   * outcome is unknown, and the retry budget may not cover them all.
   *
   * A new target is also limited to 64 concurrent requests, until 2 s after the last target was added. Targets that start
   * together therefore share the queued requests. If a new target is lost, its requests can then be retried on the other targets.
   * This limit is lifted early if the queue is full or a queued request is about to time out. It does not apply with `affinity`,
   * `shed` or routing by key.
   */
  readonly maxInFlight?: number
  /** Maximum numbers of requests of each priority. */
  readonly limits?: LimitOptions
  /** How requests wait while no target is available. */
  readonly queue?: QueueOptions

  /** How long a target that could not be reached gets nothing, in ms. Default 1,000. */
  readonly awayTimeoutMs?: number
  /**
   * How long after a refusal with NODE_FULL a target is tried with one request more, in ms. Default 20. The target's cap rises by
   * 1, 3, 7 and so on, one step per interval.
   */
  readonly fullTimeoutMs?: number
  /**
   * When a target with many errors is ejected, so that it gets no requests for a while. Default on. After an ejection, the target
   * receives trial requests, one at a time.
   */
  readonly eject?: EjectOptions | false
  /**
   * How the share of a target grows after an ejection or a restart. Default on. Slow start does not apply when all targets start
   * together.
   */
  readonly slowStart?: SlowStartOptions | false

  /**
   * The budget for requests that are sent a second time although the first target may have handled them. Give one
   * `RetryBudget` to several balancers to share it.
   */
  readonly retry?: RetryBudget | RetryBudgetOptions
  /**
   * When a slow idempotent request is sent to a second target as well. The first answer counts. Default false. The slower ask is
   * aborted, but its target continues to process the request. Hedging uses the retry budget.
   */
  readonly hedge?: HedgeOptions | false
  /**
   * Keeps requests with equal keys at the target of the last one, whatever the strategy picks. Default false. A key moves
   * only if its target terminates or is removed. While the target is full or unreachable, its requests wait.
   */
  readonly affinity?: AffinityOptions | false
}

/**
 * A second is enough to restart a node or a connection; 20 ms are a few turns of a busy node. Mechanisms that protect targets
 * at no cost to requests are on. Those that send more requests, or need memory for each key, are off.
 */
const DEFAULTS = {
  key: keyOfPayload,
  priority: (): number => 0,
  idempotent: [],
  maxInFlight: Number.POSITIVE_INFINITY,
  limits: {},
  queue: {},
  awayTimeoutMs: 1_000,
  fullTimeoutMs: 20,
  eject: {},
  slowStart: {},
  retry: {},
  hedge: false,
  affinity: false,
} as const

export type BalancerSettings = Required<
  Omit<BalancerOptions<Record<string, unknown>>, 'strategy' | 'targets' | 'follow'>
>

/** @throws {InvalidOptionError | UnknownOptionError} for those of its parts too */
export function balancerSettings<P>(options: BalancerOptions<P>): BalancerSettings {
  requireOptions(
    'balancer',
    options,
    { strategy: isStrategy },
    {
      targets: areTargets,
      follow: isProtocol,
      key: is.function,
      priority: is.function,
      idempotent: areNames,
      maxInFlight: is.integer(1),
      limits: is.object,
      queue: is.object,
      awayTimeoutMs: is.number(1),
      fullTimeoutMs: is.number(1),
      eject: isPart,
      slowStart: isPart,
      retry: is.object,
      hedge: isPart,
      affinity: isPart,
    },
  )
  const settings: BalancerSettings = { ...DEFAULTS, ...defined(options) }
  queueSettings(settings.queue)
  // Each part checks its own options: a mistake has to show here, and not when the actor starts.
  partsOf(settings, 0)
  return settings
}

function isPart(value: unknown): string | null {
  return typeof value === 'object' && value !== null ? null : value === false ? null : 'an options object, or false'
}

function areNames(value: unknown): string | null {
  const allowed = value === 'all' || (Array.isArray(value) && value.every((name) => typeof name === 'string'))
  return allowed ? null : `an array of message names, or 'all'`
}

/** The mechanisms of one balancer that have options; null is off. */
export interface BalancerParts {
  readonly limits: Limits
  readonly budget: RetryBudget
  readonly outliers: OutlierEjection | null
  readonly slowStart: SlowStart | null
  readonly hedging: HedgeDelay | null
  readonly affinity: Affinity | null
}

/** @throws {InvalidOptionError | UnknownOptionError} */
export function partsOf(settings: BalancerSettings, nowMs: number): BalancerParts {
  const { limits, retry, eject, slowStart, hedge, affinity } = settings
  return {
    limits: new Limits(limits),
    budget: retry instanceof RetryBudget ? retry : new RetryBudget(retry),
    outliers: eject === false ? null : new OutlierEjection(eject, nowMs),
    slowStart: slowStart === false ? null : new SlowStart(slowStart),
    hedging: hedge === false ? null : new HedgeDelay(hedge),
    affinity: affinity === false ? null : new Affinity(affinity),
  }
}
