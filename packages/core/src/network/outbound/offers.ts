import { MalformedFrameError } from '../../host/errors.ts'
import { type OfferFailureReason, OfferLine, type PendingOffer } from '../../kernel/ask/offer.ts'
import type { CellHost } from '../../kernel/cell/cell-host.ts'
import { EVERYBODY, type To } from '../wire/envelopes.ts'
import { GONE, UNBOUNDED } from '../wire/offer-window.ts'
import type { Lane } from './lanes.ts'
import type { OutgoingMessage } from './messages.ts'
import type { SendQueue } from './send-queue.ts'

/** Maximum of remembered capacities for one peer. Learning one again takes a round trip. */
const MAX_CAPACITIES = 1_024
/** The stalls of one peer's actors cause at most one warning in this time, in ms. */
const WARN_MS = 60_000

/** The messages of a lane's waiting offers that are not in the send queue, in order. */
type Unsent = Map<PendingOffer, OutgoingMessage>

/**
 * The offers that wait for the actors of one peer, each in the lane of its actor. An offer needs room in the actor's
 * `OfferWindow`, in its credit, and in the send queue. Only a lack of the last delays offers to other actors.
 */
export class Offers {
  readonly #queue: SendQueue
  readonly #host: Pick<CellHost, 'timers' | 'logger'>
  /** Lanes with waiting offers, and some that had them. */
  readonly #lanes = new Map<Lane, Unsent>()
  /** Reported capacities of mailboxes. They outlive the lanes. */
  readonly #capacities = new Map<To, number>()
  /** The lane whose first offer waits for room in the send queue. */
  #starved: Lane | null = null
  #warnedMs = Number.NEGATIVE_INFINITY
  readonly #expectsReports: () => boolean
  readonly #onQueued: () => void

  /**
   * @param expectsReports whether the first offer to an actor will soon bring a report of its capacity
   * @param onQueued called when a timeout has queued messages
   */
  constructor(
    queue: SendQueue,
    host: Pick<CellHost, 'timers' | 'logger'>,
    expectsReports: () => boolean,
    onQueued: () => void,
  ) {
    this.#queue = queue
    this.#host = host
    this.#expectsReports = expectsReports
    this.#onQueued = onQueued
  }

  /** Whether an offer waits for room in the send queue. It gets that before the offers to other actors. */
  get #isStarved(): boolean {
    return this.#starved?.hasOffers === true
  }

  get isEmpty(): boolean {
    return this.#lanes.size === 0
  }

  /** Whether an offer waits for an actor that has made no progress after `sinceMs`. */
  isBlocked(sinceMs: number): boolean {
    for (const lane of this.#lanes.keys()) {
      if (!lane.hasOffers) continue
      if (lane.holdsOffers ? lane.offers!.progressMs <= sinceMs : lane.window.isBlocked(sinceMs)) return true
    }
    return false
  }

  add(message: OutgoingMessage, offer: PendingOffer): void {
    const lane = this.#queue.lanes.of(message.to)
    if (!lane.hasOffers && this.#hasRoom(lane) && this.#push(lane, message)) return void offer.accept()
    const unsent = this.#lanes.getOrInsertComputed(lane, () => new Map())
    message.compact()
    unsent.set(offer, message)
    offer.onStall = (stallMs) => this.#widen(lane, message, stallMs)
    offer.withdraw = (reason) => {
      // The window only delays an offer. It fails for lack of credit, or of room in the send queue.
      if (reason === 'timeout' && unsent.has(offer)) {
        this.#queueEarly(lane, unsent, (next) => this.#push(lane, next), offer)
        this.#onQueued()
      }
      if (unsent.delete(offer)) return true
      lane.window.early--
      return false
    }
    lane.offers ??= new OfferLine(this.#host.timers)
    lane.offers.add(offer, () => {
      if (!this.#hasRoom(lane)) return false
      if (unsent.has(offer)) return this.#push(lane, message) && unsent.delete(offer)
      lane.window.early--
      return true
    })
  }

  /**
   * Queues the waiting offers to an actor beyond its window, because a later message must not overtake them. Their callers
   * continue to wait for the window.
   *
   * @returns false if some of them exceed the budget
   */
  precede(to: To): boolean {
    const lane = this.isEmpty ? null : this.#queue.lanes.known(to)
    return (
      lane === null ||
      !lane.hasOffers ||
      this.#queueEarly(lane, this.#lanes.get(lane)!, (next) => this.#force(lane, next))
    )
  }

  precedeAll(): void {
    for (const [lane, unsent] of this.#lanes) this.#queueEarly(lane, unsent, (next) => this.#force(lane, next))
  }

  /** Queues all offers that have room. */
  admit(): void {
    const starved = this.#starved
    this.#starved = null
    if (starved !== null) this.#admit(starved)
    for (const lane of this.#lanes.keys()) this.#admit(lane)
  }

  /** The link has taken messages or a chunk. That is progress for the offers that wait for the link, and not for their actor. */
  sent(): void {
    for (const lane of this.#lanes.keys()) {
      const waitsForQueue = this.#isStarved && this.#hasRoom(lane) && !lane.holdsOffers
      if (lane.isBusy || waitsForQueue) lane.offers!.progressed()
    }
    this.admit()
  }

  /** The peer has given credit for an actor, or for `EVERYBODY`. */
  credited(to: number): void {
    if (to === EVERYBODY) return void this.admit()
    // Credit for any actor frees a part of the budget.
    if (this.#isStarved) this.#admit(this.#starved!)
    const lane = this.#queue.lanes.known(to)
    if (lane === null) return
    lane.offers?.progressed()
    this.#admit(lane)
  }

  /** Handles a report of room. @throws {MalformedFrameError} */
  reported(to: number, arrived: number, waiting: number, capacity: number): void {
    if (![arrived, waiting, capacity].every((count) => Number.isInteger(count) && count >= 0))
      throw new MalformedFrameError(`received an invalid report of room for actor ${to}`)
    const lane = this.#queue.lanes.known(to)
    if (lane === null) return
    lane.window.reported(arrived, waiting, capacity, this.#host.timers.nowMs())
    if (capacity === GONE) lane.offers?.rejectAll('stopped')
    else this.#capacities.set(to, capacity)
    if (this.#capacities.size > MAX_CAPACITIES) this.#capacities.delete(this.#capacities.keys().next().value!)
    this.credited(to)
  }

  /** An attempt to connect has failed. Offers that wait only for their window may outlast the outage. */
  unreachable(): void {
    this.admit()
    const isQueueFull = this.#isStarved
    for (const lane of this.#lanes.keys())
      if (!lane.window.isOverdrawn && (isQueueFull || lane.holdsOffers)) lane.offers!.rejectAll('unreachable')
    this.admit()
  }

  rejectAll(reason: OfferFailureReason): void {
    for (const lane of this.#lanes.keys()) lane.offers!.rejectAll(reason)
    this.admit()
  }

  /** @returns false if the offers wait for something other than their window */
  #widen(lane: Lane, { target }: OutgoingMessage, stallMs: number): boolean {
    const waitsForWindow = lane.window.isOverdrawn || (!lane.holdsOffers && !this.#hasRoom(lane))
    if (!waitsForWindow || !this.#expectsReports()) return false
    const nowMs = this.#host.timers.nowMs()
    lane.window.widen(nowMs, stallMs)
    lane.offers!.progressed()
    this.#admit(lane)
    this.#onQueued()
    if (nowMs - this.#warnedMs < WARN_MS) return true
    this.#warnedMs = nowMs
    const stall = `${target} has taken no message for ${stallMs} ms`
    this.#host.logger('/').warn(`${stall}, so offers run further ahead of its mailbox; check why the actor is busy`)
    return true
  }

  #hasRoom(lane: Lane): boolean {
    const capacity = this.#capacities.get(lane.to) ?? (lane.isCounted && this.#expectsReports() ? 1 : UNBOUNDED)
    return capacity >= UNBOUNDED || lane.window.hasRoom(capacity)
  }

  #push(lane: Lane, message: OutgoingMessage): boolean {
    if (lane.holdsOffers || (this.#isStarved && this.#starved !== lane)) return false
    const isQueued = this.#queue.pushOffer(message)
    if (isQueued) lane.window.pushed(this.#host.timers.nowMs())
    this.#starved = isQueued ? null : lane
    return isQueued
  }

  /** Queues an offer like a tell. */
  #force(lane: Lane, message: OutgoingMessage): boolean {
    if (!this.#queue.push(message)) return false
    lane.window.pushed(this.#host.timers.nowMs())
    return true
  }

  #queueEarly(
    lane: Lane,
    unsent: Unsent,
    push: (message: OutgoingMessage) => boolean,
    last: PendingOffer | null = null,
  ): boolean {
    for (const [offer, message] of unsent) {
      if (!push(message)) return false
      unsent.delete(offer)
      lane.window.early++
      if (offer === last) break
    }
    return true
  }

  #admit(lane: Lane): void {
    lane.offers?.admit()
    if (!lane.hasOffers && this.#lanes.delete(lane)) this.#queue.lanes.changed(lane)
  }
}
