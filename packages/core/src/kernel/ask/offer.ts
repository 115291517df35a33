import { TroupeError } from '../../host/errors.ts'
import { currentScope, type Scope } from '../../host/scope.ts'
import { Deadline, type TimerQueue } from '../../host/timer-queue.ts'
import { onAbort } from './abort-signals.ts'
import type { UnawaitedAsks } from './answer.ts'
import { MAY_PASS, UNDELIVERED } from './ask.ts'

/** Options of one offer. */
export interface OfferOptions {
  /**
   * The longest wait for room, in ms. By default an offer waits until the receiver has taken no message for the system's
   * `askTimeoutMs`, 5,000.
   */
  readonly timeoutMs?: number
  /** Aborting it ends the wait at once. The offer rejects, unless the message is queued already. */
  readonly signal?: AbortSignal
}

/** Why an offered message was not queued. */
export type OfferFailureReason =
  /** No room in time. */
  | 'timeout'
  /** The caller's signal. */
  | 'aborted'
  /** The actor is stopping, or began to while the offer waited. */
  | 'stopping'
  /** The actor has stopped. */
  | 'stopped'
  /** The ref names an actor that is gone, though its name may be in use again. */
  | 'stale-ref'
  /** The payload has no form on the wire; `cause` says what in it has none. */
  | 'not-serializable'
  /** That node is down for good, or this one has stopped. */
  | 'node-down'
  /** No connection could be made to that node. */
  | 'unreachable'

/** An offered message was not queued, and will not be: offering it again cannot send it twice. */
export class OfferError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.OfferError')
  override readonly name = 'OfferError'
  readonly code = 'OFFER_NOT_QUEUED'
  declare readonly retryable: boolean
  declare readonly reason: OfferFailureReason
  declare readonly target: string
  declare readonly messageName: string

  constructor(target: string, messageName: string, reason: OfferFailureReason, detail: string, options?: ErrorOptions) {
    super(`offer "${messageName}" to ${target}: ${detail}`, options)
    // These reasons may pass soon. The others need another message or another ref.
    this.retryable = MAY_PASS.has(reason)
    this.reason = reason
    this.target = target
    this.messageName = messageName
  }
}

/** Returned by an offer that did not have to wait. */
export const QUEUED: Promise<void> = /* @__PURE__ */ Promise.resolve()

/** An offer that cannot be made at all: its promise, which rejects with `error`. */
export function refusedOffer(target: OfferedTo, name: unknown, error: Error): Promise<void> {
  return target.unawaited.answer(null, target, String(name), (_, reject) => reject(() => error)) as Promise<void>
}

/** The ref that a message is offered to. */
interface OfferedTo {
  toString(): string
  readonly unawaited: UnawaitedAsks
}

/** One offer that waits for room: a promise, a deadline and a place in a line. */
export class PendingOffer extends Deadline {
  readonly message: string
  readonly timeoutMs: number
  /** Resolves once the message is queued. */
  readonly queued: Promise<void>
  readonly #target: { toString(): string }
  #resolve: (value: undefined) => void = () => {}
  #reject: (makeError: () => Error) => void = () => {}
  #settled = false
  #unlisten: (() => void) | null = null
  /** Queues the message if there is room for it. Kept while it waits: it holds the payload. */
  put: (() => boolean) | null = null
  /** Called before a rejection. If it returns false, the message is queued already, and the offer resolves. */
  withdraw: ((reason: OfferFailureReason) => boolean) | null = null
  /** Whether the sender, on another node, has been told that the message is queued. */
  isPromised = false
  /** Whether the caller has limited the whole wait. Otherwise `timeoutMs` counts from the receiver's last progress. */
  hasDeadline = false
  /** Called when the receiver has made no progress for `stallMs`. If it returns true, the offer continues to wait. */
  onStall: ((stallMs: number) => boolean) | null = null
  #stallMs = Number.POSITIVE_INFINITY
  #deadlineMs = Number.POSITIVE_INFINITY
  #timers: TimerQueue | null = null
  /** The handler that waits for it, if `maxInFlight` follows that. */
  readonly scope: Scope | null
  line: OfferLine | null = null
  before: PendingOffer | null = null
  behind: PendingOffer | null = null

  constructor(target: OfferedTo, message: string, timeoutMs: number) {
    super()
    this.#target = target
    this.message = message
    this.timeoutMs = timeoutMs
    const queued = target.unawaited.answer(null, target, message, (resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    this.queued = queued as Promise<void>
    const scope = currentScope()
    this.scope = scope?.isOpen === true ? scope : null
    this.scope?.askStarted?.()
  }

  /** @param stallMs the time without progress until `onStall`, unless the timeout is shorter */
  startTimeout(timers: TimerQueue, hasDeadline: boolean, stallMs: number = this.timeoutMs): void {
    this.#timers = timers
    this.hasDeadline = hasDeadline
    this.#stallMs = Math.min(stallMs, this.timeoutMs)
    if (hasDeadline) this.#deadlineMs = Math.ceil(timers.nowMs() + this.timeoutMs)
    timers.add(this, this.#stallMs)
  }

  /** Ends the wait when the caller's signal says so. */
  listen(signal: AbortSignal): void {
    this.#unlisten = onAbort(signal, () => this.reject('aborted', signal.reason))
  }

  get settled(): boolean {
    return this.#settled
  }

  /** The message is queued. */
  accept(): void {
    if (this.#end()) this.#resolve(undefined)
  }

  reject(reason: OfferFailureReason, cause?: unknown): void {
    if (this.withdraw?.(reason) === false) return void this.accept()
    if (!this.#end()) return
    const details: Readonly<Record<OfferFailureReason, string>> = {
      ...UNDELIVERED,
      timeout: `the mailbox had no room within ${this.timeoutMs} ms; raise timeoutMs, or check why the actor is busy`,
      aborted: 'aborted by the caller before the message was queued',
    }
    const detail = reason === 'not-serializable' && cause instanceof Error ? cause.message : details[reason]
    const options = cause === undefined ? undefined : { cause }
    this.#reject(() => new OfferError(this.#target.toString(), this.message, reason, detail, options))
  }

  expire(): void {
    const timers = this.#timers!
    const stallsAtMs = Math.ceil((this.line?.progressMs ?? Number.NEGATIVE_INFINITY) + this.#stallMs)
    const isStalled = stallsAtMs <= this.due
    const isStuck = isStalled && this.onStall?.(this.#stallMs) !== true
    if (this.#settled) return
    if (this.hasDeadline ? this.due >= this.#deadlineMs : isStuck) return void this.reject('timeout')
    const nextMs = isStalled ? Math.ceil(timers.nowMs() + this.#stallMs) : stallsAtMs
    timers.addAt(this, Math.min(nextMs, this.#deadlineMs))
  }

  #end(): boolean {
    if (this.#settled) return false
    this.#settled = true
    this.scope?.askEnded?.()
    this.cancel()
    this.#unlisten?.()
    this.line?.remove(this)
    this.put = null
    this.withdraw = null
    this.onStall = null
    return true
  }
}

/** Offers that wait for room, in the order they were made. Each may leave at any time. */
export class OfferLine {
  #first: PendingOffer | null = null
  #last: PendingOffer | null = null
  /** When the receiver last made progress. The timeouts of waiting offers count from then. */
  progressMs: number = Number.NEGATIVE_INFINITY
  /** The number of offers with `isPromised`. */
  promised = 0
  readonly #timers: Pick<TimerQueue, 'nowMs'>

  constructor(timers: Pick<TimerQueue, 'nowMs'>) {
    this.#timers = timers
  }

  get empty(): boolean {
    return this.#first === null
  }

  /** @param put queues the message of `offer` if there is room for it, and says whether it has */
  add(offer: PendingOffer, put: () => boolean): void {
    if (offer.settled) return
    if (offer.isPromised) this.promised++
    offer.put = put
    offer.line = this
    offer.before = this.#last
    if (this.#last === null) this.#first = offer
    else this.#last.behind = offer
    this.#last = offer
  }

  /** There may be room: the first has it, and as many more as it holds. */
  admit(): void {
    const first = this.#first
    for (let offer = this.#first; offer !== null && offer.put!(); offer = this.#first) offer.accept()
    if (this.#first !== first) this.progressed()
  }

  progressed(): void {
    if (!this.empty) this.progressMs = this.#timers.nowMs()
  }

  /** There will be no room any more. */
  rejectAll(reason: OfferFailureReason): void {
    while (this.#first !== null) this.#first.reject(reason)
  }

  remove(offer: PendingOffer): void {
    if (offer.isPromised) this.promised--
    const { before, behind } = offer
    if (before === null) this.#first = behind
    else before.behind = behind
    if (behind === null) this.#last = before
    else behind.before = before
    offer.line = null
    offer.before = null
    offer.behind = null
  }
}
