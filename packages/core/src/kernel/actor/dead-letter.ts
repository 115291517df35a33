/** Why a message was not handled. */
export type DeadLetterReason =
  /** No actor has that name, or never had. */
  | 'not-found'
  /** The ref names an actor that is gone, though its name may be in use again. */
  | 'stale-ref'
  /** The actor is stopping and takes nothing new. */
  | 'stopping'
  /** The actor has stopped; the message was queued or came later. */
  | 'stopped'
  /** The behaviour has no handler of that name. */
  | 'unhandled'
  /** An entity has refused a durable message, or its handler has kept failing; or a router has refused a tell. */
  | 'rejected'
  /** A client's message broke a rule of `expose`, or the rate limit. */
  | 'denied'
  /** The actor's mailbox is bounded, and was full. */
  | 'mailbox-full'
  /** The payload has no form on the wire. */
  | 'not-serializable'
  /** More is queued for that node than may be. */
  | 'outbound-full'
  /** That node is down for good, or this one has stopped. */
  | 'node-down'
  /** No connection could be made to that node. */
  | 'unreachable'
  /** The connection was lost when only a part of the message, a large one, had been sent. */
  | 'link-lost'

/** A message that reached no handler. */
export interface DeadLetter {
  readonly reason: DeadLetterReason
  /** Path of the actor it was meant for; with the address where that is another node. */
  readonly target: string
  readonly message: string
  readonly payload: unknown
}

/** The warning about a tell that is dropped after it was accepted, or that exceeds a budget. */
export function lossWarning(reason: string, target: string, name: string): string {
  return `"${name.slice(0, 64)}" to ${target} is a dead letter (${reason}); see docs/errors.md#dead-letters`
}
