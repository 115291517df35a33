export { type Balanced, type BalancedOwner, balanced } from './balanced.ts'
export type { BalancerReport, TargetReport } from './balancer.ts'
export { type BalancerControl, balancer } from './balancer.ts'
export type { BalancerOptions } from './balancer-options.ts'
export {
  NodeDrainingError,
  NodeFullError,
  NoRouteesError,
  QueueClosedError,
  QueueFullError,
  QueueTimeoutError,
  StrategyFailedError,
  UnknownControlError,
} from './errors.ts'
export { keyOfPayload } from './key-of-payload.ts'
export { type NodeControl, type NodeOptions, type NodeReport, node } from './node.ts'
export type { QueueOptions, ShedOptions } from './requests/request-queue.ts'
export type { HedgeOptions } from './resilience/hedge-delay.ts'
export type { LimitOptions } from './resilience/limits.ts'
export type { EjectOptions } from './resilience/outlier-ejection.ts'
export { RetryBudget, type RetryBudgetOptions } from './resilience/retry-budget.ts'
export type { SlowStartOptions } from './resilience/slow-start.ts'
export { type GroupControl, type GroupTargets, group } from './routers/group.ts'
export { type PoolControl, type PoolOptions, pool } from './routers/pool.ts'
export type { RouterControl, RouterOptions, RouterReport } from './routers/router.ts'
export { Aperture, type ApertureOptions } from './strategies/aperture.ts'
export { BoundedRingHash, type BoundedRingHashOptions } from './strategies/bounded-ring-hash.ts'
export { HashBalancing } from './strategies/hash-balancing.ts'
export { JumpHash } from './strategies/jump-hash.ts'
export { LeastConnections } from './strategies/least-connections.ts'
export { LeastLoaded } from './strategies/least-loaded.ts'
export { LeastRequest, type LeastRequestOptions } from './strategies/least-request.ts'
export { Maglev, type MaglevOptions } from './strategies/maglev.ts'
export { PeakEwma, type PeakEwmaOptions } from './strategies/peak-ewma.ts'
export { Prequal, type PrequalOptions } from './strategies/prequal.ts'
export { RandomChoice, type RandomChoiceOptions } from './strategies/random-choice.ts'
export { RingHash, type RingHashOptions } from './strategies/ring-hash.ts'
export { RoundRobin, type RoundRobinOptions } from './strategies/round-robin.ts'
export { TwoChoices } from './strategies/two-choices.ts'
export { Weighted, type WeightedOptions } from './strategies/weighted.ts'
export { Zones, type ZonesOptions } from './strategies/zones.ts'
export type { BalancingChoice, BalancingStrategy, LoadReport, Target } from './strategy.ts'
export type { AffinityOptions } from './targets/affinity.ts'
export type { WeightedTarget } from './targets/member.ts'
export type { TargetControl } from './targets/target-set.ts'
