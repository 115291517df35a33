import { isInternal } from '../../codec/internal-errors.ts'
import {
  ActorFailedError,
  isInstance,
  isOverloaded,
  isRetryable,
  ReplyError,
  read,
  TroupeError,
  textsOf,
} from '../../host/errors.ts'
import type { Runtime } from '../../host/runtime.ts'
import type { Logger } from '../../kernel/actor/logger.ts'
import { isReplied, markReplied } from '../../kernel/ask/replied.ts'
import { AccessError } from './access.ts'

/** Stands in for an error that stays on the server. A client gets the code as `cause.causeCode`. */
export class InternalError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.InternalError')
  override readonly name = 'InternalError'
  readonly code = 'INTERNAL'
  override readonly retryable: boolean
  /** The server's log has the error under this id. */
  readonly errorId: string

  constructor(errorId: string, retryable: boolean) {
    super(`internal error; the server's log has it under the id ${errorId}`)
    this.errorId = errorId
    this.retryable = retryable
  }
}

/** Equal errors share an id and a line of the log for this time, because each request may cause one. */
const SHARED_MS = 60_000
/** At most so many errors are remembered; then the oldest is forgotten. Longer texts are compared by their start. */
const MAX_KNOWN = 1_000
const MAX_TEXT = 2_000

/** Keeps accidental errors on the server: it logs each under an id, and gives the client only that id. */
export class HiddenErrors {
  /** True with `clientErrors: 'all'`. */
  readonly showsAll: boolean
  readonly #runtime: Runtime
  readonly #log: () => Logger
  /** By the text of the error, the oldest first. */
  readonly #known = new Map<string, { readonly id: string; readonly atMs: number }>()

  constructor(runtime: Runtime, log: () => Logger, showsAll: boolean) {
    this.#runtime = runtime
    this.#log = log
    this.showsAll = showsAll
  }

  /** The error as a client may see it. @param subject names the failed request in the log */
  forClient(error: Error, subject: string): Error {
    // An error of the application may have the code of an overload too.
    const isShed = isOverloaded(error) && read(error, 'causeName') === 'Overloaded'
    if (this.showsAll || isShed || isInstance(error, AccessError) || isInstance(error, InternalError)) return error
    if (isReplied(error)) return withoutAddresses(error)
    return new InternalError(this.#idOf(error, subject), isRetryable(error))
  }

  /** The message that a client may read of an error in a value, such as a result of `Promise.allSettled`. */
  readonly messageInValue = (error: Error): string => {
    if (this.showsAll) return textsOf(error).message
    return textsOf(
      isInternal(error) ? this.forClient(error, 'work whose error is in a value') : withoutAddresses(error),
    ).message
  }

  #idOf(error: Error, subject: string): string {
    const { name, message } = textsOf(error)
    const text = `${subject} ${name} ${message}`.slice(0, MAX_TEXT)
    const atMs = this.#runtime.clock.now()
    const known = this.#known.get(text)
    if (known !== undefined && atMs - known.atMs < SHARED_MS) return known.id
    const id = this.#runtime.ids.next()
    this.#known.delete(text)
    this.#known.set(text, { id, atMs })
    if (this.#known.size > MAX_KNOWN) this.#known.delete(this.#known.keys().next().value!)
    this.#log().error(`${subject} failed, and a client got the error id ${id}`, originalOf(error))
    return id
  }
}

/** The address of a node, where the failure of an ask, an offer or a handler names an actor. Its bound keeps the search linear. */
const ADDRESS = /(?<=" to | at |^|: )[a-z][a-z\d+.-]*:\/\/\S{0,512}?(?=\/(?:user|system|entities)\/\S*(?::| failed:) )/g

/** The name of a node, in the same place. It is often that of its host. */
const NODE_NAME = / on \S+(?= at \S*\/(?:user|system|entities)\/)/g

/** A handler may reply with the failure of its own ask, or quote it. */
function withoutAddresses(error: Error): Error {
  const { message, name, code } = textsOf(error)
  const text = message.replace(NODE_NAME, '').replace(ADDRESS, '')
  if (text === message) return error
  const isWrapper = isInstance(error, ReplyError) || isInstance(error, ActorFailedError)
  const [causeName, causeCode] = isWrapper ? [error.causeName, error.causeCode] : [name, code]
  return markReplied(new ReplyError(text, causeName, causeCode, undefined, isRetryable(error)))
}

/** The stack of a `ReplyError` has only frames of Troupe. Its cause is the error that the handler threw. */
function originalOf(error: Error): Error {
  return isInstance(error, ReplyError) && error.cause instanceof Error ? originalOf(error.cause) : error
}
