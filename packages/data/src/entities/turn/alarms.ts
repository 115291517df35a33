import { InvalidOptionError, is, requireOptions } from '@troupe/core'
import { Cron } from 'croner'
import type { ClusterClock } from '../../host/health/cluster-clock.ts'
import type { AlarmTime } from '../entity.ts'
import { DueAlarm } from '../region/inbound.ts'
import type { Alarm } from '../storage/entity-row.ts'
import { digestOf } from '../values.ts'
import type { Life } from './life.ts'
import type { Turn } from './turn.ts'

/** The schedule of a repeating alarm. */
export type Repetition = readonly [pattern: string, timeZone: string]

/** By the wall clock. */
interface Due {
  readonly atMs: number
  /** Null for a one-time alarm. */
  readonly repetition: Repetition | null
}

const MAX_MS = Number.MAX_SAFE_INTEGER

/** @throws {InvalidOptionError | UnknownOptionError} */
export function dueTime(time: AlarmTime, clock: ClusterClock): Due {
  if (typeof time !== 'object')
    throw new InvalidOptionError('ctx.alarm', 'time', '{ afterMs }, { at }, { cron } or null', time)
  if ('cron' in time) {
    requireOptions('ctx.alarm', time, { cron: is.string }, { timeZone: is.string })
    const repetition: Repetition = [time.cron, time.timeZone ?? 'UTC']
    const { valid, message } = checked(repetition)
    if (!valid)
      throw new InvalidOptionError(
        'ctx.alarm',
        'cron',
        `a cron pattern that matches a future time (${message})`,
        time.cron,
      )
    const atMs = nextTime(repetition, clock.wall())
    if (atMs === null)
      throw new InvalidOptionError('ctx.alarm', 'cron', 'a cron pattern that matches a future time', time.cron)
    return { atMs, repetition }
  }
  if ('at' in time) {
    const isTime = (value: unknown): string | null =>
      is.number(0, MAX_MS)(value instanceof Date ? value.getTime() : value)
    requireOptions('ctx.alarm', time, { at: isTime })
    return { atMs: Math.ceil(Number(time.at)), repetition: null }
  }
  requireOptions('ctx.alarm', time, { afterMs: is.number(0, MAX_MS) })
  return { atMs: Math.min(MAX_MS, Math.ceil(clock.latestWall() + time.afterMs)), repetition: null }
}

function checked([pattern, timezone]: Repetition): { readonly valid: boolean; readonly message?: string } {
  // Croner would treat it as a date, which fires only once.
  if (pattern.includes(':')) return { valid: false, message: 'for a single date, use `at`' }
  return Cron.validate(pattern, { timezone })
}

/** @returns null if there is none */
function nextTime([pattern, timezone]: Repetition, afterMs: number): number | null {
  return new Cron(pattern, { timezone }).nextRun(new Date(afterMs))?.getTime() ?? null
}

/** The turn of an alarm deletes or reschedules it, unless the handler has replaced it. */
export function alarmsAfter(alarms: readonly Alarm[], turn: Turn, wallMs: number): readonly Alarm[] {
  let changes = turn.alarms
  for (const [message, result] of turn.results) {
    if (!(message instanceof DueAlarm) || result === 'stashed' || changes?.has(message.name) === true) continue
    const alarm = alarms.find(({ name }) => name === message.name)
    const atMs = alarm?.repetition == null ? null : nextTime(alarm.repetition, Math.max(wallMs, alarm.atMs))
    changes = new Map(changes).set(message.name, atMs === null ? null : { ...alarm!, atMs })
  }
  if (changes === null) return alarms
  const kept = alarms.filter(({ name }) => !changes.has(name))
  return [...kept, ...[...changes.values()].filter((alarm) => alarm !== null)].sort((a, b) => a.atMs - b.atMs)
}

/** A call of `ctx.alarm` in a setup. */
export interface Declaration {
  readonly alarm: Alarm
  readonly time: AlarmTime
}

/**
 * Adds the alarms of a setup to its turn. The row records the declarations, so that each takes effect once: an eviction or a move
 * must not change an entity's behaviour.
 */
export function declareAlarms(life: Life, declarations: readonly Declaration[]): void {
  const row = life.activation.row!
  if (declarations.length === 0 && row.declared.length === 0) return
  const ids = declarations.map(idOf)
  if (ids.join('\n') === row.declared.join('\n')) return
  const turn = life.turnFor('ctx.alarm')
  turn.declared = ids
  for (const [i, { alarm }] of declarations.entries()) {
    if (row.declared.includes(ids[i]!)) continue
    const set = row.alarms.find(({ name }) => name === alarm.name)
    const setId = set === undefined ? '' : idOf({ alarm: set, time: { at: set.atMs } })
    const isOfHandler = set?.repetition === null && !row.declared.includes(setId)
    if (isOfHandler && alarm.repetition === null) continue
    // A due alarm fires before its new time applies. Otherwise an `at` that is computed from the clock would never be reached.
    const isDue = set !== undefined && set.atMs <= life.activation.shard.region.clock.wall()
    if (isDue && alarm.repetition === null) ids[i] = setId
    else {
      turn.alarms ??= new Map()
      turn.alarms.set(alarm.name, isDue ? { ...alarm, atMs: set.atMs } : alarm)
    }
  }
}

/** An id that stays the same when a later start repeats the declaration. */
function idOf({ alarm: { name, atMs, payload, repetition }, time }: Declaration): string {
  return JSON.stringify(
    repetition === null ? [name, 'at' in time ? atMs : null] : [name, repetition, digestOf(payload)],
  )
}
