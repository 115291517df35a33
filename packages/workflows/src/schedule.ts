// The entity of one schedule, for workflows and queues.

import { checkOptions, InvalidOptionError, is, type OptionCheck } from '@troupe/core'
import type { EntityContext } from '@troupe/data'
import { isText, MAX_DELAY_MS } from './options.ts'

/** The times of a schedule. */
export type ScheduleTimes =
  | {
      /** A pattern such as `0 8 * * mon-fri`. */
      readonly cron: string
      /** A name such as `Europe/Berlin`. Default `UTC`. */
      readonly timeZone?: string | undefined
      readonly everyMs?: never
    }
  | {
      /** An interval of at least 1,000. The times are its multiples since 1970, so a restart does not shift them. */
      readonly everyMs: number
      readonly cron?: never
      readonly timeZone?: never
    }

/** An item of `schedules()`. With an interval, `cron` is empty. */
export interface Schedule {
  readonly id: string
  readonly cron: string
  readonly timeZone: string
  readonly everyMs?: number
}

export interface StoredSchedule<T> extends Omit<Schedule, 'id'> {
  /** The template of the job or run. */
  readonly job: T
}

/** The handlers of a schedule. `due` handles both of its alarms. */
interface ScheduleHandlers<T> {
  /** @returns null, or what the pattern must be */
  set(schedule: StoredSchedule<T>): string | null
  remove(): boolean
  due(): void
}

/** The context of an entity with alarms of these names. */
interface ScheduleContext<Name extends string> extends Pick<EntityContext<unknown>, 'state' | 'clock' | 'forget'> {
  alarm(name: Name, time: { readonly at: number } | Pick<Schedule, 'cron' | 'timeZone'>): void
  cancel(name: Name): unknown
  alarms(): readonly { readonly atMs: number }[]
}

/** Leaves room for the time in the ids of its jobs or runs. */
export const SCHEDULE_ID: Readonly<Record<'id', OptionCheck>> = { id: isText(100) }

/** @param others the checks of further options @throws {InvalidOptionError | UnknownOptionError} */
export function timesOf(options: ScheduleTimes, others: Readonly<Record<string, OptionCheck>>): Omit<Schedule, 'id'> {
  const checks = { cron: is.string, timeZone: is.string, everyMs: is.integer(1_000, MAX_DELAY_MS), ...others }
  checkOptions('schedule', options, checks)
  const { cron, timeZone = 'UTC', everyMs } = options ?? {}
  if ((cron === undefined) === (everyMs === undefined))
    throw new InvalidOptionError('schedule', 'cron', 'a pattern, unless you pass "everyMs" instead', cron)
  return everyMs === undefined ? { cron: cron!, timeZone } : { cron: '', timeZone, everyMs }
}

/** Describes a stored schedule to users. */
export function scheduleOf(id: string, { cron, timeZone, everyMs }: StoredSchedule<unknown>): Schedule {
  return everyMs === undefined ? { id, cron, timeZone } : { id, cron, timeZone, everyMs }
}

/**
 * @param alarms the names of their messages. An interval has an alarm of its own
 * @param fire gets the template, and the suffix for the id of its job or run
 */
export function scheduleHandlers<T, Name extends string>(
  ctx: ScheduleContext<Name>,
  alarms: { readonly cron: Name; readonly interval: Name },
  fire: (job: T, suffix: string) => void,
): ScheduleHandlers<T> {
  const state = ctx.state({ schedule: null as StoredSchedule<T> | null })
  const arm = ({ cron, timeZone, everyMs }: StoredSchedule<T>): void => {
    if (everyMs === undefined) ctx.alarm(alarms.cron, { cron, timeZone })
    else ctx.alarm(alarms.interval, { at: (Math.floor(ctx.clock.wall() / everyMs) + 1) * everyMs })
    ctx.cancel(everyMs === undefined ? alarms.interval : alarms.cron)
  }
  return {
    set: (schedule) => {
      const old = state.schedule
      try {
        // Programs set their schedules at each start, which must not skip a time that is overdue.
        if (schedule.cron !== old?.cron || schedule.timeZone !== old.timeZone || schedule.everyMs !== old.everyMs)
          arm(schedule)
      } catch (error) {
        if (!(error instanceof InvalidOptionError)) throw error
        return error.message.replace(/^.*? must be (.*), got .*$/s, '$1')
      }
      state.schedule = schedule
      return null
    },
    remove: () => {
      ctx.forget()
      return state.schedule !== null
    },
    due: () => {
      const schedule = state.schedule!
      fire(schedule.job, `@${new Date(ctx.alarms()[0]!.atMs).toISOString()}`)
      if (schedule.everyMs !== undefined) arm(schedule)
    },
  }
}
