import { backoffMs } from '../host/backoff.ts'
import type { Context } from '../kernel/actor/context.ts'
import { AskError } from '../kernel/ask/ask.ts'
import { warnLimited } from './actor-log.ts'
import type { ActorSystem } from './actor-system.ts'

/** Supplies the time and the log: a system, or the context of an actor. */
export type RetryHost = Pick<ActorSystem, 'clock' | 'log' | 'after'> | Pick<Context<never>, 'clock' | 'log' | 'sleep'>

export interface RetryOptions {
  /** The line for the log, such as `cannot claim shard 3`. */
  readonly what: string
  /** The pause after the first failure. Default 50. */
  readonly delayMs?: number
  /** The pause doubles up to this. Default: it stays at `delayMs`. */
  readonly maxDelayMs?: number
  /** No attempt but the first starts after this time of the host's clock. Default: none. */
  readonly untilMs?: number
  /** Whether another attempt is pointless after an error. Default: never. */
  readonly isFinal?: (error: unknown) => boolean
  /** Whether an error is normal in a failover. It is logged at level `debug` until it has lasted a minute. Default: any `AskError`. */
  readonly isExpected?: true | ((error: unknown) => boolean)
  /** Whether nobody needs the result any more. It is asked after each failure, and after each pause. */
  readonly isOver?: () => boolean
}

const DELAY_MS = 50
/** An expected failure becomes a warning when it has recurred for this long, and at least `LASTING_FAILURES` times. */
const LASTING_MS = 60_000
const LASTING_FAILURES = 3
/** The warning is repeated whenever the failure has lasted twice as long, and at least this often. */
const MAX_WARNING_GAP_MS = 3_600_000
const MAX_STREAKS = 1_000

/** The failures of one piece of work, between which less than a minute, or two of its pauses, have passed. */
interface Streak {
  readonly sinceMs: number
  lastMs: number
  count: number
  /** Failures before this time are logged at `debug`. */
  warnsAtMs: number
}

/** By host and line, the latest one last. */
const streaks = new WeakMap<object, Map<string, Streak>>()

/**
 * Repeats `work` until it succeeds. An attempt starts only after the one before has failed, so slow work is never doubled. Each error
 * is logged or thrown.
 *
 * A pause never ends once the host's system has stopped. The pause of a context rejects when its actor stops.
 *
 * @returns the result of `work`, or null once `isOver`. Rejects with the last error if that is final, or the time is up
 */
export function retry<T>(
  host: RetryHost,
  work: () => Promise<T>,
  options: RetryOptions & { readonly isOver: () => boolean },
): Promise<T | null>
export function retry<T>(host: RetryHost, work: () => Promise<T>, options: Omit<RetryOptions, 'isOver'>): Promise<T>
export async function retry<T>(host: RetryHost, work: () => Promise<T>, options: RetryOptions): Promise<T | null> {
  const { delayMs = DELAY_MS, maxDelayMs = delayMs, untilMs = Number.POSITIVE_INFINITY, isFinal, isOver } = options
  let failedMs: number | null = null
  for (let failures = 0; ; failures++) {
    try {
      const result = await work()
      if (failures > 0) streaks.get(host)?.delete(options.what)
      return result
    } catch (error) {
      if (isFinal?.(error) === true) throw error
      if (isOver?.() === true) return null
      const nowMs = host.clock.now()
      // These failures are one streak, however long each attempt takes.
      logRetry(host, error, { ...options, maxDelayMs: Math.max(maxDelayMs, nowMs - (failedMs ?? nowMs)) })
      failedMs = nowMs
      const pauseMs = backoffMs(delayMs, maxDelayMs, failures)
      await pause(host, Math.max(0, Math.min(pauseMs, untilMs - nowMs)))
      if (isOver?.() === true) return null
      if (host.clock.now() >= untilMs) throw error
    }
  }
}

/**
 * Logs a failure that a timer or a message retries, by the same rule as `retry`. If a minute can pass between two failures, give that
 * time as `maxDelayMs`.
 */
export function logRetry(
  host: Pick<RetryHost, 'clock' | 'log'>,
  error: unknown,
  { what, isExpected, maxDelayMs = 0 }: Pick<RetryOptions, 'what' | 'isExpected' | 'maxDelayMs'>,
): void {
  // Lines that differ only in numbers, such as those of shards, are of one kind.
  const kind = what.replace(/\d+/g, '')
  const isNormal = isExpected === true || (isExpected?.(error) ?? error instanceof AskError)
  if (!isNormal) return void warnLimited(host, `${what}; retrying`, error, kind)
  const streak = extendStreak(host, what, maxDelayMs)
  const isDue = streak.lastMs >= streak.warnsAtMs && streak.count >= LASTING_FAILURES
  if (!isDue) return void host.log.debug(`${what}; retrying`, error)
  const lastedMs = streak.lastMs - streak.sinceMs
  streak.warnsAtMs = streak.lastMs + Math.min(lastedMs, MAX_WARNING_GAP_MS)
  warnLimited(host, `${what}; still retrying after ${Math.round(lastedMs / 1_000)} s`, error, kind)
}

function extendStreak(host: Pick<RetryHost, 'clock'>, what: string, maxDelayMs: number): Streak {
  const own = streaks.getOrInsert(host, new Map())
  const lastMs = host.clock.now()
  const known = own.get(what)
  const continues = known !== undefined && lastMs - known.lastMs < Math.max(LASTING_MS, 2 * maxDelayMs)
  const streak = continues ? known : { sinceMs: lastMs, lastMs, count: 0, warnsAtMs: lastMs + LASTING_MS }
  streak.lastMs = lastMs
  streak.count++
  own.delete(what)
  own.set(what, streak)
  if (own.size > MAX_STREAKS) own.delete(own.keys().next().value!)
  return streak
}

function pause(host: RetryHost, delayMs: number): Promise<void> {
  return 'sleep' in host ? host.sleep(delayMs) : new Promise((resolve) => void host.after(delayMs, resolve))
}
