import type { ActorSystem, Cancellable } from '@troupe/core'
import { backoffMs, type PendingAsk } from '@troupe/core/internal'
import type { WaitingCalls } from '../../engine/outbox.ts'

/** The delay between two look-ups for the same requests doubles within these limits. */
const MIN_DELAY_MS = 10
const MAX_DELAY_MS = 500

/** The outbox of an engine, for one workflow or queue. */
export interface CallSource {
  /** The id of the run or job that a message is about; null if it has none. */
  idOf(key: string, name: string, payload: unknown): string | null
  /** Finds the calls with these ids, and starts their delivery. */
  lookUp(ids: readonly string[]): Promise<readonly WaitingCalls[]>
}

type Waiter = Pick<PendingAsk, 'settled' | 'explain'>

interface Held {
  /** The key of the entity. */
  readonly key: string
  /** Null if the request only keeps its place behind others. */
  readonly id: string | null
  readonly waiter: Waiter
  readonly send: () => void
  /** The number of the last call that it waits for; null before its first look-up. Later calls cannot starve it. */
  last: number | null
}

/**
 * Holds a request about a run or a job until the committed calls with that id have left the outbox. Requests share their look-ups.
 *
 * Invariants:
 * - A request is released by a look-up that has started after its arrival.
 * - The requests to an entity keep their order, except that one which waits for a call holds up no other id. A full queue needs
 *   those others to make room for the call.
 */
export class OutboxBarrier {
  readonly #system: ActorSystem
  readonly #source: CallSource
  #held: Held[] = []
  /** The entities that have a request before its first look-up. */
  #unchecked = new Set<string>()
  /** Null unless it waits for the next look-up. */
  #timer: Cancellable | null = null
  #delayMs = MIN_DELAY_MS
  #isLookingUp = false
  #isStopped = false
  /** The message of the latest look-up's error. */
  #failure: string | null = null

  constructor(system: ActorSystem, source: CallSource) {
    this.#system = system
    this.#source = source
  }

  /** Calls `send` now or later, unless the waiter has given up by then. */
  pass(key: string, name: string, payload: unknown, waiter: Waiter, send: () => void): void {
    const id = this.#source.idOf(key, name, payload)
    if (this.#isStopped || (id === null && !this.#unchecked.has(key))) return void send()
    const held: Held = { key, id, waiter, send, last: null }
    this.#held.push(held)
    this.#unchecked.add(key)
    waiter.explain(() => this.#failure ?? whyLate(held))
    this.wake()
  }

  /** Starts the next look-up early, except in an outage. */
  wake(): void {
    if (this.#isLookingUp || this.#held.length === 0 || (this.#failure !== null && this.#timer !== null)) return
    this.#delayMs = MIN_DELAY_MS
    void this.#round()
  }

  /** Call it after the router's stop, which then rejects the requests. */
  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
    for (const { waiter, send } of this.#held.splice(0)) if (!waiter.settled) send()
  }

  async #round(): Promise<void> {
    this.#timer?.cancel()
    this.#timer = null
    this.#isLookingUp = true
    // Other requests of the same time slice follow.
    await undefined
    const count = this.#held.length
    const waiting = await this.#lookUp()
    if (waiting !== null) this.#release(count, waiting)
    this.#held = this.#held.filter(({ waiter }) => !waiter.settled)
    this.#unchecked = new Set(this.#held.filter(({ last }) => last === null).map(({ key }) => key))
    this.#isLookingUp = false
    if (this.#held.length === 0) return
    if (waiting !== null && this.#unchecked.size > 0) return void this.wake()
    this.#timer = this.#system.after(this.#delayMs, () => void this.#round())
    this.#delayMs = backoffMs(this.#delayMs, MAX_DELAY_MS)
  }

  /** @returns null after a failure */
  async #lookUp(): Promise<ReadonlyMap<string | null, WaitingCalls> | null> {
    const ids = new Set(this.#held.flatMap(({ id }) => id ?? []))
    try {
      const waiting = ids.size === 0 ? [] : await this.#source.lookUp([...ids])
      this.#failure = null
      return new Map(waiting.map((calls) => [calls.key, calls]))
    } catch (error) {
      this.#failure = (error as Error).message
      return null
    }
  }

  /** @param count the number of requests that had arrived before the look-up */
  #release(count: number, waiting: ReadonlyMap<string | null, WaitingCalls>): void {
    const kept: Held[] = []
    for (const held of this.#held.splice(0, count)) {
      if (held.waiter.settled) continue
      const calls = waiting.get(held.id)
      if (calls !== undefined && calls.first <= (held.last ?? calls.last)) {
        held.last ??= calls.last
        kept.push(held)
      } else {
        held.waiter.explain(() => null)
        held.send()
      }
    }
    this.#held = kept.concat(this.#held)
  }
}

function whyLate({ id, last }: Held): string {
  return last === null
    ? 'the database has not answered a look-up in the outbox'
    : `${JSON.stringify(id)} is committed, but still in the outbox; see its error in the table troupe_outbox`
}
