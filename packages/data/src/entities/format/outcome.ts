import { AskError, type DeadLetterReason, ReplyError } from '@troupe/core'
import {
  type AbandonReason,
  failFor,
  isReplied,
  isRetryable,
  markReplied,
  type Origin,
  read,
  refuse,
  textsOf,
  toError,
} from '@troupe/core/internal/kernel'
import type { EntityCodec } from './codec.ts'

/** The outcome of a request: its encoded answer, or a failure. */
export type Outcome = Uint8Array | Failure

/** The parts of an `AskError`. The cause is always present, which lets a router distinguish it from a failure in transit. */
export interface Failure {
  readonly outcome: 'failed' | 'unknown' | 'not-sent'
  readonly reason: string
  readonly cause: Error
}

/** The answer `undefined`. */
export const NO_ANSWER: Uint8Array = /* @__PURE__ */ Uint8Array.of(0xf7)

/** The failure that `ctx.replyError(error)` gives a caller. */
export function failureOf(error: unknown, end: (origin: Origin, error: Error) => void = refuse): Failure {
  let failure: Failure | undefined
  const noting = (outcome: Failure['outcome'], reason: string, cause: Error | undefined): boolean => {
    failure = { outcome, reason, cause: cause ?? (error as Error) }
    return false
  }
  const origin: Pick<Origin, 'fail' | 'abandoned' | 'undelivered'> = {
    fail: (cause, reason) => noting('failed', reason, cause),
    abandoned: (reason, cause) => noting('unknown', reason, cause),
    undelivered: (reason, cause) => noting('not-sent', reason, cause),
  }
  end(origin as Origin, error as Error)
  return failure!
}

/** The failure of a handler that throws: like `failureOf`, but `unknown` if an ask with that outcome is among the causes. */
export function thrown(error: unknown): Failure {
  const failure = failureOf(toError(error), failFor)
  return failure.outcome === 'unknown' ? failure : failureOf(error)
}

/** Separates the message of an error from its frames. A failure between nodes has no field for them. */
const FRAMES = '\0frames\0'

/** Adds the stack of a thrown error to its message, for the log of the node that has taken an HTTP request. */
export function withFrames(outcome: Failure): Failure {
  if (outcome.outcome !== 'failed' || isReplied(outcome.cause)) return outcome
  const { cause } = outcome
  const { message, name, code } = textsOf(cause)
  const frames = String(read(cause, 'stack')).match(/^ +at .*$/gm) ?? []
  const text = message.slice(0, MAX_TEXT) + FRAMES + frames.join('\n')
  return { ...outcome, cause: copyWith(cause, text, name, code) }
}

/** Reverses {@link asFinal} and {@link withFrames}. Any other error stays as it is. */
export function unmarked(error: Error): Error {
  return withOwnStack(withOwnName(error))
}

function withOwnStack(error: Error): Error {
  if (!(error instanceof ReplyError) || !error.message.includes(FRAMES)) return error
  const [message = '', frames] = error.message.split(FRAMES)
  const restored = copyWith(error, message, error.causeName, error.causeCode)
  restored.stack = `${error.causeName}: ${message}\n${frames}`
  // The log shows the cause, which has arrived without frames.
  if (restored.cause instanceof Error) restored.cause.stack = restored.stack
  return restored
}

/** Ends the name of an error that is stored for its key. A failure between nodes has no field for that. */
const FINAL = ' (final)'

/** Marks a refusal that a retry would only get again. Its request has changed something, so its outcome is never `not-sent`. */
export function asFinal(failure: Failure): Failure {
  const [_outcome, _reason, _message, name, code] = storedFailure(failure)
  return { outcome: 'failed', reason: 'refused', cause: renamed(failure.cause, name + FINAL, code) }
}

function withOwnName(error: Error): Error {
  if (!(error instanceof ReplyError) || !error.causeName.endsWith(FINAL)) return error
  return renamed(error, error.causeName.slice(0, -FINAL.length), error.causeCode)
}

function renamed(error: Error, name: string, code: string | null): Error {
  const copy = copyWith(error, textsOf(error).message, name, code)
  copy.stack = String(read(error, 'stack'))
  return isReplied(error) ? markReplied(copy) : copy
}

/** An error with other texts. As in each `ReplyError`, its cause is the original error. */
function copyWith(error: Error, message: string, name: string, code: string | null): ReplyError {
  const cause = error instanceof ReplyError ? error.cause : error
  return new ReplyError(message, name, code, cause === undefined ? undefined : { cause }, isRetryable(error))
}

/** Whether an ask has ended with a failure of {@link asFinal}. */
export function isFinal(error: unknown): boolean {
  return error instanceof AskError && error.cause instanceof ReplyError && error.cause.causeName.endsWith(FINAL)
}

/** The request may have taken effect, and its outcome is lost. */
export function unknown(why: string, reason: AbandonReason = 'stopped'): Failure {
  return { outcome: 'unknown', reason, cause: new Error(why) }
}

export function notKept(): Failure {
  return unknown('the request was already handled, but its outcome is no longer stored', 'not-serializable')
}

export function answerWith(outcome: Outcome, origin: Origin, codec: EntityCodec): void {
  if (outcome instanceof Uint8Array) origin.settle(codec.decode(outcome))
  else fail(origin, outcome)
}

export function fail(origin: Origin, { outcome, reason, cause }: Failure): void {
  if (outcome === 'failed') origin.fail(cause, reason as 'handler' | 'refused')
  else if (outcome === 'unknown') origin.abandoned(reason as AbandonReason, cause)
  else origin.undelivered(reason as DeadLetterReason, cause)
}

export type StoredFailure = readonly [
  outcome: Failure['outcome'],
  reason: string,
  message: string,
  name: string,
  code: string | null,
  isRetryable: boolean,
  /** Whether the handler has replied with the error on purpose. Absent in outcomes of preview 3. */
  isReplied?: true,
]

/** Each string of a stored failure is truncated to this length. */
const MAX_TEXT = 1_000

export function storedFailure({ outcome, reason, cause }: Failure): StoredFailure {
  const { message, name, code } = textsOf(cause)
  // An intermediate actor may have wrapped the error; store the original one.
  const { causeName = name, causeCode = code } = cause as Partial<ReplyError>
  const cut = (text: string): string => String(text).slice(0, MAX_TEXT)
  const texts = [cut(message), cut(causeName), causeCode === null ? null : cut(causeCode)] as const
  const stored = [outcome, reason, ...texts, isRetryable(cause)] as const
  return isReplied(cause) ? [...stored, true] : stored
}

export function loadedFailure([outcome, reason, message, name, code, retryable, replied]: StoredFailure): Failure {
  const cause = new ReplyError(message, name, code, undefined, retryable)
  return { outcome, reason, cause: replied === true ? markReplied(cause) : cause }
}

/** The maximum stored size of an outcome. */
export function bytesOfOutcome(outcome: Outcome): number {
  if (outcome instanceof Uint8Array) return outcome.length
  const [_outcome, _reason, message, name, code] = storedFailure(outcome)
  return 32 + 3 * (message.length + name.length + (code?.length ?? 0))
}
