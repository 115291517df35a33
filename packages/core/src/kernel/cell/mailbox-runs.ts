// The slow path of `Cell.receive`. A mailbox run is an entry of the ring that handles the messages in the actor's own queues.

import { asyncContext } from '../../host/isolation.ts'
import { type Envelope, nameOf, type Origin } from '../ask/origin.ts'
import { noteSetupTrouble } from '../diagnostics/lateness.ts'
import { EARLY_RUN } from '../dispatch/dispatcher.ts'
import { Fifo, UnboundedMailbox } from '../mailbox/fifo.ts'
import { Slots } from '../overload/gate.ts'
import { RESTARTING, STOPPED, STOPPING } from '../supervision/states.ts'
import type { Cell } from './cell.ts'
import * as interleaving from './interleaving.ts'
import * as lifecycle from './lifecycle.ts'
import { MODES } from './modes.ts'
import { admitOffers, outletChanged } from './offers.ts'
import { HIGH_WATER, takeOldest, type Waiting, waitingIn } from './waiting.ts'

const { DISTURBED, FRESH, QUEUED } = MODES

// Entries of the ring that are not messages.

const START: unknown = Object.freeze({ entry: 'start' })
const MAILBOX_RUN: unknown = Object.freeze({ entry: 'mailbox run' })

export function receiveQueued(cell: Cell, envelope: unknown, payload: unknown): void {
  if (envelope === MAILBOX_RUN) return void runInTurn(cell)
  if (envelope === EARLY_RUN) return void runEarly(cell)
  if (envelope === START) return void startInTurn(cell)
  if (envelope === interleaving.INTERLEAVED_RUN) return void interleaving.runNext(cell)
  if (typeof envelope !== 'string' && envelope instanceof Slots) return void runInSlot(cell, envelope)
  cell.inRing--
  const waiting = cell.ownWaiting
  if (cell.canHandle && waiting.deferred === null) cell.handle(envelope as Envelope, payload)
  else if (cell.state === STOPPED) cell.undelivered('stopped', envelope as Envelope, payload)
  else if (cell.interleavedNames?.has(nameOf(envelope as Envelope)) === true && interleaving.mayOvertake(cell, waiting))
    interleaving.handle(cell, envelope as Envelope, payload)
  else {
    waiting.deferred ??= new Fifo()
    waiting.deferred.push(envelope, payload)
    if (typeof envelope !== 'string') noteSetupTrouble(cell, envelope as Origin)
    cell.dispatcher.putAside()
  }
  if (cell.inRing > 0) return
  lifecycle.ringEmptied(cell)
  if (waiting.outlet !== null) outletChanged(cell)
  cell.schedule()
}

function runInTurn(cell: Cell): void {
  cell.ownWaiting.isRunPosted = false
  if (cell.actor.isUrgent === true) cell.dispatcher.urgent.delete(cell)
  runMailbox(cell)
}

function runInSlot(cell: Cell, slots: Slots): void {
  slots.use(() => (cell.canHandle ? runMailbox(cell) : interleaving.runNext(cell)))
}

/** The posted run stays in the ring, and may find nothing. */
function runEarly(cell: Cell): void {
  if (waitingIn(cell.ownWaiting) > 0) runMailbox(cell)
  else cell.dispatcher.putAside()
}

/** Handles only the messages that are queued now, so that an actor that sends to itself cannot starve the others. */
function runMailbox(cell: Cell): void {
  const waiting = cell.ownWaiting
  if (!cell.canHandle) {
    cell.dispatcher.putAside()
    return void cell.schedule()
  }
  const { dispatcher } = cell
  const most = waiting.slots === null ? dispatcher.beginRun() : 1
  const queued = waitingIn(waiting)
  if (queued > 0) waiting.taken++
  // There is usually only one queue. Code that creates another one sets DISTURBED.
  const sole = waiting.deferred === null && waiting.interleaved === null ? waiting.mailbox : null
  cell.mode &= ~DISTURBED
  // biome-ignore lint/complexity/useMathMinMax: Math.min would have it counted in floating point
  for (let left = queued < most ? queued : most; left > 0; left--) {
    const queue = sole === null ? takeOldest(waiting) : sole.take() ? sole : null
    if (queue === null) break
    const { head: envelope, payload } = queue
    // Waiting offers get the free slot before the handler can send a message. An outlet first has to count this one.
    if (waiting.offers !== null && waiting.outlet === null) admitOffers(waiting, waiting.offers)
    // A run in a slot has one message, which must stay in the scope of that slot.
    if (asyncContext.isChanged === false || waiting.slots !== null) cell.handle(envelope as Envelope, payload)
    else handleIsolated(cell, envelope as Envelope, payload)
    if (cell.mode !== QUEUED || (left > 1 && dispatcher.isRunOver())) break
  }
  if (waiting.outlet !== null) outletChanged(cell)
  cell.schedule()
}

function handleIsolated(cell: Cell, envelope: Envelope, payload: unknown): void {
  cell.dispatcher.taskContext.run(() => cell.handle(envelope, payload))
}

/** Posts a run if a queued message can be handled. If the queues are empty, the actor returns to DIRECT. */
export function scheduleRun(cell: Cell): void {
  const waiting = cell.ownWaiting
  if (!cell.canHandle) {
    if (cell.interleavedNames !== null) interleaving.schedule(cell, waiting, cell.interleavedNames)
    if (cell.state === RESTARTING) lifecycle.wanted(cell)
    return
  }
  if (waiting.isRunPosted) return
  const queued = waitingIn(waiting)
  // A queue that has shrunk to a quarter of the length last reported is reported again when it grows again.
  while (waiting.highWater > HIGH_WATER && queued < waiting.highWater / 8) waiting.highWater /= 2
  if (queued > 0) {
    if (waiting.slots !== null) return void waiting.slots.request()
    waiting.isRunPosted = true
    cell.dispatcher.postRun(cell, MAILBOX_RUN, waiting.endsWithMarker ? queued - 1 : queued)
    if (queued === 1) waiting.endsWithMarker = false
    if (cell.actor.isUrgent === true) cell.dispatcher.urgent.add(cell)
    return
  }
  if (cell.dispatcher.hasLanes) cell.dispatcher.lanes.of(cell.kind)?.idle(cell)
  if (waiting.admission?.isCalm === true) waiting.admission = null
  waiting.unstashed = null
  waiting.interleaved = null
  waiting.deferred = null
  waiting.unsorted = false
  // An idle actor must not keep the last payload.
  waiting.mailbox?.forget()
  if (cell.state === STOPPING) return
  if (cell.host.queuesOnly || cell.actor.isUrgent === true || waiting.offers !== null || waiting.slots !== null) return
  if (waiting.rejectsTell !== null) return
  if (waiting.mailbox === null || waiting.mailbox instanceof UnboundedMailbox) cell.mode &= ~(QUEUED | DISTURBED)
}

// The first start

/**
 * Schedules the first start after all messages that were sent before, or immediately for an actor that a setup has spawned. If a
 * handler spawns thousands, their setups alternate with other messages, so the garbage collector copies fewer live actors.
 */
export function postStart(cell: Cell): void {
  const { dispatcher } = cell
  if (dispatcher.inStep) return void dispatcher.signal(cell, 'start')
  cell.mode |= FRESH
  dispatcher.post(cell, START, undefined)
}

function startInTurn(cell: Cell): void {
  cell.mode &= ~FRESH
  cell.dispatcher.beginStep()
  if (cell.dispatcher.hasLanes === true && cell.inRing === 0 && cell.queued > 0) startAndRun(cell, cell.ownWaiting)
  else cell.setUp()
}

/** The first messages have waited as long as the start, so they do not pass through a lane again. */
function startAndRun(cell: Cell, waiting: Waiting): void {
  waiting.isRunPosted = true
  cell.setUp()
  waiting.isRunPosted = false
  if (cell.inRing === 0 && waiting.slots === null && cell.dispatcher.resumeMessages()) runMailbox(cell)
  else cell.schedule()
}

// Suspension

/** Pauses the handling of messages. A pending handler and lifecycle steps continue. */
export function suspend(cell: Cell): boolean {
  if (cell.state >= STOPPING) return false
  cell.useQueues()
  cell.ownWaiting.suspended = true
  return true
}

export function resume(cell: Cell): boolean {
  if (cell.waiting?.suspended === true) {
    cell.waiting.suspended = false
    cell.schedule()
  }
  return cell.state < STOPPED
}
