import { toError } from '../../host/errors.ts'
import { RenewedSet } from '../../host/renewed.ts'
import { answerWith } from '../ask/late-answers.ts'
import { type Envelope, nameOf, type Origin, originOf } from '../ask/origin.ts'
import { TracedEnvelope, untraced } from '../diagnostics/tracing.ts'
import { TURN_MESSAGES } from '../dispatch/dispatcher.ts'
import { Fifo, UnboundedMailbox } from '../mailbox/fifo.ts'
import type { Mailbox } from '../mailbox/mailbox.ts'
import { needsAdmission, onTurn } from '../overload/gate.ts'
import { RUNNING } from '../supervision/states.ts'
import type { Cell } from './cell.ts'
import type { PendingHandler } from './cell-host.ts'
import { callHandler } from './handler-table.ts'
import { turnEnded } from './lifecycle.ts'
import { promiseOf } from './promise-of.ts'
import { callTraced, turnFailed, turnRejected, turnResolved } from './turns.ts'
import type { Waiting } from './waiting.ts'
import { endWork, takeWork, type Work } from './work.ts'

/**
 * The option `interleave`: messages that need not wait for a pending handler. They have a queue of their own, and overtake those
 * that have to wait, but no other interleaved one.
 */

/** An entry of the ring that is no message: it handles the next interleaved one. */
export const INTERLEAVED_RUN: unknown = Object.freeze({ entry: 'interleaved run' })

/** Queues a message for a handler beside the pending one. @returns false if it has to wait in the mailbox */
export function enqueue(cell: Cell, waiting: Waiting, mailbox: Mailbox, envelope: Envelope, payload: unknown): boolean {
  // A bounded mailbox stays bounded: no more than one turn allows may bypass it. Messages still in the ring come first.
  const hasRoom = mailbox instanceof UnboundedMailbox || (waiting.interleaved?.size ?? 0) < TURN_MESSAGES
  if (!hasRoom || cell.inRing > 0) {
    waiting.unsorted = true
    return false
  }
  if (!mayOvertake(cell, waiting)) return false
  waiting.interleaved ??= new Fifo()
  waiting.interleaved.push(envelope, payload)
  post(cell, waiting)
  return true
}

/** Whether an interleaved message may be handled now. */
export function mayOvertake(cell: Cell, waiting: Waiting): boolean {
  if (!waiting.unsorted && interleaves(cell, waiting)) return true
  waiting.unsorted = true
  return false
}

/** Whether a handler is pending that others may run beside. */
function interleaves(cell: Cell, { busy, suspended }: Waiting): boolean {
  return busy && !suspended && cell.state === RUNNING && !cell.isSettingUp
}

/** Posts a run if a message waits that may be handled. */
export function schedule(cell: Cell, waiting: Waiting, names: ReadonlySet<string>): void {
  if (!interleaves(cell, waiting)) return
  if (waiting.unsorted) sort(waiting, names)
  post(cell, waiting)
}

function post(cell: Cell, waiting: Waiting): void {
  if (waiting.interleavedPosted || waiting.interleaved === null || waiting.interleaved.size === 0) return
  if (waiting.slots !== null) return void waiting.slots.request()
  waiting.interleavedPosted = true
  cell.dispatcher.post(cell, INTERLEAVED_RUN, undefined)
}

/** Moves messages of these names into `interleaved`, the oldest first. */
function sort(waiting: Waiting, names: ReadonlySet<string>): void {
  waiting.unsorted = false
  const { mailbox } = waiting
  const interleaved = new Fifo()
  const deferred = new Fifo()
  for (const queue of [
    waiting.unstashed,
    waiting.interleaved,
    waiting.deferred,
    mailbox instanceof UnboundedMailbox ? mailbox : null,
  ]) {
    while (queue?.take()) {
      const place = names.has(nameOf(queue.head as Envelope)) ? interleaved : deferred
      place.push(queue.head, queue.payload)
    }
  }
  waiting.unstashed = null
  waiting.interleaved = interleaved
  waiting.deferred = deferred
}

export function runNext(cell: Cell): void {
  const waiting = cell.ownWaiting
  const { interleaved } = waiting
  waiting.interleavedPosted = false
  if (interleaved !== null && interleaves(cell, waiting) && interleaved.take())
    handle(cell, interleaved.head as Envelope, interleaved.payload)
  else cell.dispatcher.putAside()
  cell.schedule()
}

export function handle(cell: Cell, envelope: Envelope, payload: unknown): void {
  if (typeof envelope !== 'string' && needsAdmission(cell, envelope)) onTurn(cell, envelope, payload, runTurn)
  else runTurn(cell, envelope, payload)
}

function runTurn(cell: Cell, queued: Envelope, payload: unknown): void {
  const envelope = untraced(queued)
  const origin = originOf(envelope)
  if (origin !== null && !origin.begin()) return
  const { dispatcher } = cell
  const waiting = cell.ownWaiting
  const pending = cell.origin
  dispatcher.envelope = envelope
  dispatcher.payload = payload
  cell.origin = origin
  waiting.interleaving = true
  let result: unknown
  let failure: Error | null = null
  try {
    result =
      queued instanceof TracedEnvelope
        ? callTraced(cell, queued, payload)
        : callHandler(cell, nameOf(envelope), payload)
  } catch (thrown) {
    failure = toError(thrown)
  }
  const answerTo = cell.takeOrigin()
  waiting.interleaving = false
  cell.origin = pending
  const promise = promiseOf(result)
  if (promise !== null) return void awaitTurn(cell, promise, envelope, answerTo)
  if (failure !== null) return void turnFailed(cell, envelope, answerTo, failure)
  if (answerTo !== null) answerWith(answerTo, result, cell)
  cell.host.hooks?.handled(envelope, null)
}

function awaitTurn(cell: Cell, promise: Promise<unknown>, envelope: Envelope, origin: Origin | null): void {
  const waiting = cell.ownWaiting
  const { dispatcher } = cell
  // The dispatcher has no envelope if the handler has stashed the message.
  const message = {
    envelope: dispatcher.envelope as Envelope | null,
    payload: dispatcher.payload,
    origin,
    turn: dispatcher.turn,
  }
  const turn = new InterleavedTurn(cell, envelope, origin, dispatcher.lastCheckMs)
  waiting.interleavedTurns ??= new RenewedSet()
  waiting.interleavedTurns.add(turn)
  cell.host.pendingHandlers.add(turn)
  dispatcher.promise = promise
  promise.then(
    (value) => {
      if (ends(cell, turn)) turnResolved(cell, message, value)
    },
    (reason) => {
      if (ends(cell, turn)) turnRejected(cell, envelope, origin, toError(reason))
    },
  )
}

/** @returns false when the turn belongs to an incarnation that is over */
function ends(cell: Cell, turn: InterleavedTurn): boolean {
  endWork(turn.work)
  if (cell.waiting?.interleavedTurns?.delete(turn) !== true) {
    cell.host.report({ type: 'stale-result', path: cell.path })
    return false
  }
  cell.life?.onProgress?.()
  if (cell.state !== RUNNING) turnEnded(cell)
  return true
}

/** A pending handler that the mailbox does not wait for. */
export class InterleavedTurn implements PendingHandler {
  readonly #cell: Cell
  readonly #envelope: Envelope
  readonly origin: Origin | null
  readonly sinceMs: number
  /** The dispatcher's number for the turn. */
  readonly number: number
  readonly work: Work | null = takeWork()
  watched = false

  constructor(cell: Cell, envelope: Envelope, origin: Origin | null, sinceMs: number) {
    this.#cell = cell
    this.#envelope = envelope
    this.origin = origin
    this.sinceMs = sinceMs
    this.number = cell.dispatcher.turn
  }

  get path(): string {
    return this.#cell.path
  }

  get pending(): string | null {
    return this.#cell.waiting?.interleavedTurns?.has(this) === true ? nameOf(this.#envelope) : null
  }

  get queued(): number {
    return this.#cell.queued
  }
}
