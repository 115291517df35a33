import { OVERLOADED, ReplyError } from '../../host/errors.ts'
import type { Cancellable, Runtime } from '../../host/runtime.ts'
import { currentScope, runInScope, type Scope } from '../../host/scope.ts'
import type { TimerQueue } from '../../host/timer-queue.ts'
import { isAwaited, loadOf, type Origin } from '../ask/origin.ts'
import { Admission, type DueAsk, hasWaited, spareMs } from './admission.ts'
import { InFlightLimit } from './in-flight-limit.ts'
import type { Lanes } from './lanes.ts'
import { type Miss, OverloadLog, type Refusals } from './overload-log.ts'
import { SheddingPeriod } from './shedding.ts'

/** The definition of an actor or an entity. */
interface Kind {
  readonly id: string
  readonly options?: { readonly maxInFlight?: number | undefined } | undefined
}

/** The mailbox of an actor or an entity. */
export interface AskQueue {
  /** Null until an ask has waited in a backlog. */
  admission: Admission | null
  readonly queued: number
}

/**
 * Applies admission control to the two queues in which an ask waits on this node. One is its mailbox. The other is that of its kind,
 * whose actors wait for the thread, or for the slots of `maxInFlight`.
 */
export class Overload {
  readonly #lanes: Lanes
  readonly #runtime: Runtime
  readonly #timers: TimerQueue
  readonly #log: OverloadLog
  /** By `maxInFlight`, and then by the id of the protocol. */
  readonly #limits = new Map<number, Map<string, InFlightLimit>>()
  /** By the id of the protocol. */
  readonly #periods = new Map<string, SheddingPeriod>()
  #cause: ReplyError | null = null

  constructor(lanes: Lanes, runtime: Runtime, timers: TimerQueue, warn: (line: string) => void) {
    this.#lanes = lanes
    this.#runtime = runtime
    this.#timers = timers
    this.#log = new OverloadLog(runtime.clock, warn)
  }

  /** Null for a kind without `maxInFlight`. */
  limitOf({ id, options }: Kind): InFlightLimit | null {
    const max = options?.maxInFlight
    if (max === undefined) return null
    if (!this.#limits.has(max)) this.#limits.set(max, new Map())
    const limits = this.#limits.get(max)!
    if (!limits.has(id)) limits.set(id, new InFlightLimit(id, max, this.#runtime))
    return limits.get(id)!
  }

  /** The number of actors in the queue of a kind. */
  waitingOf(kind: Kind): number {
    return (this.limitOf(kind)?.waiting ?? 0) + (this.#lanes.of(kind.id)?.backlog ?? 0)
  }

  /** Whether an ask may be in a queue that refuses or times it. */
  hasQueue(kind: Kind, { admission, queued }: AskQueue): boolean {
    return queued > 0 || admission !== null || this.#admissionOf(kind) !== undefined
  }

  /** See `Admission.refuses`. */
  refuses(kind: Kind, { admission, queued }: AskQueue, ask: DueAsk): boolean {
    if (admission?.refuses(ask, queued) === true) return true
    return this.#admissionOf(kind)?.refuses(ask, queued + this.waitingOf(kind)) === true
  }

  /** See `Admission.time`. */
  time(kind: Kind, mailbox: AskQueue, ask: DueAsk): (() => void) | null {
    if (mailbox.queued > 0 && hasWaited(ask.remainingMs, ask.timeoutMs))
      mailbox.admission ??= new Admission(this.#runtime.clock, this.#periodOf(kind))
    const ofMailbox = mailbox.admission?.time(ask) ?? null
    const ofKind = this.#admissionOf(kind)?.time(ask) ?? null
    return ofMailbox === null || ofKind === null ? (ofMailbox ?? ofKind) : both(ofMailbox, ofKind)
  }

  hasLane({ id }: Kind): boolean {
    return this.#lanes.of(id) !== undefined
  }

  /**
   * Calls `refuse` when the margin of an ask begins. Use it in a lane, whose actors take turns. An ask's turn may come long after its
   * timeout there, and its caller could not tell that it has had no effect.
   */
  limitWait(kind: Kind, ask: DueAsk, refuse: () => void): Cancellable | null {
    const waitMs = spareMs(ask)
    if (waitMs <= 0) return null
    return this.#timers.after(waitMs, () => {
      this.#admissionOf(kind)?.expired(ask.timeoutMs, ask.timeoutMs)
      refuse()
    })
  }

  #periodOf({ id }: Kind): SheddingPeriod {
    if (!this.#periods.has(id)) this.#periods.set(id, new SheddingPeriod())
    return this.#periods.get(id)!
  }

  #admissionOf(kind: Kind): Admission | undefined {
    return (this.limitOf(kind) ?? this.#lanes.of(kind.id))?.admission
  }

  /** The cause of each refusal. They share it, because an error costs microseconds. */
  get cause(): ReplyError {
    const text = 'it is overloaded and cannot answer within the timeout; retry later, or add capacity'
    this.#cause ??= new ReplyError(text, 'Overloaded', OVERLOADED, undefined, true)
    return this.#cause
  }

  refuse(kind: string, origin: Origin): void {
    this.count(kind, 'refused')
    origin.undelivered('mailbox-full', this.cause)
  }

  /** @param kind the id of a protocol, or the name of an entity type */
  count(kind: string, miss: Miss, key: string | null = null): void {
    this.#log.count(kind, miss, key)
  }

  get refusals(): readonly Refusals[] {
    return this.#log.refusals
  }
}

function both(first: () => void, second: () => void): () => void {
  return () => {
    first()
    second()
  }
}

/** @returns null if no caller waits */
export function dueAskOf(
  origin: Origin,
  name: string,
  remainingMs: number | null = origin.remainingMs(),
): DueAsk | null {
  if (remainingMs === null) return null
  const { timeoutMs = remainingMs, roundTripMs = 0, earlierQueue = null } = loadOf(origin) ?? {}
  const waitedMs = earlierQueue?.waitedMs ?? 0
  return { name, timeoutMs: waitedMs + timeoutMs, remainingMs, roundTripMs, earlierQueue }
}

/** Calls the handler of an ask, whose own asks then inherit its `heldLimits`. */
export function inScopeOf<T>(origin: Origin | null, handler: () => T): T {
  const heldLimits = origin && loadOf(origin)?.heldLimits
  if (origin === null || !heldLimits?.length) return handler()
  const slot = currentScope()
  if (slot === undefined) return runInScope(scopeOf(origin, heldLimits), handler)
  slot.heldLimits = [...new Set([...slot.heldLimits, ...heldLimits])]
  return handler()
}

function scopeOf(origin: Origin, heldLimits: readonly number[]): Scope {
  return {
    heldLimits,
    get isOpen() {
      return isAwaited(origin)
    },
  }
}
