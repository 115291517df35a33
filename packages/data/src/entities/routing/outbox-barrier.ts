import type { ActorSystem, Cancellable } from '@troupe/core'
import { backoffMs, type PendingAsk } from '@troupe/core/internal/kernel'
import type { WaitingCalls } from '../../engine/outbox.ts'

/** The delay between two look-ups for the same requests doubles within these limits. */
const MIN_DELAY_MS = 10
const MAX_DELAY_MS = 500
const NO_CALL = -1

/** The outbox of an engine, for one workflow or queue. */
export interface CallSource {
  /** The id of the run or job that a message is about; null if it has none. */
  idOf(key: string, name: string, payload: unknown): string | null
  /** The names of the messages that keep their order. */
  readonly ordered: ReadonlySet<string>
  /** Finds the calls with these ids, and starts their delivery. */
  lookUp(ids: readonly string[]): Promise<readonly WaitingCalls[]>
}

type Waiter = Pick<PendingAsk, 'settled' | 'explain'>

interface Held {
  /** The key of the entity. */
  readonly key: string
  /** Null if the request only keeps its place behind others. */
  readonly id: string | null
  readonly isOrdered: boolean
  readonly waiter: Waiter
  readonly send: () => void
  /** The number of the last call that it waits for, or `NO_CALL`; null before its first look-up. Later calls cannot starve it. */
  last: number | null
}

/**
 * Holds a request about a run or a job until the committed calls with that id have left the outbox. Requests share their look-ups.
 *
 * Invariants:
 * - A request with an id is released by a look-up that has started after its arrival.
 * - A request without an id waits only if it is ordered, and only for earlier ordered requests to its entity. So a read holds up no
 *   add, and nothing holds up the workers, which make room for the calls to a full queue.
 * - No request with an id passes one without.
 */
export class OutboxBarrier {
  readonly #system: ActorSystem
  readonly #source: CallSource
  readonly #held: Held[] = []
  /** The entities that have an ordered request in `held`. */
  readonly #orderedKeys = new Set<string>()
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
    const isOrdered = this.#source.ordered.has(name)
    const mustWait = id !== null || (isOrdered && this.#orderedKeys.has(key))
    if (this.#isStopped || !mustWait) return void send()
    const held: Held = { key, id, isOrdered, waiter, send, last: null }
    this.#held.push(held)
    if (isOrdered) this.#orderedKeys.add(key)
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
    if (waiting !== null)
      for (const held of this.#held.slice(0, count)) held.last ??= waiting.get(held.id)?.last ?? NO_CALL
    this.#release(waiting)
    this.#isLookingUp = false
    if (this.#held.length === 0) return
    if (waiting !== null && this.#held.some(({ last }) => last === null)) return void this.wake()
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

  /** @param waiting null after a failed look-up */
  #release(waiting: ReadonlyMap<string | null, WaitingCalls> | null): void {
    /** The entities with a held request that has no id. */
    const queued = new Set<string>()
    const mustWait = ({ key, id, last }: Held): boolean => {
      if (id === null) return this.#orderedKeys.has(key)
      if (waiting === null || last === null || queued.has(key)) return true
      return (waiting.get(id)?.first ?? Number.POSITIVE_INFINITY) <= last
    }
    this.#orderedKeys.clear()
    for (const held of this.#held.splice(0)) {
      if (held.waiter.settled) continue
      if (mustWait(held)) {
        this.#held.push(held)
        if (held.isOrdered) this.#orderedKeys.add(held.key)
        if (held.id === null) queued.add(held.key)
      } else {
        held.waiter.explain(() => null)
        held.send()
      }
    }
  }
}

function whyLate({ id, last }: Held): string {
  if (last === NO_CALL) return 'an earlier request waits for a call in the outbox'
  return last === null
    ? 'the database has not answered a look-up in the outbox'
    : `${JSON.stringify(id)} is committed, but still in the outbox; see its error in the table troupe_outbox`
}
