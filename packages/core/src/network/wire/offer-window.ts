/** In a report of room, the capacity of an actor that has stopped. */
export const GONE = 0
/** In a report of room, the capacity of an unbounded mailbox. From this capacity on, only credit limits a sender. */
export const UNBOUNDED = 4_096
/** An actor that a peer waits for is checked for progress this often, in ms. */
export const POLL_MS = 100
/**
 * A window holds the work of this many round trips. While it limits the actor, it grows by this factor in each. Jitter bunches the
 * reports, so one period may count the work of two round trips, and the manual promises six.
 */
const ROUND_TRIPS = 3
/** Maximum of that work, in messages. The rest of the credit is for tells, and for offers whose `timeoutMs` ends. */
const MAX_PACED = 3_072

/**
 * The sender's count of its offers to one actor that are not in the mailbox yet. The window is twice the capacity, or the
 * actor's work of three round trips if that is more. So the mailbox stays filled while a report travels.
 *
 * The window doubles whenever the actor stalls, because the actor may be waiting for this sender.
 */
export class OfferWindow {
  /** Offers in the send queue. */
  queued = 0
  /** Offers that were sent, and that no report has covered. */
  sent = 0
  /** Offers that were queued to precede a later message, and whose callers still wait. They do not count yet. */
  early = 0
  /** Offers that wait in front of the mailbox, as of the last report. */
  #waiting = 0
  #reportedMs = 0
  /** During a cycle, reports do not have the real capacity. */
  #lowestCapacity = UNBOUNDED
  #pace = new Pace()
  /** A link was lost since that report. */
  #isStale = false
  /** The size of the window, as a multiple of the capacity. */
  #factor = 2
  /** The number of stalls since the actor's last progress. */
  #stalls = 0
  /** Progress before this time keeps the wider window. Otherwise actors that wait for each other would stall at every message. */
  #wideUntilMs = 0

  hasRoom(capacity: number): boolean {
    // A mailbox accepts its capacity even if the actor takes nothing.
    const paced = Math.min(ROUND_TRIPS * (this.#pace.perRoundTrip - capacity), MAX_PACED)
    return this.#used < Math.max(this.#factor * capacity, paced)
  }

  /** Whether a fast pace or a cycle has let further offers pass. If those use up the credit, that must not fail the next offer. */
  get isOverdrawn(): boolean {
    return this.#used > this.#factor * this.#lowestCapacity
  }

  get #used(): number {
    return this.queued + this.sent + this.#waiting - this.early
  }

  /** Called after `queued` has counted an offer. */
  pushed(nowMs: number): void {
    this.#pace.time(this.queued + this.sent, nowMs)
  }

  /** Whether offers wait in front of the mailbox, and no report has come after `sinceMs`. */
  isBlocked(sinceMs: number): boolean {
    return this.#waiting > 0 && this.#reportedMs <= sinceMs
  }

  /** The actor has taken no message for `stallMs`. */
  widen(nowMs: number, stallMs: number): void {
    this.#stalls++
    this.#factor = 2 * 2 ** this.#stalls
    this.#wideUntilMs = nowMs + stallMs
  }

  reported(arrived: number, waiting: number, capacity: number, nowMs: number): void {
    const hasProgressed = arrived === 0 || waiting < this.#waiting + arrived
    if (hasProgressed) this.#stalls = 0
    if (hasProgressed && nowMs >= this.#wideUntilMs) this.#factor = 2
    if (!this.#isStale) this.#pace.reported(arrived, this.#waiting + arrived - waiting, nowMs)
    this.sent -= arrived
    this.#waiting = waiting
    this.#reportedMs = nowMs
    if (capacity !== GONE) this.#lowestCapacity = Math.min(this.#lowestCapacity, capacity)
    this.#isStale = false
  }

  /** Sent offers count as waiting, until the first reports of the next link say how many are. */
  disconnected(): void {
    this.#waiting += this.sent
    this.sent = 0
    this.#isStale = true
    this.#pace = new Pace()
  }

  /** The first reports of a link are complete. If none was about this actor, no offer waits there. */
  forgetEarlier(): void {
    if (this.#isStale) this.#waiting = 0
    this.#isStale = false
  }
}

/** Measures how many offers enter a mailbox in one round trip. As in TCP, one offer at a time is timed. */
class Pace {
  /** The larger count of the current period and the previous one. A period lasts one round trip. */
  perRoundTrip = 0
  /** The number of arrivals until that of the timed offer. At most 0 if none is timed. */
  #untilTimed = 0
  #timedMs = 0
  #sampleMs = Number.POSITIVE_INFINITY
  /** The lower of the last two samples, so that one late report has no effect. */
  #roundTripMs = 0
  #periodStartMs: number | null = null
  /** The first offer does not count, because even a slow actor takes it immediately. */
  #entered = -1

  /** Times an offer, unless one is being timed. @param position among the offers that have not arrived, from 1 */
  time(position: number, nowMs: number): void {
    if (this.#untilTimed > 0) return
    this.#untilTimed = position
    this.#timedMs = nowMs
  }

  reported(arrived: number, entered: number, nowMs: number): void {
    if (this.#untilTimed > 0 && arrived >= this.#untilTimed) {
      this.#roundTripMs = Math.min(this.#sampleMs, nowMs - this.#timedMs)
      this.#sampleMs = nowMs - this.#timedMs
    }
    this.#untilTimed -= arrived
    this.#periodStartMs ??= nowMs
    const ageMs = nowMs - this.#periodStartMs
    if (ageMs > this.#roundTripMs) {
      this.perRoundTrip = ageMs > 2 * this.#roundTripMs ? 0 : this.#entered
      this.#periodStartMs = nowMs
      this.#entered = 0
    }
    this.#entered += entered
    this.perRoundTrip = Math.max(this.perRoundTrip, this.#entered)
  }
}
