import { runInScope } from '../../host/scope.ts'
import { type Envelope, loadOf, type Origin, originOf } from '../ask/origin.ts'
import type { Cell } from '../cell/cell.ts'
import { Ring } from '../dispatch/ring.ts'
import type { InFlightLimit, Sender, Slot } from './in-flight-limit.ts'
import { isMarker } from './lane.ts'

/** A handler keeps its slot for this long after its ask has timed out, because its query probably still occupies the database. */
const OVERDUE_MS = 30_000
/** The longest time for which a handler without a caller keeps its slot. */
const MAX_TELL_MS = 300_000

/**
 * The slots of one actor with `maxInFlight`. It requests one at a time, in place of posting a mailbox run. This object is also the entry of the
 * ring for a granted slot, because a stopped actor no longer has it.
 */
export class Slots {
  readonly #cell: Cell
  readonly #limit: InFlightLimit
  /** The numbers of the queued messages in the limit's order. A mailbox that reorders its messages keeps the same numbers. */
  readonly #arrivals = new Ring<number>()
  /** From the request until the end of its run. */
  #next: Slot | null = null
  /** The slots of the pending handlers, oldest first. */
  readonly #pending = new Set<Slot>()
  /**
   * The number of the latest message from each kind of sender. A handler may be waiting for that message, so the limit may grant it a
   * spare slot. The actor must first handle all earlier messages of its mailbox, so their slots are marked in the same way.
   */
  readonly #latest: Record<Sender, number> = { holder: -1, actor: -1 }

  constructor(cell: Cell, limit: InFlightLimit) {
    this.#cell = cell
    this.#limit = limit
  }

  /** Call it before a message joins the mailbox. */
  arrived(origin: Origin | null): void {
    this.#dropTaken()
    // A marker takes no time. At the end of the limit's queue, it would count as backlog.
    if (isMarker(origin)) return void this.#arrivals.push(0)
    const ask = origin && loadOf(origin)
    const arrival = ask?.arrival ?? this.#limit.nextArrival()
    this.#arrivals.push(arrival)
    if (ask?.heldLimits != null) this.expect(ask.heldLimits, arrival)
  }

  /** Notes a message of an actor, which may also wait outside of the mailbox. */
  expect(heldLimits: readonly number[], arrival: number = this.#limit.nextArrival()): void {
    const sender = heldLimits.includes(this.#limit.id) ? 'holder' : 'actor'
    this.#latest[sender] = Math.max(this.#latest[sender], arrival)
    if (this.#next !== null) this.#mark(this.#next)
  }

  request(): void {
    if (this.#next !== null) return
    const cell = this.#cell
    this.#dropTaken()
    const arrival = this.#arrivals.peek() ?? this.#limit.nextArrival()
    this.#next = this.#limit.request(arrival, () => cell.dispatcher.postRun(cell, this, cell.queued))
    this.#mark(this.#next)
  }

  #dropTaken(): void {
    while (this.#arrivals.size > this.#cell.queued) this.#arrivals.shift()
  }

  #mark(slot: Slot): void {
    if (slot.arrival <= this.#latest.holder) this.#limit.mark(slot, 'holder')
    else if (slot.arrival <= this.#latest.actor) this.#limit.mark(slot, 'actor')
  }

  /** Uses the granted slot. @param run handles at most one message */
  use(run: () => void): void {
    const { dispatcher } = this.#cell
    const slot = this.#next!
    const promise = dispatcher.promiseOfTurn(() => runInScope(slot, run))
    this.#next = null
    // The actor's next message competes for the slot that becomes free.
    this.#cell.schedule()
    if (promise === null) return void this.#limit.release(slot)

    const remainingMs = originOf((dispatcher.envelope ?? '') as Envelope)?.remainingMs() ?? null
    slot.overdueAtMs = dispatcher.lastCheckMs + (remainingMs === null ? MAX_TELL_MS : remainingMs + OVERDUE_MS)
    this.#pending.add(slot)
    const release = (): void => this.#release(slot)
    promise.then(release, release)
  }

  /** Calls `ask` for the pending handler, on a host that cannot follow it through its awaits. */
  asking<T>(ask: () => T): T {
    const [oldest] = this.#pending
    return runInScope(oldest, ask)
  }

  /** The incarnation has ended, and has abandoned its handlers. */
  releasePending(): void {
    for (const slot of this.#pending) this.#release(slot)
  }

  #release(slot: Slot): void {
    this.#pending.delete(slot)
    this.#limit.release(slot)
  }
}
