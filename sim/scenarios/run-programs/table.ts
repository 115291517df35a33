// The table "States and events" of docs/workflows.md. The model has the events that time causes.
import type { Action } from './program.ts'

export type State =
  'none' | 'delayed' | 'in line' | 'running' | 'blocked' | 'failed' | 'cancelled' | 'completed' | 'terminated'
export type Event = Action | 'start' | 'replace'

/**
 * - `create`: a new run waits for its delay and its slots. `swap`: the same, in place of a run that has not begun.
 * - `follow`: a new run is created when this one ends.
 * - `reopen`: the run waits for the rest of its delay, and for its slots.
 * - `attempt`: the failing step runs again as soon as the run has a slot.
 */
export type Effect = 'create' | 'swap' | 'follow' | 'save' | 'cancel' | 'terminate' | 'reopen' | 'attempt' | 'delete'

const OPEN = { signal: 'save', cancel: 'cancel', terminate: 'terminate' } as const
const ENDED = { replace: 'create', remove: 'delete' } as const

/** An event without a cell is refused, and changes nothing. */
export const TABLE: Readonly<Record<State, Partial<Record<Event, Effect>>>> = {
  none: { start: 'create', replace: 'create' },
  delayed: { ...OPEN, replace: 'swap' },
  'in line': { ...OPEN, replace: 'swap' },
  running: { ...OPEN, replace: 'follow' },
  blocked: { ...OPEN, replace: 'follow', retry: 'attempt' },
  failed: { ...ENDED, retry: 'reopen' },
  cancelled: { ...ENDED, retry: 'reopen' },
  completed: ENDED,
  terminated: ENDED,
}
