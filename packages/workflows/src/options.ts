// The options that workflows and queues have in common.

import { type ActorSystem, InvalidOptionError, type Random } from '@troupe/core'
import { backoffMs, checkOptions, is, type OptionCheck } from '@troupe/core/internal/kernel'
import { type EntitiesOptions, store } from '@troupe/data'

/** A hundred years. */
export const MAX_DELAY_MS: number = 36_525 * 86_400_000

/** The options that workflows and queues pass to `entities`, which checks their values. */
export const STORAGE_OPTIONS: Record<keyof Omit<EntitiesOptions, 'name'>, OptionCheck> = {
  disk: is.anything,
  inMemory: is.anything,
  copies: is.anything,
  rows: is.anything,
  replaceAfterMs: is.anything,
  reads: is.anything,
  runsEntities: is.anything,
  shards: is.anything,
  maxShardBytes: is.anything,
  spread: is.anything,
  idleMs: is.anything,
  maxActive: is.anything,
  stopTimeoutMs: is.anything,
}

export interface Backoff {
  readonly minMs?: number | undefined
  readonly maxMs?: number | undefined
}

/** @throws {InvalidOptionError | UnknownOptionError} */
export function checkBackoff(where: string, backoff: Backoff | undefined): void {
  if (backoff === undefined) return
  checkOptions(`backoff of ${where}`, backoff, {
    minMs: is.number(1, MAX_DELAY_MS),
    maxMs: is.number(backoff.minMs ?? 1, MAX_DELAY_MS),
  })
}

/**
 * The delay after a failed attempt. It is up to a fifth longer, within `maxMs`, so that work that failed together is not retried together.
 *
 * @param failures the number of earlier failures
 */
export function retryDelayMs(backoff: Backoff | undefined, failures: number, random: Random): number {
  const { minMs = 1_000, maxMs = Math.max(minMs, 3_600_000) } = backoff ?? {}
  const delayMs = backoffMs(minMs, maxMs, failures)
  return Math.min(maxMs, delayMs + Math.floor((delayMs * random.below(200)) / 1_000))
}

/** The timeout of a request that must outlast a failover, the start of a cluster, or the restore at its start. */
export function patientMs(system: ActorSystem): number {
  return store(system).isHeld ? 6 * 3_600_000 : 60_000
}

export function isText(maxLength: number): OptionCheck {
  const expected = `a string of 1 to ${maxLength} characters`
  return (value) => (is.string(value) === null && String(value).length <= maxLength ? null : expected)
}

/** The options that say when a job or a run begins. */
interface Timing {
  readonly delayMs?: number | undefined
  readonly at?: Date | number | undefined
  readonly replace?: boolean | undefined
  readonly debounceMs?: number | undefined
  readonly maxWaitMs?: number | undefined
}

/** Expresses `debounceMs` by the options that it stands for. @throws {InvalidOptionError} */
export function withoutDebounce<T extends Timing>(where: string, options: T): T {
  const { debounceMs, maxWaitMs } = options
  if (debounceMs === undefined) {
    if (maxWaitMs === undefined) return options
    throw new InvalidOptionError(where, 'debounceMs', 'set, because "maxWaitMs" is', undefined)
  }
  for (const name of ['delayMs', 'at', 'replace'] as const)
    if (options[name] !== undefined)
      throw new InvalidOptionError(where, name, 'left out with "debounceMs"', options[name])
  return { ...options, delayMs: debounceMs, replace: true }
}
