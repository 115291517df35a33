import { bindOnAccess } from '../../host/bind-on-access.ts'
import { delayOf, periodOf } from '../../host/options.ts'
import { Deadline } from '../../host/timer-queue.ts'
import type { Origin } from '../ask/origin.ts'
import type { Cell } from '../cell/cell.ts'
import { enqueueOwn } from '../cell/offers.ts'
import type { DeadLetterReason } from './dead-letter.ts'
import { checkName, type Message } from './protocol.ts'

/** One timer of an actor under a key of its own: starting it again replaces it. Made by `ctx.timer(key)`. */
export interface KeyedTimer<P> {
  /** From its start until its message is being handled, or it is cancelled; one of `every` until it is cancelled. */
  readonly active: boolean
  /** Sends a message to this actor once, `delayMs` from now, instead of whatever this timer was to do. */
  after(delayMs: number, ...message: Message<P>): void
  /** The same again and again; a tick is left out while the one before is still queued. */
  every(periodMs: number, ...message: Message<P>): void
  /** Not even a tick that is queued already is handled after this. Does nothing when it is not active. */
  cancel(): void
}

/** A key of one incarnation. It keeps nothing itself: a thousand keys without a timer cost nothing. */
export class TimerKey implements KeyedTimer<Record<string, (payload: unknown) => unknown>> {
  readonly #cell: Cell
  readonly #key: string
  readonly #active: Map<string, ActorTimer>
  readonly #check: () => void

  /** @param check throws when the incarnation is over */
  constructor(cell: Cell, key: string, active: Map<string, ActorTimer>, check: () => void) {
    this.#cell = cell
    this.#key = key
    this.#active = active
    this.#check = check
  }

  get active(): boolean {
    return this.#active.has(this.#key)
  }

  after(delayMs: number, name: string, payload?: unknown): void {
    checkName('ctx.timer', name)
    this.#start(new ActorTimer(this.#cell, name, payload, 0, this), delayOf('ctx.timer', delayMs))
  }

  every(periodMs: number, name: string, payload?: unknown): void {
    checkName('ctx.timer', name)
    const period = periodOf('ctx.timer', periodMs)
    this.#start(new ActorTimer(this.#cell, name, payload, period, this), period)
  }

  cancel(): void {
    this.#active.get(this.#key)?.cancel()
  }

  /** A timer is over, of this key or of what it was before. */
  delete(timer: ActorTimer): void {
    if (this.#active.get(this.#key) === timer) this.#active.delete(this.#key)
  }

  #start(timer: ActorTimer, delayMs: number): void {
    this.#check()
    this.#cell.host.timers.add(timer, delayMs)
    // Only now: a queue that is empty in between would call off the timer of the host.
    this.cancel()
    this.#active.set(this.#key, timer)
  }
}

bindOnAccess(TimerKey.prototype)

/** Where a timer stands until it is over. */
interface TimerPlace {
  delete(timer: ActorTimer): unknown
}

/** A timer of an actor: when it is due, one message into the actor's own mailbox. */
export class ActorTimer extends Deadline implements Origin {
  readonly #cell: Cell
  message: string
  readonly #payload: unknown
  /** 0 for a timer that fires once. */
  readonly #periodMs: number
  readonly #place: TimerPlace
  #live = true
  #queued = false

  constructor(cell: Cell, name: string, payload: unknown, periodMs: number, place: TimerPlace) {
    super()
    this.#cell = cell
    this.message = name
    this.#payload = payload
    this.#periodMs = periodMs
    this.#place = place
  }

  get isPeriodic(): boolean {
    return this.#periodMs > 0
  }

  expire(): void {
    // Ticks do not pile up behind a slow actor.
    if (!this.#queued) {
      this.#queued = true
      enqueueOwn(this.#cell, this, this.#payload)
    }
    if (this.#periodMs > 0 && this.#live) this.#cell.host.timers.add(this, this.#periodMs)
  }

  /** After this, not even a tick that is queued already is handled. */
  override cancel(): void {
    super.cancel()
    this.#live = false
    this.#place.delete(this)
  }

  get own(): boolean {
    return true
  }

  begin(): boolean {
    this.#queued = false
    if (this.#live && this.#periodMs === 0) this.#place.delete(this)
    return this.#live
  }

  settle(): void {}
  fail(): void {}
  abandoned(): void {}

  undelivered(_reason: DeadLetterReason): boolean {
    return false
  }

  remainingMs(): null {
    return null
  }
}

bindOnAccess(ActorTimer.prototype, ['cancel'])
