import { checkOptions, InvalidOptionError, is, requireOptions } from '@troupe/core'
import { textsOf, toError } from '@troupe/core/internal'
import { Cron } from 'croner'
import type { ClusterClock } from '../../time/cluster-clock.ts'
import type { Activation } from '../activation/activation.ts'
import { DueAlarm, type Inbound, JobTurn } from '../activation/inbound.ts'
import type { AlarmOptions, AlarmTime, GivenUp, PendingAlarm } from '../api/entity.ts'
import { handlerOf, roleOf } from '../api/handlers.ts'
import type { EntityTypes } from '../api/types.ts'
import { exposureOf } from '../clients/gateway.ts'
import { type Alarm, isPlain, type Retry, slotOf } from '../format/row-format.ts'
import { digestOf } from '../format/values.ts'
import type { AnyProtocol, Life } from '../runner/life.ts'
import { encoded } from '../turn/limits.ts'
import { Turn } from '../turn/turn.ts'

/** The schedule of a repeating alarm. */
export type Repetition = readonly [pattern: string, timeZone: string]

/** By the wall clock. */
interface Due {
  readonly atMs: number
  /** Null for a one-time alarm. */
  readonly repetition: Repetition | null
}

export type AnyAlarmOptions = AlarmOptions<AnyProtocol, string>

const MAX_MS = Number.MAX_SAFE_INTEGER
const MAX_ID_LENGTH = 128
const MAX_ERROR_LENGTH = 1_000
const MIN_BACKOFF_MS = 1_000
const MAX_BACKOFF_MS = 60 * 60_000
const EVERY_SECOND: Retry = [Number.POSITIVE_INFINITY, MIN_BACKOFF_MS, MIN_BACKOFF_MS, null]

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

/** Validates the arguments of `ctx.alarm` or `ctx.job`. @throws {InvalidOptionError | UnknownOptionError | NotSerializableError} */
export function alarmOf(
  call: 'ctx.alarm' | 'ctx.job',
  activation: Activation,
  name: string,
  time: AlarmTime & AnyAlarmOptions,
  value: unknown,
): Alarm {
  const { clock, types } = activation.shard.region
  const { atMs, repetition } = dueTime(time, clock)
  const payload = encoded(activation, `the alarm "${name}"`, () => types.encodeStored(value))
  return {
    name,
    atMs,
    payload,
    repetition,
    id: time.id ?? null,
    retry: retryOf(call, time),
    failures: 0,
    isRunning: call === 'ctx.job',
  }
}

function retryOf(call: string, { attempts, backoff, onGiveUp, timeoutMs }: AnyAlarmOptions): Retry | null {
  if (onGiveUp !== undefined && attempts === undefined)
    throw new InvalidOptionError(call, 'attempts', 'set together with onGiveUp', attempts)
  if ((attempts ?? backoff ?? timeoutMs) === undefined) return null
  checkOptions(`backoff of ${call}`, backoff, {
    minMs: is.number(1, MAX_MS),
    maxMs: is.number(backoff?.minMs ?? 1, MAX_MS),
  })
  const { minMs = MIN_BACKOFF_MS, maxMs = Math.max(minMs, MAX_BACKOFF_MS) } = backoff ?? { maxMs: MIN_BACKOFF_MS }
  const retry = [attempts ?? Number.POSITIVE_INFINITY, minMs, maxMs, onGiveUp ?? null] as const
  return timeoutMs === undefined ? retry : [...retry, timeoutMs]
}

/** Checks that the handlers of an alarm suit its options, and that clients cannot call them. @throws {InvalidOptionError} */
export function checkHandlers({ shard }: Activation, alarm: Alarm, handlers: object): void {
  const { region } = shard
  const handler = handlerOf(handlers, alarm.name)
  const call = alarm.isRunning ? 'ctx.job' : 'ctx.alarm'
  const [, , , onGiveUp, timeoutMs] = alarm.retry ?? EVERY_SECOND
  const isJob = handler !== undefined && roleOf(handler) === 'job'
  if (timeoutMs !== undefined && handler !== undefined && !isJob)
    throw new InvalidOptionError(call, 'timeoutMs', 'omitted unless the handler is declared with job(...)', timeoutMs)
  const giveUp = onGiveUp === null ? undefined : handlerOf(handlers, onGiveUp)
  if (giveUp !== undefined && roleOf(giveUp) === 'job')
    throw new InvalidOptionError(
      call,
      'onGiveUp',
      'the name of a handler that is not a job (the handler may start one)',
      onGiveUp,
    )
  for (const name of onGiveUp === null ? [alarm.name] : [alarm.name, onGiveUp]) {
    const exposure = exposureOf(region.router, name)
    if (exposure === 'listed')
      throw new InvalidOptionError(call, 'name', 'a message that "expose" does not list for clients', name)
    if (exposure === null || (isJob && name === alarm.name)) continue
    const wayOut = 'start its name with $, or list the allowed messages in entitiesOf'
    if (!isPlain(alarm))
      throw new InvalidOptionError(call, 'name', `a handler that clients cannot call (${wayOut})`, name)
    // Programs of the first release may rely on it.
    region.warn(`clients can call the alarm handler "${name}" of "${region.type}"; ${wayOut}`, `exposed ${name}`)
  }
}

/** @throws {InvalidOptionError | UnknownOptionError} */
export function dueTime(time: AlarmTime, clock: ClusterClock): Due {
  if (typeof time !== 'object')
    throw new InvalidOptionError('ctx.alarm', 'time', '{ afterMs }, { at }, { cron } or null', time)
  if ('cron' in time) {
    requireOptions('ctx.alarm', time, { cron: is.string }, { timeZone: is.string, ...ALARM_OPTIONS })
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
    requireOptions('ctx.alarm', time, { at: isTime }, ALARM_OPTIONS)
    return { atMs: Math.ceil(Number(time.at)), repetition: null }
  }
  requireOptions('ctx.alarm', time, { afterMs: is.number(0, MAX_MS) }, ALARM_OPTIONS)
  return { atMs: afterDelay(clock, time.afterMs), repetition: null }
}

function afterDelay(clock: ClusterClock, delayMs: number): number {
  return Math.min(MAX_MS, Math.ceil(clock.latestWall() + delayMs))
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

export function pendingOf(alarm: Alarm, types: EntityTypes): PendingAlarm<AnyProtocol> {
  const { name, id, payload, atMs, repetition, failures, isRunning } = alarm
  return { name, id, payload: types.decode(payload), atMs, cron: repetition?.[0] ?? null, failures, isRunning }
}

/** @returns null unless the message is a due alarm, or the last turn of a job */
export function alarmEndedBy(message: Inbound): Alarm | null {
  return message instanceof DueAlarm || (message instanceof JobTurn && message.isLast) ? message.alarm : null
}

/** The turn of an alarm, or the last turn of a job, deletes or reschedules it, unless the handler has replaced it. */
export function alarmsAfter(alarms: readonly Alarm[], turn: Turn, wallMs: number): readonly Alarm[] {
  let changes = turn.alarms
  for (const [message, result] of turn.results) {
    const ended = alarmEndedBy(message)
    if (ended === null || result === 'stashed' || changes?.has(slotOf(ended)) === true) continue
    changes = new Map(changes).set(slotOf(ended), repeated(ended, wallMs))
  }
  return withChanges(alarms, changes)
}

/** The next occurrence of an alarm; null if there is none. */
function repeated(alarm: Alarm, wallMs: number): Alarm | null {
  const atMs = alarm.repetition === null ? null : nextTime(alarm.repetition, Math.max(wallMs, alarm.atMs))
  return atMs === null ? null : { ...alarm, atMs, failures: 0, isRunning: false }
}

export function withChanges(alarms: readonly Alarm[], changes: Turn['alarms']): readonly Alarm[] {
  if (changes === null) return alarms
  const kept = alarms.filter((alarm) => !changes.has(slotOf(alarm)))
  return [...kept, ...[...changes.values()].filter((alarm) => alarm !== null)].sort((a, b) => a.atMs - b.atMs)
}

/** Adds the failure of an attempt to a turn: the time of the next attempt, or else the message that reports the end. */
export function addFailure(turn: Turn, { shard, key, path }: Activation, alarm: Alarm, error: Error): void {
  const { region } = shard
  const { types, clock } = region
  const { name, id } = alarm
  const [attempts, minMs, maxMs, onGiveUp] = alarm.retry ?? EVERY_SECOND
  const failures = alarm.failures + 1
  const text = String(textsOf(error).message).slice(0, MAX_ERROR_LENGTH)
  const subject = `handler "${name}" of ${path}${id === null ? '' : ` for id "${id}"`}`
  turn.alarms ??= new Map()
  if (failures < attempts) {
    const delayMs = Math.min(maxMs, minMs * 2 ** (failures - 1))
    turn.alarms.set(slotOf(alarm), { ...alarm, atMs: afterDelay(clock, delayMs), failures, isRunning: false })
    region.warn(`${subject} failed (attempt ${failures}); retrying in ${delayMs} ms: ${text}`, `attempt ${name}`)
    return
  }
  turn.alarms.set(slotOf(alarm), repeated(alarm, clock.wall()))
  const payload = types.decode(alarm.payload)
  const line = `${subject} failed (attempt ${failures}); giving up: ${text}`
  if (onGiveUp === null) {
    // Report before the save, so that a crash repeats the report instead of losing it.
    types.system.log.warn(line)
    types.carrier.deadLetter({ reason: 'rejected', target: path, message: name, payload })
    return
  }
  region.warn(line, `given up ${name}`)
  const givenUp: GivenUp = { name, id, payload, error: text }
  turn.messages ??= []
  turn.messages.push({
    type: region.type,
    key,
    name: onGiveUp,
    payload: types.encode(givenUp, onGiveUp),
    trace: undefined,
  })
}

/** Saves the failure of a turn that was discarded. @returns false if that exceeds a limit; the attempt then does not count */
export function commitFailure(activation: Activation, alarm: Alarm, error: Error): boolean {
  try {
    const turn = new Turn()
    addFailure(turn, activation, alarm, error)
    activation.commit(turn)
    return true
  } catch (cause) {
    const line = `cannot record that handler "${alarm.name}" of ${activation.path} failed: ${toError(cause).message}`
    activation.shard.region.warn(line, 'unsaved failure')
    return false
  }
}

/** A call of `ctx.alarm` or `ctx.job` in a setup. */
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
    const set = row.alarms.find((one) => slotOf(one) === slotOf(alarm))
    const setId = set === undefined ? '' : idOf({ alarm: set, time: { at: set.atMs } })
    const isOfHandler = set?.repetition === null && !row.declared.includes(setId)
    if (isOfHandler && alarm.repetition === null) continue
    // A due alarm fires before its new time applies. Otherwise an `at` that is computed from the clock would never be reached.
    const isDue = set !== undefined && set.atMs <= life.activation.shard.region.clock.wall()
    if (isDue && alarm.repetition === null) ids[i] = setId
    else {
      turn.alarms ??= new Map()
      turn.alarms.set(slotOf(alarm), isDue ? { ...alarm, atMs: set.atMs } : alarm)
    }
  }
}

/** An id that stays the same when a later start repeats the declaration. */
function idOf({ alarm, time }: Declaration): string {
  const { atMs, payload, repetition, retry } = alarm
  if (repetition === null) return JSON.stringify([slotOf(alarm), 'at' in time ? atMs : null])
  return JSON.stringify([slotOf(alarm), repetition, digestOf(payload), ...(retry ?? [])])
}
