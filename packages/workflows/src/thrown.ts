// Reads what a step or a job has thrown. None of these functions throws.

import { read, textsOf, toError } from '@troupe/core/internal'

/** The errors of an `AggregateError` that its message names. */
const NAMED_ERRORS = 3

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
