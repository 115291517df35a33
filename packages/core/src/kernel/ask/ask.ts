import { InvalidOptionError, isRetryable, TroupeError, toError } from '../../host/errors.ts'
import { checkOptions, is } from '../../host/options.ts'
import type { DeadLetterReason } from '../actor/dead-letter.ts'
import type { AbandonReason } from './origin.ts'

/** Options of one ask. */
export interface AskOptions {
  /**
   * How long to wait for the answer, in ms. Default: the system's `askTimeoutMs`, 5,000. An ask made on behalf of
   * a message that is asked itself never waits longer than its own asker does.
   */
  readonly timeoutMs?: number
  /** Aborting it rejects the ask at once; the target may still act on the message. */
  readonly signal?: AbortSignal
}

/** Marks options of an ask that a router makes in place of another. Its value is the `Origin` of that one. @internal */
export const IN_PLACE_OF: unique symbol = Symbol.for('troupe.inPlaceOf')

/** Marks options of an ask to a replicated actor. Its value is the ask's `Origin.requestId`. @internal */
export const REQUEST_ID: unique symbol = /* @__PURE__ */ Symbol.for('troupe.requestId')

/** The advice for a timeout without a known cause. */
export const CHECK_WHY_BUSY = 'raise timeoutMs, or check why the actor is busy'

/** The known effect of a failed ask. */
export type AskOutcome =
  /** The handler never saw the message: asking again is safe. */
  | 'not-sent'
  /** The handler may or may not have run, or may still run. */
  | 'unknown'
  /** The handler ran and failed, or answered with an error. */
  | 'failed'

/** Why an ask got no answer: what keeps messages from handlers, and what comes in the way afterwards. */
export type AskFailureReason =
  | DeadLetterReason
  /** No answer in time. */
  | 'timeout'
  /** The caller's signal, or the end of the actor that asked: its stop, or a restart. */
  | 'aborted'
  /** An actor asked itself, which no handler can wait for: it takes the next message only once it has ended. */
  | 'self-ask'
  /** The connection ended after the message was sent and before the answer came. */
  | 'link-lost'
  /** The handler threw or rejected. */
  | 'handler'
  /** The handler answered with an error, by `ctx.replyError` or a deferred reply. */
  | 'refused'

/** An ask got no answer. `outcome` says whether asking again is safe; `cause` has the handler's error. */
export class AskError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.AskError')
  override readonly name = 'AskError'
  readonly code: 'ASK_NOT_SENT' | 'ASK_UNKNOWN' | 'ASK_FAILED'
  declare readonly retryable: boolean
  declare readonly outcome: AskOutcome
  declare readonly reason: AskFailureReason
  /** Path of the actor that was asked; with the address where that is another node. */
  declare readonly target: string
  /** The name of the message. */
  declare readonly messageName: string

  constructor(
    target: string,
    messageName: string,
    outcome: AskOutcome,
    reason: AskFailureReason,
    detail: string,
    options?: ErrorOptions,
  ) {
    super(`ask "${messageName}" to ${target}: ${detail}`, options)
    this.code = CODES[outcome]
    this.retryable = reason === 'refused' ? isRetryable(options?.cause) : outcome === 'not-sent' && MAY_PASS.has(reason)
    this.outcome = outcome
    this.reason = reason
    this.target = target
    this.messageName = messageName
  }
}

/** Reasons that may pass soon. The others need another message or another ref. */
export const MAY_PASS: ReadonlySet<AskFailureReason> = new Set([
  'timeout',
  'mailbox-full',
  'outbound-full',
  'unreachable',
])

const CODES = { 'not-sent': 'ASK_NOT_SENT', unknown: 'ASK_UNKNOWN', failed: 'ASK_FAILED' } as const

/** Why a message reached no handler, in words. */
export const UNDELIVERED: Readonly<Record<DeadLetterReason, string>> = {
  'not-found': 'no such actor',
  'stale-ref': 'the actor has stopped and this ref is stale; look the actor up again',
  stopping: 'the actor is stopping and accepts no new messages',
  stopped:
    'the actor stopped before it handled the message; ' +
    'if it failed, for example during setup, see the log or the event actor-failed',
  unhandled: 'the actor has no handler with that name',
  rejected: 'the entity rejected the message, or failed on it repeatedly',
  denied: 'the server denied it',
  'mailbox-full': "the actor's mailbox is full; send more slowly, or raise its capacity",
  'not-serializable': 'the message cannot be encoded',
  'outbound-full': 'the send queue for the remote node is full; send more slowly, or wait for replies',
  'node-down': "the actor's node is down; find the actor on another node, or wait until it is registered again",
  unreachable: 'no connection to the node where the actor runs; try again later',
  'link-lost': 'the connection was lost while the message was being sent',
}

/** Why no answer comes, in words. */
export const ABANDONED: Readonly<Record<AbandonReason, string>> = {
  ...UNDELIVERED,
  stopped: 'the actor stopped before it answered',
  'link-lost': 'the connection closed before the answer arrived',
  'node-down': 'the remote node went down before the answer arrived',
  timeout: 'the actor timed out while waiting for a reply from another actor',
  'not-serializable': 'the handler ran, but its answer cannot be sent',
}

const CHECKS = {
  timeoutMs: is.number(0, Infinity),
  signal: is.objectWith('an AbortSignal', 'addEventListener', 'removeEventListener'),
} as const

/** @throws {InvalidOptionError | UnknownOptionError} */
export function checkWaitOptions(where: 'ask' | 'offer', options: object): void {
  checkOptions(where, options, CHECKS)
}

/** Checks the `id` of an ask to an entity or a replicated actor. @returns null if it is valid or absent */
export function wrongId(id: unknown): Error | null {
  const isValid = id === undefined || (typeof id === 'string' && id.length > 0 && id.length <= 128)
  return isValid ? null : new InvalidOptionError('ask', 'id', 'a string of 1 to 128 characters', id)
}

/** @returns what is wrong with the options of an ask or an offer, or null: a promise is the only way out of either */
export function wrongWaitOptions(where: 'ask' | 'offer', options: object): Error | null {
  try {
    checkWaitOptions(where, options)
    return null
  } catch (thrown) {
    return toError(thrown)
  }
}
