import type { Deadline, TimerQueue } from '../../host/timer-queue.ts'
import type { LocalTarget } from '../../kernel/cell/cell-host.ts'
import { BLOCKED_MS } from '../outbound/wait-graph.ts'
import { type Envelope, Kind } from '../wire/envelopes.ts'
import { GONE, POLL_MS, UNBOUNDED } from '../wire/offer-window.ts'

/** A window stays open for this time after a cycle, in ms. Otherwise the cycle would block again at its next message. */
const OPEN_MS = 5_000

/** The messages of one peer for one actor. */
export interface Inflow {
  readonly to: number
  /** Null if there is no such actor. */
  readonly target: LocalTarget | null
  /** Whether the peer may be waiting for this actor. */
  readonly isBackedUp: boolean
  /** Offers that are neither in the mailbox nor dead letters. */
  readonly waitingOffers: number
  /** Until this time the mailbox is reported as unbounded. */
  openUntilMs: number
}

/**
 * Reports to one peer which of its offers are in their mailboxes, for its `OfferWindow`. A report without news says that the
 * actor is taking other messages, so that waiting offers do not time out.
 *
 * A blocked actor is reported as unbounded if this node also waits for the peer. That breaks a cycle of offers.
 */
export class RoomReports {
  readonly #timers: TimerQueue
  readonly #onDue: () => void
  readonly #probeCycle: () => boolean
  /** The number of offers that have arrived since the last report. */
  readonly #due = new Map<Inflow, number>()
  /** The actor's `taken` at the last poll, and the polls since it changed. A pause of this process counts as one poll. */
  readonly #polled = new Map<Inflow, { readonly taken: number; readonly idlePolls: number }>()
  #poll: Deadline | null = null

  /** @param probeCycle called at each poll that finds a blocked actor; returns whether this node waits for the peer */
  constructor(timers: TimerQueue, onDue: () => void, probeCycle: () => boolean) {
    this.#timers = timers
    this.#onDue = onDue
    this.#probeCycle = probeCycle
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
  follow(inflow: Inflow, idlePolls = 0): void {
    if (!inflow.isBackedUp || this.#polled.has(inflow)) return
    this.#polled.set(inflow, { taken: inflow.target?.taken ?? 0, idlePolls })
    this.#poll ??= this.#timers.after(POLL_MS, () => this.#pollAll())
  }

  /** Takes the reports for the next frame. */
  take(): Envelope[] {
    const reports: Envelope[] = []
    for (const [inflow, arrived] of this.#due) {
      const capacity = Math.min(inflow.target?.capacity ?? GONE, UNBOUNDED)
      const isOpen = capacity !== GONE && this.#timers.nowMs() < inflow.openUntilMs
      reports.push([Kind.room, inflow.to, arrived, inflow.waitingOffers, isOpen ? UNBOUNDED : capacity])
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
    const nowMs = this.#timers.nowMs()
    const blocked: Inflow[] = []
    for (const [inflow, { taken, idlePolls }] of polled) {
      if (!inflow.isBackedUp) continue
      const hasProgressed = (inflow.target?.taken ?? 0) !== taken
      if (hasProgressed) this.report(inflow)
      else if ((idlePolls + 1) * POLL_MS >= BLOCKED_MS) blocked.push(inflow)
      this.follow(inflow, hasProgressed ? 0 : idlePolls + 1)
    }
    if (blocked.length === 0 || !this.#probeCycle()) return
    for (const inflow of blocked) {
      // A report counts as progress. If it were repeated, a cycle that has used up its credit would never time out.
      if (nowMs >= inflow.openUntilMs) this.report(inflow)
      inflow.openUntilMs = nowMs + OPEN_MS
    }
  }
}
