// Reads and saves what a step or a job has thrown. None of these functions throws.

import { TroupeError } from '@troupe/core'
import { isReplied, markReplied, read, textsOf, toError } from '@troupe/core/internal/kernel'

/** The errors of an `AggregateError` that its message names. */
const NAMED_ERRORS = 3
/** One turn may save the errors of all open steps of a run. */
const MAX_MESSAGE_BYTES = 1_000
const MAX_INNER_MESSAGE_BYTES = 200
const MAX_STACK_BYTES = 800
const MAX_FRAMES = 10
const MAX_NAME_BYTES = 100
const MAX_CAUSES = 4
const MAX_FIELDS = 8
/** The properties that a saved error has already, or that would change the kind of a rebuilt one. */
const RESERVED = ['name', 'message', 'code', 'stack', 'cause', 'step', '__proto__', 'then']

/** Declares a failure as final. A step or a job is not retried, and a run is undone. */
export class FinalError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.FinalError')
  override readonly name: string = 'FinalError'
  readonly code: string = 'FINAL'
}

type FieldValue = string | number | boolean | null

/** An error of the application as plain data. */
export interface SavedError {
  readonly name: string
  readonly message: string
  readonly code: string | null
  /** The first frames of the stack trace, without folders. Only the outermost error has them. */
  readonly stack?: string
  /** The first 8 other fields of a thrown plain object. Each has at most 100 bytes, and a nested value is JSON. */
  readonly fields?: Readonly<Record<string, FieldValue>>
  /** The call that has failed, if this is a `WorkflowError`. */
  readonly step?: string
  /** Present if clients may read the error, as after `forClients`. */
  readonly isForClients?: true
  readonly cause?: SavedError
}

/** Like `toError`, but keeps the message of a plain object, which some database clients throw. */
export function errorOf(thrown: unknown): Error {
  const error = toError(thrown)
  const message = read(thrown, 'message')
  if (error === thrown || typeof message !== 'string') return error
  const stack = read(thrown, 'stack')
  return Object.assign(error, { message, cause: read(thrown, 'cause'), stack: typeof stack === 'string' ? stack : '' })
}

/** The message of an error. Node's `AggregateError` for a refused connection has none, so its errors stand in. */
export function messageOf(error: Error): string {
  const { message, name, code } = textsOf(error)
  if (message !== '') return message
  const errors = read(error, 'errors')
  const inner = Array.isArray(errors) ? errors.slice(0, NAMED_ERRORS).map((one) => textsOf(errorOf(one)).message) : []
  return inner.filter((text) => text !== '').join('; ') || (code ?? name)
}

/** The message of an error, and that of its cause. `fetch`, for example, reports only "fetch failed" in its own. */
export function explanationOf(error: Error): string {
  const message = messageOf(error)
  const cause = causeOf(error)
  const detail = cause === null ? '' : messageOf(cause)
  return message.includes(detail) ? message : `${message} (${detail})`
}

/** The cause of an error, if that is an error or an object with a message. */
export function causeOf(error: Error): Error | null {
  const cause = read(error, 'cause')
  return typeof read(cause, 'message') === 'string' ? errorOf(cause) : null
}

export function savedError(thrown: unknown): SavedError {
  const error = errorOf(thrown)
  const fields = error === thrown ? (plainFields.get(error) ?? null) : fieldsOf(thrown)
  return { ...saved(error, 1), ...(fields !== null && { fields }) }
}

/** The `fields` of rebuilt errors, so that they survive when the function passes a step's error on. */
const plainFields = /* @__PURE__ */ new WeakMap<Error, NonNullable<SavedError['fields']>>()

/** The error that the code gets for a saved one. */
export function rebuilt({ stack, cause, fields, isForClients, ...texts }: SavedError): Error {
  const error = new Error(texts.message, cause === undefined ? undefined : { cause: rebuilt(cause) })
  error.stack = `${texts.name}: ${texts.message}${stack === undefined ? '' : `\n${stack}`}`
  if (isForClients === true) markReplied(error)
  if (fields !== undefined) plainFields.set(error, fields)
  return Object.assign(error, fields, texts)
}

function saved(error: Error, depth: number): SavedError {
  const { name, code } = textsOf(error)
  const stack = depth === 1 ? framesOf(error) : ''
  const cause = depth < MAX_CAUSES ? causeOf(error) : null
  const step = code === 'WORKFLOW' ? read(error, 'step') : null
  return {
    name: cut(name, MAX_NAME_BYTES),
    message: cut(messageOf(error), depth === 1 ? MAX_MESSAGE_BYTES : MAX_INNER_MESSAGE_BYTES),
    code: code && cut(code, MAX_NAME_BYTES),
    ...(stack !== '' && { stack }),
    ...(typeof step === 'string' && { step }),
    ...(isReplied(error) && { isForClients: true }),
    ...(cause !== null && { cause: saved(cause, depth + 1) }),
  }
}

function fieldsOf(thrown: unknown): NonNullable<SavedError['fields']> | null {
  try {
    if (typeof thrown !== 'object' || thrown === null || Object.getPrototypeOf(thrown) !== Object.prototype) return null
    const names = Object.keys(thrown).filter((name) => !RESERVED.includes(name) && read(thrown, name) !== undefined)
    const fields = names.slice(0, MAX_FIELDS).map((name) => [cut(name, MAX_NAME_BYTES), fieldOf(read(thrown, name))])
    return fields.length === 0 ? null : Object.fromEntries(fields)
  } catch {
    // A revoked proxy has no fields.
    return null
  }
}

function fieldOf(value: unknown): FieldValue {
  if (value === null || typeof value === 'number' || typeof value === 'boolean') return value
  try {
    return cut(typeof value === 'object' ? JSON.stringify(value) : String(value), MAX_NAME_BYTES)
  } catch {
    return '[not JSON]'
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

/** Shortens a string to its first whole characters that fit in `maxBytes` of UTF-8. */
export function cut(text: string, maxBytes: number = MAX_MESSAGE_BYTES): string {
  return text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(maxBytes)).read)
}
