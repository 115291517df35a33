import { TroupeError } from '@troupe/core'
import { textsOf, toError } from '@troupe/core/internal'

/** One turn may save the errors of all open steps of a run. */
const MAX_MESSAGE_BYTES = 1_000
const MAX_NAME_BYTES = 100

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
    message: cut(prefix + message + (isOwn ? '' : detailOf(thrown, message))),
    step: step ?? (isOwn ? thrown.step : null),
    cause: cause && {
      name: cut(cause.name, MAX_NAME_BYTES),
      message: cut(cause.message),
      code: cause.code && cut(cause.code, MAX_NAME_BYTES),
    },
  }
}

/** The text of an error's own cause. `fetch`, for example, reports only "fetch failed" in its message. */
function detailOf(thrown: unknown, message: string): string {
  if (!(thrown instanceof Error && thrown.cause instanceof Error)) return ''
  const cause = textsOf(thrown.cause)
  const detail = cause.message || cause.code
  return detail === null || message.includes(detail) ? '' : ` (${detail})`
}

/** Shortens a string to its first whole characters that fit in `maxBytes` of UTF-8. */
function cut(text: string, maxBytes = MAX_MESSAGE_BYTES): string {
  return text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(maxBytes)).read)
}
