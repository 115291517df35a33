import { isInstance, isOverloaded, ReplyError, read, TroupeError, toError } from '../../host/errors.ts'
import type { DeadLetterReason } from '../actor/dead-letter.ts'
import { AskError, UNDELIVERED } from './ask.ts'
import type { AbandonReason, Origin } from './origin.ts'

/** Marks failures that are passed on. Holds what askers get as the cause if nobody has answered. The same in all copies. */
const CAUSE: unique symbol = Symbol.for('troupe.relayed')

/**
 * Marks the failure of an ask that an actor has made for its own asker. Given to `ctx.replyError` or to `reject` of a deferred
 * reply, it reaches that asker with the same `reason` and cause, instead of as a refusal. The outcome stays too, except that
 * `not-sent` becomes `unknown` once a handler of the user has run.
 *
 * @param cause says more than `error` where nobody has answered, such as why no other actor was asked
 * @returns `error`, be it the failure of an ask or not
 */
export function relayed<E>(error: E, cause?: Error): E {
  if (isInstance(error, Error)) Reflect.deleteProperty(error, NO_HANDLER_RAN)
  if (isInstance(error, AskError) && error.outcome === 'failed') markHandlerRan(error)
  return relayedByRouter(error, cause)
}

/** `relayed` for an actor that only routes. It does not count as a handler for `hasRunNoHandler`. */
export function relayedByRouter<E>(error: E, cause?: Error): E {
  if (isInstance(error, Error)) Reflect.defineProperty(error, CAUSE, { configurable: true, value: cause ?? error })
  return error
}

/** The same in all copies. */
const NO_HANDLER_RAN: unique symbol = Symbol.for('troupe.noHandlerRan')

export function markNoHandlerRan(error: AskError): void {
  Reflect.defineProperty(error, NO_HANDLER_RAN, { configurable: true, value: true })
}

/**
 * Whether an `unhandled` ask is known to have had no effect. The reason alone does not show that: a handler may have acted, and then
 * forwarded the ask to an actor without a handler. Clients answer both cases alike.
 */
export function hasRunNoHandler(error: AskError): boolean {
  return NO_HANDLER_RAN in error
}

/** Marks the errors for which `hasRunHandler` is true. The same in all copies of Troupe. */
const HANDLER_RAN: unique symbol = Symbol.for('troupe.handlerRan')

export function markHandlerRan(error: AskError): void {
  Reflect.defineProperty(error, HANDLER_RAN, { configurable: true, value: true })
}

/**
 * Whether a `failed` ask is known to have reached a handler of the user. Its code alone does not show that: a handler may have acted,
 * and then forwarded the ask to a full `node`, or refused it with the same code.
 */
export function hasRunHandler(error: AskError): boolean {
  return HANDLER_RAN in error
}

export function isRelayed(error: Error): boolean {
  return CAUSE in error
}

/** Answers whoever stands behind `origin` with an error that the actor has chosen. */
export function refuse(origin: Origin, error: unknown): void {
  // A router refuses with an error that it has made itself, or relays a whole ask.
  if (!isInstance(error, TroupeError) || isInstance(error, ReplyError)) origin.markHandled?.()
  if (!isInstance(error, AskError)) origin.fail(toError(error), 'refused')
  else if (CAUSE in error) handOn(origin, error, error[CAUSE] as Error)
  else if (error.outcome === 'unknown') handOn(origin, error, error)
  else origin.fail(error, 'refused')
}

/**
 * Answers whoever stands behind `origin` that the handler has failed. If an ask of the handler ended `unknown`, its work may
 * have been done: then the answer is `unknown` for the same reason, not `failed`.
 */
export function failFor(origin: Origin, error: Error): void {
  const ask = unknownAskIn(error)
  if (ask === null) origin.fail(error, 'handler')
  else handOn(origin, ask, error)
}

/** The ask of unknown outcome that an error comes from. An ask that has ended otherwise says all about those behind it. */
function unknownAskIn(error: unknown): AskError | null {
  for (const cause of causesOf(error)) {
    if (isInstance(cause, AskError)) return cause.outcome === 'unknown' ? cause : null
    // `Promise.any` rejects with all errors of several asks.
    const errors = read(cause, 'errors')
    if (Array.isArray(errors))
      for (const each of errors) if (isInstance(each, AskError) && each.outcome === 'unknown') return each
  }
  return null
}

/** Ends one ask as another one has ended that was made for it. */
export function handOn(origin: Origin, error: AskError, why?: Error): void {
  const { outcome, reason } = error
  const cause = isOverloaded(error.cause) ? (error.cause as Error) : why
  if (hasRunNoHandler(error)) origin.markHandlerMissing?.()
  if (hasRunHandler(error)) origin.markHandled?.()
  if (outcome === 'failed') origin.fail(toError(error.cause), reason === 'handler' ? 'handler' : 'refused')
  // The actor in between has been asked: with the time over, nobody knows what came of it.
  else if (outcome === 'not-sent' && !OF_ASKERS.has(reason)) origin.undelivered(reason as DeadLetterReason, cause)
  else origin.abandoned(reason === 'timeout' || !OF_ASKERS.has(reason) ? (reason as AbandonReason) : 'stopped', cause)
}

/** Ends an ask that has reached no further handler after one of the user has passed it on. */
export function abandonHandled(origin: Origin, reason: DeadLetterReason, cause?: Error | null): void {
  if (isOverloaded(cause)) origin.abandoned('timeout', cause!)
  else origin.abandoned(reason, cause ?? new Error(`a handler has passed it on, and then: ${UNDELIVERED[reason]}`))
}

/** The cause for the caller of a handler that `error` has interrupted. An overload stays recognizable through any chain of asks. */
export function causeOfInterruption(error: Error): Error {
  const cause = read(error, 'cause')
  return isOverloaded(cause) ? (cause as Error) : error
}

/** Reasons that lie with the asking side. */
const OF_ASKERS: ReadonlySet<string> = /* @__PURE__ */ new Set(['timeout', 'aborted', 'self-ask'])

/** Most errors are one or two deep; a chain of causes may be a circle. */
const MAX_CAUSES = 32

/** An error, and those that it has as its `cause`. */
export function* causesOf(error: unknown): Generator<Error> {
  let cause = error
  for (let depth = 0; depth < MAX_CAUSES && isInstance(cause, Error); depth++) {
    yield cause
    cause = read(cause, 'cause')
  }
}

/** Marks errors of asks that ended because nobody waited any longer for the actor that made them. The same in all copies. */
const OF_ASKER: unique symbol = Symbol.for('troupe.endedWithAsker')

/** Marks the failure of an ask as the end of the asker's time: it is no failure of the actor that made the ask. */
export function endedWithAsker(error: AskError): AskError {
  Reflect.defineProperty(error, OF_ASKER, { value: true })
  return error
}

/** Names of the errors that an `AbortSignal` causes: those of the web's APIs, and of Node's. */
const OF_SIGNALS: ReadonlySet<unknown> = /* @__PURE__ */ new Set(['TimeoutError', 'AbortError'])

/**
 * A handler that gives its work the time left to its asker may get the time-out first, by this many ms: timers of the host
 * count whole ms, and the time of a local ask begins up to a slice (5 ms) after it was made.
 */
const EARLY_MS = 10

/**
 * Whether what ended a handler is no failure of its actor: an ask, or work with a time limit or a signal, was given up because
 * nobody waits for the handler any more, or the actor is to end and has aborted its signal. Looks through errors that have that
 * one as their `cause`.
 *
 * @param origin who waits for the handler, if anybody does
 * @param signal of the incarnation, if it has made one
 * @returns why there is no answer, null for a failure
 */
export function interruptionOf(
  error: unknown,
  origin: Origin | null = null,
  signal: AbortSignal | null = null,
): AbandonReason | null {
  const abortedBy: unknown = signal?.aborted === true ? signal.reason : undefined
  let isOwn = true
  for (const cause of causesOf(error)) {
    if (cause === abortedBy) return 'stopped'
    if (isOwn && isGivenUp(cause, origin)) return 'timeout'
    // Behind an ask are failures of others, unless a signal has ended it.
    if (isInstance(cause, AskError)) isOwn = false
    // `Promise.any` rejects with all errors of several asks.
    const errors = read(cause, 'errors')
    if (Array.isArray(errors) && errors.length > 0 && errors.every((each) => isGivenUp(each, origin))) return 'timeout'
  }
  return null
}

function isGivenUp(error: unknown, origin: Origin | null): boolean {
  if (isInstance(error, AskError)) {
    if (OF_ASKER in error) return true
    // A refusal only anticipates the timeout.
    if (isOverloaded(error.cause)) return origin?.remainingMs() != null
    if (error.reason !== 'timeout' && error.reason !== 'aborted') return false
  } else if (!OF_SIGNALS.has(read(error, 'name'))) return false
  const leftMs = origin === null ? null : origin.remainingMs()
  return leftMs !== null && leftMs <= EARLY_MS
}
