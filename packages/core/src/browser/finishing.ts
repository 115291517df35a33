// The first step of a graceful stop. `kernel/cell/finishing.ts` has the same rules for nodes, with their reasons.
import { isAwaited } from '../kernel/ask/origin.ts'
import { RUNNING, STOPPING } from '../kernel/supervision/states.ts'
import type { Cell, Life } from './cell.ts'
import type { QueuedMessage } from './queue.ts'

/** Whether a stop may wait for requests. A failure and a restart of an ancestor do not. */
export function mayFinish(cell: Cell): boolean {
  return endingsOf(cell).every(({ state, ending }) => state === STOPPING && ending!.reason === 'stopped')
}

/** The actor, and the ancestors whose ends wait for its end. */
export function endingsOf(cell: Cell): readonly Cell[] {
  const above = cell.parent?.keepsChildren === false ? endingsOf(cell.parent) : []
  return cell.ending ? [cell, ...above] : above
}

/** Whether the stop of its system finds tells that an actor has accepted. */
export function hasTellsToFinish({ page, state, front, back, beside, mailbox }: Cell): boolean {
  if (page.stoppingSinceMs === undefined || state > RUNNING) return false
  return Boolean(mailbox?.size) || [front, back, beside].flat().some(({ own, origin }) => !own && origin === null)
}

/** Whether an actor or one of its descendants has work that may need other actors. `system/quiescence.ts` has the reasons. */
export function hasOpenWork(cell: Cell): boolean {
  const { life, state, pending, stash, children } = cell
  if (state !== RUNNING || life === null) return false
  const hasRequests = (pending.size > 0 || owesReplies(life)) && !life.hasSignal
  const awaitsUnstash = stash.length > 0 && life.tasks + life.pipes > 0
  return hasRequests || awaitsUnstash || children.some(hasOpenWork)
}

/** Whether a caller waits for a request that is deferred, stashed, or forwarded into the mailbox. */
export function hasBegunRequests(cell: Cell): boolean {
  const queued = cell.front.length + cell.back.length + cell.beside.length + (cell.mailbox?.size ?? 0)
  return awaitsMessages(cell) || (!cell.ending!.byItself && queued > 0 && cell.hasForwarded === true)
}

/** Whether a request may need a further message, such as the result of a pipe. */
function awaitsMessages({ life, stash, ending }: Cell): boolean {
  if (life !== null && owesReplies(life)) return true
  return !ending!.byItself && stash.some(({ origin }) => isAwaited(origin))
}

export function owesReplies({ owed }: Life): boolean {
  return owed.values().some(isAwaited)
}

/** Whether a stopping actor handles a message. */
export function isNeeded(cell: Cell, { own, origin }: QueuedMessage): boolean {
  if (!cell.ending?.isFinishing) return false
  if (own) return cell.pending.size > 0 || awaitsMessages(cell)
  if (cell.ending.byItself) return false
  return origin === null ? awaitsMessages(cell) : origin.isHandled === true
}

/** Whether an error fails only its own request: the actor has resumed, or is finishing its requests. */
export function survivesErrors({ state, ending }: Cell): boolean {
  return state === RUNNING || ending?.isFinishing === true
}
