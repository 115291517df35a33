// Admission control for the mailbox of a plain actor.

import { askIn, type Origin } from '../ask/origin.ts'
import type { Cell } from '../cell/cell.ts'
import { type DueAsk, hasWaited } from './admission.ts'
import { dueAskOf, inScopeOf } from './overload.ts'

/** False for most asks, whose handlers are then called directly. */
export function needsAdmission(cell: Cell, origin: Origin): boolean {
  const ask = askIn(origin)
  if (ask.isRefusable !== true) return false
  if (cell.dispatcher.hasLanes || cell.admission !== null || cell.waiting?.slots != null) return true
  if (ask.heldLimits?.length) return true
  return cell.waiting !== null && hasWaited(ask.remainingMs() ?? Number.POSITIVE_INFINITY, ask.timeoutMs!)
}

/** Refuses an ask at its turn, or calls `handle` and times the handler. */
export function admit(
  cell: Cell,
  origin: Origin,
  payload: unknown,
  handle: (cell: Cell, origin: Origin, payload: unknown) => void,
): void {
  const { overload } = cell.host
  const turn = (): void => handle(cell, origin, payload)
  if (isInfrastructure(cell)) return void turn()
  const ask = refusableAsk(cell, origin)
  if (ask?.remainingMs === 0) {
    overload.count(cell.actor.id, 'expired')
    return void turn()
  }
  if (ask !== null && overload.refuses(cell.actor, cell, ask)) return void overload.refuse(cell.actor.id, origin)

  const onEnd = ask === null ? null : overload.time(cell.actor, cell, ask)
  const promise = cell.dispatcher.promiseOfTurn(() => inScopeOf(origin, turn))
  if (onEnd === null) return
  if (promise === null) onEnd()
  else promise.then(onEnd, onEnd)
}

/** See `Overload.limitWait`. A local caller needs no refusal, because its timeout says that no handler has started. */
export function limitWait(cell: Cell, origin: Origin): void {
  const { overload } = cell.host
  const remote = askIn(origin)
  const ask = remote.waitLimit === null && overload.hasLane(cell.actor) ? refusableAsk(cell, origin) : null
  if (ask !== null) remote.waitLimit = overload.limitWait(cell.actor, ask, () => overload.refuse(cell.actor.id, origin))
}

/** Counts an ask that has run out of time while its handler awaited something. */
export function countExpiredInHandler(cell: Cell, origin: Origin): void {
  if (refusableAsk(cell, origin) !== null) cell.host.overload.count(cell.actor.id, 'expired-in-handler')
}

/** Null for any message but an ask, for Troupe's own actors, and for names that begin with `$`. */
export function refusableAsk(cell: Cell, origin: Origin): DueAsk | null {
  const isRefusable = askIn(origin).isRefusable === true && !origin.message.startsWith('$')
  return isRefusable && !isInfrastructure(cell) ? dueAskOf(origin, origin.message) : null
}

/** A handler passes an ask on, or answers with the failure of another. If the handler is the user's, the ask is no longer `not-sent`. */
export function markHandledBy(cell: Cell, origin: Origin | null): void {
  if (origin !== null && !isBuiltIn(cell)) origin.markHandled?.()
}

/** See `builtIn`. */
export function isBuiltIn(cell: Cell): boolean {
  return cell.actor.isBuiltIn === true || cell.actor.isRouter === true || isInfrastructure(cell)
}

/** A protocol in Troupe's namespace exempts no children, because those of a singleton's manager are the program's. */
function isInfrastructure(cell: Cell): boolean {
  for (let above: Cell | null = cell; above !== null; above = above.parent)
    if (above.actor.isNeverRefused === true) return true
  return cell.kind === null || cell.actor.id.startsWith('troupe.') || cell.actor.id.startsWith('troupe/')
}
