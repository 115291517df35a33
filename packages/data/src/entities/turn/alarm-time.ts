import { type Clock, InvalidOptionError, is, requireOptions } from '@troupe/core'
import { Cron } from 'croner'
import type { AlarmTime } from '../entity.ts'

/** When an alarm is repeated. */
export type Repetition = readonly [pattern: string, timeZone: string]

/** By the wall clock. */
interface Due {
  readonly atMs: number
  /** Null for an alarm that comes once. */
  readonly repetition: Repetition | null
}

const MAX_MS = Number.MAX_SAFE_INTEGER

/** @throws {InvalidOptionError | UnknownOptionError} */
export function dueTime(time: AlarmTime, clock: Clock): Due {
  if (typeof time !== 'object')
    throw new InvalidOptionError('ctx.alarm', 'time', '{ afterMs }, { at }, { cron } or null', time)
  if ('cron' in time) {
    requireOptions('ctx.alarm', time, { cron: is.string }, { timeZone: is.string })
    const repetition: Repetition = [time.cron, time.timeZone ?? 'UTC']
    const { valid, message } = checked(repetition)
    if (!valid) throw new InvalidOptionError('ctx.alarm', 'cron', `a pattern with a next time (${message})`, time.cron)
    const atMs = nextTime(repetition, clock.wall())
    if (atMs === null) throw new InvalidOptionError('ctx.alarm', 'cron', 'a pattern with a next time', time.cron)
    return { atMs, repetition }
  }
  if ('at' in time) {
    const isTime = (value: unknown): string | null =>
      is.number(0, MAX_MS)(value instanceof Date ? value.getTime() : value)
    requireOptions('ctx.alarm', time, { at: isTime })
    return { atMs: Math.ceil(Number(time.at)), repetition: null }
  }
  requireOptions('ctx.alarm', time, { afterMs: is.number(0, MAX_MS) })
  return { atMs: Math.min(MAX_MS, Math.ceil(clock.wall() + time.afterMs)), repetition: null }
}

function checked([pattern, timezone]: Repetition): { readonly valid: boolean; readonly message?: string } {
  // It would be a date, which comes once.
  if (pattern.includes(':')) return { valid: false, message: 'for a date use `at`' }
  return Cron.validate(pattern, { timezone })
}

/** @returns null if there is none */
export function nextTime([pattern, timezone]: Repetition, afterMs: number): number | null {
  return new Cron(pattern, { timezone }).nextRun(new Date(afterMs))?.getTime() ?? null
}
