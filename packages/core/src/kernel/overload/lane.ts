import type { Clock } from '../../host/runtime.ts'
import { Ring } from '../dispatch/ring.ts'
import { Admission } from './admission.ts'
import { Throttle } from './throttle.ts'

/** A message or a task is costly if it holds the thread for this time, in ms. */
export const COSTLY_MS = 0.25
/** A shorter turn of a lane, in ms, holds up nothing. */
const LIGHT_TURN_MS = 2
/** A lane is closed after this many light turns in a row. */
const LIGHT_TURNS = 3
/** A ring of this length holds up every reply and commit, even without a costly message. */
export const CROWD = 512
/** The messages of a crowd are too fast to hold up anything below this time each, in ms. */
const CROWD_MESSAGE_MS = 1 / 64
/** An actor's time in one round, as a multiple of the mean costly message. It suffices for one of those, and not for two. */
const BUDGET = 1.5
/** In a lane of this length, an actor may handle up to `MAX_IN_A_ROW` costly messages in a row, if that empties its mailbox. */
const LONG_LANE = 16
const MAX_IN_A_ROW = 3

/** It must neither throw nor reject. It returns undefined if it has started nothing. */
export type Task = () => Promise<unknown> | undefined

/** An entry of the dispatcher's ring. */
export interface Entry {
  readonly actor: object
  readonly envelope: unknown
  readonly payload: unknown
}

/**
 * The ready work of one busy kind: either entries of the dispatcher's ring, or tasks. Each actor gets the same time in a round, so one
 * with cheap messages handles many of them, also across awaits.
 */
export class Lane {
  readonly kind: string
  readonly entries: Ring<Entry> = new Ring()
  /** The next mailbox runs of actors that have had their place in this round. The payload is the number of their queued messages. */
  readonly reruns: Ring<Entry> = new Ring()
  readonly tasks: Ring<Task> = new Ring()
  /** Asks wait here for the thread, although the mailboxes of their actors may be empty. */
  readonly admission: Admission
  readonly throttle: Throttle = new Throttle()
  /** After a turn, other work may have the thread for as long. One slice for each long handler would starve it. */
  yieldsUntilMs: number = Number.NEGATIVE_INFINITY
  /** The turn ends early, so that an actor with a backlog can continue before the next costly entry. */
  isInterrupted = false
  #lightTurns = 0
  #markers = 0
  /** The time that actors have left in this round. */
  readonly #budgets = new WeakMap<object, number>()
  #meanMs = COSTLY_MS
  /** The actor of the latest of `entries`, and its mailbox runs since then. */
  #latest: object | null = null
  #inARow = 0
  /** The actors whose handlers have returned promises in this turn. */
  #awaiting: object[] = []

  constructor(kind: string, clock: Clock) {
    this.kind = kind
    this.admission = new Admission(clock)
  }

  /** The number of entries. */
  get size(): number {
    return this.entries.size + this.reruns.size
  }

  /** The number of entries that are work. Flow control puts a marker behind the messages of each remote sender. */
  get backlog(): number {
    return this.size - this.#markers
  }

  add(entry: Entry): void {
    if (isMarker(entry.envelope)) this.#markers++
    this.entries.push(entry)
  }

  // Rounds

  /** Whether an actor gets another mailbox run without passing through the lane again. */
  mayRerun(actor: object, queued: number): boolean {
    // A mailbox run for a marker takes no time. At the end of the lane, it would count as backlog.
    if (queued === 0 || this.#budgets.has(actor)) return true
    // Otherwise the second of two asks would wait for two rounds, and miss a deadline that the whole backlog fits in.
    return (
      actor === this.#latest && this.size >= LONG_LANE && this.#inARow + queued <= MAX_IN_A_ROW && this.admission.isCalm
    )
  }

  /** A rerun may be posted before its actor's time is used up. It then goes to the end of the lane. */
  #hasRerun(): boolean {
    for (let entry = this.reruns.peek(); entry !== undefined; entry = this.reruns.peek()) {
      if (this.mayRerun(entry.actor, entry.payload as number)) return true
      this.entries.push(this.reruns.shift()!)
    }
    return false
  }

  /** The lane must have an entry. */
  take(): Entry {
    if (this.#hasRerun()) return this.reruns.shift()!
    const entry = this.entries.shift()!
    if (isMarker(entry.envelope)) this.#markers--
    this.#latest = entry.actor
    this.#inARow = 0
    this.#budgets.set(entry.actor, BUDGET * Math.max(this.#meanMs, this.throttle.costMs))
    return entry
  }

  /** Records the time of an entry. @param messages the number that it has handled */
  handled(actor: object, tookMs: number, messages: number): void {
    if (actor === this.#latest) {
      const messageMs = tookMs / Math.max(1, messages)
      // Cheap messages lower the mean slowly, so it ends after a batch, and not during one.
      if (this.#inARow === 0 && messages > 0)
        this.#meanMs += (messageMs - this.#meanMs) / (messageMs < COSTLY_MS ? 64 : 4)
      this.#inARow += messages
    }
    // A clock may be too coarse for a cheap entry.
    this.#spend(actor, Math.max(tookMs, CROWD_MESSAGE_MS))
  }

  /** An actor has emptied its mailbox, so its next message waits for the next round. */
  idle(actor: object): void {
    this.#budgets.delete(actor)
  }

  #spend(actor: object, tookMs: number): void {
    const leftMs = (this.#budgets.get(actor) ?? 0) - tookMs
    if (leftMs > tookMs) this.#budgets.set(actor, leftMs)
    else this.#budgets.delete(actor)
  }

  // Turns

  /** An empty lane gets its turns only to be closed. */
  isDue(nowMs: number): boolean {
    if (this.#hasRerun()) return true
    return this.throttle.isDue(nowMs) && (this.size + this.tasks.size > 0 || !this.throttle.isSpacing)
  }

  /** A handler has returned a promise. */
  awaited(actor: { readonly queued: number }, name: string): void {
    this.#awaiting.push(actor)
    this.#spend(actor, this.throttle.started(name))
    this.isInterrupted = actor.queued > 0 && this.#meanMs >= LIGHT_TURN_MS
  }

  /** Records a turn. @returns whether the kind still needs its lane */
  served(nowMs: number, tookMs: number, messages: number): boolean {
    this.yieldsUntilMs = nowMs + tookMs
    const isLight = !this.isInterrupted && tookMs < Math.max(LIGHT_TURN_MS, COSTLY_MS * messages)
    this.isInterrupted = false
    this.#lightTurns = isLight ? this.#lightTurns + 1 : 0
    if (this.#lightTurns < LIGHT_TURNS || this.throttle.isSpacing || this.tasks.size > 0) return true
    if (this.size >= CROWD / 4 && tookMs > CROWD_MESSAGE_MS * messages) return true
    // Refusals and the cheap messages of one actor are light too, and costly entries may wait behind them.
    return this.size > 0 && (this.reruns.size > 0 || !this.admission.isCalm)
  }

  /** Records the time of the promise reactions after a turn. */
  reacted(tookMs: number): void {
    // The turn has ended that much later, and has taken that much longer.
    this.yieldsUntilMs += 2 * tookMs
    if (this.throttle.reacted(tookMs)) this.#lightTurns = 0
    for (const actor of this.#awaiting) this.#spend(actor, tookMs / this.#awaiting.length)
    this.#awaiting = []
  }
}

/** A marker is a message without a name. */
export function isMarker(envelope: unknown): boolean {
  return typeof envelope === 'object' && envelope !== null && 'message' in envelope && envelope.message === ''
}
