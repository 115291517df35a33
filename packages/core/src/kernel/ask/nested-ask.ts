import type { Deadline, TimerQueue } from '../../host/timer-queue.ts'
import type { Dispatcher } from '../dispatch/dispatcher.ts'
import { askIn, type Envelope, type Origin } from './origin.ts'
import { type Asked, PendingAsk } from './pending-ask.ts'

/** The turn of an actor without one: nothing is being handled that an ask could be made for. */
export const NO_TURN = -1
/** The turn of an ask that is made for no message: in a set-up, or by what goes on after an answer. */
const OUT_OF_TURN = -2
const NO_LIMITS: readonly number[] = []

/** An actor, as one that asks others. */
export abstract class Asker {
  abstract readonly path: string
  /** The youngest of its asks that are not over; each leads to the next older one. */
  abstract newestAsk: NestedAsk | null
  /** Which turn the handler is in that its mailbox waits for; {@link NO_TURN} when it waits for none. */
  abstract readonly pendingTurn: number
  /** The message of that handler. */
  abstract readonly pendingEnvelope: Envelope
  /** When its time for ending in order is over; null unless it is ending. */
  abstract readonly endLimit: Deadline | null
}

/**
 * An ask of which it is known which actor makes it: one made in the synchronous part of a handler, or by
 * `ctx.ask`. It waits no longer than whoever waits for that handler, and ends with the asker's incarnation.
 */
export class NestedAsk extends PendingAsk {
  readonly asker: Asker
  /** The number of the asker's turn in which the ask was made. */
  readonly turn: number
  older: NestedAsk | null = null
  younger: NestedAsk | null = null
  /** The actor of this node in whose mailbox it is, null when there is none. */
  at: Asker | null = null
  /** The handler of that actor was called. */
  begun = false
  /** When the time of whoever waits for the asker is over; 0 where that does not matter, or is not known yet. */
  #limitMs = 0

  constructor(target: Asked, message: string, timeoutMs: number, asker: Asker, turn: number) {
    super(target, message, timeoutMs)
    this.asker = asker
    this.turn = turn
    const older = asker.newestAsk
    this.older = older
    if (older !== null) older.younger = this
    asker.newestAsk = this
  }

  override get heldLimits(): readonly number[] {
    return super.heldLimits ?? NO_LIMITS
  }

  override begin(): boolean {
    this.begun = true
    return super.begin()
  }

  /** Puts its deadline in where the clock can be spared. @returns true when a clock check is needed soon */
  startLocally(timers: TimerQueue, envelope: unknown): boolean {
    if (typeof envelope === 'object' && envelope !== null) this.endWithAsker(envelope as Origin)
    if (this.asker.endLimit === null) {
      // A plain tell has a name there; whatever is more has an origin.
      if (typeof envelope === 'string') return timers.addLazy(this, this.timeoutMs)
      if (envelope instanceof PendingAsk && !envelope.settled) {
        const { dueMs } = envelope
        if (dueMs === null) {
          // Both begin at the same moment.
          if (envelope.timeoutMs <= this.timeoutMs) this.limit(envelope.timeoutMs)
          return timers.addLazy(this, this.timeoutMs)
        }
        const { toldMs } = timers
        if (dueMs > toldMs) {
          if (dueMs <= Math.ceil(toldMs + this.timeoutMs)) {
            this.limit(envelope.timeoutMs)
            this.#limitMs = dueMs
          }
          return timers.addLazy(this, this.timeoutMs)
        }
      }
    }
    this.start(timers, envelope)
    return false
  }

  /** Puts its deadline in: its own time, or what is left to whoever waits for the asker, or to the asker itself. */
  start(timers: TimerQueue, envelope: unknown): void {
    const { endLimit } = this.asker
    const toAsker = typeof envelope === 'object' && envelope !== null ? (envelope as Origin).remainingMs() : null
    const toEnd = endLimit === null ? null : Math.max(0, timers.remainingMs(endLimit))
    const leftMs = Math.min(toAsker ?? Number.POSITIVE_INFINITY, toEnd ?? Number.POSITIVE_INFINITY)
    if (leftMs <= this.timeoutMs) this.limit(leftMs)
    if (leftMs === 0) {
      this.giveUp(
        'timeout',
        'the deadline inherited from the current message has passed; to use a separate timeout, call ref.ask after an await',
      )
      return
    }
    this.startNow(timers)
  }

  private endWithAsker(envelope: Origin): void {
    const asked = askIn(envelope)
    const roundTripMs = asked.load?.roundTripMs ?? 0
    if (roundTripMs > 0) this.roundTripMs = roundTripMs
    this.endWith(asked)
  }

  protected override get askerPath(): string {
    return this.asker.path
  }

  override get dueMs(): number | null {
    return this.#limitMs === 0 ? super.dueMs : this.#limitMs
  }

  protected override dueFrom(nowMs: number): number {
    return this.#limitMs === 0 ? super.dueFrom(nowMs) : this.#limitMs
  }

  protected override finish(): void {
    super.finish()
    const { older, younger } = this
    if (younger === null) this.asker.newestAsk = older
    else younger.older = older
    if (older !== null) older.younger = younger
    this.older = null
    this.younger = null
  }
}

/** The turn that an ask made now by `asker` belongs to. */
export function turnOf(asker: Asker, dispatcher: Dispatcher): number {
  const pending = asker.pendingTurn
  if (pending !== NO_TURN) return pending
  return dispatcher.envelope === undefined ? OUT_OF_TURN : dispatcher.turn
}

/** An incarnation has ended: nobody is there any more to get the answers. */
export function endAsksOf(asker: Asker): void {
  for (let ask = asker.newestAsk; ask !== null; ask = asker.newestAsk)
    ask.giveUp('aborted', 'the asking actor has stopped or restarted')
}
