// The times and the options of `ctx.alarm`, which entities and replicated actors share.
import { InvalidOptionError, type MessageName, type NameAccepting, type Payload } from '@troupe/core'
import { checkOptions, is, requireOptions } from '@troupe/core/internal/kernel'
import { Cron } from 'croner'
import type { ClusterClock } from './cluster-clock.ts'

/** The time at which an alarm is due, in one of three forms. */
export type AlarmTime =
  | { readonly afterMs: number }
  /** A date, or a time in ms like `Date.now()`. It is measured by the nodes' wall clocks. */
  | { readonly at: Date | number }
  /** Repeats by a cron pattern such as `0 8 * * mon-fri`. The time zone is a name like `Europe/Berlin`, by default `UTC`. */
  | { readonly cron: string; readonly timeZone?: string }

/** The options of an alarm or a job for the message `K` of the protocol `P`. */
export interface AlarmOptions<P, K extends keyof P> {
  /** Distinguishes alarms or jobs with the same message: 1 to 128 characters. */
  readonly id?: string | undefined
  /**
   * It is given up after this many failures. The count is saved, and restarts and moves do not add to it. A `cron` schedule
   * continues afterwards. Default: no limit.
   */
  readonly attempts?: number | undefined
  /** The delay after a failure doubles from `minMs` (default 1,000) up to `maxMs` (default one hour). Default: always one second. */
  readonly backoff?: { readonly minMs?: number | undefined; readonly maxMs?: number | undefined } | undefined
  /**
   * The time limit of each attempt of a job. When it expires, the `signal` aborts with a `TimeoutError`, and the attempt fails and
   * can commit nothing more. A restart or a move resets the time. Default: no limit.
   */
  readonly timeoutMs?: number | undefined
  /** The message that follows when it is given up. Requires `attempts`. Default: a dead letter. */
  readonly onGiveUp?: NameAccepting<P, GivenUp<Payload<P, K>[0]>> | undefined
}

/** An alarm or a job whose last attempt has failed. */
export interface GivenUp<T = unknown> {
  readonly name: string
  readonly id: string | null
  readonly payload: T
  /** The message of the last error, cut to 1,000 characters. */
  readonly error: string
}

/** An alarm or a job that has not ended. */
export type PendingAlarm<P> = {
  [K in MessageName<P>]: {
    readonly name: K
    readonly id: string | null
    readonly payload: Payload<P, K>[0]
    /** The time at which it is or was due, like `Date.now()`. */
    readonly atMs: number
    readonly cron: string | null
    /** The number of failed attempts. It stays 0 for an alarm without options, whose failures are not saved. */
    readonly failures: number
    /** Whether it is a job that has started. */
    readonly isRunning: boolean
  }
}[MessageName<P>]

export type AnyAlarmOptions = AlarmOptions<Record<string, (payload: unknown) => unknown>, string>

/** The schedule of a repeating alarm. */
export interface Repetition {
  readonly pattern: string
  readonly timeZone: string
}

export interface Retry {
  readonly attempts: number
  readonly minMs: number
  readonly maxMs: number
  readonly onGiveUp: string | null
  readonly timeoutMs: number | undefined
}

const MAX_MS = Number.MAX_SAFE_INTEGER
const MAX_BACKOFF_MS = 60 * 60_000
const MAX_ID_LENGTH = 128

export const ALARM_OPTIONS: Readonly<Record<keyof AnyAlarmOptions, (value: unknown) => string | null>> = {
  id: (id) =>
    is.string(id) === null && String(id).length <= MAX_ID_LENGTH
      ? null
      : `a string of 1 to ${MAX_ID_LENGTH} characters`,
  attempts: is.integer(1),
  backoff: is.object,
  onGiveUp: is.string,
  timeoutMs: is.number(1, 2 ** 31 - 1),
}

export const DEFAULT_RETRY: Retry = {
  attempts: Number.POSITIVE_INFINITY,
  minMs: 1_000,
  maxMs: 1_000,
  onGiveUp: null,
  timeoutMs: undefined,
}

/** Identifies an alarm among those of its owner. */
export function slotOf({ name, id }: { readonly name: string; readonly id: string | null }): string {
  return id === null ? name : `${name}\0${id}`
}

/** @throws {InvalidOptionError | UnknownOptionError} */
export function dueTime(
  time: AlarmTime,
  clock: Pick<ClusterClock, 'wall' | 'latestWall'>,
): { readonly atMs: number; readonly repetition: Repetition | null } {
  if (typeof time !== 'object')
    throw new InvalidOptionError('ctx.alarm', 'time', '{ afterMs }, { at }, { cron } or null', time)
  if ('cron' in time) {
    requireOptions('ctx.alarm', time, { cron: is.string }, { timeZone: is.string, ...ALARM_OPTIONS })
    const repetition: Repetition = { pattern: time.cron, timeZone: time.timeZone ?? 'UTC' }
    const expected = 'a cron pattern that matches a future time'
    const problem = scheduleProblemOf(repetition)
    if (problem !== null) throw new InvalidOptionError('ctx.alarm', 'cron', `${expected} (${problem})`, time.cron)
    const atMs = nextTime(repetition, clock.wall())
    if (atMs === null) throw new InvalidOptionError('ctx.alarm', 'cron', expected, time.cron)
    return { atMs, repetition }
  }
  if ('at' in time) {
    const isTime = (value: unknown): string | null =>
      is.number(0, MAX_MS)(value instanceof Date ? value.getTime() : value)
    requireOptions('ctx.alarm', time, { at: isTime }, ALARM_OPTIONS)
    return { atMs: Math.ceil(Number(time.at)), repetition: null }
  }
  requireOptions('ctx.alarm', time, { afterMs: is.number(0, MAX_MS) }, ALARM_OPTIONS)
  return { atMs: timeAfter(clock.latestWall(), time.afterMs), repetition: null }
}

/** @returns null without options for retries @throws {InvalidOptionError | UnknownOptionError} */
export function retryOf(call: string, { attempts, backoff, onGiveUp, timeoutMs }: AnyAlarmOptions): Retry | null {
  if (onGiveUp !== undefined && attempts === undefined)
    throw new InvalidOptionError(call, 'attempts', 'set together with onGiveUp', attempts)
  if ((attempts ?? backoff ?? timeoutMs) === undefined) return null
  checkOptions(`backoff of ${call}`, backoff, {
    minMs: is.number(1, MAX_MS),
    maxMs: is.number(backoff?.minMs ?? 1, MAX_MS),
  })
  const { minMs = DEFAULT_RETRY.minMs, maxMs = Math.max(minMs, MAX_BACKOFF_MS) } = backoff ?? DEFAULT_RETRY
  return { attempts: attempts ?? DEFAULT_RETRY.attempts, minMs, maxMs, onGiveUp: onGiveUp ?? null, timeoutMs }
}

/** @returns null if there is none */
export function nextTime({ pattern, timeZone }: Repetition, afterMs: number): number | null {
  return new Cron(pattern, { timezone: timeZone }).nextRun(new Date(afterMs))?.getTime() ?? null
}

/** @returns null for a valid schedule */
export function scheduleProblemOf({ pattern, timeZone }: Repetition): string | null {
  // Croner would treat it as a date, which fires only once.
  if (pattern.includes(':')) return 'for a single date, use `at`'
  const result: { readonly valid: boolean; readonly message?: string } = Cron.validate(pattern, { timezone: timeZone })
  return result.valid ? null : String(result.message)
}

export function timeAfter(latestWallMs: number, delayMs: number): number {
  return Math.min(Number.MAX_SAFE_INTEGER, Math.ceil(latestWallMs + delayMs))
}
