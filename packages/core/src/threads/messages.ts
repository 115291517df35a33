/** The messages that a proxy and its thread exchange over a port. Each one is cloned alone, so two requests share nothing. */

import { ActorFailedError, isInstance, isRetryable, ReplyError, textsOf } from '../host/errors.ts'
import type { DeadLetterReason } from '../kernel/actor/dead-letter.ts'
import type { LogLevel } from '../kernel/actor/logger.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import type { Caller } from '../kernel/ask/caller.ts'
import type { OfferFailureReason } from '../kernel/ask/offer.ts'
import type { AbandonReason, Origin } from '../kernel/ask/origin.ts'
import { isDeclined, isReplied, markDeclined, markReplied } from '../kernel/ask/replied.ts'
import { packCauses, unpackCauses } from '../network/wire/causes.ts'
import { type Moved, movedWith, type Parcel, pack, unpack } from './payloads.ts'

/** A ref to an actor outside the thread. */
export interface RefAddress {
  readonly id: string
  readonly address: string
  readonly nodeUid: string
  readonly path: string
  readonly uid: number
}

type Value = Parcel<RefAddress>

export type ToThread =
  | readonly ['start', args: Value, askTimeoutMs: number, stopTimeoutMs: number]
  /** `dueMs` is on the link's clock, and null for a tell. */
  | readonly [
      'request',
      id: number,
      name: string,
      payload: Value,
      dueMs: number | null,
      trace: string | undefined,
      caller: Caller | null,
    ]
  /** Nobody waits for this request. The thread answers with `done` when its actor has handled all earlier messages. */
  | readonly ['cancel', id: number]
  /** The thread exits when its actor has stopped. */
  | readonly ['stop', drains: boolean]
  | Outcome
  | readonly ['offered', id: number, failure: OfferFailureReason | null]

/** A thread ends each request with exactly one `Outcome`, `done` or `unreadable`. The proxy may then use its id again. */
export type FromThread =
  /** The setup has run, at the start or at a restart. */
  | readonly ['ready']
  | readonly ['setup-failed', error: ErrorFields]
  | Outcome
  | readonly ['done', id: number]
  /** The handler has ended, and the reply comes later. */
  | readonly ['deferred', id: number]
  /** The thread could not deserialize the message at this position, counted from 1. */
  | readonly ['unreadable', position: number, error: ErrorFields]
  | Call
  /** The proxy still answers the offer, because the message may be queued already. */
  | readonly ['abort-offer', id: number]
  | readonly ['log', level: LogLevel, message: string, data: unknown]
  /** The actor has stopped gracefully. */
  | readonly ['stopped']

/** A message of the thread for an actor outside it. */
export type Call = readonly [
  kind: 'tell' | 'ask' | 'offer',
  id: number,
  to: RefAddress,
  name: string,
  payload: Value,
  /** Null for a tell, and for an offer without a deadline. */
  timeoutMs: number | null,
  trace: string | undefined,
  /** The caller of a forwarded message. */
  caller: Caller | null,
]

/** The end of an ask, in either direction. */
export type Outcome =
  | readonly ['reply', id: number, value: Value]
  | readonly ['failed', id: number, reason: 'handler' | 'refused', error: ErrorFields]
  | readonly ['abandoned', id: number, reason: AbandonReason, cause: ErrorFields | null]
  | readonly [
      'undelivered',
      id: number,
      reason: DeadLetterReason,
      cause: ErrorFields | null,
      hasRunNoHandler?: boolean,
      isHandled?: boolean,
    ]

/** An error without its stack, as it would reach another node. */
export interface ErrorFields {
  readonly message: string
  readonly name: string
  readonly code: string | null
  readonly retryable: boolean
  readonly isDeclined: boolean
  readonly isReplied: boolean
  readonly causes: string | undefined
}

export function errorFields(error: unknown): ErrorFields {
  const isWrapped = isInstance(error, ReplyError) || isInstance(error, ActorFailedError)
  const texts = isWrapped ? { message: error.message, name: error.causeName, code: error.causeCode } : textsOf(error)
  const causes = packCauses(isWrapped ? error.cause : error) ?? undefined
  return { ...texts, retryable: isRetryable(error), isDeclined: isDeclined(error), isReplied: isReplied(error), causes }
}

export function errorOf({ message, name, code, retryable, isDeclined, isReplied, causes }: ErrorFields): ReplyError {
  const error = new ReplyError(message, name, code, unpackCauses(causes), retryable)
  if (isReplied) markReplied(error)
  return isDeclined ? markDeclined(error) : error
}

/** Stands for an asker on the other side of the port. */
export abstract class PortOrigin implements Origin {
  message: string
  readonly own: boolean = false
  protected readonly id: number
  #isHandled = false
  #hasRunNoHandler = false

  constructor(id: number, name: string) {
    this.id = id
    this.message = name
  }

  abstract begin(): boolean
  abstract remainingMs(): number | null
  protected abstract addressOf(ref: AnyRef): RefAddress
  /** @throws if the outcome cannot be cloned */
  protected abstract end(outcome: Outcome, moved?: Moved): void

  get isHandled(): boolean {
    return this.#isHandled
  }

  markHandled(): void {
    this.#isHandled = true
  }

  markHandlerMissing(): void {
    this.#hasRunNoHandler = !this.#isHandled
  }

  settle(value: unknown): void {
    try {
      this.end(['reply', this.id, pack(value, this.addressOf)], movedWith(value))
    } catch (error) {
      this.end(['abandoned', this.id, 'not-serializable', errorFields(error)])
    }
  }

  fail(error: Error, reason: 'handler' | 'refused'): void {
    this.end(['failed', this.id, reason, errorFields(error)])
  }

  abandoned(reason: AbandonReason, cause?: Error): void {
    this.end(['abandoned', this.id, reason, cause ? errorFields(cause) : null])
  }

  /** The system outside the thread reports the dead letter. */
  undelivered(reason: DeadLetterReason, cause?: Error): boolean {
    this.end([
      'undelivered',
      this.id,
      reason,
      cause ? errorFields(cause) : null,
      this.#hasRunNoHandler,
      this.#isHandled,
    ])
    return false
  }
}

/** Ends an ask as the other side has reported. */
export function conclude(
  origin: Origin,
  outcome: Outcome,
  asked: { readonly path: string },
  refTo: (address: RefAddress) => AnyRef,
): void {
  switch (outcome[0]) {
    case 'reply': {
      let value: unknown
      try {
        value = unpack(outcome[2], refTo)
      } catch (error) {
        return void origin.abandoned('not-serializable', errorOf(errorFields(error)))
      }
      return void origin.settle(value)
    }
    case 'failed': {
      const [, , reason, fields] = outcome
      // Only a handler of the user can have refused it there.
      origin.markHandled?.()
      if (reason === 'refused') return void origin.fail(errorOf(fields), reason)
      const { message, name, code, causes } = fields
      const error = new ActorFailedError(asked.path, message, name, code, unpackCauses(causes))
      return void origin.fail(fields.isReplied ? markReplied(error) : error, reason)
    }
    case 'abandoned': {
      const [, , reason, cause] = outcome
      return void origin.abandoned(reason, cause === null ? undefined : errorOf(cause))
    }
    case 'undelivered': {
      const [, , reason, cause, hasRunNoHandler, isHandled] = outcome
      if (isHandled === true) origin.markHandled?.()
      if (hasRunNoHandler === true) origin.markHandlerMissing?.()
      origin.undelivered(reason, cause === null ? undefined : errorOf(cause))
    }
  }
}
