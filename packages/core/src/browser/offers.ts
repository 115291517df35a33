import type { OfferFailureReason } from '../kernel/ask/offer.ts'
import { WINDOW_BYTES } from '../network/outbound/lanes.ts'
import { GONE, OfferWindow, UNBOUNDED } from '../network/wire/offer-window.ts'
import type { Outgoing } from './outbox.ts'
import { admit, join, type Offer, OfferLine, refuse } from './queue.ts'

/** Offers to one actor wait while so many of their bytes are in the outbox, which all actors share. */
const MAX_QUEUED_BYTES = 1024 * 1024
/** An offer whose time is over is still sent, unless so many of them are in the outbox, or a window of their bytes. */
const MAX_QUEUED = 2_048

/** The offers of a page to one actor of a server. They follow the rules of `network/outbound/offers.ts`. */
export interface Offers {
  readonly window: OfferWindow
  add(item: Outgoing, offer: Offer): void
  /** Queues the waiting offers beyond the window, before a later message. @returns false if some have no room */
  precede(): boolean
  admit(): void
  /** The link has room again. On a slow one, that is the only progress of offers that are on their way. */
  drained(): void
  reported(arrived: number, waiting: number, capacity: number): void
  refuse(reason: OfferFailureReason): void
}

/**
 * @param push puts a message into the outbox, if that has room
 * @param expectsReports whether the first offer will soon bring a report of the capacity
 */
export function offersOf(now: () => number, push: (item: Outgoing) => boolean, expectsReports: () => boolean): Offers {
  const line = new OfferLine(now)
  const window = new OfferWindow()
  const unsent = new Map<Offer, Outgoing>()
  let capacity: number | undefined
  let queuedBytes = 0

  const hasRoom = (): boolean => {
    if (!capacity) return !expectsReports() || window.hasRoom(1)
    return queuedBytes < MAX_QUEUED_BYTES && (capacity >= UNBOUNDED || window.hasRoom(capacity))
  }
  /** @param isForced whether it is queued like a tell, because a later message must not overtake it */
  const queue = (offer: Offer, isForced = false): boolean => {
    const item = unsent.get(offer)
    if (!item) return true
    const isCrowded = window.queued >= MAX_QUEUED || queuedBytes >= WINDOW_BYTES
    if ((isCrowded && !isForced) || !push(item)) return false
    queuedBytes += item.payload.length
    window.queued++
    window.pushed(now())
    window.early++
    return unsent.delete(offer)
  }
  const precede = (last?: Offer): boolean => {
    for (const offer of unsent.keys()) {
      if (!queue(offer, last === undefined)) return false
      if (offer === last) break
    }
    return true
  }
  return {
    window,
    precede,
    add(item, offer) {
      item.leaves = () => {
        queuedBytes -= item.payload.length
        window.queued--
        window.sent++
      }
      unsent.set(offer, item)
      offer.onStall = (stallMs) => {
        if (!expectsReports() || (window.hasRoom(capacity || 1) && !window.isOverdrawn)) return false
        window.widen(now(), stallMs)
        line.progressMs = now()
        admit(line)
        return true
      }
      offer.withdraw = (reason) => {
        if (reason === 'timeout' && unsent.has(offer)) precede(offer)
        if (unsent.delete(offer)) return true
        window.early--
        return false
      }
      join(line, offer, () => hasRoom() && queue(offer))
    },
    admit: () => admit(line),
    drained() {
      if (window.sent > 0) line.progressMs = now()
    },
    reported(arrived, waiting, reported) {
      window.reported(arrived, waiting, reported, now())
      capacity = reported
      line.progressMs = now()
      if (capacity === GONE) refuse(line, 'stopped')
    },
    refuse(reason) {
      admit(line)
      // Offers that wait only for their window may outlast an outage.
      if (reason !== 'unreachable' || hasRoom()) refuse(line, reason)
    },
  }
}
