import { asDeclined, isDeclined, isReplied, markReplied, textsOf, toError } from '@troupe/core/internal/kernel'

/** The error of an operation, as a log or a snapshot holds it. Those of 0.5.0 have only the message. */
export interface Failure {
  readonly message: string
  readonly name?: string
  readonly code?: string
  /** Whether it is a refusal on purpose, and whether clients may read it. */
  readonly isDeclined?: true
  readonly isReplied?: true
}

export function failureOf(thrown: unknown): Failure {
  const error = toError(thrown)
  const { message, name, code } = textsOf(error)
  return {
    message,
    name,
    ...(code !== null && { code }),
    ...(isDeclined(error) && { isDeclined: true }),
    ...(isReplied(error) && { isReplied: true }),
  }
}

export function errorOf(failure: Failure): Error {
  const { message, name = 'Error', code } = failure
  const error = Object.assign(new Error(message), { name }, code === undefined ? {} : { code })
  if (failure.isReplied === true) markReplied(error)
  return failure.isDeclined === true ? asDeclined(error, true) : error
}
