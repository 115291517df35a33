import { Admission } from '../../runtime/admission.ts'
import { Ring } from '../../runtime/ring.ts'
import type { Clock } from '../../runtime/runtime.ts'
import type { Scope } from '../../runtime/scope.ts'

/** New messages cause a search for hanging handlers at most this often. */
const SWEEP_MS = 1_000

/** The actor that waits for a slot, or has it. */
export interface SlotHolder {
  /** It must not run a handler synchronously. */
  granted(): void
}

/**
 * The option `maxInFlight` for one kind of actor on one node. Each handler needs a slot, and messages get the slots in the order of their
 * arrival.
 *
 * A handler that waits for an ask lends its slot to a nested ask, and to no other. So new requests cannot overtake half-finished ones.
 * Nor can the limit cause a deadlock: if all handlers wait for asks, there are more lenders than borrowers.
 */
export class InFlightLimit {
  readonly admission: Admission
  /** The number of slots that are not granted yet. */
  waiting = 0
  readonly #max: number
  readonly #clock: Clock
  /** Both queues may have slots that the other one has granted. */
  readonly #queue = new ArrivalQueue()
  readonly #nested = new Ring<Slot>()
  readonly #own = new Set<Slot>()
  readonly #borrowed = new Set<Slot>()
  readonly #lenders = new Set<Slot>()
  #arrivals = 0
  #sweptMs = Number.NEGATIVE_INFINITY

  constructor(max: number, clock: Clock) {
    this.#max = max
    this.#clock = clock
    this.admission = new Admission(clock)
  }

  /** Numbers the messages of all actors. */
  nextArrival(): number {
    this.#sweep()
    return this.#arrivals++
  }

  request(holder: SlotHolder, arrival: number): Slot {
    const slot = new Slot(this, holder, arrival)
    this.#queue.push(slot)
    this.waiting++
    this.#grant()
    return slot
  }

  /** A nested ask waits for this slot, or behind it. */
  markNested(slot: Slot): void {
    if (slot.phase !== 'waiting') return
    slot.phase = 'waiting-nested'
    this.#nested.push(slot)
    this.#grant()
  }

  /** Called when a handler has started its first ask, or has ended its last one. */
  setLending(slot: Slot, isLending: boolean): void {
    if (isLending) this.#lenders.add(slot)
    else this.#lenders.delete(slot)
    this.#grant()
  }

  /** Frees a granted slot. A second call has no effect. */
  release(slot: Slot): void {
    slot.phase = 'released'
    this.#own.delete(slot)
    this.#borrowed.delete(slot)
    this.setLending(slot, false)
  }

  #grant(): void {
    this.#grantFrom(this.#nested, this.#borrowed, this.#lenders.size)
    this.#grantFrom(this.#queue, this.#own, this.#max)
  }

  #grantFrom(queue: Pick<Ring<Slot>, 'peek' | 'shift'>, granted: Set<Slot>, max: number): void {
    for (let slot = queue.peek(); slot !== undefined; slot = queue.peek()) {
      if (slot.isWaiting && granted.size >= max) return
      queue.shift()
      if (!slot.isWaiting) continue
      this.waiting--
      granted.add(slot)
      slot.phase = 'granted'
      slot.holder.granted()
    }
  }

  #sweep(): void {
    const nowMs = this.#clock.now()
    if (nowMs - this.#sweptMs < SWEEP_MS) return
    this.#sweptMs = nowMs
    for (const slot of [...this.#own, ...this.#borrowed]) if (nowMs >= slot.overdueAtMs) this.release(slot)
  }
}

/** The right to run one handler. */
export class Slot implements Scope {
  readonly holder: SlotHolder
  readonly arrival: number
  /** Only its limit sets it. */
  phase: 'waiting' | 'waiting-nested' | 'granted' | 'released' = 'waiting'
  /** From this time on, its handler counts as hanging, and loses the slot. */
  overdueAtMs: number = Number.POSITIVE_INFINITY
  readonly #limit: InFlightLimit
  #asks = 0

  constructor(limit: InFlightLimit, holder: SlotHolder, arrival: number) {
    this.#limit = limit
    this.holder = holder
    this.arrival = arrival
  }

  get isWaiting(): boolean {
    return this.phase === 'waiting' || this.phase === 'waiting-nested'
  }

  get isOpen(): boolean {
    return this.phase === 'granted'
  }

  askStarted(): void {
    if (this.#asks++ === 0) this.#limit.setLending(this, true)
  }

  askEnded(): void {
    if (--this.#asks === 0) this.#limit.setLending(this, false)
  }
}

/** A binary heap. The next message of an actor may be older than those of all other actors. */
class ArrivalQueue {
  readonly #slots: Slot[] = []

  peek(): Slot | undefined {
    return this.#slots[0]
  }

  push(slot: Slot): void {
    const slots = this.#slots
    let at = slots.length
    for (let parent = (at - 1) >> 1; at > 0 && slot.arrival < slots[parent]!.arrival; parent = (at - 1) >> 1) {
      slots[at] = slots[parent]!
      at = parent
    }
    slots[at] = slot
  }

  shift(): Slot | undefined {
    const slots = this.#slots
    const first = slots[0]
    const last = slots.pop()
    if (last === undefined || last === first) return first
    let at = 0
    for (let child = 1; child < slots.length; child = 2 * at + 1) {
      if (child + 1 < slots.length && slots[child + 1]!.arrival < slots[child]!.arrival) child++
      if (last.arrival < slots[child]!.arrival) break
      slots[at] = slots[child]!
      at = child
    }
    slots[at] = last
    return first
  }
}
