import { type Repetition, type Retry, slotOf } from '@troupe/strategies/internal'
import type { Crashes } from '../crashes/poison.ts'
import { digestOf } from './values.ts'

/** A message scheduled for an entity, or a job. An entity has at most one alarm per name and id. */
export interface Alarm {
  readonly name: string
  /** Encoded. */
  readonly payload: Uint8Array
  /** By the wall clock. */
  readonly atMs: number
  /** Null for a one-time alarm. */
  readonly repetition: Repetition | null
  readonly id: string | null
  /** Null to retry every second, without a limit. */
  readonly retry: Retry | null
  readonly failures: number
  /** Whether it is a job that starts with each incarnation, whatever its time. */
  readonly isRunning: boolean
  /** Differs for each call of `ctx.alarm` and each repetition, see `Repeatable`. Absent for jobs, in workflows and queues, and in the rows of 0.5.0. */
  readonly mark?: string | undefined
  /** The trace context of `ctx.job`. It is not stored, like that of a durable message. */
  readonly trace?: string
}

/** The interruptions of a job, an alarm or a durable message. A running job without a record has had none. */
export interface CrashRecord extends Crashes {
  /** How often its process has lost the shard because it was blocked. */
  readonly blocks: number
  /** Whether it may be running, and if so, whether other interrupted work runs in that process. */
  readonly phase: 'idle' | 'shared' | 'alone'
  /** The earliest start, by the wall clock. */
  readonly untilMs: number
  /** Replaces the name of its handler in reports. */
  readonly title: string | null
}

export type PackedRepetition = readonly [pattern: string, timeZone: string]

type PackedRetry = readonly [
  attempts: number,
  minMs: number,
  maxMs: number,
  onGiveUp: string | null,
  timeoutMs?: number,
]

export type PackedAlarm = readonly [
  name: string,
  atMs: number,
  payload: Uint8Array,
  repetition: PackedRepetition | null,
  id: string | null,
  retry: PackedRetry | null,
  failures: number,
  isRunning: boolean,
  mark?: string | undefined,
]

/** Whether an alarm has no options. A row stores such alarms in a list of their own. */
export function isPlain({ id, retry, failures, isRunning }: Alarm): boolean {
  return id === null && retry === null && failures === 0 && !isRunning
}

/**
 * The stored id of an alarm that a setup declares. It stays the same when a later start repeats the declaration.
 *
 * @param isAbsolute whether the time was given as a date
 */
export function declarationId(alarm: Alarm, isAbsolute: boolean): string {
  const { atMs, payload, repetition, retry } = alarm
  if (repetition === null) return JSON.stringify([slotOf(alarm), isAbsolute ? atMs : null])
  const options = retry === null ? [] : packRetry(retry)
  return JSON.stringify([slotOf(alarm), packRepetition(repetition), digestOf(payload), ...options])
}

/** The maximum stored size. */
export function bytesOfAlarm(alarm: Alarm): number {
  const { name, payload, repetition, id, retry } = alarm
  const schedule = repetition === null ? 0 : repetition.pattern.length + 1 + repetition.timeZone.length
  const bytes = 32 + payload.length + 3 * (name.length + schedule) + (alarm.mark?.length ?? 0)
  return isPlain(alarm) ? bytes : bytes + 80 + 3 * ((id?.length ?? 0) + (retry?.onGiveUp?.length ?? 0))
}

export function packAlarm(alarm: Alarm): PackedAlarm {
  const { name, atMs, payload, repetition, id, retry, failures, isRunning, mark } = alarm
  const packed: [...PackedAlarm] = [
    name,
    atMs,
    payload,
    repetition && packRepetition(repetition),
    id,
    retry && packRetry(retry),
    failures,
    isRunning,
  ]
  if (mark !== undefined) packed.push(mark)
  return packed
}

export function unpackAlarm(packed: PackedAlarm): Alarm {
  const [name, atMs, payload, repetition, id, retry, failures, isRunning, mark] = packed
  return {
    name,
    atMs,
    payload,
    repetition: repetition && unpackRepetition(repetition),
    id,
    retry: retry && unpackRetry(retry),
    failures,
    isRunning,
    mark,
  }
}

export function packRepetition({ pattern, timeZone }: Repetition): PackedRepetition {
  return [pattern, timeZone]
}

function unpackRepetition([pattern, timeZone]: PackedRepetition): Repetition {
  return { pattern, timeZone }
}

function packRetry({ attempts, minMs, maxMs, onGiveUp, timeoutMs }: Retry): PackedRetry {
  return timeoutMs === undefined ? [attempts, minMs, maxMs, onGiveUp] : [attempts, minMs, maxMs, onGiveUp, timeoutMs]
}

function unpackRetry([attempts, minMs, maxMs, onGiveUp, timeoutMs]: PackedRetry): Retry {
  return { attempts, minMs, maxMs, onGiveUp, timeoutMs }
}
