/** Tells the errors that an actor has replied with on purpose from all others, which a server may hide from its clients. */
import { ActorFailedError, isInstance, ReplyError, read, toError } from '../../host/errors.ts'
import { AskError } from './ask.ts'
import { causesOf, isRelayed } from './ask-failure.ts'

const replied = /* @__PURE__ */ new WeakSet<Error>()

/** Marks an error as meant for the asker. Failures keep the mark between nodes, and in the stored outcomes of entities. */
export function markReplied<E extends Error>(error: E): E {
  replied.add(error)
  return error
}

/**
 * Lets clients read an error, as `ctx.replyError` does. Use it where that is not at hand: to reject a deferred reply, to end an
 * output, or to fail a run or a job.
 *
 * ```ts
 * reply.reject(forClients(new Error('sold out')))
 * ```
 * @returns the same error
 */
export function forClients(error: Error): Error {
  return markReplied(meant(error))
}

/** Looks through the wrapper in which an asker gets the error. */
export function isReplied(error: unknown): boolean {
  const isWrapper = isInstance(error, ReplyError) || isInstance(error, ActorFailedError)
  return replied.has(error as Error) || (isWrapper && replied.has(read(error, 'cause') as Error))
}

const declined = /* @__PURE__ */ new WeakSet<Error>()

/** Marks an error as the application's own refusal. A rejected deferred reply lacks this mark, because it may pass on any failure. */
export function markDeclined<E extends Error>(error: E): E {
  declined.add(error)
  return error
}

/**
 * Marks the argument of `ctx.replyError`. A failure that is only passed on stays what it was.
 *
 * @param isBuiltIn Troupe's own actors answer with whatever a loader, a state machine or a disk has thrown
 */
export function asDeclined(value: unknown, isBuiltIn = false): Error {
  const error = meant(value)
  const isAsk = isInstance(error, AskError)
  // The message of an `AskError` repeats that of its cause.
  if (!isBuiltIn && (isAsk ? isReplied(error.cause) : !isRelayed(error))) markReplied(error)
  return isAsk || isRelayed(error) ? error : markDeclined(error)
}

/** A string is the whole message. `toError` would quote and shorten it. */
function meant(value: unknown): Error {
  return typeof value === 'string' ? new Error(value) : toError(value)
}

/** Looks through the errors of all asks that have passed the refusal on. */
export function isDeclined(error: unknown): boolean {
  for (const cause of causesOf(error)) {
    if (declined.has(cause)) return true
    if (!isInstance(cause, ReplyError) && !isInstance(cause, AskError)) break
  }
  return false
}
