// Admission control for the mailbox of a plain actor.
import { UnboundedMailbox } from '../../mailbox/fifo.ts'
import { Admission } from '../../runtime/admission.ts'
import type { Origin } from '../ask/origin.ts'
import type { Cell } from './cell.ts'
import type { Waiting } from './waiting.ts'

/** Most queues are empty again within this time, in ms, and are never measured. */
const UNMEASURED_MS = 50

/** Called at the first visit in a slice, and at each visit of a slow queue. */
export function measureVisit({ dispatcher, ownWaiting: waiting }: Cell, queued: number): void {
  const nowMs = dispatcher.lastLookMs
  waiting.admission?.took(waiting.unmeasured)
  waiting.unmeasured = 0
  if (waiting.admission === null && queued > 1) {
    waiting.backlogSinceMs ??= Math.floor(nowMs)
    if (nowMs - waiting.backlogSinceMs >= UNMEASURED_MS) waiting.admission = new Admission()
  }
  waiting.admission?.serving(nowMs, queued)
  waiting.measuredSlice = waiting.admission?.isSlow === true ? -1 : dispatcher.slices
}

/** Called when the actor becomes idle after a backlog. */
export function measureRest(waiting: Waiting, nowMs: number): void {
  waiting.admission?.rest()
  if (waiting.admission?.isOverloaded(nowMs) === true) return
  waiting.admission = null
  waiting.backlogSinceMs = null
}

/** Refuses an arriving ask that would wait too long. @returns whether it did */
export function refusesArrival(cell: Cell, origin: Origin): boolean {
  const { overload } = cell.host
  const mailbox = cell.waiting?.mailbox ?? null
  // In any other mailbox, the ask may overtake or displace the queued messages.
  const isLast =
    (mailbox === null || mailbox instanceof UnboundedMailbox) && !cell.interleavedNames?.has(origin.message)
  const remainingMs = isLast ? refusableMs(cell, origin) : null
  if (remainingMs === null || overload.admitsArrival(cell.actor.id, cell, remainingMs)) return false
  overload.refuse(cell.actor.id, origin)
  return true
}

/** Refuses an ask that has waited too long for its handler to end in time. @returns whether it did */
export function refusesTurn(cell: Cell, origin: Origin): boolean {
  const { overload } = cell.host
  const remainingMs = refusableMs(cell, origin)
  if (remainingMs === null) return false
  if (remainingMs > 0 && overload.admitsTurn(cell.actor.id, cell, remainingMs)) return false
  cell.admission?.skipped()
  if (remainingMs === 0) {
    overload.missed(cell.actor.id)
    overload.expired(cell.actor.id, cell)
  } else overload.refuse(cell.actor.id, origin)
  return remainingMs > 0
}

/** The time that an ask has left. Null for any other message, for Troupe's own actors, and for names that begin with `$`. */
export function refusableMs(cell: Cell, origin: Origin): number | null {
  let ask = origin
  while (ask.inner != null) ask = ask.inner
  const isRefusable = ask.isRefusable === true && cell.kind !== null && !origin.message.startsWith('$')
  return isRefusable && !isInfrastructure(cell) ? ask.remainingMs() : null
}

/** A protocol in Troupe's namespace exempts no children, because those of a singleton's manager are the program's. */
function isInfrastructure(cell: Cell): boolean {
  for (let above: Cell | null = cell; above !== null; above = above.parent)
    if (above.actor.isNeverRefused === true) return true
  return cell.actor.id.startsWith('troupe.') || cell.actor.id.startsWith('troupe/')
}
