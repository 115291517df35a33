// The entity of one schedule, for workflows and queues.

import { InvalidOptionError } from '@troupe/core'
import { checkOptions, is, type OptionCheck } from '@troupe/core/internal/kernel'
import type { EntityContext } from '@troupe/data'
import { type Interval, nextTime } from '@troupe/data/internal'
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

export interface Overlap {
  /** `skip` leaves out a time while the previous job or run of the schedule has not ended. Default `allow`. */
  readonly overlap?: 'allow' | 'skip' | undefined
}

/** An item of `schedules()`. With an interval, `cron` is empty. */
export interface Schedule {
  readonly id: string
  readonly cron: string
  readonly timeZone: string
  readonly everyMs?: number
  readonly overlap?: 'skip'
  /** The number of times that `overlap` has left out. */
  readonly skipped?: number
  readonly isPaused?: true
}

/** The state of a schedule's entity. */
export interface ScheduleState<T> {
  schedule: StoredSchedule<T> | null
  skipped?: number
  isPaused?: true
  /** The suffix of the latest job or run. Only a schedule with `overlap` saves it. */
  last?: string
}

/** Starts and finds the jobs or runs of a schedule. The suffix completes their id. */
interface ScheduleTarget<T> {
  fire(schedule: StoredSchedule<T>, suffix: string): void
  isOpen(schedule: StoredSchedule<T>, suffix: string): Promise<boolean>
}

export interface StoredSchedule<T> extends Omit<Schedule, 'id' | 'skipped' | 'isPaused'> {
  /** The template of the job or run. */
  readonly job: T
  /** The group of its runs. That of a job is in the template. */
  readonly group?: string
}

/** The handlers of a schedule. `due` handles both of its alarms. */
interface ScheduleHandlers<T> {
  /** @returns null, or what the pattern must be */
  set(schedule: StoredSchedule<T>): string | null
  remove(): boolean
  /** @returns whether that has changed anything */
  pause(isPaused: boolean): boolean
  due(): Promise<void>
}

/** The context of an entity with alarms of these names. */
interface ScheduleContext<Name extends string>
  extends Pick<EntityContext<unknown>, 'state' | 'clock' | 'forget' | 'log'> {
  alarm(name: Name, time: { readonly at: number } | Pick<Schedule, 'cron' | 'timeZone'>, interval?: Interval): void
  cancel(name: Name): unknown
  alarms(): readonly { readonly atMs: number }[]
}

/** Leaves room for the time in the ids of its jobs or runs. */
export const SCHEDULE_ID: Readonly<Record<'id', OptionCheck>> = { id: isText(100) }

/** @param others the checks of further options @throws {InvalidOptionError | UnknownOptionError} */
export function timesOf(
  options: ScheduleTimes & Overlap,
  others: Readonly<Record<string, OptionCheck>>,
): Omit<StoredSchedule<unknown>, 'job'> {
  const times = { cron: is.string, timeZone: is.string, everyMs: is.integer(1_000, MAX_DELAY_MS) }
  checkOptions('schedule', options, { ...times, overlap: is.oneOf('allow', 'skip'), ...others })
  const { cron, timeZone = 'UTC', everyMs, overlap } = options ?? {}
  if ((cron === undefined) === (everyMs === undefined))
    throw new InvalidOptionError('schedule', 'cron', 'a pattern, unless you pass "everyMs" instead', cron)
  return {
    cron: cron ?? '',
    timeZone,
    ...(everyMs !== undefined && { everyMs }),
    ...(overlap === 'skip' && { overlap }),
  }
}

/** Describes a stored schedule to users. */
export function scheduleOf(id: string, { schedule, skipped, isPaused }: ScheduleState<unknown>): Schedule {
  const { cron, timeZone, everyMs, overlap } = schedule!
  return {
    id,
    cron,
    timeZone,
    ...(everyMs !== undefined && { everyMs }),
    ...(overlap !== undefined && { overlap, skipped: skipped ?? 0 }),
    ...(isPaused && { isPaused }),
  }
}

/** Null if the schedule is paused, or has no further time. */
export function nextTimeOf({ cron, timeZone, everyMs, isPaused }: Schedule, nowMs: number): number | null {
  if (isPaused) return null
  return everyMs === undefined ? nextTime({ pattern: cron, timeZone }, nowMs) : nextMultiple(everyMs, nowMs)
}

function nextMultiple(everyMs: number, nowMs: number): number {
  return (Math.floor(nowMs / everyMs) + 1) * everyMs
}

/** @param alarms the names of their messages. An interval has an alarm of its own */
export function scheduleHandlers<T, Name extends string>(
  ctx: ScheduleContext<Name>,
  alarms: { readonly cron: Name; readonly interval: Name },
  target: ScheduleTarget<T>,
): ScheduleHandlers<T> {
  const state = ctx.state<ScheduleState<T>>({ schedule: null })
  /** The suffix for which a skip was logged. */
  let reported: string | undefined
  /** It also checks the pattern of a paused schedule. */
  const arm = ({ cron, timeZone, everyMs }: StoredSchedule<T>): void => {
    if (everyMs === undefined) ctx.alarm(alarms.cron, { cron, timeZone })
    else ctx.alarm(alarms.interval, { at: nextMultiple(everyMs, ctx.clock.wall()) }, { $everyMs: everyMs })
    if (state.isPaused || everyMs !== undefined) ctx.cancel(alarms.cron)
    if (state.isPaused || everyMs === undefined) ctx.cancel(alarms.interval)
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
    pause: (isPaused) => {
      if (state.schedule === null || isPaused === (state.isPaused === true)) return false
      if (isPaused) state.isPaused = true
      else delete state.isPaused
      arm(state.schedule)
      return true
    },
    due: async () => {
      const schedule = state.schedule!
      const suffix = `@${new Date(ctx.alarms()[0]!.atMs).toISOString()}`
      const skips = schedule.overlap === 'skip'
      if (skips && state.last !== undefined && (await target.isOpen(schedule, state.last))) {
        state.skipped = (state.skipped ?? 0) + 1
        if (reported !== state.last)
          ctx.log.warn(`the schedule skips its times until "${state.last}" has ended (overlap)`)
        reported = state.last
      } else {
        target.fire(schedule, suffix)
        if (skips) state.last = suffix
      }
      if (schedule.everyMs !== undefined) arm(schedule)
    },
  }
}
