// The alarms of a replicated actor. They are part of its tracked state, so they are logged, undone and saved with it.
import { backoffMs, textsOf } from '@troupe/core/internal/kernel'
import {
  type AlarmTime,
  type AnyAlarmOptions,
  DEFAULT_RETRY,
  dueTime,
  type GivenUp,
  nextTime,
  type PendingAlarm,
  type Repetition,
  type Retry,
  retryOf,
  slotOf,
  timeAfter,
} from '../../time/alarms.ts'
import { codec } from '../state/copies.ts'

export interface Alarm {
  readonly name: string
  readonly id: string | null
  /** Encoded, so that it stays as it was when the alarm was set. */
  readonly payload: Uint8Array
  readonly atMs: number
  readonly repetition: Repetition | null
  readonly retry: Retry | null
  readonly failures: number
}

/** An alarm that a setup sets. @param signature changes when the code asks for another time */
export interface Declaration {
  /** Its time counts from the setup. */
  readonly alarm: Alarm
  readonly afterMs: number | null
  readonly signature: string
}

export interface Queued extends Alarm {
  /** Orders alarms with the same time. */
  readonly number: number
  /** Its index in the queue. */
  place: number
  /** The attempts that were logged before they ran, and the term of the last one. */
  marked?: { readonly count: number; readonly term: number }
}

export interface SavedAlarms {
  /** A binary heap, so that the cost of a change hardly depends on the number of alarms. */
  readonly queue: Queued[]
  readonly bySlot: Map<string, Queued>
  /** The signatures of the declarations that have taken effect, by slot. */
  readonly declared: Map<string, string>
  lastNumber: number
  /** The primaries in a row that have begun to run due alarms without finishing them, and the term of the last one. */
  starts: { readonly count: number; readonly term: number }
}

const SCHEDULE = 'cron '
const MAX_ERROR_LENGTH = 1_000
/** A harmless alarm may be marked twice in vain, when a recovery meets a rolling update. */
export const MAX_MARKS = 4
export const HOLD_MINUTES = 10

/** Validates the arguments of `ctx.alarm`. @throws {InvalidOptionError | UnknownOptionError | NotSerializableError} */
export function alarmOf(name: string, time: AlarmTime & AnyAlarmOptions, payload: unknown, nowMs: number): Alarm {
  const due = dueTime(time, { wall: () => nowMs, latestWall: () => nowMs })
  const retry = retryOf('ctx.alarm', time)
  return { name, id: time.id ?? null, payload: codec.encode(payload).slice(), ...due, retry, failures: 0 }
}

export function declarationOf(alarm: Alarm, time: AlarmTime): Declaration {
  const { atMs, repetition, payload, retry } = alarm
  const afterMs = 'afterMs' in time ? time.afterMs : null
  if (repetition === null) return { alarm, afterMs, signature: afterMs === null ? `at ${atMs}` : 'after' }
  return { alarm, afterMs, signature: SCHEDULE + JSON.stringify([repetition, payload.toBase64(), retry]) }
}

export function isSchedule(signature: string): boolean {
  return signature.startsWith(SCHEDULE)
}

/** The time of a declaration that takes effect now. A backup may have run its setup long ago. */
function timeOf({ alarm, afterMs }: Declaration, nowMs: number): number {
  if (alarm.repetition !== null) return nextTime(alarm.repetition, nowMs) ?? alarm.atMs
  return afterMs === null ? alarm.atMs : timeAfter(nowMs, afterMs)
}

export function pendingOf(alarm: Alarm): PendingAlarm<Record<string, (payload: unknown) => unknown>> {
  const { name, id, payload, atMs, repetition, failures } = alarm
  return {
    name,
    id,
    payload: codec.decode(payload),
    atMs,
    cron: repetition?.pattern ?? null,
    failures,
    isRunning: false,
  }
}

/** Reads and changes the alarms within one call of a tracker. */
export class Alarms {
  readonly #root: { alarms?: SavedAlarms }

  constructor(root: { alarms?: SavedAlarms }) {
    this.#root = root
  }

  /** Earliest first. */
  list(): readonly Alarm[] {
    return this.#root.alarms?.queue.toSorted(compare) ?? []
  }

  set(alarm: Alarm & Pick<Queued, 'marked'>): void {
    this.cancel(slotOf(alarm))
    const saved = this.#saved
    const queued = { ...alarm, number: ++saved.lastNumber, place: saved.queue.length }
    saved.bySlot.set(slotOf(alarm), queued)
    saved.queue.push(queued)
    settle(saved.queue, queued)
  }

  /** @returns whether there was one */
  cancel(slot: string): boolean {
    const queued = this.#root.alarms?.bySlot.get(slot)
    if (queued === undefined) return false
    const { queue, bySlot } = this.#saved
    bySlot.delete(slot)
    const last = queue.pop()!
    if (last === queued) return true
    last.place = queued.place
    settle(queue, last)
    return true
  }

  start(term: number): void {
    const saved = this.#saved
    saved.starts = { count: saved.starts.count + 1, term }
  }

  mark(term: number): void {
    const first = this.#saved.queue[0]!
    first.marked = { count: (first.marked?.count ?? 0) + 1, term }
  }

  /** Call it after each attempt. */
  finishIfIdle(nowMs: number): void {
    const saved = this.#saved
    if (saved.starts.count > 0 && (saved.queue[0]?.atMs ?? Number.POSITIVE_INFINITY) > nowMs)
      saved.starts = { count: 0, term: saved.starts.term }
  }

  /** Removes the earliest alarm, or moves it to its next time. Its handler may then replace it. */
  take(nowMs: number): Alarm {
    const { marked: _, ...alarm } = this.#saved.queue[0]!
    const atMs = alarm.repetition && nextTime(alarm.repetition, nowMs)
    if (atMs === null) this.cancel(slotOf(alarm))
    else this.set({ ...alarm, atMs, failures: 0 })
    return alarm
  }

  /**
   * Records that the earliest alarm has failed.
   *
   * @param cause `unhandled` if this code lacks its handler, as after a rollback. Such an alarm is never given up
   * @returns the number of its failures, and whether it is tried again
   */
  fail(
    error: Error,
    nowMs: number,
    cause: 'thrown' | 'unhandled' | 'crashed',
  ): { readonly failures: number; readonly isRetried: boolean } {
    const alarm = this.take(nowMs)
    const { name, id } = alarm
    const { attempts, minMs, maxMs, onGiveUp } = alarm.retry ?? DEFAULT_RETRY
    const failures = alarm.failures + 1
    const isRetried = failures < attempts || cause === 'unhandled'
    // One more crash holds it back again.
    const marked = { count: MAX_MARKS - 1, term: 0 }
    if (isRetried && cause === 'crashed') this.set({ ...alarm, atMs: nowMs + HOLD_MINUTES * 60_000, failures, marked })
    else if (isRetried) this.set({ ...alarm, atMs: timeAfter(nowMs, backoffMs(minMs, maxMs, failures - 1)), failures })
    else if (onGiveUp !== null) {
      const text = String(textsOf(error).message).slice(0, MAX_ERROR_LENGTH)
      const givenUp: GivenUp = { name, id, payload: codec.decode(alarm.payload), error: text }
      this.set(alarmOf(onGiveUp, { afterMs: 0, id: `given up ${this.#saved.lastNumber}` }, givenUp, nowMs))
    }
    return { failures, isRetried }
  }

  /**
   * Lets each declaration take effect once, and ends the schedules that the setup no longer declares.
   *
   * @param nowMs null in a group without writes, whose alarms count from the setup
   */
  declare(declarations: ReadonlyMap<string, Declaration>, nowMs: number | null): void {
    const { declared, bySlot } = this.#saved
    // A one-time alarm stays declared, so that a rollback and another update do not set it again.
    for (const [slot, signature] of [...declared]) {
      if (declarations.has(slot) || !isSchedule(signature)) continue
      declared.delete(slot)
      if (bySlot.get(slot)?.repetition != null) this.cancel(slot)
    }
    for (const [slot, declaration] of declarations) {
      const { alarm, signature } = declaration
      if (declared.get(slot) === signature) continue
      declared.set(slot, signature)
      this.set(nowMs === null ? alarm : { ...alarm, atMs: timeOf(declaration, nowMs) })
    }
  }

  get #saved(): SavedAlarms {
    this.#root.alarms ??= {
      queue: [],
      bySlot: new Map(),
      declared: new Map(),
      lastNumber: 0,
      starts: { count: 0, term: 0 },
    }
    return this.#root.alarms
  }
}

function compare(a: Queued, b: Queued): number {
  return a.atMs - b.atMs || a.number - b.number
}

/** Moves an alarm from its `place` up or down to where it belongs. */
function settle(queue: Queued[], alarm: Queued): void {
  let { place } = alarm
  const swapWith = (other: number): void => {
    const moved = queue[other]!
    moved.place = place
    queue[place] = moved
    place = other
  }
  while (place > 0 && compare(alarm, queue[(place - 1) >> 1]!) < 0) swapWith((place - 1) >> 1)
  for (let child = 2 * place + 1; child < queue.length; child = 2 * place + 1) {
    if (child + 1 < queue.length && compare(queue[child + 1]!, queue[child]!) < 0) child++
    if (compare(queue[child]!, alarm) >= 0) break
    swapWith(child)
  }
  alarm.place = place
  queue[place] = alarm
}
