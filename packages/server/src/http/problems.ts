/** Turns errors into problem details (RFC 9457). */

import { STATUS_CODES } from 'node:http'
import { type ActorSystem, AskError, type AskOutcome, ReplyError, TroupeError } from '@troupe/core'
import { isOverloaded, isReplied, isRetryable, textsOf, toError } from '@troupe/core/internal/kernel'
import { AccessError, InternalError, networkOf } from '@troupe/core/internal/network'
import { unmarked } from '@troupe/data/internal'
import type { ResponseHeaders } from './exchange.ts'

/** The handler rejects a request, or cannot complete it. */
export class Problem extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.Problem')
  override readonly name = 'Problem'
  // biome-ignore format: the test of docs/errors.md reads one line
  readonly code: 'MALFORMED_REQUEST' | 'UNAUTHENTICATED' | 'ORIGIN_REFUSED' | 'INVALID_PROOF' | 'NOT_FOUND' | 'METHOD_NOT_ALLOWED' | 'PAYLOAD_TOO_LARGE' | 'UNSUPPORTED_MEDIA_TYPE' | 'TOO_MANY_STREAMS' | 'UNAVAILABLE' | 'RATE_LIMITED' | 'RUN_NOT_FOUND' | 'INTERNAL'
  readonly headers: ResponseHeaders

  constructor(code: Problem['code'], detail: string, { headers = {} }: { readonly headers?: ResponseHeaders } = {}) {
    super(detail)
    this.code = code
    this.headers = headers
  }
}

/** The body of a response with an error. */
export interface ProblemDetails {
  readonly type: 'about:blank'
  readonly title: string
  readonly status: number
  readonly detail: string
  readonly code: string
  readonly outcome: AskOutcome
  /** The server's log has the error under this id. */
  readonly errorId?: string
}

/** By code. They also apply to the code of an error that a handler has replied. */
const STATUSES: ReadonlyMap<string, number> = new Map([
  ['MALFORMED_REQUEST', 400],
  ['UNAUTHENTICATED', 401],
  ['ACCESS_DENIED', 403],
  ['ORIGIN_REFUSED', 403],
  ['INVALID_PROOF', 403],
  ['NOT_FOUND', 404],
  ['RUN_NOT_FOUND', 404],
  ['JOB_NOT_FOUND', 404],
  ['METHOD_NOT_ALLOWED', 405],
  ['JOB_CANCELLED', 409],
  ['JOB_FAILED', 409],
  ['RUN_CANCELLED', 409],
  ['RUN_ENDED', 409],
  ['RUN_FAILED', 409],
  ['STREAM_RESET', 410],
  ['PAYLOAD_TOO_LARGE', 413],
  ['UNSUPPORTED_MEDIA_TYPE', 415],
  ['RATE_LIMITED', 429],
  ['TOO_MANY_STREAMS', 429],
  ['INVALID_STREAM', 500],
  ['UNAVAILABLE', 503],
])

/** The headers that a status requires. @param isFinal whether a retry would get the same answer */
export function headersFor({ status }: ProblemDetails, isFinal: boolean): ResponseHeaders {
  if (status === 401) return { 'www-authenticate': 'Bearer' }
  return !isFinal && (status === 429 || status > 500) ? { 'retry-after': '1' } : {}
}

/**
 * Describes an error for a client, and logs it if its text must stay on the server.
 *
 * @param subject names the request in the log
 * @param outcome the effect of the request, unless the error knows better
 */
export function problemOf(system: ActorSystem, thrown: unknown, subject: string, outcome: AskOutcome): ProblemDetails {
  const error = unmarked(toError(thrown))
  // The texts of these two faults of the server are Troupe's own, so the client may see them.
  const isSchemaFault = error instanceof AccessError && 'cause' in error
  if (isSchemaFault || (error instanceof Problem && error.code === 'INTERNAL')) {
    const logged = hidden(system, isSchemaFault ? toError(error.cause) : error, subject)
    const detail = isSchemaFault ? `${error.message}: ${logged.detail}` : error.message
    return { ...details(500, 'INTERNAL', '', outcome), ...logged, detail }
  }
  if (error instanceof Problem) return details(STATUSES.get(error.code)!, error.code, error.message, outcome)
  if (error instanceof AccessError) return shown(error, outcome)
  if (error instanceof AskError) return ofAsk(system, error, subject)
  if (isReplied(error))
    return shown(
      networkOf(system).clients.hiddenErrors.forClient(error, subject),
      'isPartial' in error ? 'unknown' : 'failed',
    )
  return { ...details(isRetryable(error) ? 503 : 500, 'INTERNAL', '', outcome), ...hidden(system, error, subject) }
}

function ofAsk(system: ActorSystem, error: AskError, subject: string): ProblemDetails {
  const { outcome, reason, cause, messageName } = error
  if (outcome === 'failed') return { ...problemOf(system, cause, subject, outcome), outcome }
  if (reason === 'unhandled')
    return details(404, 'NOT_FOUND', `the entity has no handler for ${JSON.stringify(messageName)}`, outcome)
  const problem = unanswered(error)
  // An overload is no fault of one request, and would fill the log.
  if (isOverloaded(cause)) return problem
  const hasDetail = cause !== undefined || networkOf(system).clients.hiddenErrors.showsAll
  return hasDetail ? { ...problem, ...hidden(system, error, subject) } : problem
}

function unanswered({ outcome, reason, code, cause }: AskError): ProblemDetails {
  const why = isOverloaded(cause) ? 'overloaded' : reason
  if (reason === 'not-serializable') return details(500, 'INTERNAL', 'a value cannot be encoded', outcome)
  if (outcome === 'not-sent') return details(503, code, `the request was not handled (${why}); retry`, outcome)
  const detail = `the request may have been handled (${why}); retry it with the same Idempotency-Key`
  return details(504, code, detail, outcome)
}

function shown(error: Error, outcome: AskOutcome): ProblemDetails {
  const { message, code: own } = textsOf(error)
  const code = (error instanceof ReplyError ? error.causeCode : own) ?? 'REPLY_ERROR'
  const status = isRetryable(error) && code !== 'RATE_LIMITED' ? 503 : (STATUSES.get(code) ?? 422)
  return details(status, code, message, outcome)
}

function hidden(system: ActorSystem, error: Error, subject: string): Pick<ProblemDetails, 'detail' | 'errorId'> {
  const visible = networkOf(system).clients.hiddenErrors.forClient(error, subject)
  return { detail: textsOf(visible).message, ...(visible instanceof InternalError && { errorId: visible.errorId }) }
}

function details(status: number, code: string, detail: string, outcome: AskOutcome): ProblemDetails {
  return { type: 'about:blank', title: STATUS_CODES[status]!, status, detail, code, outcome }
}
