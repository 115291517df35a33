/** Tells the errors that an actor has replied with on purpose from all others, which a server may hide from its clients. */
import { isInstance, ReplyError, read, toError } from '../../errors.ts'
import { AskError } from './ask.ts'
import { isRelayed } from './ask-failure.ts'

const replied = /* @__PURE__ */ new WeakSet<Error>()

/** Marks an error as meant for the asker. Failures keep the mark between nodes, and in the stored outcomes of entities. */
export function markReplied<E extends Error>(error: E): E {
  replied.add(error)
  return error
}

/** Marks the argument of `ctx.replyError`. A failure that is only passed on stays what it was. */
export function asReplied(value: unknown): Error {
  const error = toError(value)
  // The message of an `AskError` repeats that of its cause.
  const isOwn = isInstance(error, AskError) ? isReplied(error.cause) : !isRelayed(error)
  return isOwn ? markReplied(error) : error
}

/** Looks through the `ReplyError` in which an asker gets the error. */
export function isReplied(error: unknown): boolean {
  return replied.has(error as Error) || (isInstance(error, ReplyError) && replied.has(read(error, 'cause') as Error))
}
