// The first step of a graceful stop: the actor finishes the requests that a handler has begun, and takes no new ones.

import type { DeadLetterReason } from '../actor/dead-letter.ts'
import { threadLoadOf } from '../actor/threading.ts'
import { askIn, type Envelope, originOf } from '../ask/origin.ts'
import { Fifo } from '../mailbox/fifo.ts'
import { STOPPING } from '../supervision/states.ts'
import { isBuiltIn } from './built-in.ts'
import type { Cell } from './cell.ts'
import type { LocalTarget } from './cell-host.ts'
import type { Ending } from './life.ts'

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

/**
 * Whether the stop of its system finds tells that an actor has accepted. Their senders cannot repeat them, unlike the callers of
 * queued asks. A message whose kind cannot be seen counts as a tell.
 */
export function hasTellsToFinish(cell: Cell): boolean {
  const { host, waiting } = cell
  if (!host.isStopping || !mayFinish(cell)) return false
  if (threadLoadOf(cell.ref).holdsTells === true) return true
  if (cell.inRing > 0) return true
  if (waiting === null || waiting.suspended) return false
  return [waiting.unstashed, waiting.interleaved, waiting.deferred, waiting.mailbox].some((queue) =>
    queue instanceof Fifo ? queue.some((envelope) => isTell(envelope as Envelope)) : (queue?.size ?? 0) > 0,
  )
}

/** Whether a dead letter is a tell of the user that a stop has cost. */
export function isLostAtStop(cell: Cell, reason: DeadLetterReason, envelope: Envelope): boolean {
  const isUsers = !isBuiltIn(cell) || cell.actor.isRouter === true
  return (reason === 'stopping' || reason === 'stopped') && isUsers && isTell(envelope)
}

/** A router or another node may have given a tell an origin. */
function isTell(envelope: Envelope): boolean {
  if (typeof envelope === 'string') return true
  return !envelope.own && (envelope.remainingMs() === null || askIn(envelope).isForTell === true)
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
export function isNeeded(cell: Cell, envelope: Envelope): boolean {
  const { ending } = cell
  if (ending?.isFinishing !== true) return false
  const origin = originOf(envelope)
  // A pending handler may still defer its reply.
  if (origin?.own === true) return cell.busy || awaitsMessages(cell, ending)
  if (ending.byItself) return false
  return isTell(envelope) ? awaitsMessages(cell, ending) : askIn(origin!).isHandled === true
}
