import type { OfferFailureReason } from '../kernel/ask/offer.ts'
import type { Origin } from '../kernel/ask/origin.ts'
import type { MessageBacking } from '../kernel/mailbox/mailbox.ts'
import type { Cell } from './cell.ts'

/** A message that waits for its handler. */
export interface QueuedMessage extends MessageBacking {
  readonly payload: unknown
  /** Gets the answer. Null for a tell, and once the handler has passed the origin on. */
  origin: Origin | null
  /** The origin with which its handler has started. */
  asked?: Origin | null
  /** Orders the handlers of an actor by their start; 0 before that. */
  turn: number
  /** Ends the reply that its handler has deferred, unless that was given. */
  endReply?(end: (origin: Origin) => void): void
  /** Ends a reply that its handler has yet to return, because the work for it has failed. */
  earlyEnd?(origin: Origin): void
  /** For the result of a pipe: the message whose handler has started that pipe. */
  readonly request?: QueuedMessage | undefined
  /** Called before the handler of an own message. @returns false if it was cancelled */
  begin?(): boolean
  /** Called when the message leaves the mailbox. */
  taken?(): void
}

export function queuedMessage(message: string, payload: unknown, origin: Origin | null = null): QueuedMessage {
  return { message, payload, own: false, origin, turn: 0 }
}

/**
 * Takes the next message.
 *
 * @param isFree false while a handler is pending: then only messages in `interleave` are taken
 */
export function next(cell: Cell, isFree: boolean): QueuedMessage | undefined {
  let queued = cell.beside.shift()
  if (!queued && isFree) {
    if (!cell.front.length) {
      cell.front = cell.back.reverse()
      cell.back = []
    }
    queued = cell.front.pop()
    if (!queued && cell.mailbox?.take()) {
      queued = cell.mailbox.head as QueuedMessage
      cell.mailbox.forget()
      admit(cell.line)
    }
  }
  queued?.taken?.()
  return queued
}

/** Puts the stashed messages before all others. */
export function takeBack(cell: Cell): void {
  for (const queued of [...cell.stash.splice(0), ...cell.beside.splice(0)].reverse()) {
    cell.front.push(queued)
    cell.isMixed = true
  }
  if (cell.busy) sift(cell)
}

/** Moves waiting messages in `interleave` to `beside`. */
export function sift(cell: Cell): void {
  const names = cell.actor.options?.interleave
  if (!names || !cell.isMixed) return
  cell.isMixed = false
  // A mailbox given at spawn keeps what it holds.
  const waiting = [...cell.front.reverse(), ...cell.back]
  cell.front = []
  cell.back = []
  for (const queued of waiting) (names.has(queued.message) ? cell.beside : cell.back).push(queued)
}

/** Offers that wait for room, in order. Each comes with a function that queues its message if there is room. */
export class OfferLine extends Map<Offer, () => boolean> {
  /** When the receiver last made progress. The timeouts of waiting offers count from then. */
  progressMs: number = -Infinity
  readonly now: () => number

  constructor(now: () => number) {
    super()
    this.now = now
  }
}

/** A message that waits until there is room for it. */
export interface Offer {
  isOver: boolean
  /** Set while the offer waits. */
  line?: OfferLine
  /** Whether the sender, a server, has been told that the message is queued. */
  isPromised?: boolean
  /** Called when the receiver has made no progress for `stallMs`. If it returns true, the offer continues to wait. */
  onStall?(stallMs: number): boolean
  /** Called at the end of the wait. If it returns false, the message is queued already, and the offer resolves. */
  withdraw?(reason: OfferFailureReason | null): boolean
  /**
   * Ends the wait.
   *
   * @param reason null if the message was queued
   */
  end(reason: OfferFailureReason | null, cause?: unknown): void
}

/** @param onEnd called once; its reason is null for a message that was queued */
export function offering(onEnd: Offer['end']): Offer {
  const offer: Offer = {
    isOver: false,
    end(reason, cause) {
      if (offer.isOver) return
      offer.isOver = true
      offer.line?.delete(offer)
      onEnd(offer.withdraw?.(reason) === false ? null : reason, cause)
    },
  }
  return offer
}

/** @param put queues the message if there is room. @returns whether it did */
export function join(line: OfferLine, offer: Offer, put: () => boolean): void {
  offer.line = line
  line.set(offer, put)
  admit(line)
}

/** Queues offered messages in order, as long as there is room. */
export function admit(line: OfferLine): void {
  for (const [offer, put] of line) {
    if (!put()) return
    line.progressMs = line.now()
    offer.end(null)
  }
}

/** Rejects all offers: there will be no more room. */
export function refuse(line: OfferLine, reason: OfferFailureReason): void {
  for (const offer of line.keys()) offer.end(reason)
}
