// The turns beside the fast path: the message is traced, or the handler throws or returns a promise.
import { HandlerOverdueError, toError } from '../../host/errors.ts'
import type { Forwarded } from '../actor/protocol.ts'
import { causeOfInterruption, failFor, interruptionOf } from '../ask/ask-failure.ts'
import { answerWith } from '../ask/late-answers.ts'
import { NO_TURN } from '../ask/nested-ask.ts'
import { type Head, nameOf, type Origin, originOf, PipeResult } from '../ask/origin.ts'
import { PendingAsk } from '../ask/pending-ask.ts'
import { resumeTrace, type TracedHead } from '../diagnostics/tracing.ts'
import { countExpiredInHandler } from '../overload/refusals.ts'
import { BY_WORK } from '../supervision/judge.ts'
import { RUNNING } from '../supervision/states.ts'
import { type Message, sweepLateAnswers } from './answering.ts'
import type { Cell } from './cell.ts'
import type { PendingHandler } from './cell-host.ts'
import { callHandler } from './handler-table.ts'
import * as lifecycle from './lifecycle.ts'
import { promiseOf } from './promise-of.ts'
import { followFromNowOn } from './work.ts'

/** Calls the handler of a message in its trace context. */
export function handleTraced(cell: Cell, traced: TracedHead, payload: unknown): void {
  const { head } = traced
  const origin = originOf(head)
  if (origin !== null && !origin.begin()) return
  const { dispatcher } = cell
  dispatcher.head = head
  dispatcher.payload = payload
  cell.origin = origin
  let result: unknown
  try {
    result = traced.call(() => callHandler(cell, nameOf(head), payload))
  } catch (thrown) {
    turnFailed(cell, head, cell.takeOrigin(), toError(thrown))
    return
  }
  const promise = promiseOf(result)
  if (promise !== null) awaitTurn(cell, promise)
  else cell.answer(result)
}

/**
 * Handles the error of a handler. The actor does not fail if the asker's timeout or the actor's stop has interrupted the handler.
 *
 * @param handled the message, unless it was stashed
 */
export function turnFailed(
  cell: Cell,
  head: Head | null,
  origin: Origin | null,
  error: Error,
  handled: unknown = head,
): void {
  const { tracing } = cell.host
  const trace = tracing?.takeContextOf(error)
  const interruption = interruptionOf(error, origin, cell.incarnation?.ownSignal ?? null)
  if (origin !== null) {
    if (interruption === 'timeout' || origin.remainingMs() === 0) countExpiredInHandler(cell, origin)
    if (interruption === null) failFor(origin, error)
    else origin.abandoned(interruption, causeOfInterruption(error))
  }
  if (head !== null) cell.host.hooks?.handled(head, error)
  if (interruption !== null) return
  const isRequest = typeof handled === 'string' || (handled as Origin | null)?.own === false
  const circumstances = isRequest ? { ...BY_WORK, byRequest: true } : BY_WORK
  const failed = head ?? (handled as Head | null | undefined)
  const named = failed == null ? circumstances : { ...circumstances, message: nameOf(failed) }
  // Loggers and error trackers read the request from the context.
  resumeTrace(tracing, trace, () => lifecycle.failed(cell, error, named))
  if (!cell.survivesErrors) return
  if (head instanceof PipeResult) cell.incarnation?.failReplyTo(head.request, error)
  else if (origin === null) cell.incarnation?.failReplyTo(head, error)
}

/** Answers a message whose handler has awaited something, and then returned `value`. */
export function turnResolved(cell: Cell, message: Message, value: unknown): void {
  try {
    cell.incarnation?.lateAnswers?.returned(message, value)
  } catch (thrown) {
    return void turnRejected(cell, message.head, message.origin, toError(thrown))
  }
  const { head, origin } = message
  if (origin?.remainingMs() === 0) countExpiredInHandler(cell, origin)
  if (origin !== null) answerWith(origin, value, cell)
  if (head !== null) cell.host.hooks?.handled(head, null)
  sweepLateAnswers(cell)
}

/** Handles the error of a handler that has awaited something. */
export function turnRejected(cell: Cell, head: Head | null, origin: Origin | null, error: Error): void {
  turnFailed(cell, head, origin, error)
  sweepLateAnswers(cell)
}

/** Blocks the mailbox until the promise of the current handler settles. */
export function awaitTurn(cell: Cell, promise: Promise<unknown>): void {
  const { dispatcher, ownWaiting: waiting } = cell
  waiting.busy = true
  cell.useQueues()
  waiting.turn ??= new PendingTurn(cell)
  const { turn } = waiting
  turn.head = (dispatcher.head as Head | undefined) ?? null
  turn.payload = dispatcher.payload
  turn.sinceMs = dispatcher.lastLookMs
  turn.overMs = null
  if (!turn.watched) cell.host.pendingHandlers.add(turn)
  turn.number = dispatcher.turn
  turn.isFollowed = dispatcher.followedTurn === turn.number
  if (!turn.isFollowed && turn.head !== null) followFromNowOn(cell, turn.head)
  dispatcher.promise = promise
  dispatcher.lanes.awaited(cell, nameOf(turn.head ?? ''))
  promise.then(turn.onValue, turn.onReason)
}

/** The pending handler that the mailbox waits for. An incarnation creates at most one of these objects, and reuses it. */
export class PendingTurn implements PendingHandler {
  readonly #cell: Cell
  readonly onValue: (value: unknown) => void
  readonly onReason: (reason: unknown) => void
  /** The message; null once it was stashed. */
  head: Head | null = null
  payload: unknown = undefined
  sinceMs = 0
  watched = false
  /** The dispatcher's number for the turn. */
  number: number = NO_TURN
  /** Whether its code has a `Work`. */
  isFollowed = false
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
    return this.#isCurrent && this.head !== null ? nameOf(this.head) : null
  }

  get queued(): number {
    return this.#cell.queued
  }

  endIfOverdue(nowMs: number): void {
    const { head } = this
    const limitMs = this.#cell.actor.options?.overdueHandlerMs ?? Number.POSITIVE_INFINITY
    if (limitMs === Number.POSITIVE_INFINITY || head === null || typeof head === 'string') return
    const ask = head.inner ?? head
    if (ask.remainingMs() !== 0 || (ask instanceof PendingAsk && ask.isForTell)) return
    this.overMs ??= nowMs
    const overdueMs = nowMs - this.overMs
    if (overdueMs < limitMs || this.queued === 0) return
    // Fail only once: the supervisor may resume the actor.
    this.overMs = Number.POSITIVE_INFINITY
    this.#cell.fail(new HandlerOverdueError(this.path, head.message, overdueMs))
  }

  /** Whether this handler is pending, and belongs to the current incarnation. */
  get #isCurrent(): boolean {
    const { waiting } = this.#cell
    return waiting?.busy === true && waiting.turn === this
  }

  #resolved(returned: unknown): void {
    const cell = this.#cell
    const { head, payload } = this
    const value = returned === undefined ? this.refusal : returned
    if (cell.dispatcher.lanes.timesContinuations === true)
      cell.dispatcher.lanes.continued(cell.kind, nameOf(head ?? ''), this.sinceMs)
    if (this.#end()) turnResolved(cell, { head, payload, origin: cell.takeOrigin(), turn: this.number }, value)
    cell.schedule()
  }

  #rejected(error: Error): void {
    const cell = this.#cell
    const { head } = this
    if (this.#end()) turnRejected(cell, head, cell.takeOrigin(), error)
    cell.schedule()
  }

  /** The handler has settled. @returns false if its incarnation has ended */
  #end(): boolean {
    const cell = this.#cell
    if (!this.#isCurrent) {
      cell.host.report({ type: 'stale-result', path: cell.path })
      return false
    }
    cell.ownWaiting.busy = false
    this.head = null
    this.payload = undefined
    this.refusal = undefined
    if (cell.state !== RUNNING) lifecycle.turnEnded(cell)
    return true
  }
}
