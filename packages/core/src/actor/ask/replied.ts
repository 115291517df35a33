/** Tells the errors that an actor has replied with on purpose from all others, which a server may hide from its clients. */
import { isInstance, ReplyError, read, toError } from '../../errors.ts'
import { AskError } from './ask.ts'
import { causesOf, isRelayed } from './ask-failure.ts'

const replied = /* @__PURE__ */ new WeakSet<Error>()

/** Marks an error as meant for the asker. Failures keep the mark between nodes, and in the stored outcomes of entities. */
export function markReplied<E extends Error>(error: E): E {
  replied.add(error)
  return error
}

/** Marks an error that an actor answers with. A failure that is only passed on stays what it was. */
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

const declined = /* @__PURE__ */ new WeakSet<Error>()

/** Marks an error as the application's own refusal. A rejected deferred reply lacks this mark, because it may pass on any failure. */
export function markDeclined<E extends Error>(error: E): E {
  declined.add(error)
  return error
}

/** Marks the argument of `ctx.replyError`. */
export function asDeclined(value: unknown): Error {
  const error = asReplied(value)
  return isInstance(error, AskError) || isRelayed(error) ? error : markDeclined(error)
}

/** Looks through the errors of all asks that have passed the refusal on. */
export function isDeclined(error: unknown): boolean {
  for (const cause of causesOf(error)) {
    if (declined.has(cause)) return true
    if (!isInstance(cause, ReplyError) && !isInstance(cause, AskError)) break
  }
  return false
}
