import { TroupeError } from '@troupe/core'
import { read } from '@troupe/core/internal/kernel'
import { causeOf, cut, errorOf, explanationOf, FinalError, rebuilt, type SavedError, savedError } from '../thrown.ts'

const MAX_WRAPPERS = 4
/** Getters can produce causes without an end. */
const MAX_SEARCHED = 100_000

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
    super(message, cause === null ? undefined : { cause: rebuilt(cause) })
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
  readonly cause: SavedError | null
}

export function runError(reason: RunError['reason'], message: string, step: string | null = null): RunError {
  return { reason, message: cut(message), step, cause: null }
}

/** Converts a thrown value. @param prefix starts the message */
export function thrownError(thrown: unknown, prefix = '', step: string | null = null): RunError {
  if (!(thrown instanceof WorkflowError)) {
    return { reason: 'failed', message: cut(prefix + explanationOf(errorOf(thrown))), step, cause: savedError(thrown) }
  }
  const cause = causeOf(thrown)
  return {
    reason: thrown.reason === 'limit' ? 'limit' : 'failed',
    message: cut(prefix + thrown.message),
    step: step ?? thrown.step,
    cause: cause && savedError(cause),
  }
}

/** The name of the call whose failure an error reports, itself or in a cause. */
export function failedCallOf({ step, cause }: RunError): string | null {
  for (let one = cause ?? undefined; step === null && one !== undefined; one = one.cause)
    if (one.step !== undefined) return one.step
  return step
}

/** The names of all calls whose failures a thrown value contains: in causes, in lists and in an `AggregateError`. */
export function failedCallsIn(thrown: unknown): ReadonlySet<string> {
  const names = new Set<string>()
  const found = new Set([thrown])
  for (const one of found) {
    if (one instanceof WorkflowError && one.step !== null) names.add(one.step)
    else if (Array.isArray(one)) for (const inner of one) found.add(inner)
    // `reason` is the error in a result of `Promise.allSettled`.
    else if (found.size < MAX_SEARCHED) for (const field of ['cause', 'errors', 'reason']) found.add(read(one, field))
  }
  return names
}

/** Whether the function has ended on purpose: with a `FinalError`, or with the failure of a call, which may be wrapped as a `cause`. */
export function isFinal(thrown: unknown, depth = 0): boolean {
  if (thrown instanceof FinalError) return true
  if (thrown instanceof WorkflowError) return thrown.reason !== 'limit' && thrown.reason !== 'blocked'
  if (!(thrown instanceof Error) || depth === MAX_WRAPPERS) return false
  const inner: readonly unknown[] = thrown instanceof AggregateError ? thrown.errors : [thrown.cause]
  return inner.length > 0 && inner.every((one) => isFinal(one, depth + 1))
}
