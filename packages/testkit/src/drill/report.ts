import { is, requireOptions } from '@troupe/core/internal/kernel'
import type { DrillOptions } from './drill-options.ts'
import type { EventResult, StageName } from './events.ts'
import type { Request } from './traffic.ts'

/** Answers must be normal this soon after the cause of an unplanned event has ended. */
const MAX_RECOVERY_MS = 30_000
const MIN_CAPACITY_SHARE = 0.85

/** The cost of an event, from its start until the cluster is normal again. */
export interface DrillReport {
  /** With those of a batch. */
  readonly requests: number
  readonly failed: number
  /** The failed requests, by the `reason` of an `AskError` or the name of another error. */
  readonly failures: Readonly<Record<string, number>>
  /** The message of the last error for each of those reasons. */
  readonly errors: Readonly<Record<string, string>>
  /** The longest time to an answer or a failure, without the requests of a batch. */
  readonly longestWaitMs: number
  /** The result of `countLost`; null without that option, or if it has failed. */
  readonly lost: number | null
  readonly repeatedSteps: number
  readonly repeatedLoads: number
  /** The traffic between the nodes, beyond the usual amount for the time or the requests. */
  readonly copiedBytes: number
  /** The time from the start of the event until all nodes are ready and all answers are normal; `Infinity` for never. */
  readonly normalAfterMs: number
  /** The answers per second in the second half of an overload, divided by `capacity`; null for other events. */
  readonly capacityShare: number | null
  /** The figures that exceed the budget of the event. It is empty if the cluster has passed. */
  readonly overBudget: {
    /** The failed requests that did not need a failed part. */
    readonly failed?: number
    readonly lost?: number
    /** The error with which `countLost` has failed, or the reason why the status cannot be read. */
    readonly unreadable?: string
    /** The steps that a planned event has repeated, although they have not outlasted the timeout of a stop. */
    readonly repeatedSteps?: number
    /** The time from the end of an unplanned event until the last failed or slow request was sent. */
    readonly recoveryMs?: number
    readonly capacityShare?: number
    /** The problems that the cluster has not solved by itself, and the faults that remain in its status. */
    readonly operator?: string
    /** The first process that a stop has killed, and why. */
    readonly killed?: string
    /** The first stage of a rollback or a canary that has missed its budget. */
    readonly stage?: StageName
  }
}

/** The observations by which an event is judged. */
export interface Evidence {
  readonly result: EventResult
  readonly startMs: number
  readonly failed: readonly Request[]
  readonly lost: number | null
  readonly unreadable: string | undefined
  readonly killed: string | null
  readonly needlessSteps: number
  /** `Infinity` if the answers never became normal, which is one of the `problems`. */
  readonly recoveryMs: number
  readonly problems: readonly string[]
}

/** Applies the budget of a planned or an unplanned event. */
export function overBudget(evidence: Evidence, mayFail: DrillOptions<unknown>['mayFail']): DrillReport['overBudget'] {
  const { result, startMs, lost, unreadable, killed, needlessSteps, recoveryMs, problems } = evidence
  const isExcused = ({ index, node, sentMs }: Request): boolean => {
    if (result.kind === 'outage') return sentMs < result.untilMs
    if (result.kind !== 'fault') return result.kind === 'overload'
    const needsPart = mayFail?.({ index, part: result.part, afterMs: sentMs - startMs }) ?? false
    requireOptions('drill', { 'mayFail()': needsPart }, { 'mayFail()': is.boolean })
    return needsPart || node === result.downNode
  }
  const failed = evidence.failed.filter((request) => !isExcused(request)).length
  const isLate = result.kind !== 'planned' && recoveryMs > MAX_RECOVERY_MS && Number.isFinite(recoveryMs)
  return {
    ...(killed !== null && { killed }),
    ...(failed > 0 && { failed }),
    ...(lost !== null && lost > 0 && { lost }),
    ...(unreadable !== undefined && { unreadable }),
    ...(result.kind === 'planned' && needlessSteps > 0 && { repeatedSteps: needlessSteps }),
    ...(isLate && { recoveryMs: Math.round(recoveryMs) }),
    ...(result.kind === 'overload' &&
      result.capacityShare < MIN_CAPACITY_SHARE && { capacityShare: result.capacityShare }),
    ...(problems.length > 0 && { operator: problems.join('; ') }),
  }
}

/** Adds the report of the next stage to that of the earlier ones. Each audit counts all writes, so the losses are not added. */
export function withStage(earlier: DrillReport, next: DrillReport): DrillReport {
  const [before, now] = [earlier.overBudget, next.overBudget]
  const counts = {
    failed: (before.failed ?? 0) + (now.failed ?? 0),
    lost: Math.max(before.lost ?? 0, now.lost ?? 0),
    repeatedSteps: (before.repeatedSteps ?? 0) + (now.repeatedSteps ?? 0),
  }
  const failures = { ...earlier.failures }
  for (const [reason, count] of Object.entries(next.failures)) failures[reason] = (failures[reason] ?? 0) + count
  return {
    ...next,
    requests: earlier.requests + next.requests,
    failed: earlier.failed + next.failed,
    failures,
    errors: { ...earlier.errors, ...next.errors },
    longestWaitMs: Math.max(earlier.longestWaitMs, next.longestWaitMs),
    lost: counts.lost > 0 ? counts.lost : next.lost,
    repeatedSteps: earlier.repeatedSteps + next.repeatedSteps,
    repeatedLoads: earlier.repeatedLoads + next.repeatedLoads,
    copiedBytes: earlier.copiedBytes + next.copiedBytes,
    normalAfterMs: earlier.normalAfterMs + next.normalAfterMs,
    overBudget: { ...now, ...before, ...Object.fromEntries(Object.entries(counts).filter(([, count]) => count > 0)) },
  }
}

export function countByReason(failed: readonly Request[]): Readonly<Record<string, number>> {
  const counts = new Map<string, number>()
  for (const { failure } of failed) counts.set(failure!, (counts.get(failure!) ?? 0) + 1)
  return Object.fromEntries(counts)
}

export function longestWaitMs(requests: readonly Request[]): number {
  return requests.reduce((longest, { sentMs, endedMs }) => Math.max(longest, endedMs - sentMs), 0)
}
