import { Ring } from '../../runtime/ring.ts'
import { runInScope } from '../../runtime/scope.ts'
import type { InFlightLimit, Slot, SlotHolder } from '../ask/in-flight-limit.ts'
import { askIn, type Head, isAwaited, type Origin, originOf } from '../ask/origin.ts'
import type { Cell } from './cell.ts'

/** A handler keeps its slot for this long after its ask has timed out, because its query probably still occupies the database. */
const OVERDUE_MS = 30_000

/**
 * The slots of one actor with `maxInFlight`. It requests one at a time, in place of posting a visit. This object is also the entry of the
 * ring for a granted slot, because a stopped actor no longer has it.
 */
export class Slots implements SlotHolder {
  readonly #cell: Cell
  readonly #limit: InFlightLimit
  /** The numbers of the queued messages in the limit's order. A mailbox that reorders its messages keeps the same numbers. */
  readonly #arrivals = new Ring<number>()
  /** From the request until the end of its visit. */
  #next: Slot | null = null
  /** The slots of the pending handlers, oldest first. */
  readonly #pending = new Set<Slot>()
  /** The messages before these asks count as nested too. */
  readonly #nestedAsks = new Set<Origin>()

  constructor(cell: Cell, limit: InFlightLimit) {
    this.#cell = cell
    this.#limit = limit
  }

  /** Call it before a message joins the mailbox. */
  arrived(origin: Origin | null): void {
    this.#dropTaken()
    this.#arrivals.push((origin && askIn(origin).arrival) ?? this.#limit.nextArrival())
    if (origin !== null) this.expect(origin)
  }

  /** Notes an ask that waits for this actor. */
  expect(origin: Origin): void {
    if (askIn(origin).isNested !== true) return
    this.#nestedAsks.add(origin)
    this.#markIfNested()
  }

  request(): void {
    if (this.#next !== null) return
    this.#dropTaken()
    this.#next = this.#limit.request(this, this.#arrivals.peek() ?? this.#limit.nextArrival())
    this.#markIfNested()
  }

  #dropTaken(): void {
    while (this.#arrivals.size > this.#cell.queued) this.#arrivals.shift()
  }

  #markIfNested(): void {
    for (const ask of this.#nestedAsks) {
      if (isAwaited(ask)) break
      this.#nestedAsks.delete(ask)
    }
    if (this.#nestedAsks.size > 0 && this.#next !== null) this.#limit.markNested(this.#next)
  }

  granted(): void {
    this.#cell.dispatcher.postVisit(this.#cell, this, this.#cell.queued)
  }

  /** Uses the granted slot. @param visit handles at most one message */
  use(visit: () => void): void {
    const { dispatcher } = this.#cell
    const slot = this.#next!
    const promise = dispatcher.promiseOfTurn(() => runInScope(slot, visit))
    this.#next = null
    // The actor's next message competes for the slot that becomes free.
    this.#cell.schedule()
    if (promise === null) return void this.#limit.release(slot)

    const remainingMs = originOf((dispatcher.head ?? '') as Head)?.remainingMs() ?? Number.POSITIVE_INFINITY
    slot.overdueAtMs = dispatcher.lastLookMs + remainingMs + OVERDUE_MS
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
