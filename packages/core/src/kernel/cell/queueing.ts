// The slow path of `Cell.enqueue`, for a message that may have to wait in the actor's own queues.

import { isTold } from '../ask/caller.ts'
import { type Head, nameOf, originOf } from '../ask/origin.ts'
import { TracedHead, type Tracing, untraced } from '../diagnostics/tracing.ts'
import { TURN_MESSAGES } from '../dispatch/dispatcher.ts'
import { UnboundedMailbox } from '../mailbox/fifo.ts'
import type { Mailbox } from '../mailbox/mailbox.ts'
import { isMarker } from '../overload/lane.ts'
import { noteSetupTrouble } from '../overload/lateness.ts'
import { limitWait } from '../overload/refusals.ts'
import { STOPPING } from '../supervision/states.ts'
import type { Cell } from './cell.ts'
import { isNeeded } from './finishing.ts'
import * as interleaving from './interleaving.ts'
import * as lifecycle from './lifecycle.ts'
import { MODES } from './modes.ts'
import type { Waiting } from './waiting.ts'

const { DIRECT, FRESH, QUEUED } = MODES

/** The messages of a burst need none of the checks below (`npm run bench -- tell`). */
export function enqueueQueued(cell: Cell, head: Head, payload: unknown): boolean {
  if (typeof head !== 'string') noteSetupTrouble(cell, head)
  const { waiting } = cell
  const isPlain =
    (cell.mode & QUEUED) !== 0 && cell.host.tracing === null && (typeof head === 'string' || !cell.dispatcher.hasLanes)
  if (!isPlain || waiting === null || waiting.plainMailbox === null || cell.state >= STOPPING)
    return enqueueScreened(cell, head, payload)
  return pushInto(cell, waiting.plainMailbox, waiting, head, payload)
}

/** The actor has not started, is busy, is stopping or is observed by hooks, or the node is busy. */
function enqueueScreened(cell: Cell, head: Head, payload: unknown): boolean {
  if (cell.dispatcher.hasLanes) enterBusyNode(cell, head)
  const { tracing } = cell.host
  if (tracing !== null) return enqueueTraced(cell, tracing, head, payload)
  if (tryPost(cell, head, payload)) return true
  const { waiting } = cell
  if (waiting === null || waiting.plainMailbox === null || cell.state >= STOPPING)
    return enqueueChecked(cell, head, payload)
  cell.mode |= QUEUED
  return pushInto(cell, waiting.plainMailbox, waiting, head, payload)
}

function enterBusyNode(cell: Cell, head: Head): void {
  if (cell.waiting !== null) cell.waiting.endsWithMarker = isMarker(head)
  if (typeof head !== 'string') limitWait(cell, head)
}

/** Queues a message with its trace context. */
function enqueueTraced(cell: Cell, tracing: Tracing, head: Head, payload: unknown): boolean {
  const { hooks } = cell.host
  const sent = untraced(head)
  const isTell = isTold(sent)
  // Hooks see the message as it was sent.
  const passing = hooks === null ? { head: sent, payload } : hooks.passing(cell.path, sent, payload)
  if (passing === null) return true
  const traced = head instanceof TracedHead ? head.around(passing.head) : tracing.queued(passing.head, cell)
  return tryPost(cell, traced, passing.payload) || enqueuePassed(cell, traced, passing.payload, isTell)
}

/** @returns false if the message must not enter the ring */
function tryPost(cell: Cell, head: Head, payload: unknown): boolean {
  const { dispatcher } = cell
  if ((cell.mode & ~FRESH) !== DIRECT || cell.inRing >= TURN_MESSAGES) return false
  // In a lane, only a visit can use the rest of the actor's time. An entity sends itself its next message.
  const hasBacklog = cell.inRing > 1 || dispatcher.running === cell
  if (hasBacklog && dispatcher.hasLanes && dispatcher.lanes.of(cell.kind) !== undefined) return false
  cell.inRing++
  dispatcher.post(cell, head, payload)
  return true
}

/** Queues a message that a hook may change, that the actor's stop may reject, or that may be interleaved. */
function enqueueChecked(cell: Cell, head: Head, payload: unknown): boolean {
  const { hooks } = cell.host
  const isTell = isTold(head)
  if (hooks === null || cell.actor.isUnchecked === true) return enqueuePassed(cell, head, payload, isTell)
  const passing = hooks.passing(cell.path, head, payload)
  return passing === null || enqueuePassed(cell, passing.head, passing.payload, isTell)
}

function enqueuePassed(cell: Cell, head: Head, payload: unknown, isTell: boolean): boolean {
  const { hooks } = cell.host
  if (cell.state >= STOPPING && !isNeeded(cell, head)) {
    cell.undelivered(cell.state === STOPPING ? 'stopping' : 'stopped', head, payload)
    return true
  }
  cell.mode |= QUEUED
  const waiting = cell.ownWaiting
  waiting.mailbox ??= new UnboundedMailbox()
  const { mailbox } = waiting
  const { interleavedNames } = cell
  if (isTell && waiting.rejectsTell?.(nameOf(head)) === true) return notQueued(cell, 'rejected', true, head, payload)
  waiting.slots?.arrived(originOf(head))
  if (hooks === null && interleavedNames === null && waiting.slots === null && waiting.rejectsTell === null)
    waiting.plainMailbox = mailbox
  if (interleavedNames?.has(nameOf(head)) === true && interleaving.enqueue(cell, waiting, mailbox, head, payload))
    return true
  return pushInto(cell, mailbox, waiting, head, payload, isTell)
}

function pushInto(
  cell: Cell,
  mailbox: Mailbox,
  waiting: Waiting,
  head: Head,
  payload: unknown,
  isTell: boolean | null = null,
): boolean {
  const pushed = mailbox.push(head, payload)
  if (pushed !== 'queued') return notQueued(cell, pushed, isTell ?? isTold(head), head, payload)
  if (mailbox.size + cell.inRing >= waiting.highWater) reportHighWater(cell, waiting)
  if (cell.inRing === 0 && waiting.visitPosted === false) cell.schedule()
  return true
}

function notQueued(
  cell: Cell,
  pushed: 'rejected' | 'dropped' | 'failed',
  isTell: boolean,
  head: Head,
  payload: unknown,
): boolean {
  // `tell` returns false. An ask is answered instead.
  if (pushed === 'rejected' && isTell) {
    originOf(head)?.undelivered('mailbox-full')
    return false
  }
  cell.undelivered('mailbox-full', head, payload)
  if (pushed === 'failed') lifecycle.overflowed(cell)
  return true
}

function reportHighWater(cell: Cell, waiting: Waiting): void {
  cell.host.report({ type: 'high-water', path: cell.path, queued: cell.queued })
  const mark = waiting.highWater
  waiting.highWater *= 2
  cell.host.mailboxGrew(cell, mark)
}
