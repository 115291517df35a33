import { TroupeError } from '@troupe/core'
import { textsOf, toError } from '@troupe/core/internal'

const MAX_MESSAGE_LENGTH = 1_000

/** A run or a step has no result. */
export class WorkflowError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.WorkflowError')
  override readonly name = 'WorkflowError'
  readonly code = 'WORKFLOW'
  override readonly retryable: boolean
  readonly reason: 'failed' | 'cancelled' | 'blocked' | 'limit' | 'not-found' | 'ended' | 'timeout'
  /** The name of the step at fault; null if there is none. */
  readonly step: string | null

  constructor({ reason, message, step, cause }: RunError) {
    super(message, cause === null ? undefined : { cause: Object.assign(new Error(cause.message), cause) })
    this.reason = reason
    this.step = step
    this.retryable = reason === 'blocked' || reason === 'timeout'
  }
}

/** A `WorkflowError` as plain data. */
export interface RunError {
  readonly reason: WorkflowError['reason']
  readonly message: string
  readonly step: string | null
  /** The error that the application threw; null if there is none. */
  readonly cause: { readonly name: string; readonly message: string; readonly code: string | null } | null
}

export function runError(reason: RunError['reason'], message: string, step: string | null = null): RunError {
  return { reason, message: cut(message), step, cause: null }
}

/** Converts a thrown value. @param prefix starts the message */
export function thrownError(thrown: unknown, prefix = '', step: string | null = null): RunError {
  const isOwn = thrown instanceof WorkflowError
  const { name, message, code } = textsOf(toError(thrown))
  const cause = !isOwn ? { name, message, code } : thrown.cause === undefined ? null : textsOf(thrown.cause)
  return {
    reason: isOwn && thrown.reason === 'limit' ? 'limit' : 'failed',
    message: cut(prefix + message),
    step: step ?? (isOwn ? thrown.step : null),
    cause: cause && { name: cut(cause.name), message: cut(cause.message), code: cause.code && cut(cause.code) },
  }
}

/** A cut may split a surrogate pair, which CBOR cannot encode. */
function cut(text: string): string {
  return text.slice(0, MAX_MESSAGE_LENGTH).replace(/\p{Surrogate}/gu, '\ufffd')
}
