import { hash32 } from '../../host/random.ts'
import type { Runtime } from '../../host/runtime.ts'
import type { Scope } from '../../host/scope.ts'
import { Ring } from '../dispatch/ring.ts'
import { Admission } from './admission.ts'
import { ArrivalQueue } from './arrival-queue.ts'

/** While messages wait, the limit checks this often for hanging handlers and for a stall. */
const CHECK_MS = 100
/** A stall grants a spare slot after one check to the ask of an actor, and after this many to any message. */
const CHECKS_FOR_ANY = 10

/** The sender of a message that a handler may be waiting for: a handler of this limit, also indirectly, or another actor. */
export type Sender = 'holder' | 'actor'

/**
 * The option `maxInFlight` for one kind of actor on one node. Each handler needs a slot, and messages get the slots in the order of their
 * arrival. Two further kinds of slot prevent deadlocks:
 *
 * - A handler that waits for an ask lends its slot to the asks of the limit's own holders. If all handlers wait, there are more lenders than
 *   borrowers. New requests never borrow, so they cannot overtake half-finished ones.
 * - A handler may also wait for an actor that waits for a slot on behalf of somebody else. Only a stall shows that, and adds a spare slot.
 */
export class InFlightLimit {
  /** The same on each node. */
  readonly id: number
  readonly admission: Admission
  /** The number of slots that are not granted yet. */
  waiting = 0
  readonly #max: number
  readonly #runtime: Runtime
  /** Each queue may have slots that another one has granted. */
  readonly #queue = new ArrivalQueue()
  readonly #bySender: Readonly<Record<Sender, Ring<Slot>>> = { holder: new Ring(), actor: new Ring() }
  readonly #own = new Set<Slot>()
  readonly #borrowed = new Set<Slot>()
  readonly #spare = new Set<Slot>()
  readonly #lenders = new Set<Slot>()
  /** It returns to 0 when no ask of an actor waits. */
  #maxSpare = 0
  #arrivals = 0
  #isChecking = false
  /** The checks since a handler or one of its asks has ended. */
  #idleChecks = 0

  constructor(kind: string, max: number, runtime: Runtime) {
    this.id = hash32(kind)
    this.admission = new Admission(runtime.clock)
    this.#max = max
    this.#runtime = runtime
  }

  /** Numbers the messages of all actors. */
  nextArrival(): number {
    return this.#arrivals++
  }

  /** @param onGranted must not run a handler synchronously */
  request(arrival: number, onGranted: () => void): Slot {
    const slot = new Slot(this, arrival, onGranted)
    if (this.#queue.size > 2 * this.waiting) this.#queue.compact()
    this.#queue.push(slot)
    this.waiting++
    this.#grant()
    this.#checkLater()
    return slot
  }

  /** A message of this sender waits for the slot, or behind it. */
  mark(slot: Slot, sender: Sender): void {
    if (slot.phase !== 'waiting' || slot.sender === sender || slot.sender === 'holder') return
    slot.sender = sender
    this.#bySender[sender].push(slot)
    this.#grant()
  }

  askStarted(slot: Slot): void {
    this.#lenders.add(slot)
    this.#grant()
  }

  askEnded(slot: Slot, isLast: boolean): void {
    this.#idleChecks = 0
    if (isLast) this.#lenders.delete(slot)
  }

  /** Frees a granted slot. A second call has no effect. */
  release(slot: Slot): void {
    slot.phase = 'released'
    for (const slots of [this.#own, this.#borrowed, this.#spare, this.#lenders]) slots.delete(slot)
    this.#idleChecks = 0
    this.#grant()
  }

  #grant(): void {
    const { holder, actor } = this.#bySender
    this.#grantFrom(holder, this.#borrowed, this.#lenders.size)
    this.#grantFrom(this.#queue, this.#own, this.#max)
    this.#grantFrom(actor, this.#spare, this.#maxSpare)
    if (actor.size === 0) this.#maxSpare = 0
  }

  #grantFrom(queue: Ring<Slot> | ArrivalQueue, granted: Set<Slot>, max: number): void {
    for (let slot = queue.peek(); slot !== undefined; slot = queue.peek()) {
      if (slot.phase === 'waiting' && granted.size >= max) return
      queue.shift()
      if (slot.phase !== 'waiting') continue
      this.waiting--
      granted.add(slot)
      slot.phase = 'granted'
      slot.onGranted()
    }
  }

  #checkLater(): void {
    if (this.#isChecking || this.waiting === 0) return
    this.#isChecking = true
    this.#runtime.scheduler.after(CHECK_MS, () => this.#check(), true)
  }

  #check(): void {
    const nowMs = this.#runtime.clock.now()
    const granted = [...this.#own, ...this.#borrowed, ...this.#spare]
    for (const slot of granted) if (nowMs >= slot.overdueAtMs) this.release(slot)
    if (this.#lenders.size < granted.length) this.#idleChecks = 0
    else this.#stalled(this.#idleChecks++)
    this.#isChecking = false
    this.#checkLater()
  }

  /** A slow receiver looks like a deadlock, so each further spare slot takes twice as long. */
  #stalled(checks: number): void {
    const spares = this.#spare.size
    if (this.#bySender.actor.size > 0) {
      if (checks >= 2 ** spares) this.#maxSpare = spares + 1
    } else if (checks >= CHECKS_FOR_ANY * 2 ** spares) this.#grantFrom(this.#queue, this.#spare, spares + 1)
    this.#grant()
  }
}

/** The right to run one handler. Only its limit sets `phase` and `sender`. */
export class Slot implements Scope {
  readonly arrival: number
  readonly onGranted: () => void
  heldLimits: readonly number[]
  phase: 'waiting' | 'granted' | 'released' = 'waiting'
  sender: Sender | null = null
  /** From this time on, its handler counts as hanging, and loses the slot. */
  overdueAtMs: number = Number.POSITIVE_INFINITY
  readonly #limit: InFlightLimit
  #asks = 0

  constructor(limit: InFlightLimit, arrival: number, onGranted: () => void) {
    this.#limit = limit
    this.arrival = arrival
    this.onGranted = onGranted
    this.heldLimits = [limit.id]
  }

  get isOpen(): boolean {
    return this.phase === 'granted'
  }

  askStarted(): void {
    this.#asks++
    this.#limit.askStarted(this)
  }

  askEnded(): void {
    this.#limit.askEnded(this, --this.#asks === 0)
  }
}
