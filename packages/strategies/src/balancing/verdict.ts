import { ActorFailedError, type AskError, type AskFailureReason, ReplyError } from '@troupe/core'
import { hasRunHandler, hasRunNoHandler, isDeclined, isOverloaded } from '@troupe/core/internal/kernel'
import { refusalOf } from '../relay.ts'

/**
 * The conclusion from a failed ask about its target.
 *
 * - `answered`: nothing; the answer is the application's own refusal, or no target could do better.
 * - `rejected`: the answer is an error that may be a refusal or a failure. Only a comparison with other targets can tell.
 * - `withdrawn`: nothing; the asker has aborted the ask.
 * - `failed`: its handler failed.
 * - `silent`: there was no answer before the deadline, or the target does not know what came of an ask of its own. The
 *   request may have been handled, or may still be.
 * - `unread`: the deadline passed before the request reached a handler.
 * - `full`, `draining`: it refused the request unseen.
 * - `overloaded`: it refused the request unseen, because it could not have answered in time.
 * - `unhandled`: nothing; it has no handler for the message, as during an update, and no other handler has run. Another target may have one.
 * - `away`: it was not reached, so no handler saw the request.
 * - `lost`: the connection or the target ended before the answer. The request may have been handled.
 */
export type Verdict =
  | 'answered'
  | 'rejected'
  | 'withdrawn'
  | 'failed'
  | 'silent'
  | 'unread'
  | 'full'
  | 'draining'
  | 'overloaded'
  | 'unhandled'
  | 'away'
  | 'lost'

export function verdictOf(error: AskError): Verdict {
  const { outcome, reason } = error
  if (outcome === 'failed') return verdictOfAnswer(error)
  if (outcome === 'not-sent' && isOverloaded(error.cause)) return 'overloaded'
  if (hasRunNoHandler(error)) return 'unhandled'
  // The target has answered: it can be reached, whatever it could not reach itself.
  if (outcome === 'unknown' && reason !== 'not-serializable' && error.cause instanceof ReplyError) return 'silent'
  if (reason === 'timeout') return outcome === 'unknown' ? 'silent' : 'unread'
  // A handler has forwarded the request to a full actor.
  if (outcome === 'unknown' && BY_REASON[reason] === 'full') return 'silent'
  return BY_REASON[reason] ?? (outcome === 'unknown' ? 'lost' : 'away')
}

function verdictOfAnswer(error: AskError): Verdict {
  const code = refusalOf(error) ?? ''
  if (error.cause instanceof ActorFailedError || FAILURE_CODES.has(code)) return 'failed'
  if (code === 'ASK_UNKNOWN') return 'silent'
  const unseen = hasRunHandler(error) ? undefined : REFUSED[code]
  return unseen ?? (isDeclined(error) ? 'answered' : 'rejected')
}

/** Whether the target has answered, and the answer may be the right one. */
export function isAnswer(verdict: Verdict): boolean {
  return verdict === 'answered' || verdict === 'rejected'
}

/** Whether strategies count it against the target: another one might have answered. */
export function isAgainst(verdict: Verdict): boolean {
  return !isAnswer(verdict) && verdict !== 'withdrawn' && verdict !== 'failed' && verdict !== 'unhandled'
}

/** Whether the request has run out of time at its target, or would have. */
export function isTooLate(verdict: Verdict): boolean {
  return verdict === 'silent' || verdict === 'unread' || verdict === 'overloaded'
}

/** Whether a handler has seen the request, or may have. */
export function isSeen(verdict: Verdict): boolean {
  return verdict === 'failed' || verdict === 'silent' || verdict === 'lost'
}

/**
 * Codes of requests that another target may handle. ASK_NOT_SENT is not among them: a handler that has done half of its work
 * and then could not reach another actor answers with it too.
 */
const REFUSED: Readonly<Record<string, Verdict>> = {
  NODE_FULL: 'full',
  QUEUE_FULL: 'full',
  NODE_DRAINING: 'draining',
}

const BY_REASON: Readonly<Partial<Record<AskFailureReason, Verdict>>> = {
  unhandled: 'rejected',
  'not-serializable': 'rejected',
  aborted: 'withdrawn',
  'self-ask': 'answered',
  'mailbox-full': 'full',
  'outbound-full': 'full',
}

/** The codes of Troupe and of the host that never blame the request, even if a handler passes them to `ctx.replyError`. */
const FAILURE_CODES: ReadonlySet<string> = new Set([
  'ACTOR_FAILED',
  'NO_ROUTEES',
  'QUEUE_TIMEOUT',
  'STRATEGY_FAILED',
  'EADDRNOTAVAIL',
  'EAI_AGAIN',
  'ECONNABORTED',
  'ECONNREFUSED',
  'ECONNRESET',
  'EHOSTDOWN',
  'EHOSTUNREACH',
  'EIO',
  'EMFILE',
  'ENETDOWN',
  'ENETUNREACH',
  'ENFILE',
  'ENOMEM',
  'ENOSPC',
  'ENOTFOUND',
  'EPIPE',
  'EROFS',
  'ETIMEDOUT',
])
