import { isOfClass } from './brand.ts'

/**
 * The base class of every error that Troupe throws or reports.
 *
 * `code` is stable across versions, so use it in `switch`. `message` is for people and may change.
 */
// Subclasses `declare` the fields that their constructors set, which makes the browser bundle smaller.
export abstract class TroupeError extends Error {
  /** The same symbol in each copy of Troupe that a program loads. */
  static readonly brand: symbol = Symbol.for('troupe.TroupeError')
  abstract readonly code: string
  /** Whether the same call may succeed later without a change by the caller. */
  readonly retryable: boolean = false

  /**
   * Makes `instanceof` work for errors of another copy of Troupe. A program has two copies if it depends on both `troupe` and
   * `@troupe/core`, or if its packages need different versions.
   */
  static override [Symbol.hasInstance](error: unknown): boolean {
    // biome-ignore lint/complexity/noThisInStatic: `this` is the subclass on the right of `instanceof`
    return isOfClass(this, error)
  }
}

/** An options object has an unknown key. */
export class UnknownOptionError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.UnknownOptionError')
  override readonly name = 'UnknownOptionError'
  readonly code = 'UNKNOWN_OPTION'
  declare readonly option: string
  declare readonly suggestion: string | null

  constructor(where: string, option: string, known: readonly string[], suggestion: string | null) {
    const hint = suggestion === null ? `known options: ${known.join(', ')}` : `did you mean "${suggestion}"?`
    super(`${where}: unknown option "${option}"; ${hint}`)
    this.option = option
    this.suggestion = suggestion
  }
}

/** An option has an invalid value. */
export class InvalidOptionError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.InvalidOptionError')
  override readonly name = 'InvalidOptionError'
  readonly code = 'INVALID_OPTION'
  declare readonly option: string

  constructor(where: string, option: string, expected: string, got: unknown) {
    super(`${where}: option "${option}" must be ${expected}, got ${describe(got)}`)
    this.option = option
  }
}

/** A living sibling has that name. Names are unique below one parent. */
export class NameTakenError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NameTakenError')
  override readonly name = 'NameTakenError'
  readonly code = 'NAME_TAKEN'

  constructor(path: string) {
    super(`${path} already exists; choose another name, or stop that actor`)
  }
}

/** A bounded mailbox with the policy `fail` is full. */
export class MailboxFullError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.MailboxFullError')
  override readonly name = 'MailboxFullError'
  readonly code = 'MAILBOX_FULL'
  override readonly retryable = true

  constructor(path: string) {
    super(`the mailbox of ${path} is full; use offer, or raise its capacity`)
  }
}

/** The stash has no room for another message. The present message was not stashed. */
export class StashFullError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.StashFullError')
  override readonly name = 'StashFullError'
  readonly code = 'STASH_FULL'
  declare readonly capacity: number

  constructor(path: string, capacity: number) {
    super(`the stash of ${path} is full (${capacity} messages); call ctx.unstash, or raise stashCapacity`)
    this.capacity = capacity
  }
}

/** A handler went on long after its ask was over, and other messages waited for it: `overdueHandlerMs` of `actor()`. */
export class HandlerOverdueError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.HandlerOverdueError')
  override readonly name = 'HandlerOverdueError'
  readonly code = 'HANDLER_OVERDUE'
  declare readonly messageName: string

  constructor(path: string, message: string, overdueMs: number) {
    super(
      `${path} is still handling "${message}" ${Math.round(overdueMs)} ms after its ask ended, blocking ` +
        'other messages; pass a timeout and ctx.signal to the calls that the handler awaits',
    )
    this.messageName = message
  }
}

/** A set-up returned no handlers: usually it returned nothing, or that of an entity returned a promise. */
export class NoHandlersError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NoHandlersError')
  override readonly name = 'NoHandlersError'
  readonly code = 'NO_HANDLERS'

  constructor(path: string, got: unknown) {
    const rule = got instanceof Promise ? ', and cannot be async' : ''
    super(`the setup function of ${path} returned ${describe(got)}: it must return an object of handlers${rule}`)
  }
}

/** A call needs the message that is being handled, and there is none. */
export class NoMessageError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NoMessageError')
  override readonly name = 'NoMessageError'
  readonly code = 'NO_MESSAGE'

  constructor(path: string, action: string, wayOut = 'call it in a handler, once per message') {
    super(`${path}: ${action} requires a current message; ${wayOut}`)
  }
}

/** Why an actor has terminated. */
export type TerminationReason =
  /** The actor stopped gracefully. */
  | 'stopped'
  /** The actor failed, and was not restarted. */
  | 'failed'
  /** The actor exceeded its stop timeout, or was stopped without a chance to clean up. */
  | 'killed'
  /** The actor had terminated before the watch began. */
  | 'not-found'
  /** Its node is unreachable for longer than `disconnectGraceMs`, or has left. */
  | 'node-down'
  /** Its node restarted at the same address. */
  | 'node-restarted'

/** A linked actor has ended, and did not stop in order, so this actor fails too. */
export class LinkedActorError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.LinkedActorError')
  override readonly name = 'LinkedActorError'
  readonly code = 'LINKED_ACTOR'
  /** Path of the actor that ended; with the address if that is on another node. */
  declare readonly linked: string
  declare readonly reason: TerminationReason

  constructor(path: string, linked: string, reason: TerminationReason) {
    super(`${path} is linked to ${linked}, which has terminated (${reason}); unlink an actor before it stops`)
    this.linked = linked
    this.reason = reason
  }
}

/** A permanent actor has stopped itself. Its supervision restarts it, or its parent fails with this error. */
export class UnexpectedStopError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.UnexpectedStopError')
  override readonly name = 'UnexpectedStopError'
  readonly code = 'UNEXPECTED_STOP'

  constructor(path: string) {
    super(`${path} is permanent but stopped itself; let its parent stop it, or make it transient`)
  }
}

/** The system has stopped or is stopping. */
export class SystemStoppedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.SystemStoppedError')
  override readonly name = 'SystemStoppedError'
  readonly code = 'SYSTEM_STOPPED'

  constructor(system: string, action: string) {
    super(`system "${system}" has stopped: cannot ${action}`)
  }
}

/** Too few nodes were connected at the timeout of `system.ready`. */
export class NotReadyError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NotReadyError')
  override readonly name = 'NotReadyError'
  readonly code = 'NOT_READY'
  override readonly retryable = true
  /** Names of the connected nodes. */
  declare readonly members: readonly string[]

  constructor(wanted: number, timeoutMs: number, members: readonly string[]) {
    super(
      `only ${members.length} of ${wanted} nodes were ready after ${timeoutMs} ms: ` +
        `${members.join(', ') || 'none'}; check that the other nodes are running and reachable through the seeds`,
    )
    this.members = members
  }
}

/** A continuation of an earlier incarnation used its context after a restart or a stop. */
export class StaleContextError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.StaleContextError')
  override readonly name = 'StaleContextError'
  readonly code = 'STALE_CONTEXT'

  constructor(path: string, action: string) {
    super(`${path}: ${action} after a restart or a stop; check ctx.signal after each await`)
  }
}

/** No actor was registered under a protocol within the timeout. */
export class ServiceNotFoundError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ServiceNotFoundError')
  override readonly name = 'ServiceNotFoundError'
  readonly code = 'SERVICE_NOT_FOUND'
  override readonly retryable = true

  /** @param isolation why no other node was searched, and what to do about that; null if one is connected */
  constructor(protocol: string, timeoutMs: number, isolation: string | null = null) {
    const hint = isolation ?? 'register one, or connect to its node (clients need `expose`)'
    super(`no actor registered for protocol "${protocol}" within ${timeoutMs} ms; ${hint}`)
  }
}

/** A handler threw. The asker gets this error, without a stack if it is on another node. */
export class ActorFailedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ActorFailedError')
  override readonly name = 'ActorFailedError'
  readonly code = 'ACTOR_FAILED'
  /** Name and code of the error that the handler threw. */
  declare readonly causeName: string
  declare readonly causeCode: string | null

  constructor(path: string, message: string, causeName: string, causeCode: string | null, options?: ErrorOptions) {
    super(`${path} failed: ${message}`, options)
    this.causeName = causeName
    this.causeCode = causeCode
  }
}

/** An actor answered with an error, by `ctx.replyError` or a deferred reply. The actor did not fail. */
export class ReplyError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ReplyError')
  override readonly name = 'ReplyError'
  readonly code = 'REPLY_ERROR'
  /** The value of the error that the actor answered with. */
  declare readonly retryable: boolean
  /** Name and code of the error that the actor answered with. */
  declare readonly causeName: string
  declare readonly causeCode: string | null

  /** @param retryable default: that of the cause */
  constructor(
    message: string,
    causeName: string,
    causeCode: string | null,
    options?: ErrorOptions,
    retryable: boolean = isRetryable(options?.cause),
  ) {
    super(message, options)
    this.retryable = retryable
    this.causeName = causeName
    this.causeCode = causeCode
  }
}

/** A value has a part that CBOR cannot encode. `path` leads to it: `payload.items[3].onClick`. */
export class NotSerializableError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NotSerializableError')
  override readonly name = 'NotSerializableError'
  readonly code = 'NOT_SERIALIZABLE'
  declare readonly path: string

  constructor(path: string, what: string, message: string) {
    super(`message "${message}" cannot be encoded: ${path} is ${what}; send plain data and refs only`)
    this.path = path
  }
}

/** A frame breaks the protocol: it is truncated, random, nested too deeply, or of a forbidden kind. */
export class MalformedFrameError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.MalformedFrameError')
  override readonly name = 'MalformedFrameError'
  readonly code = 'MALFORMED_FRAME'

  constructor(why: string) {
    super(`malformed frame: ${why}`)
  }
}

/** A message exceeds the size limit of a frame. */
export class FrameTooLargeError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.FrameTooLargeError')
  override readonly name = 'FrameTooLargeError'
  readonly code = 'FRAME_TOO_LARGE'
  /** The size that the message had reached when its encoding stopped. */
  declare readonly sizeBytes: number
  declare readonly limitBytes: number

  constructor(sizeBytes: number, limitBytes: number) {
    super(`a message of at least ${sizeBytes} bytes exceeds the limit of ${limitBytes}; send it in parts`)
    this.sizeBytes = sizeBytes
    this.limitBytes = limitBytes
  }
}

/** For the asker, where the handler has run but its answer cannot be sent. @param thrown by the encoder */
export function unsentAnswer(thrown: unknown): ReplyError {
  const cause = toError(thrown)
  const { message, name, code } = textsOf(cause)
  return new ReplyError(`the handler ran, but its answer cannot be sent: ${message}`, name, code, { cause })
}

/** Whether an error says that the same call may succeed later. Works for errors of other libraries too. */
export function isRetryable(error: unknown): boolean {
  return read(error, 'retryable') === true
}

/** Describes `value` for messages, in 60 characters at most. */
export function describe(value: unknown): string {
  if (typeof value === 'string') {
    const text = withoutSecrets(value)
    return JSON.stringify(text.length > 48 ? `${text.slice(0, 48)}...` : text)
  }
  if (value === null || typeof value !== 'object') return typeof value === 'function' ? 'a function' : String(value)
  try {
    return Array.isArray(value) ? 'an array' : `an object (${value.constructor?.name ?? 'no prototype'})`
  } catch {
    return UNREADABLE
  }
}

/** Hides the credentials and the query of a URL. A password may contain any character, also one that makes the URL invalid. */
export function withoutSecrets(text: string): string {
  // A lookahead does not backtrack, so only the first scheme is tried. A search from each further one would take quadratic time.
  return text.replace(/^(?=([\w-]*:(?!\/\/)|.*?:\/\/))\1.*@/s, '$1***@').replace(/^(?=(.*?:\/\/))(\1.*?\?).+/s, '$2***')
}

/**
 * Returns an error for any thrown value: JavaScript can throw more than errors. The `message` of the result can be read. Read
 * other properties with {@link textsOf}, which never throws.
 */
export function toError(thrown: unknown): Error {
  if (isInstance(thrown, Error) && read(thrown, 'message') !== undefined) return thrown
  const { message, name, code } = textsOf(thrown)
  // Errors of another realm have a stack as well. In Jest those of Node's own modules are such.
  const error = new Error(read(thrown, 'stack') ? message : `thrown: ${describe(thrown)}`, { cause: thrown })
  return Object.assign(error, { name }, code === null ? {} : { code })
}

const UNREADABLE = 'an object that cannot be read'

/** `instanceof` for unknown values: the operator throws for a revoked proxy. */
export function isInstance<T>(value: unknown, type: abstract new (...args: never[]) => T): value is T {
  try {
    return value instanceof type
  } catch {
    return false
  }
}

/** Reads a property of an unknown value. Returns undefined if there is none, or if reading it throws. */
export function read(value: unknown, key: string): unknown {
  try {
    return (value as Readonly<Record<string, unknown>> | null | undefined)?.[key]
  } catch {
    return undefined
  }
}

/** Reads the texts of an error. It never throws. */
export function textsOf(error: unknown): {
  readonly message: string
  readonly name: string
  readonly code: string | null
} {
  return {
    message: text(read(error, 'message') ?? UNREADABLE),
    name: text(read(error, 'name') ?? 'Error'),
    code: codeOf(error),
  }
}

function text(value: unknown): string {
  return typeof value === 'string' ? value : describe(value)
}

/** The code of any error as a text, or null. Database drivers and gRPC use numbers. */
export function codeOf(error: unknown): string | null {
  const code = read(error, 'code')
  return typeof code === 'string' ? code : typeof code === 'number' ? String(code) : null
}

/** The `causeCode` in the cause of an ask that admission control has refused. */
export const OVERLOADED = 'OVERLOADED'

/** Whether the cause of a failed ask is a refusal by admission control. */
export function isOverloaded(cause: unknown): boolean {
  return read(cause, 'causeCode') === OVERLOADED
}

/** Checks an invariant. @throws {Error} if it is violated, which is a bug in Troupe */
export function assert(holds: boolean, invariant: string): asserts holds {
  if (!holds) throw new Error(`internal error in Troupe, please report it. Violated invariant: ${invariant}`)
}
