import type { DeadLetterReason } from '../actor/dead-letter.ts'
import type { AskLoad } from '../overload/ask-load.ts'
import type { Caller } from './caller.ts'

/**
 * The source of a queued message that is more than a plain tell. It is an ask, which waits for the answer, or a timer, watch
 * or pipe of the actor itself, which may be cancelled while the message is queued.
 */
export interface Origin {
  /** Name of the message. An actor that forwards the message may change it. */
  message: string
  /** Gives it another name on the way; without this, `message` is simply set. */
  rename?(name: string): void
  /** The message is the actor's own: mailboxes do not count, reject or drop it. */
  readonly own: boolean
  /** To be handled after all that was queued before it, in whatever order a mailbox puts the rest. */
  readonly last?: boolean
  /** The origin that this one wraps to observe its outcome, as the hooks of a system do. */
  readonly inner?: Origin | null
  /** The client that has sent the message, also if actors have forwarded it since. */
  readonly caller?: Caller | null
  /** The option `id` of a local ask to a replicated actor. */
  readonly requestId?: string | undefined
  /** The data of overload control. Read it with `loadOf`. */
  readonly load?: AskLoad
  /** Whether an actor has made the ask to learn of the end of somebody's tell. */
  readonly isForTell?: boolean
  /** See `markHandled`. */
  readonly isHandled?: boolean
  /** Whether `settle` only encodes its value for another node, immediately. The value may then be `Undecoded`, and needs no copy. */
  readonly acceptsUndecoded?: boolean
  /** Whether the caller may abort the ask. */
  readonly isAbortable?: boolean
  /** Calls `task` if the caller aborts the ask. @returns removes the task */
  whenAborted?(task: () => void): () => void
  /** A handler of the user has run for the ask, and may have had effects. So it can no longer end as `not-sent`. */
  markHandled?(): void
  /** Precedes `undelivered`: an actor lacks the handler. Unless the ask was marked as handled, it has had no effect. */
  markHandlerMissing?(): void
  /** The ask may time out for a known cause. @param why called at the timeout; returns null if that cause has passed */
  heldUp?(why: () => string | null): void
  /** A handler is about to run. @returns false when nobody wants that any more: the message is skipped */
  begin(): boolean
  /** The handler's answer. */
  settle(value: unknown): void
  /** The handler failed, or answered with an error. */
  fail(error: Error, reason: 'handler' | 'refused'): void
  /** A handler began, or may have begun, and no answer will come. @param cause what the actor has answered instead, if it has */
  abandoned(reason: AbandonReason, cause?: Error): void
  /** The message will never reach a handler. @param cause as above. @returns true when that deserves a dead letter */
  undelivered(reason: DeadLetterReason, cause?: Error): boolean
  /** Time left for the answer in ms, 0 when whoever waited has given up, null when nobody waits. */
  remainingMs(): number | null
}

/**
 * Why no answer comes: the actor ended first, the connection did, the node did, the time is over, the answer has no
 * encoding, or the message was lost after a handler had passed it on.
 */
export type AbandonReason = DeadLetterReason | 'timeout'

/** The part of a message beside its payload: the name of a plain tell, or else an origin with that name. A `Mailbox` calls it `head`. */
export type Envelope = string | Origin

export function nameOf(envelope: Envelope): string {
  return typeof envelope === 'string' ? envelope : envelope.message
}

export function originOf(envelope: Envelope): Origin | null {
  return typeof envelope === 'string' ? null : envelope
}

/** An origin without the wrappers of hooks and traces. */
export function askIn(origin: Origin): Origin {
  let ask = origin
  while (ask.inner != null) ask = ask.inner
  return ask
}

export function loadOf(origin: Origin): AskLoad | undefined {
  return askIn(origin).load
}

/** Whether the message is an ask whose caller still waits. */
export function isAwaited(origin: Origin | null): boolean {
  return (origin?.remainingMs() ?? 0) > 0
}

/** The envelope of a message. It gives the origin that name. */
export function envelopeOf(name: string, origin: Origin | null): Envelope {
  if (origin === null) return name
  if (origin.message === name) return origin
  if (origin.rename !== undefined) origin.rename(name)
  else origin.message = name
  return origin
}

/**
 * Behind a message that an actor sends to itself: it counts only for the incarnation it was made in, nobody
 * waits for its answer, and it leaves no dead letter.
 */
export class OwnMessage implements Origin {
  message: string
  readonly #scope: { readonly live: boolean }

  constructor(message: string, scope: { readonly live: boolean }) {
    this.message = message
    this.#scope = scope
  }

  get own(): boolean {
    return true
  }

  begin(): boolean {
    return this.#scope.live
  }

  settle(): void {}
  fail(): void {}
  abandoned(): void {}

  undelivered(): boolean {
    return false
  }

  remainingMs(): null {
    return null
  }
}

/** The result of a promise that the handler of an ask has piped. */
export class PipeResult extends OwnMessage {
  readonly request: Origin

  constructor(message: string, scope: { readonly live: boolean }, request: Origin) {
    super(message, scope)
    this.request = request
  }

  get caller(): Caller | null {
    return this.request.caller ?? null
  }
}
