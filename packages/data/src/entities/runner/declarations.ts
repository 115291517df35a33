/** The times and options of `ctx.alarm`, and the alarms that a setup declares. */
import { InvalidOptionError } from '@troupe/core'
import { is, requireOptions } from '@troupe/core/internal'
import type { ClusterClock } from '../../time/cluster-clock.ts'
import type { AlarmOptions, AlarmTime } from '../api/entity.ts'
import { type Alarm, declarationId, type Repetition, slotOf } from '../format/alarm.ts'
import type { EntityRow } from '../row/entity-row.ts'
import { nextTime, problemOf, timeAfter } from '../turn/schedule.ts'
import type { Turn } from '../turn/turn.ts'

export type AnyAlarmOptions = AlarmOptions<Record<string, (payload: unknown) => unknown>, string>

/** A call of `ctx.alarm` or `ctx.job` in a setup. */
export interface Declaration {
  readonly alarm: Alarm
  readonly time: AlarmTime
}

export const MAX_MS: number = Number.MAX_SAFE_INTEGER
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

/** @throws {InvalidOptionError | UnknownOptionError} */
export function dueTime(time: AlarmTime, clock: ClusterClock): Pick<Alarm, 'atMs' | 'repetition'> {
  if (typeof time !== 'object')
    throw new InvalidOptionError('ctx.alarm', 'time', '{ afterMs }, { at }, { cron } or null', time)
  if ('cron' in time) {
    requireOptions('ctx.alarm', time, { cron: is.string }, { timeZone: is.string, ...ALARM_OPTIONS })
    const repetition: Repetition = { pattern: time.cron, timeZone: time.timeZone ?? 'UTC' }
    const expected = 'a cron pattern that matches a future time'
    const problem = problemOf(repetition)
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

/**
 * Adds the alarms of a setup to its turn. The row records the declarations, so that each takes effect once: an eviction or a move
 * must not change an entity's behaviour.
 *
 * @param turnOf is called only if the declarations have changed
 */
export function declareAlarms(
  row: EntityRow,
  declarations: readonly Declaration[],
  clock: ClusterClock,
  turnOf: () => Turn,
): void {
  if (declarations.length === 0 && row.declared.length === 0) return
  const ids = declarations.map(({ alarm, time }) => declarationId(alarm, 'at' in time))
  if (ids.join('\n') === row.declared.join('\n')) return
  const turn = turnOf()
  turn.declared = ids
  for (const [i, { alarm }] of declarations.entries()) {
    if (row.declared.includes(ids[i]!)) continue
    const set = row.alarms.find((one) => slotOf(one) === slotOf(alarm))
    const setId = set === undefined ? '' : declarationId(set, true)
    const isOfHandler = set?.repetition === null && !row.declared.includes(setId)
    if (isOfHandler && alarm.repetition === null) continue
    // A due alarm fires before its new time applies. Otherwise an `at` that is computed from the clock would never be reached.
    const isDue = set !== undefined && set.atMs <= clock.wall()
    if (isDue && alarm.repetition === null) ids[i] = setId
    else turn.setAlarm(slotOf(alarm), isDue ? { ...alarm, atMs: set.atMs } : alarm)
  }
}
