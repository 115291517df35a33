/** Tells the errors in values that a client must not read from those that the application has made as data. */

import { isInstance, TroupeError } from '../host/errors.ts'
import { AskError } from '../kernel/ask/ask.ts'
import { isReplied } from '../kernel/ask/replied.ts'
import { errorOf, piecesOfError } from './forms.ts'

/** Marks the copy of an internal error. The same in all copies of Troupe. */
const INTERNAL = Symbol.for('troupe.internal')

/** Whether Troupe or a system call has made the error, on any node, and no handler has meant it for clients. */
export function isInternal(error: Error): boolean {
  // The message of an `AskError` repeats that of its cause.
  if (isReplied(error) || (isInstance(error, AskError) && isReplied(error.cause))) return false
  return INTERNAL in error || isInstance(error, TroupeError) || 'syscall' in error
}

/** The content of an error's tag for a node or a disk. A copy has lost its class, so an internal error gets a mark. */
export function markedPiecesOf(error: Error): readonly unknown[] {
  const pieces = piecesOfError(error)
  const [name, message, code = null] = pieces
  return isInternal(error) ? [name, message, code, true] : pieces
}

export function markedErrorOf(pieces: unknown): Error {
  const error = errorOf(pieces)
  if (Array.isArray(pieces) && pieces[3] === true) markInternal(error)
  return error
}

export function markInternal(error: Error): void {
  Reflect.defineProperty(error, INTERNAL, { value: true })
}
