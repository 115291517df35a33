/** Computes when the alarms of an entity are due. */

import { nextTime, slotOf } from '@troupe/strategies/internal'
import type { Alarm } from '../format/alarm.ts'
import { MAX_AHEAD_MS } from '../format/recurrence.ts'
import type { Turn } from './turn.ts'

/** The turn of an alarm, or the last turn of a job, deletes or reschedules it, unless the handler has replaced it. */
export function alarmsAfter(alarms: readonly Alarm[], turn: Turn, wallMs: number): readonly Alarm[] {
  let changes = turn.alarms
  for (const [{ receipt }, result] of turn.results) {
    if (receipt?.kind !== 'alarm' || result === 'stashed') continue
    const slot = slotOf(receipt.alarm)
    if (changes?.has(slot) !== true) changes = new Map(changes).set(slot, nextOccurrence(receipt.alarm, wallMs))
  }
  return withChanges(alarms, changes)
}

export function withChanges(alarms: readonly Alarm[], changes: Turn['alarms']): readonly Alarm[] {
  if (changes === null) return alarms
  const kept = alarms.filter((alarm) => !changes.has(slotOf(alarm)))
  const added = [...changes.values()].filter((alarm) => alarm !== null)
  return [...kept, ...added].sort((a, b) => a.atMs - b.atMs)
}

/** @returns null if there is none */
export function nextOccurrence(alarm: Alarm, wallMs: number): Alarm | null {
  const atMs = alarm.repetition === null ? null : nextTime(alarm.repetition, Math.max(wallMs, alarm.atMs))
  if (atMs === null) return null
  const mark = alarm.mark && `${alarm.mark.split('@')[0]}@${atMs}`
  return { ...alarm, atMs, mark, failures: 0, isRunning: false }
}

/**
 * Moves a recurring alarm back to its next time, if it would skip several. One skipped time may be the one that has fired early.
 *
 * @param everyMs null unless it has an interval
 * @returns null if it stays
 */
export function rewound(alarm: Alarm, everyMs: number | null, wallMs: number): Alarm | null {
  const after = (ms: number): number => {
    if (alarm.repetition !== null) return nextTime(alarm.repetition, ms) ?? alarm.atMs
    return everyMs === null ? alarm.atMs : (Math.floor(ms / everyMs) + 1) * everyMs
  }
  if (alarm.isRunning || alarm.atMs <= wallMs + MAX_AHEAD_MS) return null
  const atMs = after(wallMs)
  return after(atMs) < alarm.atMs ? { ...alarm, atMs } : null
}
