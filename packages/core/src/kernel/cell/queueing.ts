// The slow path of `Cell.enqueue`, for a message that may have to wait in the actor's own queues.

import { isTold } from '../ask/caller.ts'
import { type Envelope, nameOf, originOf } from '../ask/origin.ts'
import { noteSetupTrouble } from '../diagnostics/lateness.ts'
import { TracedEnvelope, untraced } from '../diagnostics/tracing.ts'
import { TURN_MESSAGES } from '../dispatch/dispatcher.ts'
import { UnboundedMailbox } from '../mailbox/fifo.ts'
import type { Mailbox } from '../mailbox/mailbox.ts'
import { onQueued } from '../overload/gate.ts'
import { STOPPING } from '../supervision/states.ts'
import type { Cell } from './cell.ts'
import { isNeeded } from './finishing.ts'
import * as interleaving from './interleaving.ts'
import * as lifecycle from './lifecycle.ts'
import { MODES } from './modes.ts'
import type { Waiting } from './waiting.ts'

const { DIRECT, FRESH, QUEUED } = MODES

/** @returns false if the mailbox has rejected a tell */
export function enqueueSlowly(cell: Cell, envelope: Envelope, payload: unknown): boolean {
  if (typeof envelope !== 'string') noteSetupTrouble(cell, envelope)
  const mailbox = mailboxOfBurst(cell, envelope)
  if (mailbox === null) return enqueueInSteps(cell, envelope, payload)
  return pushInto(cell, mailbox, cell.waiting!, envelope, payload)
}

/** A function of its own, so that the path of a burst stays small enough to be inlined (`npm run bench -- tell`). */
function enqueueInSteps(cell: Cell, envelope: Envelope, payload: unknown): boolean {
  if (cell.dispatcher.hasLanes) onQueued(cell, envelope)
  const isTell = isTold(untraced(envelope))
  if (cell.host.hooks !== null || cell.host.tracing !== null) {
    const observed = observe(cell, envelope, payload)
    if (observed === null) return true
    envelope = observed.envelope
    payload = observed.payload
  }
  if (tryPost(cell, envelope, payload)) return true
  if (cell.state >= STOPPING && !isNeeded(cell, envelope)) {
    cell.undelivered(cell.state === STOPPING ? 'stopping' : 'stopped', envelope, payload)
    return true
  }
  return addToOwnQueues(cell, envelope, payload, isTell)
}

/** The mailbox of a busy actor, if the message needs none of the other steps (`npm run bench -- tell`). */
function mailboxOfBurst(cell: Cell, envelope: Envelope): Mailbox | null {
  const { waiting } = cell
  if (waiting === null || (cell.mode & QUEUED) === 0 || cell.state >= STOPPING || cell.host.tracing !== null)
    return null
  return typeof envelope === 'string' || !cell.dispatcher.hasLanes ? waiting.plainMailbox : null
}

/** Shows a message to the hooks, which may change it, and adds its trace context. @returns null if a hook has refused it */
function observe(
  cell: Cell,
  envelope: Envelope,
  payload: unknown,
): { readonly envelope: Envelope; readonly payload: unknown } | null {
  const { hooks, tracing } = cell.host
  // Hooks see the message as it was sent.
  const sent = untraced(envelope)
  const isHooked = hooks !== null && cell.actor.isUnchecked !== true
  const passing = isHooked ? hooks.passing(cell.path, sent, payload) : { envelope: sent, payload }
  if (passing === null || tracing === null) return passing
  const traced =
    envelope instanceof TracedEnvelope ? envelope.around(passing.envelope) : tracing.queued(passing.envelope, cell)
  return { envelope: traced, payload: passing.payload }
}

/** @returns false if the message must not enter the ring */
function tryPost(cell: Cell, envelope: Envelope, payload: unknown): boolean {
  const { dispatcher } = cell
  if ((cell.mode & ~FRESH) !== DIRECT || cell.inRing >= TURN_MESSAGES) return false
  // In a lane, only a mailbox run can use the rest of the actor's time. An entity sends itself its next message.
  const hasBacklog = cell.inRing > 1 || dispatcher.running === cell
  if (hasBacklog && dispatcher.hasLanes && dispatcher.lanes.of(cell.kind) !== undefined) return false
  cell.inRing++
  dispatcher.post(cell, envelope, payload)
  return true
}

/** Adds a message to the mailbox, or to the queue of interleaved messages. */
function addToOwnQueues(cell: Cell, envelope: Envelope, payload: unknown, isTell: boolean): boolean {
  const { hooks } = cell.host
  cell.mode |= QUEUED
  const waiting = cell.ownWaiting
  waiting.mailbox ??= new UnboundedMailbox()
  const { mailbox } = waiting
  const { interleavedNames } = cell
  if (isTell && waiting.rejectsTell?.(nameOf(envelope)) === true)
    return notQueued(cell, 'rejected', true, envelope, payload)
  waiting.slots?.arrived(originOf(envelope))
  if (hooks === null && interleavedNames === null && waiting.slots === null && waiting.rejectsTell === null)
    waiting.plainMailbox = mailbox
  if (
    interleavedNames?.has(nameOf(envelope)) === true &&
    interleaving.enqueue(cell, waiting, mailbox, envelope, payload)
  )
    return true
  return pushInto(cell, mailbox, waiting, envelope, payload, isTell)
}

function pushInto(
  cell: Cell,
  mailbox: Mailbox,
  waiting: Waiting,
  envelope: Envelope,
  payload: unknown,
  isTell: boolean | null = null,
): boolean {
  const pushed = mailbox.push(envelope, payload)
  if (pushed !== 'queued') return notQueued(cell, pushed, isTell ?? isTold(envelope), envelope, payload)
  if (mailbox.size + cell.inRing >= waiting.highWater) reportHighWater(cell, waiting)
  if (cell.inRing === 0 && waiting.isRunPosted === false) cell.schedule()
  return true
}

function notQueued(
  cell: Cell,
  pushed: 'rejected' | 'dropped' | 'failed',
  isTell: boolean,
  envelope: Envelope,
  payload: unknown,
): boolean {
  // `tell` returns false. An ask is answered instead.
  if (pushed === 'rejected' && isTell) {
    originOf(envelope)?.undelivered('mailbox-full')
    return false
  }
  cell.undelivered('mailbox-full', envelope, payload)
  if (pushed === 'failed') lifecycle.overflowed(cell)
  return true
}

function reportHighWater(cell: Cell, waiting: Waiting): void {
  cell.host.report({ type: 'high-water', path: cell.path, queued: cell.queued })
  const mark = waiting.highWater
  waiting.highWater *= 2
  cell.host.mailboxGrew(cell, mark)
}
