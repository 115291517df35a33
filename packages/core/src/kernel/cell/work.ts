/*
 * All code of an actor shares one `ctx`. After an await, only the asynchronous context tells a pending handler from another one, from a
 * task, and from the callback of an earlier request. Entering a context takes as long as several messages, so it is only done for
 * handlers that are known to await, and for messages with a caller.
 */
import { ContextValue } from '../../host/isolation.ts'
import { type Envelope, nameOf } from '../ask/origin.ts'
import { isBuiltIn } from './built-in.ts'
import type { Cell } from './cell.ts'
import { promiseOf } from './promise-of.ts'
import type { Handler } from './waiting.ts'

/** One call of a handler or a task, with all that it awaits. */
export interface Work {
  readonly cell: Cell
  /** The mailbox waits for a `blocking` handler. A callback may still have the context of work that has `ended`. */
  kind: 'blocking' | 'interleaved' | 'task' | 'ended'
  /** The message that has begun it, if any. */
  envelope: Envelope | null
  /** See `attach`. */
  attachment: unknown
}

const running = /* @__PURE__ */ new ContextValue<Work>()

/**
 * The pending handler or task that the running code belongs to, after an await; null for any other code. While a handler is pending
 * that is not followed, all unknown code counts as part of it. That guess may select a deadline, but never an answer.
 */
export function workOf(cell: Cell): Work | null {
  const work = running.value
  if (work?.cell === cell) return work.kind === 'ended' ? null : work
  const turn = cell.pendingOwn
  return turn === null || turn.work !== null
    ? null
    : { cell, kind: 'blocking', envelope: turn.envelope, attachment: undefined }
}

/** Gives the running handler, which must be followed, a value that its awaits, callbacks and tasks find. A second context costs 2 µs. */
export function attach(value: unknown): void {
  if (running.value !== undefined) running.value.attachment = value
}

export function attached(): unknown {
  return running.value?.attachment
}

/** Whether each handler of the current message has to be followed. */
export function followsMessage({ actor, origin }: Cell): boolean {
  return actor.isFollowed === true || origin?.caller != null
}

/** Whether a handler may await. Built-in actors keep their requests apart themselves. */
export function followsHandler(cell: Cell, name: string, handler: object): boolean {
  const isAsync = (handler as { readonly [Symbol.toStringTag]?: string })[Symbol.toStringTag] === 'AsyncFunction'
  return (isAsync || cell.waiting?.awaitingHandlers?.includes(name) === true) && !isBuiltIn(cell)
}

/** Notes that a handler has returned a promise without being followed, so that its later calls are. */
export function followFromNowOn(cell: Cell, envelope: Envelope): void {
  if (isBuiltIn(cell)) return
  const { ownWaiting: waiting, handlers } = cell
  const name = typeof handlers[nameOf(envelope)] === 'function' ? nameOf(envelope) : 'unhandled'
  waiting.awaitingHandlers ??= []
  if (!waiting.awaitingHandlers.includes(name)) waiting.awaitingHandlers.push(name)
  // Empties the cache of handlers.
  cell.become(handlers)
}

/** The work of the handler that has just returned a promise, until its turn takes it. */
let unclaimed: Work | null = null

/** Calls the handler of the current message. If that returns a promise, the turn must `takeWork`, and end it when the promise settles. */
export function followHandler(cell: Cell, handler: Handler, payload: unknown): unknown {
  const kind = cell.waiting?.interleaving === true ? 'interleaved' : 'blocking'
  const work: Work = { cell, kind, envelope: cell.dispatcher.envelope as Envelope, attachment: undefined }
  const result = start(work, handler, payload)
  unclaimed = work.kind === 'ended' ? null : work
  return result
}

/** @returns null if the handler was not followed */
export function takeWork(): Work | null {
  const work = unclaimed
  unclaimed = null
  return work
}

export function endWork(work: Work | null): void {
  if (work === null) return
  work.kind = 'ended'
  work.envelope = null
}

/** Calls the function of `ctx.task`. @returns its result, or a native promise of it */
export function followTask(cell: Cell, envelope: Envelope | null, call: () => unknown): unknown {
  const work: Work = { cell, kind: 'task', envelope, attachment: attached() }
  const result = start(work, call, undefined)
  const end = (): void => endWork(work)
  if (result instanceof Promise) result.then(end, end)
  return result
}

/** Ends the work, unless the handler returns a promise. */
function start(work: Work, handler: Handler, payload: unknown): unknown {
  let result: unknown
  try {
    result = running.call(work, callInWork, handler, payload)
    return result
  } finally {
    if (!(result instanceof Promise)) endWork(work)
  }
}

/** A foreign `then` is called later, and must have the context of the work too. */
function callInWork({ cell }: Work, handler: Handler, payload: unknown): unknown {
  const result = handler.call(cell.handlers, payload)
  return promiseOf(result) ?? result
}
