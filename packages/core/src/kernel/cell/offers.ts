// Offers that wait for room in an actor's mailbox, and the actor's own messages that must follow them.

import { OfferLine, PendingOffer } from '../ask/offer.ts'
import type { Envelope, Origin } from '../ask/origin.ts'
import { STOPPING } from '../supervision/states.ts'
import type { Cell } from './cell.ts'
import { isFull, type Waiting } from './waiting.ts'

export function offer(cell: Cell, envelope: Envelope, payload: unknown): 'full' | 'stopping' | 'stopped' | null {
  if (cell.state >= STOPPING) return cell.state === STOPPING ? 'stopping' : 'stopped'
  const { waiting } = cell
  if (waiting !== null && (waiting.offers?.empty === false || isFull(waiting))) return 'full'
  return cell.enqueue(envelope, payload) ? null : 'full'
}

export function waitForRoom(cell: Cell, offer: PendingOffer, payload: unknown, envelope: Envelope): void {
  const waiting = cell.ownWaiting
  waiting.offers ??= new OfferLine(cell.host.timers)
  const expect = (): void => waiting.slots?.expect(offer.scope?.heldLimits ?? [])
  expect()
  let isQueued = false
  const enqueue = (): void => {
    isQueued = !isFull(waiting) && cell.enqueue(envelope, payload)
  }
  // The handler of another request may make the room.
  const enqueueInTrace = cell.host.tracing?.bound(enqueue) ?? enqueue
  waiting.offers.add(offer, () => {
    enqueueInTrace()
    // The next offer waits behind this one.
    if (isQueued) expect()
    return isQueued
  })
  // Queued messages may never reach the outlet, so each mailbox run has to check for room.
  if (waiting.outlet !== null) cell.useQueues()
}

/** The outlet may have room. */
export function outletChanged(cell: Cell): void {
  const waiting = cell.ownWaiting
  if (waiting.offers === null || isFull(waiting)) return
  waiting.taken++
  admitOffers(waiting, waiting.offers)
}

export function admitOffers(waiting: Waiting, offers: OfferLine): void {
  offers.admit()
  if (offers.empty) waiting.offers = null
}

export function rejectOffers(cell: Cell): void {
  cell.waiting?.offers?.rejectAll('stopping')
}

/** Queues a timer's tick, a notification or a piped result. Such a message never becomes a dead letter. */
export function enqueueOwn(cell: Cell, origin: Origin, payload: unknown): void {
  if (cell.state >= STOPPING && cell.ending?.isFinishing !== true) return
  if (!cell.waiting?.offers?.promised || origin.last !== true) return void cell.enqueue(origin, payload)
  // For their senders, offers of other nodes are queued already. So a watch notice or a drain follows them.
  const behind = new PendingOffer(cell.ref, origin.message, Number.POSITIVE_INFINITY)
  behind.isPromised = true
  // It rejects only if the actor stops, which discards its own messages anyway.
  behind.queued.catch(() => {})
  cell.waitForRoom(behind, payload, origin)
}
