import type { Alarm } from '../storage/entity-row.ts'
import { digestOf } from '../values.ts'
import type { Life } from './life.ts'

/** A call of `ctx.alarm` in a set-up. */
export interface Declaration {
  readonly alarm: Alarm
  /** Whether its time was given by `at`. */
  readonly isFixed: boolean
}

/**
 * Adds the alarms of a set-up to its turn. The row remembers the declarations, so that each takes effect once: an entity must not
 * behave otherwise because it was evicted or has moved.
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
    const isOfHandler = set?.repetition === null && !row.declared.includes(idOf({ alarm: set, isFixed: true }))
    if (isOfHandler && alarm.repetition === null) continue
    // A schedule that is due runs before its new pattern counts.
    const isDue = set !== undefined && alarm.repetition !== null && set.atMs <= life.ctx.clock.wall()
    turn.alarms ??= new Map()
    turn.alarms.set(alarm.name, isDue ? { ...alarm, atMs: set.atMs } : alarm)
  }
}

/** The same for a declaration that another start repeats. */
function idOf({ alarm: { name, atMs, payload, repetition }, isFixed }: Declaration): string {
  return JSON.stringify(repetition === null ? [name, isFixed ? atMs : null] : [name, repetition, digestOf(payload)])
}
