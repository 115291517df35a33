/** In a report of room, the capacity of an actor that has stopped. */
export const GONE = 0
/** In a report of room, the capacity of an unbounded mailbox. From this capacity on, only credit limits a sender. */
export const UNBOUNDED = 4_096
/** An actor that a peer waits for is checked for progress this often, in ms. */
export const POLL_MS = 100

/**
 * The sender's count of its offers to one actor that are not in the mailbox yet. Twice the capacity may be, so that the mailbox
 * stays filled while a report travels. With the mailbox itself, a sender is at most three times the capacity ahead.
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
  /** A link was lost since that report. */
  #isStale = false
  /** The size of the window, as a multiple of the capacity. */
  #factor = 2
  /** The number of stalls since the actor's last progress. */
  #stalls = 0
  /** Progress before this time keeps the wider window. Otherwise actors that wait for each other would stall at every message. */
  #wideUntilMs = 0

  hasRoom(capacity: number): boolean {
    return this.queued + this.sent + this.#waiting - this.early < this.#factor * capacity
  }

  /** The actor has taken no message for `stallMs`. */
  widen(nowMs: number, stallMs: number): void {
    this.#stalls++
    this.#factor = 2 * 2 ** this.#stalls
    this.#wideUntilMs = nowMs + stallMs
  }

  reported(arrived: number, waiting: number, nowMs: number): void {
    const hasProgressed = arrived === 0 || waiting < this.#waiting + arrived
    if (hasProgressed) this.#stalls = 0
    if (hasProgressed && nowMs >= this.#wideUntilMs) this.#factor = 2
    this.sent -= arrived
    this.#waiting = waiting
    this.#isStale = false
  }

  /** Sent offers count as waiting, until the first reports of the next link say how many are. */
  disconnected(): void {
    this.#waiting += this.sent
    this.sent = 0
    this.#isStale = true
  }

  /** The first reports of a link are complete. If none was about this actor, no offer waits there. */
  forgetEarlier(): void {
    if (this.#isStale) this.#waiting = 0
    this.#isStale = false
  }
}
