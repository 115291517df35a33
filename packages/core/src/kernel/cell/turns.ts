// The turns beside the fast path: the message is traced, or the handler throws or returns a promise.
import { HandlerOverdueError, toError } from '../../host/errors.ts'
import type { Forwarded } from '../actor/protocol.ts'
import { causeOfInterruption, failFor, interruptionOf } from '../ask/ask-failure.ts'
import { answerWith } from '../ask/late-answers.ts'
import { NO_TURN } from '../ask/nested-ask.ts'
import { type Envelope, nameOf, type Origin, originOf, PipeResult } from '../ask/origin.ts'
import { PendingAsk } from '../ask/pending-ask.ts'
import { resumeTrace, type TracedEnvelope } from '../diagnostics/tracing.ts'
import { onExpired } from '../overload/gate.ts'
import { BY_WORK } from '../supervision/judge.ts'
import { RUNNING } from '../supervision/states.ts'
import { type Message, sweepLateAnswers } from './answering.ts'
import type { Cell } from './cell.ts'
import type { PendingHandler } from './cell-host.ts'
import { callHandler } from './handler-table.ts'
import * as lifecycle from './lifecycle.ts'
import { promiseOf } from './promise-of.ts'
import { endWork, followFromNowOn, takeWork, type Work } from './work.ts'

/** Calls the handler of a message in its trace context. */
export function handleTraced(cell: Cell, traced: TracedEnvelope, payload: unknown): void {
  const { envelope } = traced
  const origin = originOf(envelope)
  if (origin !== null && !origin.begin()) return
  const { dispatcher } = cell
  dispatcher.envelope = envelope
  dispatcher.payload = payload
  cell.origin = origin
  let result: unknown
  try {
    result = callTraced(cell, traced, payload)
  } catch (thrown) {
    turnFailed(cell, envelope, cell.takeOrigin(), toError(thrown))
    return
  }
  const promise = promiseOf(result)
  if (promise !== null) awaitTurn(cell, promise)
  else cell.answer(result)
}

export function callTraced(cell: Cell, traced: TracedEnvelope, payload: unknown): unknown {
  return traced.call(() => callHandler(cell, traced.message, payload))
}

/**
 * Handles the error of a handler. The actor does not fail if the asker's timeout or the actor's stop has interrupted the handler.
 *
 * @param handled the message, unless it was stashed
 */
export function turnFailed(
  cell: Cell,
  envelope: Envelope | null,
  origin: Origin | null,
  error: Error,
  handled: unknown = envelope,
): void {
  const { tracing } = cell.host
  const trace = tracing?.takeContextOf(error)
  const interruption = interruptionOf(error, origin, cell.incarnation?.ownSignal ?? null)
  if (origin !== null) {
    if (interruption === 'timeout' || origin.remainingMs() === 0) onExpired(cell, origin)
    if (interruption === null) failFor(origin, error)
    else origin.abandoned(interruption, causeOfInterruption(error))
  }
  if (envelope !== null) cell.host.hooks?.handled(envelope, error)
  if (interruption !== null) return
  const isRequest = typeof handled === 'string' || (handled as Origin | null)?.own === false
  const circumstances = isRequest ? { ...BY_WORK, byRequest: true } : BY_WORK
  const failed = envelope ?? (handled as Envelope | null | undefined)
  const named = failed == null ? circumstances : { ...circumstances, message: nameOf(failed) }
  // Loggers and error trackers read the request from the context.
  resumeTrace(tracing, trace, () => lifecycle.failed(cell, error, named))
  if (!cell.survivesErrors) return
  if (envelope instanceof PipeResult) cell.incarnation?.failReplyTo(envelope.request, error)
  else if (origin === null) cell.incarnation?.failReplyTo(envelope, error)
}

/** Answers a message whose handler has awaited something, and then returned `value`. */
export function turnResolved(cell: Cell, message: Message, value: unknown): void {
  try {
    cell.incarnation?.lateAnswers?.returned(message, value)
  } catch (thrown) {
    return void turnRejected(cell, message.envelope, message.origin, toError(thrown))
  }
  const { envelope, origin } = message
  if (origin?.remainingMs() === 0) onExpired(cell, origin)
  if (origin !== null) answerWith(origin, value, cell)
  if (envelope !== null) cell.host.hooks?.handled(envelope, null)
  sweepLateAnswers(cell)
}

/** Handles the error of a handler that has awaited something. */
export function turnRejected(cell: Cell, envelope: Envelope | null, origin: Origin | null, error: Error): void {
  turnFailed(cell, envelope, origin, error)
  sweepLateAnswers(cell)
}

/** Blocks the mailbox until the promise of the current handler settles. */
export function awaitTurn(cell: Cell, promise: Promise<unknown>): void {
  const { dispatcher, ownWaiting: waiting } = cell
  waiting.busy = true
  cell.useQueues()
  waiting.turn ??= new PendingTurn(cell)
  const { turn } = waiting
  turn.envelope = (dispatcher.envelope as Envelope | undefined) ?? null
  turn.payload = dispatcher.payload
  turn.sinceMs = dispatcher.lastCheckMs
  turn.overMs = null
  if (!turn.watched) cell.host.pendingHandlers.add(turn)
  turn.number = dispatcher.turn
  turn.work = takeWork()
  if (turn.work === null && turn.envelope !== null) followFromNowOn(cell, turn.envelope)
  dispatcher.promise = promise
  dispatcher.lanes.awaited(cell, nameOf(turn.envelope ?? ''))
  promise.then(turn.onValue, turn.onReason)
}

/** The pending handler that the mailbox waits for. An incarnation creates at most one of these objects, and reuses it. */
export class PendingTurn implements PendingHandler {
  readonly #cell: Cell
  readonly onValue: (value: unknown) => void
  readonly onReason: (reason: unknown) => void
  /** The message; null once it was stashed. */
  envelope: Envelope | null = null
  payload: unknown = undefined
  sinceMs = 0
  watched = false
  /** The dispatcher's number for the turn. */
  number: number = NO_TURN
  /** Null unless its code is followed. */
  work: Work | null = null
  /** The result of its own `ctx.replyError` after an await. It counts as returned if the handler returns nothing. */
  refusal: Forwarded | undefined = undefined
  /** When its ask was first seen to have expired; null before that. Infinity once this has failed the actor. */
  overMs: number | null = null

  constructor(cell: Cell) {
    this.#cell = cell
    this.onValue = (value) => this.#resolved(value)
    this.onReason = (reason) => this.#rejected(toError(reason))
  }

  get path(): string {
    return this.#cell.path
  }

  get pending(): string | null {
    return this.#isCurrent && this.envelope !== null ? nameOf(this.envelope) : null
  }

  get queued(): number {
    return this.#cell.queued
  }

  endIfOverdue(nowMs: number): void {
    const { envelope } = this
    const limitMs = this.#cell.actor.options?.overdueHandlerMs ?? Number.POSITIVE_INFINITY
    if (limitMs === Number.POSITIVE_INFINITY || envelope === null || typeof envelope === 'string') return
    const ask = envelope.inner ?? envelope
    if (ask.remainingMs() !== 0 || (ask instanceof PendingAsk && ask.isForTell)) return
    this.overMs ??= nowMs
    const overdueMs = nowMs - this.overMs
    if (overdueMs < limitMs || this.queued === 0) return
    // Fail only once: the supervisor may resume the actor.
    this.overMs = Number.POSITIVE_INFINITY
    this.#cell.fail(new HandlerOverdueError(this.path, envelope.message, overdueMs))
  }

  /** Whether this handler is pending, and belongs to the current incarnation. */
  get #isCurrent(): boolean {
    const { waiting } = this.#cell
    return waiting?.busy === true && waiting.turn === this
  }

  #resolved(returned: unknown): void {
    const cell = this.#cell
    const { envelope, payload } = this
    const value = returned === undefined ? this.refusal : returned
    if (cell.dispatcher.lanes.timesContinuations === true)
      cell.dispatcher.lanes.continued(cell.kind, nameOf(envelope ?? ''), this.sinceMs)
    if (this.#end()) turnResolved(cell, { envelope, payload, origin: cell.takeOrigin(), turn: this.number }, value)
    cell.schedule()
  }

  #rejected(error: Error): void {
    const cell = this.#cell
    const { envelope } = this
    if (this.#end()) turnRejected(cell, envelope, cell.takeOrigin(), error)
    cell.schedule()
  }

  /** The handler has settled. @returns false if its incarnation has ended */
  #end(): boolean {
    const cell = this.#cell
    endWork(this.work)
    this.work = null
    if (!this.#isCurrent) {
      cell.host.report({ type: 'stale-result', path: cell.path })
      return false
    }
    cell.ownWaiting.busy = false
    this.envelope = null
    this.payload = undefined
    this.refusal = undefined
    if (cell.state !== RUNNING) lifecycle.turnEnded(cell)
    return true
  }
}
