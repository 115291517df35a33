import type { currentAsk, RequestContext } from '@troupe/core/internal/kernel'
import type { Cached } from '../cached.ts'
import type { Ticket } from '../stores/shared/shared-store.ts'
import type { LoadCall } from './loads.ts'

/** A get. Its times are those of the actor's clock. */
export interface Get {
  readonly context: RequestContext
  /** Receives the cause of a timeout. Null for a tell or a poll. */
  readonly ask: ReturnType<typeof currentAsk>
  readonly askedAtMs: number
  /** When its caller gives up. Undefined if that is unknown. */
  readonly dueAtMs: number | undefined
}

/** A get that waits for a key. */
export interface Waiter {
  readonly get: Get
  /** The flight that it has joined last. Null if that has removed it. */
  flight: Flight | null
  found(cached: Cached): void
  failed(error: unknown): void
}

/** A value that is being read from a slow store or loaded. All gets of the key wait for the same one. */
export class Flight {
  readonly key: string
  /** The value is at least as new as this stamp of the cache. */
  startedAtMs: number
  /** The entry that the value is to replace. */
  previous: Cached | null = null
  /** With a shared store: the versions from before the load. */
  ticket: Ticket | null = null
  /** The answer if the load fails or takes too long. */
  fallback: Cached | null = null
  /** The value is loaded in the background: gets may still return the old one. */
  behind: boolean
  /** No get waits any more, and the loader was aborted. The next get queues another call. */
  abandoned = false
  /** The call that the gets wait for. */
  call: LoadCall | null = null
  /** The number of its loaders that have not returned, including aborted ones. */
  loaders = 0
  /** A loader has returned its value. The first answer counts. */
  isLoaded = false
  /** A loader has exceeded `loadTimeoutMs`. */
  isOverdue = false
  /** A discarded load has ended during this one, perhaps with a newer value. */
  isOvertaken = false
  /** The latest deadline of all gets that wait, by the clock of the actor. */
  untilMs = 0
  #waiting: Waiter[] = []
  /** The number of gets that joined before the value may have been invalidated. */
  #early = Number.POSITIVE_INFINITY
  #whyHeldUp: (() => string | null) | null = null
  #outcome: ((waiter: Waiter) => void) | null = null

  constructor(key: string, startedAtMs: number, behind: boolean) {
    this.key = key
    this.startedAtMs = startedAtMs
    this.behind = behind
  }

  get waiting(): number {
    return this.#waiting.length
  }

  /** The context of the first get that waits. */
  get context(): RequestContext | undefined {
    return this.#waiting[0]?.get.context
  }

  /** The deadline of the first get that waits. */
  get dueAtMs(): number | undefined {
    return this.#waiting[0]?.get.dueAtMs
  }

  /** Whether the caller of a get still waits. A tell or a poll does not count. */
  isAwaited(nowMs: number): boolean {
    return this.#waiting.some(({ get }) => get.dueAtMs !== undefined && get.dueAtMs > nowMs)
  }

  get isOver(): boolean {
    return this.#outcome !== null
  }

  /** @param untilMs the deadline of the waiter; infinite if the key must be loaded in any case */
  join(waiter: Waiter, untilMs: number): void {
    if (this.#outcome !== null) return void this.#outcome(waiter)
    this.#waiting.push(waiter)
    this.untilMs = Math.max(this.untilMs, untilMs)
    waiter.flight = this
    if (this.#whyHeldUp !== null) waiter.get.ask?.heldUp?.(this.#whyHeldUp)
  }

  /** An ask of the loader may time out for a known cause. The gets that wait, and later ones, name it if they time out. */
  heldUp(why: () => string | null): void {
    this.#whyHeldUp = why
    for (const { get } of this.#waiting) get.ask?.heldUp?.(why)
  }

  /** The value may be invalidated from now on, which only the end of the load can tell. Further gets are late. */
  doubt(): void {
    this.#early = Math.min(this.#early, this.#waiting.length)
  }

  /** Removes the late gets, because the value is too old for them. @returns a flight that holds them, or null without any */
  takeLate(): Flight | null {
    if (this.#waiting.length <= this.#early) return null
    const late = new Flight(this.key, this.startedAtMs, false)
    for (const waiter of this.#waiting.splice(this.#early)) late.join(waiter, this.untilMs)
    return late
  }

  /** Answers the waiting gets, or moves them to another flight. */
  passTo(found: Cached | Flight): void {
    if (found instanceof Flight) this.#end((waiter) => found.join(waiter, this.untilMs))
    else this.found(found)
  }

  /** Removes the gets that wait now, or those from before a time. The load continues, and further gets can join it. */
  takeWaiting(beforeMs: number = Number.POSITIVE_INFINITY): readonly Waiter[] {
    const firstLater = this.#waiting.findIndex(({ get }) => get.askedAtMs >= beforeMs)
    const taken = this.#waiting.splice(0, firstLater === -1 ? this.#waiting.length : firstLater)
    this.#early = Math.max(0, this.#early - taken.length)
    for (const waiter of taken) waiter.flight = null
    return taken
  }

  /** The first load starts after a wait, so its value is newer than all changes until now. */
  restamp(startedAtMs: number): void {
    this.startedAtMs = startedAtMs
    this.isOvertaken = false
    this.#early = Number.POSITIVE_INFINITY
  }

  found(cached: Cached): void {
    this.#end((waiter) => waiter.found(cached))
  }

  failed(error: unknown): void {
    this.#end((waiter) => waiter.failed(error))
  }

  #end(outcome: (waiter: Waiter) => void): void {
    this.#outcome = outcome
    const waiting = this.#waiting
    this.#waiting = []
    for (const waiter of waiting) outcome(waiter)
  }
}
