import { slotOf } from '@troupe/strategies/internal'
import { assert } from '../../rows/errors.ts'
import type { Alarm } from '../format/alarm.ts'
import { intervalOf, MAX_AHEAD_MS } from '../format/recurrence.ts'
import { rewound } from '../turn/schedule.ts'
import { Turn } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import { releaseMarks } from './clean-up.ts'
import { startCommit } from './commit.ts'
import { DueAlarm } from './due-alarm.ts'
import type { Inbound } from './inbound.ts'
import type { Jobs } from './jobs.ts'

/**
 * Turns the alarms and jobs in an entity's row into messages when they are due.
 *
 * Invariant: each slot has at most one message without an outcome.
 */
export class Alarms {
  /** The jobs of the current incarnation; null if it has started none. */
  jobs: Jobs | null = null
  readonly #activation: Activation
  /** The slots of the alarms that are queued or running. */
  #firing: Set<string> | null = null

  constructor(activation: Activation) {
    this.#activation = activation
  }

  get isInUse(): boolean {
    return this.jobs !== null || (this.#firing?.size ?? 0) > 0
  }

  /** Queues the alarms that are due at a time, and the jobs that the current incarnation does not run. */
  queueDue(wallMs: number): void {
    const activation = this.#activation
    if (activation.type.isRehearsal) return
    for (const alarm of activation.row.alarms) {
      const isDue = alarm.isRunning ? this.jobs?.runs(alarm) !== true : alarm.atMs <= wallMs
      if (!isDue || this.#firing?.has(slotOf(alarm)) === true) continue
      this.#firing ??= new Set()
      this.#firing.add(slotOf(alarm))
      activation.runner.enqueue(new DueAlarm(activation, alarm))
    }
  }

  /** Moves back the recurring alarms that were set while the clock was ahead. */
  rewind(wallMs: number): void {
    const { row, type, path } = this.#activation
    const turn = new Turn<Inbound>()
    for (const alarm of row.alarms) {
      const earlier = rewound(alarm, intervalOf(alarm, type.codec), wallMs)
      if (earlier !== null) turn.setAlarm(slotOf(alarm), earlier)
    }
    if (turn.alarms === null) return
    type.warn(`a schedule of ${path} was set while the clock was ahead, and continues at its next time`, 'rewound')
    startCommit(this.#activation, turn)
  }

  /** Queues the jobs that the current incarnation does not run. */
  queueJobs(): void {
    this.queueDue(Number.NEGATIVE_INFINITY)
  }

  /** Called when a due alarm has its outcome, so that its slot can be queued again. */
  fired(slot: string): void {
    const wasFiring = this.#firing?.delete(slot) === true
    assert(wasFiring, 'an alarm has one outcome each time that it is queued')
  }

  /** Called when a turn has changed the alarms in the row. */
  changed(before: readonly Alarm[]): void {
    const { row, guard } = this.#activation
    guard?.alarmsChanged(before, row.alarms)
    this.jobs?.changed(row.alarms)
    this.queueJobs()
  }

  /** Aborts the jobs of the incarnation that has ended. */
  endJobs(): void {
    const { jobs } = this
    this.jobs = null
    jobs?.end()
  }
}

/** Called when an entity's row in the alarm index is due, or was set while the clock was ahead. @returns whether it must be called again */
export function fire(activation: Activation, atMs: number): boolean {
  if (!activation.isLoaded) {
    activation.whenLoaded(() => fire(activation, atMs))
    return true
  }
  const { row, type } = activation
  if (atMs > type.clock.wall() + MAX_AHEAD_MS) {
    activation.alarms.rewind(type.clock.wall())
    return false
  }
  activation.alarms.queueDue(type.clock.wall())
  // A write in progress may be deleting that row.
  if (!activation.isSaved) return true
  if (row.indexedAt(atMs)) {
    // The write deletes old events and index rows.
    activation.gate.saveAgain()
    void releaseMarks(activation)
  }
  return row.alarmTimes.includes(atMs)
}
