import type { ClaimedShard } from './claimed-shard.ts'

/** A type's moves wait for its handlers once one has awaited this long. To repeat a quicker one costs less than a hold. */
const SLOW_MS = 100
/** A move does not wait for a handler that has awaited this long. */
const LONG_MS = 1_000
/** New turns wait at most this long, for the handlers in flight and for the move. */
const MAX_HOLD_MS = 2_000
/** No hold begins for this time after one that no move has ended, and after a long handler. */
const RETRY_MS = 10_000

/** An entity whose handler has returned a promise. */
export interface Awaiting {
  readonly activation: { readonly isSaved: boolean }
  /** Whether that handler waits for an ask to the entity with this path. */
  awaits(path: string): boolean
}

interface Waking {
  wake(): void
}

/** Lets the handlers in flight of a shard finish before an optional move, and briefly holds new turns for the next owner. */
export class HandlerDrain {
  readonly #shard: ClaimedShard
  /** The start of each handler in flight, the oldest first. Times are in ms of the system's clock. */
  readonly #inFlight = new Map<Awaiting, number>()
  #lastEnded: Awaiting | null = null
  #retryMs = Number.NEGATIVE_INFINITY
  /** Null unless turns are held. */
  #holdsUntilMs: number | null = null
  readonly #held = new Set<Waking>()

  constructor(shard: ClaimedShard) {
    this.#shard = shard
  }

  get #nowMs(): number {
    return this.#shard.type.clock.now()
  }

  get #longestMs(): number {
    const [sinceMs] = this.#inFlight.values()
    return sinceMs === undefined ? 0 : this.#nowMs - sinceMs
  }

  /** Whether a hold is unlikely to make the shard quiet. */
  get isPinned(): boolean {
    if (this.#inFlight.size === 0 || !this.#shard.type.hasSlowHandlers) return false
    return this.#longestMs >= LONG_MS || this.#nowMs < this.#retryMs
  }

  started(handler: Awaiting): void {
    this.#inFlight.set(handler, this.#nowMs)
  }

  ended(handler: Awaiting): void {
    this.update()
    if (this.#nowMs - this.#inFlight.get(handler)! >= LONG_MS) this.#retryMs = this.#nowMs + RETRY_MS
    this.#inFlight.delete(handler)
    this.#lastEnded = handler
  }

  /** Notices the first slow handler of the type. */
  update(): void {
    const { type } = this.#shard
    if (type.hasSlowHandlers || this.#longestMs < SLOW_MS) return
    type.hasSlowHandlers = true
    type.shards.expectJobs?.()
  }

  /** Announces a move. @returns whether the handlers have ended and are saved */
  poll(): boolean {
    if (!this.#shard.type.hasSlowHandlers) return true
    if (this.#holdsUntilMs === null && this.#nowMs >= this.#retryMs) {
      this.#holdsUntilMs = this.#nowMs + MAX_HOLD_MS
      this.#shard.after(MAX_HOLD_MS, () => this.#release())
    }
    return this.#inFlight.size === 0 && this.#lastEnded?.activation.isSaved !== false
  }

  get isHolding(): boolean {
    return this.#holdsUntilMs !== null
  }

  /**
   * Holds the next turn of an entity, unless a handler in flight waits for that entity, or the hold would take half of an ask's time.
   *
   * @param remainingMs null if nobody waits for the turn
   * @returns whether it is held. The entity is then woken, if the move does not happen
   */
  hold(entity: Waking, path: string, remainingMs: number | null): boolean {
    if (this.#holdsUntilMs === null) return false
    if (remainingMs !== null && remainingMs < 2 * (this.#holdsUntilMs - this.#nowMs)) return false
    for (const handler of this.#inFlight.keys()) if (handler.awaits(path)) return false
    this.#held.add(entity)
    return true
  }

  #release(): void {
    this.#holdsUntilMs = null
    this.#retryMs = this.#nowMs + RETRY_MS
    const held = [...this.#held]
    this.#held.clear()
    for (const entity of held) entity.wake()
  }
}
