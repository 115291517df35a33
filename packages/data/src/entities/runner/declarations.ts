import { type AlarmTime, type ClusterClock, slotOf } from '@troupe/strategies/internal'
import { type Alarm, declarationId } from '../format/alarm.ts'
import type { EntityRow } from '../row/entity-row.ts'
import type { Turn } from '../turn/turn.ts'

/** A call of `ctx.alarm` or `ctx.job` in a setup. */
export interface Declaration {
  readonly alarm: Alarm
  readonly time: AlarmTime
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
