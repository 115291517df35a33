// The first step of a graceful stop: the actor finishes the requests that a handler has begun, and takes no new ones.
import { STOPPING } from '../../supervision/states.ts'
import { isTold } from '../ask/caller.ts'
import { askIn, type Head, originOf } from '../ask/origin.ts'
import type { Cell } from './cell.ts'
import type { LocalTarget } from './cell-host.ts'
import type { Ending } from './life.ts'
import { isBuiltIn } from './refusals.ts'
import { untraced } from './tracing.ts'

/** Notes that the mailbox of an actor may hold a request that another actor has begun. */
export function expectForwarded({ target }: { readonly target: LocalTarget }): void {
  if ('ownWaiting' in target) (target as Cell).ownWaiting.hasForwarded = true
}

/** Whether a stop may wait for requests. A failure, a restart of an ancestor and a node that counts as down do not. */
export function mayFinish(cell: Cell): boolean {
  if (isBuiltIn(cell) || cell.host.stopPhases.isUrgent) return false
  return endingsOf(cell).every(({ state, ending }) => state === STOPPING && ending!.reason === 'stopped')
}

/** The actor, and the ancestors whose ends wait for its end. */
export function endingsOf(cell: Cell): readonly Cell[] {
  const cells = [cell]
  for (let above = cell.parent; above?.keepsChildren === false; above = above.parent) cells.push(above)
  return cells.filter(({ ending }) => ending !== null)
}

/** Whether a caller waits for a request that is deferred, stashed, or forwarded into the mailbox. */
export function hasBegunRequests(cell: Cell, ending: Ending): boolean {
  if (awaitsMessages(cell, ending)) return true
  const { waiting } = cell
  return !ending.byItself && waiting !== null && cell.queued > 0 && (waiting.hasForwarded || waiting.unstashed !== null)
}

/** Whether a request may need a further message, such as the result of a pipe. */
function awaitsMessages({ incarnation, waiting }: Cell, { byItself }: Ending): boolean {
  return incarnation?.owesReplies === true || (!byItself && waiting?.stash?.isAwaited() === true)
}

/**
 * Whether a stopping actor handles a message. A tell may be the report that a deferred reply waits for, unless the actor has
 * stopped itself, and so expects nothing more from others.
 */
export function isNeeded(cell: Cell, queued: Head): boolean {
  const { ending } = cell
  if (ending?.isFinishing !== true) return false
  const head = untraced(queued)
  const origin = originOf(head)
  // A pending handler may still defer its reply.
  if (origin?.own === true) return cell.busy || awaitsMessages(cell, ending)
  if (ending.byItself) return false
  const ask = origin && askIn(origin)
  const isTell = isTold(head) || origin!.remainingMs() === null || ask?.isForTell === true
  return isTell ? awaitsMessages(cell, ending) : ask?.isHandled === true
}
