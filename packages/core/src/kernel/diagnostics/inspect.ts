import { nameOf } from '../ask/origin.ts'
import type { Cell } from '../cell/cell.ts'
import { RESTARTING, STARTING, STOPPING } from '../supervision/states.ts'

/**
 * Names the method by which a behaviour says what inspectors are to see of its state, in place of its public
 * fields. A symbol, so that it can be no message.
 *
 * ```ts
 * return { put, get, [inspect]: () => ({ rows: rows.size }) }
 * ```
 * It is called between two messages or while a handler waits, must not wait itself and must change nothing.
 */
export const inspect: unique symbol = Symbol.for('troupe.inspect')

/** Where an actor stands, as inspectors see it. */
export type ActorStatus =
  /** Its setup has not ended yet. */
  | 'starting'
  /** Nothing keeps it from handling the next message. */
  | 'running'
  /** A handler's promise is pending. */
  | 'waiting'
  /** By `system.suspend`. */
  | 'suspended'
  /** Ending one incarnation, or in the wait before the next. */
  | 'restarting'
  | 'stopping'

/** One actor from outside. */
export interface ActorInfo {
  readonly path: string
  /** Id of its definition: what `actor(...)` was given. */
  readonly kind: string
  /** Tells apart the actors that share a kind, such as a `balancer`, a `node` and its `service`. Absent for a plain actor. */
  readonly role?: string
  readonly status: ActorStatus
  /** Name of the message whose handler is pending; null when none is. */
  readonly handling: string | null
  /** Messages in its mailbox. */
  readonly queued: number
  readonly restarts: number
  /** Children that live. */
  readonly children: number
}

export function infoOf(cell: Cell): ActorInfo {
  const { path, queued, restarts, waiting } = cell
  const envelope = waiting?.busy === true ? (waiting.turn?.envelope ?? null) : null
  const handling = envelope === null ? null : nameOf(envelope)
  const children = cell.life?.children?.size ?? 0
  const { id: kind, role } = cell.actor
  const info = { path: path || '/', kind, status: statusOf(cell), handling, queued, restarts, children }
  return role === undefined ? info : { ...info, role }
}

function statusOf(cell: Cell): ActorStatus {
  if (cell.state === STARTING) return 'starting'
  if (cell.state === RESTARTING) return 'restarting'
  if (cell.state >= STOPPING) return 'stopping'
  if (cell.isSettingUp) return 'starting'
  if (cell.waiting?.suspended === true) return 'suspended'
  return cell.busy ? 'waiting' : 'running'
}

/** The state that the behaviour shows to inspectors. @throws what its `[inspect]` throws */
export function shownState({ handlers }: Cell): unknown {
  const show: unknown = Reflect.get(handlers, inspect)
  return typeof show === 'function' ? show.call(handlers) : handlers
}
