import { internalsOf } from '@troupe/core/internal/operations'
import type { ClaimedShard } from './claimed-shard.ts'
import type { OutputGate } from './output-gate.ts'

/** A type with only queries makes no move wait until one has awaited this long. To repeat a quicker one costs less than a hold. */
const SLOW_MS = 100
/** An optional move does not wait for a handler that has awaited this long. */
const LONG_MS = 1_000
/** New turns wait at most this long, for the handlers in flight and for the move. */
export const MAX_HOLD_MS = 2_000
/** No optional hold begins for this time after one that no move has ended, and after a long handler. */
const RETRY_MS = 10_000
/** A fallback handler may get any number of names. */
const MAX_AWAITING_NAMES = 1_000

/** A handler that has returned a promise, or a request that it has deferred or forwarded. */
export interface Awaiting {
  /** A `query` is a handler that may run again. */
  readonly kind: 'query' | 'handler' | 'reply'
  /** The name of its message; null for the entity's own messages, which are never held. */
  readonly name: string | null
  readonly activation: { readonly isSaved: boolean; readonly gate: OutputGate }
  /** For a reply: keeps the next owner from running its request again. */
  readonly record: (() => void) | null
  /** Whether it waits for an ask to the entity with this path. */
  awaits(path: string): boolean
}

/** The next message of an entity. */
interface Next {
  readonly name: string
  readonly sender: string
  /** Null if nobody waits for its turn. */
  remainingMs(): number | null
}

interface Waking {
  wake(): void
}

/** Lets the handlers and replies in flight of a shard finish before a move or a stop, and briefly holds new turns for the next owner. */
export class HandlerDrain {
  readonly #shard: ClaimedShard
  /** The start of each handler in flight, the oldest first. Times are in ms of the system's clock. */
  readonly #inFlight = new Map<Awaiting, number>()
  #lastEnded: Awaiting | null = null
  /** The number of ended handlers whose writes a move waits for. */
  #unsaved = 0
  #retryMs = Number.NEGATIVE_INFINITY
  /** Null unless turns are held. */
  #holdsUntilMs: number | null = null
  /** A required move may wait for long, so it holds only the messages whose handlers are known to await something. */
  #isRequired = false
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
    const { kind, name } = handler
    const { awaitingNames } = this.#shard.type
    this.#inFlight.set(handler, this.#nowMs)
    if (kind !== 'query' && name !== null && awaitingNames.size < MAX_AWAITING_NAMES) awaitingNames.add(name)
    // A move would repeat even a quick handler, or fail its reply.
    if (kind !== 'query') this.#expectSlow()
  }

  ended(handler: Awaiting): void {
    this.update()
    if (this.#nowMs - this.#inFlight.get(handler)! >= LONG_MS) this.#retryMs = this.#nowMs + RETRY_MS
    this.#inFlight.delete(handler)
    if (handler.kind !== 'reply') this.#lastEnded = handler
  }

  /** Notices the first slow query of the type. */
  update(): void {
    if (!this.#shard.type.hasSlowHandlers && this.#longestMs >= SLOW_MS) this.#expectSlow()
  }

  #expectSlow(): void {
    const { type } = this.#shard
    if (type.hasSlowHandlers) return
    type.hasSlowHandlers = true
    type.shards.expectJobs?.()
  }

  /** Announces a move or a stop. @returns whether the handlers have ended and are saved */
  poll(isRequired: boolean): boolean {
    const { hasSlowHandlers, awaitingNames } = this.#shard.type
    if (isRequired ? awaitingNames.size === 0 && this.#inFlight.size === 0 : !hasSlowHandlers) return true
    if (this.#holdsUntilMs === null && (isRequired || this.#nowMs >= this.#retryMs)) {
      this.#holdsUntilMs = this.#nowMs + MAX_HOLD_MS
      this.#isRequired = isRequired
      this.#shard.after(MAX_HOLD_MS, () => this.#release())
    }
    if (this.#inFlight.keys().some(({ kind }) => !isRequired || kind !== 'query')) return false
    const last = this.#lastEnded?.activation
    this.#lastEnded = null
    if (last?.isSaved === false) {
      this.#unsaved++
      last.gate.release(() => void this.#unsaved--)
    }
    return this.#unsaved === 0
  }

  /** Call it before a move that may not wait for all replies. A deferral costs no write otherwise. */
  recordReplies(): void {
    for (const { record } of this.#inFlight.keys()) record?.()
  }

  /** Whether a handler or reply in flight waits for the entity with this path. */
  awaits(path: string): boolean {
    return this.#inFlight.keys().some((handler) => handler.awaits(path))
  }

  get isHolding(): boolean {
    return this.#holdsUntilMs !== null
  }

  /**
   * Holds the next turn of an entity, unless a handler in flight waits for that entity, or the hold would take half of an ask's time.
   *
   * @returns whether it is held. The entity is then woken, if the move does not happen
   */
  hold(entity: Waking, path: string, next: Next | null): boolean {
    if (this.#holdsUntilMs === null || (this.#isRequired && !this.#mayAwait(next))) return false
    const { load, types } = this.#shard.type
    // The asks of an overloaded type are all short of time, and only its move saves them.
    const remainingMs = load.isOverloaded ? null : (next?.remainingMs() ?? null)
    if (remainingMs !== null && remainingMs < 2 * (this.#holdsUntilMs - this.#nowMs)) return false
    for (const { region } of types.joined.values()) if (region.awaits(path)) return false
    this.#held.add(entity)
    return true
  }

  /** Whether a required move holds a message. The later steps of a stop wait for this node's tells, and for the asks of its actors. */
  #mayAwait(next: Next | null): boolean {
    const { awaitingNames, startsJobs, router, system } = this.#shard.type
    if (next === null || !awaitingNames.has(next.name)) return false
    if (startsJobs || next.sender !== router.client) return true
    return next.remainingMs() !== null && internalsOf(system).stopPhases.actorsStartedMs === null
  }

  #release(): void {
    this.#holdsUntilMs = null
    this.#retryMs = this.#nowMs + RETRY_MS
    const held = [...this.#held]
    this.#held.clear()
    for (const entity of held) entity.wake()
  }
}
