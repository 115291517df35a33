import type { LocalTarget } from '../../actor/cell/cell-host.ts'
import type { Deadline, TimerQueue } from '../../runtime/timer-queue.ts'
import { type Envelope, Kind } from '../wire/envelopes.ts'
import { GONE, POLL_MS, UNBOUNDED } from '../wire/offer-window.ts'

/** The messages of one peer for one actor. */
export interface Inflow {
  readonly to: number
  /** Null if there is no such actor. */
  readonly target: LocalTarget | null
  /** Whether the peer may be waiting for this actor. */
  readonly isBackedUp: boolean
  /** Offers that are neither in the mailbox nor dead letters. */
  readonly waitingOffers: number
}

/**
 * Reports to one peer which of its offers are in their mailboxes, for its `OfferWindow`. A report without news says that the
 * actor is taking other messages, so that waiting offers do not time out.
 */
export class RoomReports {
  readonly #timers: TimerQueue
  readonly #onDue: () => void
  /** The number of offers that have arrived since the last report. */
  readonly #due = new Map<Inflow, number>()
  /** The actor's `taken` at the last poll. */
  readonly #polled = new Map<Inflow, number>()
  #poll: Deadline | null = null

  constructor(timers: TimerQueue, onDue: () => void) {
    this.#timers = timers
    this.#onDue = onDue
  }

  get isDue(): boolean {
    return this.#due.size > 0
  }

  report(inflow: Inflow, arrived = 0): void {
    const wasDue = this.isDue
    this.#due.set(inflow, (this.#due.get(inflow) ?? 0) + arrived)
    if (!wasDue) this.#onDue()
  }

  /** Reports the progress of an actor for as long as it is backed up. */
  follow(inflow: Inflow): void {
    if (!inflow.isBackedUp || this.#polled.has(inflow)) return
    this.#polled.set(inflow, inflow.target?.taken ?? 0)
    this.#poll ??= this.#timers.after(POLL_MS, () => this.#pollAll())
  }

  /** Takes the reports for the next frame. */
  take(): Envelope[] {
    const reports: Envelope[] = []
    for (const [inflow, arrived] of this.#due) {
      const capacity = Math.min(inflow.target?.capacity ?? GONE, UNBOUNDED)
      reports.push([Kind.room, inflow.to, arrived, inflow.waitingOffers, capacity])
      this.follow(inflow)
    }
    this.#due.clear()
    return reports
  }

  close(): void {
    this.#poll?.cancel()
  }

  #pollAll(): void {
    this.#poll = null
    const polled = [...this.#polled]
    this.#polled.clear()
    for (const [inflow, taken] of polled) {
      if (inflow.isBackedUp && (inflow.target?.taken ?? 0) !== taken) this.report(inflow)
      this.follow(inflow)
    }
  }
}
