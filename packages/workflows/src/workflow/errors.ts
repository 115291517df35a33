import { TroupeError } from '@troupe/core'
import { read, textsOf } from '@troupe/core/internal'
import { causeOf, errorOf, explanationOf, messageOf } from '../thrown.ts'

/** One turn may save the errors of all open steps of a run. */
const MAX_MESSAGE_BYTES = 1_000
const MAX_INNER_MESSAGE_BYTES = 200
const MAX_STACK_BYTES = 800
const MAX_FRAMES = 10
const MAX_NAME_BYTES = 100
const MAX_CAUSES = 4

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

/** An error of the application as plain data. */
interface SavedError {
  readonly name: string
  readonly message: string
  readonly code: string | null
  /** The first frames of the stack trace, without folders. Only the outermost error has them. */
  readonly stack?: string
  /** The call that has failed, if this is a `WorkflowError`. */
  readonly step?: string
  readonly cause?: SavedError
}

export function runError(reason: RunError['reason'], message: string, step: string | null = null): RunError {
  return { reason, message: cut(message), step, cause: null }
}

/** Converts a thrown value. @param prefix starts the message */
export function thrownError(thrown: unknown, prefix = '', step: string | null = null): RunError {
  if (!(thrown instanceof WorkflowError)) {
    const error = errorOf(thrown)
    return { reason: 'failed', message: cut(prefix + explanationOf(error)), step, cause: saved(error, 1) }
  }
  const cause = causeOf(thrown)
  return {
    reason: thrown.reason === 'limit' ? 'limit' : 'failed',
    message: cut(prefix + thrown.message),
    step: step ?? thrown.step,
    cause: cause && saved(cause, 1),
  }
}

/** The name of the call whose failure an error reports, itself or in a cause. */
export function failedCallOf({ step, cause }: RunError): string | null {
  for (let one = cause ?? undefined; step === null && one !== undefined; one = one.cause)
    if (one.step !== undefined) return one.step
  return step
}

function saved(error: Error, depth: number): SavedError {
  const { name, code } = textsOf(error)
  const stack = depth === 1 ? framesOf(error) : ''
  const cause = depth < MAX_CAUSES ? causeOf(error) : null
  return {
    name: cut(name, MAX_NAME_BYTES),
    message: cut(messageOf(error), depth === 1 ? MAX_MESSAGE_BYTES : MAX_INNER_MESSAGE_BYTES),
    code: code && cut(code, MAX_NAME_BYTES),
    ...(stack !== '' && { stack }),
    ...(error instanceof WorkflowError && error.step !== null && { step: error.step }),
    ...(cause !== null && { cause: saved(cause, depth + 1) }),
  }
}

/** It omits folders and Node's own frames, so that a simulation saves the same bytes on every machine. */
function framesOf(error: Error): string {
  const stack = read(error, 'stack')
  const start = typeof stack === 'string' ? stack.indexOf('\n    at ') : -1
  if (start === -1) return ''
  const frames = (stack as string).slice(start + 1).split('\n', MAX_FRAMES)
  const own = frames.filter((frame) => !frame.includes('node:'))
  return cut(own.map(withoutFolder).join('\n'), MAX_STACK_BYTES)
}

function withoutFolder(frame: string): string {
  const end = Math.max(frame.lastIndexOf('/'), frame.lastIndexOf('\\'))
  const open = frame.indexOf('(')
  if (end === -1) return frame
  return (open !== -1 && open < end ? frame.slice(0, open + 1) : '    at ') + frame.slice(end + 1)
}

function rebuilt({ stack, cause, ...fields }: SavedError): Error {
  const error = new Error(fields.message, cause === undefined ? undefined : { cause: rebuilt(cause) })
  error.stack = `${fields.name}: ${fields.message}${stack === undefined ? '' : `\n${stack}`}`
  return Object.assign(error, fields)
}

/** Shortens a string to its first whole characters that fit in `maxBytes` of UTF-8. */
function cut(text: string, maxBytes = MAX_MESSAGE_BYTES): string {
  return text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(maxBytes)).read)
}
