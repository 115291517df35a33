import { MalformedFrameError } from '../../host/errors.ts'
import type { OfferLine } from '../../kernel/ask/offer.ts'
import { Ring } from '../../kernel/dispatch/ring.ts'
import { chosenKey, EVERYBODY, type To } from '../wire/envelopes.ts'
import { OfferWindow } from '../wire/offer-window.ts'
import type { Notice } from './messages.ts'

/** Shared by all peers without waiting messages. A set takes 200 bytes, and most clients need none. */
const NONE: Set<Lane> = new Set()

/** The lanes of one peer, one for each actor with unhandled or waiting messages. */
export class Lanes {
  readonly #byTo = new Map<To, Lane>()
  /** Lanes whose messages can be sent again. */
  readonly #ready = new Ring<Lane>()
  /** Lanes with waiting messages, and some that had them. A peer may have many lanes and many notices. */
  #held: Set<Lane> = NONE
  /** A connection was lost, and the peer has not said which messages of it have arrived. */
  #hasEarlier = false
  /** The last lane: messages come in bursts. */
  #last: Lane | null = null
  /** Lanes beyond `MAX_LANES`, the oldest first. Their messages wait until other lanes are removed. */
  readonly #unopened = new Ring<Lane>()
  #opened = 0
  readonly inFlight: InFlight = { messages: 0, payloadBytes: 0, ignoresCredit: false }

  get hasReady(): boolean {
    return this.#ready.size > 0
  }

  get all(): Iterable<Lane> {
    return this.#byTo.values()
  }

  /** The payloads that wait for slow actors, and not for the link, in bytes. O(lanes with waiting messages). */
  get stalledBytes(): number {
    let bytes = 0
    for (const lane of this.#held) if (!lane.hasCredit) bytes += lane.queuedBytes
    return bytes
  }

  /** Lets all waiting messages leave, because the peer has been told that this node is about to stop. */
  ignoreCredit(): void {
    this.inFlight.ignoresCredit = true
    for (const lane of this.#held) this.changed(lane)
  }

  /** Messages wait in a lane, or a large one is being sent. */
  holds(lane: Lane): void {
    if (this.#held === NONE) this.#held = new Set()
    this.#held.add(lane)
  }

  /** Puts a notice behind all waiting messages that must be sent before it. @returns whether there are any */
  putBehind(notice: Notice): boolean {
    const lane = notice.by === 0 ? null : this.known(notice.by)
    const before = notice.by === 0 ? this.#held : lane === null ? [] : [lane]
    for (const lane of before) {
      if (!lane.isHeld) continue
      notice.waitsFor++
      lane.park(notice)
    }
    return notice.waitsFor > 0
  }

  of(to: To): Lane {
    const last = this.#last
    if (last !== null && last.to === to) return last
    const lane = this.#byTo.get(keyOf(to)) ?? this.#add(to)
    this.#last = lane
    return lane
  }

  #add(to: To): Lane {
    const lane = new Lane(to, this.inFlight)
    this.#byTo.set(keyOf(to), lane)
    if (this.#opened < MAX_LANES || !lane.isCounted) this.#open(lane)
    else this.#unopened.push(lane)
    return lane
  }

  #open(lane: Lane): void {
    this.#opened++
    lane.isOpen = true
  }

  #remove(lane: Lane): void {
    this.#byTo.delete(keyOf(lane.to))
    if (this.#last === lane) this.#last = null
    if (lane.isOpen) this.#opened--
    while (this.#opened < MAX_LANES && this.#unopened.size > 0) {
      const next = this.#unopened.shift()!
      if (this.known(next.to) !== next) continue
      this.#open(next)
      if (next.canGoOn) this.changed(next)
    }
  }

  known(to: To): Lane | null {
    return this.#byTo.get(keyOf(to)) ?? null
  }

  /** Takes the next lane whose messages can be sent. */
  nextReady(): Lane | null {
    const lane = this.#ready.shift()
    if (lane === undefined) return null
    lane.isReady = false
    return lane
  }

  /** Lists a lane if its messages can be sent, and removes it if it is empty. */
  changed(lane: Lane): void {
    if (!lane.isHeld) this.#held.delete(lane)
    if (lane.canGoOn) {
      if (lane.isReady) return
      lane.isReady = true
      this.#ready.push(lane)
    } else if (lane.isIdle && this.known(lane.to) === lane) this.#remove(lane)
  }

  /**
   * Handles a credit of the peer.
   *
   * @throws {MalformedFrameError} for more than was used
   */
  credit(to: number, messages: number, payloadBytes: number): void {
    if (!Number.isInteger(messages) || !Number.isInteger(payloadBytes))
      throw new MalformedFrameError(`received invalid credit of ${messages} messages and ${payloadBytes} bytes`)
    if (to === EVERYBODY) return void this.#forgetEarlier()
    const lane = this.known(to)
    if (lane === null || !lane.credit(messages, payloadBytes))
      throw new MalformedFrameError(
        `received credit for ${messages} messages to actor ${to}, but only ${lane?.sent ?? 0} were sent`,
      )
    this.changed(lane)
  }

  disconnected(): void {
    this.#hasEarlier = true
    for (const lane of this.#byTo.values()) lane.disconnected()
  }

  #forgetEarlier(): void {
    if (!this.#hasEarlier) return
    this.#hasEarlier = false
    for (const lane of this.#byTo.values()) {
      lane.forgetEarlier()
      this.changed(lane)
    }
  }
}

/** Paths begin with a slash, so they differ from all other keys. */
function keyOf(to: To): To {
  return typeof to === 'number' ? chosenKey(to) : to
}

/**
 * Maximum of unhandled messages from one node to one actor of another, and of their payload bytes. The last message may
 * exceed the bytes.
 *
 * Each actor has a window, not each link. One slow actor could use up the window of a link, which would deadlock if it
 * asks another one over the same link. Here a message waits only for its own receiver. Answers and credit need no
 * credit.
 */
export const WINDOW_MESSAGES = 4_096
export const WINDOW_BYTES = 4_194_304

/** Maximum of actors with unhandled messages from one node. Both sides keep some state for each. */
export const MAX_LANES = 65_536

/** The messages of all lanes of a peer that were sent, and are not reported as handled. */
export interface InFlight {
  messages: number
  payloadBytes: number
  /** Whether waiting messages may exceed their windows. */
  ignoresCredit: boolean
}

/** A message, or a notice that must not overtake earlier messages. */
export interface Parked {
  readonly payloadBytes: number
  readonly isNotice: boolean
}

/** Messages to one actor of a peer. They stay in order, and wait while the actor does not keep up. */
export class Lane {
  readonly to: To
  /** Messages that were sent, and are not reported as handled. */
  sent = 0
  sentBytes = 0
  /** The part that was sent over earlier connections, and may be lost. */
  #earlier = 0
  #earlierBytes = 0
  /** Messages in the send queue. */
  queued = 0
  queuedBytes = 0
  /** @see AskLimit */
  askWeight = 0
  /** A large message is being sent in pieces, or is about to be. Later ones wait. */
  isBusy = false
  /** Listed as a lane whose messages can be sent. */
  isReady = false
  /** False while `MAX_LANES` other lanes are in use. */
  isOpen = false
  readonly #inFlight: InFlight
  /** Waiting messages and notices in order. Null for most lanes. */
  #parked: Ring<Parked> | null = null
  /** Offers that wait until the actor keeps up. Null before the first. */
  offers: OfferLine | null = null
  #window: OfferWindow | null = null

  constructor(to: To, inFlight: InFlight) {
    this.to = to
    this.#inFlight = inFlight
  }

  /** Whether flow control applies. Services of the runtime, which are addressed by path, have none. */
  get isCounted(): boolean {
    return typeof this.to === 'number'
  }

  get hasCredit(): boolean {
    return this.sent < WINDOW_MESSAGES && this.sentBytes < WINDOW_BYTES && this.isOpen
  }

  /** Whether flow control lets the next waiting message leave. */
  get maySend(): boolean {
    return this.hasCredit || !this.isCounted || this.#inFlight.ignoresCredit
  }

  /** Whether more than one window of messages is queued. Such a burst must not delay the messages to other actors. */
  get hasBurst(): boolean {
    return this.queued > WINDOW_MESSAGES || this.queuedBytes > WINDOW_BYTES
  }

  /** Whether new messages have to wait behind others. */
  get isHeld(): boolean {
    return this.isBusy || (this.#parked !== null && this.#parked.size > 0)
  }

  /** Whether a message may be sent at once. */
  get isFree(): boolean {
    return this.hasCredit && !this.isHeld && !this.hasOffers
  }

  /** Whether the first waiting message can be sent. Notices need no credit. */
  get canGoOn(): boolean {
    if (this.isBusy || this.#parked === null) return false
    const first = this.#parked.peek()
    return first !== undefined && (first.isNotice || this.maySend)
  }

  /** The lane can be removed. */
  get isIdle(): boolean {
    return this.queued === 0 && this.sent === 0 && !this.isHeld && !this.hasOffers
  }

  /** Number of waiting messages and notices. */
  get parked(): number {
    return this.#parked === null ? 0 : this.#parked.size
  }

  get window(): OfferWindow {
    this.#window ??= new OfferWindow()
    return this.#window
  }

  get hasOffers(): boolean {
    return this.offers !== null && !this.offers.empty
  }

  /** Whether offers have to wait, because earlier messages need all the credit. */
  get holdsOffers(): boolean {
    return this.sent + this.queued >= WINDOW_MESSAGES || this.sentBytes + this.queuedBytes >= WINDOW_BYTES
  }

  park(item: Parked): void {
    this.#parked ??= new Ring()
    this.#parked.push(item)
  }

  /** Takes the first waiting message. */
  next(): Parked | undefined {
    return this.#parked?.shift()
  }

  /** Removes some of the waiting messages. The others stay in order. */
  take(isWanted: (item: Parked) => boolean): Parked[] {
    return this.#parked?.takeOut(isWanted) ?? []
  }

  countSent(payloadBytes: number): void {
    this.#count(1, payloadBytes)
  }

  /** The message was not sent after all. */
  takeBack(payloadBytes: number): void {
    this.#count(-1, -payloadBytes)
  }

  /**
   * Handles a credit. Negative numbers name messages of earlier connections that have arrived and are not handled.
   *
   * @returns false if so many were never sent
   */
  credit(messages: number, payloadBytes: number): boolean {
    if (messages < 0 || payloadBytes < 0) {
      if (messages > 0 || payloadBytes > 0) return false
      if (-messages > this.#earlier || -payloadBytes > this.#earlierBytes) return false
      this.#earlier += messages
      this.#earlierBytes += payloadBytes
      return true
    }
    if (messages > this.sent || payloadBytes > this.sentBytes) return false
    this.#count(-messages, -payloadBytes)
    return true
  }

  /** The connection is lost, and sent messages may be, too. */
  disconnected(): void {
    this.#window?.disconnected()
    this.#earlier = this.sent
    this.#earlierBytes = this.sentBytes
  }

  /** All other messages of earlier connections are handled or lost. */
  forgetEarlier(): void {
    this.#window?.forgetEarlier()
    this.#count(-this.#earlier, -this.#earlierBytes)
    this.#earlier = 0
    this.#earlierBytes = 0
  }

  #count(messages: number, payloadBytes: number): void {
    this.sent += messages
    this.sentBytes += payloadBytes
    this.#inFlight.messages += messages
    this.#inFlight.payloadBytes += payloadBytes
  }
}
