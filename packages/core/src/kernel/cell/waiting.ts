import type { RenewedSet } from '../../host/renewed.ts'
import type { NestedAsk } from '../ask/nested-ask.ts'
import type { OfferLine } from '../ask/offer.ts'
import type { Fifo } from '../mailbox/fifo.ts'
import type { Mailbox } from '../mailbox/mailbox.ts'
import type { Admission } from '../overload/admission.ts'
import type { Slots } from '../overload/slots.ts'
import type { InterleavedTurn } from './interleaving.ts'
import type { Stash } from './stash.ts'
import type { PendingTurn } from './turns.ts'

/** Queue length at which the first `high-water` event is reported; the threshold then doubles, and halves as the queue shrinks. */
export const HIGH_WATER = 1000

export type Handler = (payload: unknown) => unknown

/** A bounded queue to which an actor passes its messages, such as that of a thread. Offers wait for room in it too. */
export interface Outlet {
  readonly capacity: number
  /** Whether it has no room beyond that for the actor's queued messages. */
  readonly isFull: boolean
}

/**
 * State of an actor's messages beside the dispatcher's ring: queues, pending handlers, more cached handlers. Made when first
 * needed.
 *
 * The oldest messages are in `unstashed`, then `deferred`, then the ring, then `mailbox`. Messages that need not wait for the
 * pending handler are moved from all of them into `interleaved`; if that handler ends first, they come before `deferred`.
 */
export class Waiting {
  /** The promise of a handler or of the setup is pending, and the mailbox waits for it. */
  busy = false
  suspended = false
  /** The synchronous part of an interleaved handler runs. */
  interleaving = false
  interleavedTurns: RenewedSet<InterleavedTurn> | null = null
  /** The queues may hold messages that belong into `interleaved`. */
  unsorted = false
  /** A mailbox run is in the ring. */
  isRunPosted = false
  /** The same for `interleaved` alone. */
  interleavedPosted = false
  turn: PendingTurn | null = null
  /** The names of the handlers that have returned a promise, although they are not async functions. */
  awaitingHandlers: string[] | null = null
  /** Whether a handler of the user has ever forwarded an ask to this actor. */
  hasForwarded = false
  /** The messages of `ctx.stash()`. */
  stash: Stash | null = null
  /** Messages that have returned from the stash. While this is set, `deferred` is set too. */
  unstashed: Fifo | null = null
  interleaved: Fifo | null = null
  /** Messages that left the ring while the actor could not handle them. */
  deferred: Fifo | null = null
  newestAsk: NestedAsk | null = null
  mailbox: Mailbox | null = null
  /** The same as `mailbox` if no hook and no interleaving can affect a message; null otherwise. */
  plainMailbox: Mailbox | null = null
  /** Offers that wait for room in the mailbox. */
  offers: OfferLine | null = null
  outlet: Outlet | null = null
  /** Null unless a router's own queue is full: see `rejectTells`. */
  rejectsTell: ((name: string) => boolean) | null = null
  /** Counts the mailbox runs that have found a message, and the progress of the outlet. */
  taken = 0
  /** Null without `maxInFlight`. */
  slots: Slots | null = null
  admission: Admission | null = null
  /** Whether the latest message is a marker of flow control. It is only kept while the node has lanes. */
  endsWithMarker = false
  highWater: number = HIGH_WATER
  /** More cached handlers, each after its name. */
  readonly otherHandlers: (string | Handler)[] = []
}

/** Whether an offer has to wait. */
export function isFull({ mailbox, outlet, rejectsTell }: Waiting): boolean {
  return mailbox?.full === true || outlet?.isFull === true || rejectsTell !== null
}

/** Messages in all queues. */
export function waitingIn({ unstashed, interleaved, deferred, mailbox }: Waiting): number {
  let count = mailbox === null ? 0 : mailbox.size
  if (deferred !== null) count += deferred.size
  if (interleaved !== null) count += interleaved.size
  if (unstashed !== null) count += unstashed.size
  return count
}

/** Takes the oldest message. @returns the queue it was in, which now has it as `head` and `payload`; null when none waits */
export function takeOldest(waiting: Waiting): Fifo | Mailbox | null {
  if (waiting.unstashed !== null) {
    if (waiting.unstashed.take()) return waiting.unstashed
    waiting.unstashed = null
  }
  if (waiting.interleaved?.take()) return waiting.interleaved
  if (waiting.deferred !== null) {
    if (waiting.deferred.take()) return waiting.deferred
    waiting.deferred = null
  }
  return waiting.mailbox?.take() ? waiting.mailbox : null
}
