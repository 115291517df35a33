import { ActorFailedError, isInstance, ReplyError, textsOf } from '../../host/errors.ts'
import { currentScope, type Scope } from '../../host/scope.ts'
import { Deadline, type LazyTimeout, type TimerQueue } from '../../host/timer-queue.ts'
import type { DeadLetterReason } from '../actor/dead-letter.ts'
import type { EarlierQueue } from '../overload/admission.ts'
import type { AskLoad } from '../overload/ask-load.ts'
import { AbortTasks, onAbort } from './abort-signals.ts'
import { Answer, type UnawaitedAsks } from './answer.ts'
import {
  ABANDONED,
  AskError,
  type AskFailureReason,
  type AskOutcome,
  CHECK_WHY_BUSY,
  IN_PLACE_OF,
  UNDELIVERED,
} from './ask.ts'
import { abandonHandled, endedWithAsker, markHandlerRan, markNoHandlerRan } from './ask-failure.ts'
import type { Caller } from './caller.ts'
import { type AbandonReason, askIn, loadOf, type Origin } from './origin.ts'
import { Passage } from './passage.ts'

/** The asked ref. It makes its path only when somebody reads it. */
export interface Asked {
  readonly path: string
  toString(): string
  /** The time on the node's clock. */
  nowMs(): number
  /** An answer came after the ask of `message` was over, since `endedMs` of the node's clock. */
  answeredLate(message: string, endedMs: number): void
  readonly unawaited: UnawaitedAsks
  /** The cause of a timeout, if the state of the actor or of its link shows one. */
  whyLate?(): string | null
  /** Names the actor in the message of an error, if `toString` is not enough. */
  describe?(): string
}

/** The message may have reached a handler: decides between not-sent and unknown. */
const SENT = 1
/** Answered, failed or given up. */
const OVER = 2
/** Over, and not by an answer: whoever asked does not wait any more. */
const GIVEN_UP = 4
/** Its time is that of somebody who waits for the asker, not its own. */
const LIMITED = 8
/** A signal may end it: its own, or that of somebody who waits for the asker. */
const ABORTABLE = 16
/** The ask that waited for the asker was aborted. */
const ABORTED_WITH_ASKER = 32
/** Made to learn of the end of somebody's tell. Its handler may take any time. */
const OF_TELL = 64
/** See `Origin.markHandled`. */
const HANDLED = 128
/** Given up before its timeout. */
const ENDED_EARLY = 256
/** See `Origin.markHandlerMissing`. */
const HANDLER_MISSING = 512

/** Asks of this process that nobody waited for any more before they timed out: a full stash may have room again. */
export let endedEarly = 0

/** Receives the cause for which an ask may time out. See `Origin.heldUp`. */
type HeldUpListener = (why: () => string | null) => void

let heldUpListener: HeldUpListener | null = null

/**
 * Calls the user's code, and reports the causes that hold up the asks which it makes before its first await. Following it
 * further would take a `Scope`, which slows down all promises of the process.
 */
export function reportingHeldUp<T>(listener: HeldUpListener, task: () => T): T {
  const outer = heldUpListener
  heldUpListener = listener
  try {
    return task()
  } finally {
    heldUpListener = outer
  }
}

/** Finds asks by the numbers that their answers have. */
export interface AskTable {
  ended(ask: PendingAsk): void
}

/** Data that only few asks have. */
class More {
  /** The name it was asked by, once a forward has given it another. */
  asked: string | null = null
  /** Stops listening to the caller's signal. */
  unlisten: (() => void) | null = null
  onEnd: (() => void) | null = null
  /** Stops following the ask for which this one is made. */
  unfollow: (() => void) | null = null
  /** End the asks that its handlers have made for it. */
  onAborted: AbortTasks | null = null
  endedMs = 0
  /** The cause of a time-out, where the carrier of the ask knows it. */
  whyLate: (() => string | null) | null = null
  /** The same from the actor where it waits. */
  whyHeldUp: (() => string | null) | null = null
  onHeldUp: HeldUpListener | null = null
  /** The ask in whose place a router has made this one. Like `earlierQueue`, it is only set without a passage, which has both. */
  original: Origin | null = null
  caller: Caller | null = null
  /** The handler that has made it, if `maxInFlight` follows that. */
  scope: Scope | null = null
  earlierQueue: EarlierQueue | null = null
  requestId?: string
}

/** Ends an ask that was not over when its time began: most are. */
class AskDeadline extends Deadline {
  readonly #ask: PendingAsk

  constructor(ask: PendingAsk) {
    super()
    this.#ask = ask
  }

  expire(): void {
    this.#ask.expire(this.due)
  }
}

/**
 * One ask in flight on the asking side: a promise, a deadline and where the answer comes from. One is made per
 * ask, so it has few fields, and no `#methods`, which cost one: what few asks need is in objects of their own.
 *
 * The first of these ends it:
 * - `settle`: the answer
 * - `fail`: the handler has failed, or refused. Outcome `failed`
 * - `undelivered`: no handler will see the message. Outcome `not-sent`
 * - `abandoned`: a handler may have seen it, and no answer will come. Outcome `unknown`
 * - `expire`, `giveUp`: the asking side does not wait any longer. Outcome `unknown` if the message was sent, else `not-sent`
 */
export class PendingAsk implements Origin, AskLoad, LazyTimeout {
  message: string
  timeoutMs: number
  readonly #target: Asked
  #resolve: (value: unknown) => void = nobody
  #state = 0
  #answer: Promise<unknown> | null = null
  /** Gets the outcome in place of a promise. */
  #passage: Passage | null = null
  /** It is inherited from the ask for which this one is made. */
  roundTripMs = 0
  #more: More | null = null
  /** Null until its time has begun. */
  #deadline: AskDeadline | null = null
  /** Its number in `#table`; 0 outside of one. */
  correlation = 0
  #table: AskTable | null = null

  constructor(target: Asked, message: string, timeoutMs: number) {
    this.message = message
    this.timeoutMs = timeoutMs
    this.#target = target
    if (heldUpListener !== null) this.rare.onHeldUp = heldUpListener
    const scope = currentScope()
    if (scope?.isOpen !== true) return
    this.rare.scope = scope
    scope.askStarted?.()
  }

  get load(): AskLoad {
    return this
  }

  /** It is inherited from the ask in whose place a router has made this one. */
  get earlierQueue(): EarlierQueue | null {
    const { original } = this
    return (this.#passage ?? this.#more)?.earlierQueue ?? (original && loadOf(original)?.earlierQueue) ?? null
  }

  protected get original(): Origin | null {
    return this.#passage?.[IN_PLACE_OF] ?? this.#more?.original ?? null
  }

  get acceptsUndecoded(): boolean {
    return this.#passage?.acceptsUndecoded === true
  }

  get requestId(): string | undefined {
    return this.#more?.requestId
  }

  set requestId(id: string) {
    this.rare.requestId = id
  }

  cameThrough(queue: EarlierQueue): void {
    if (this.#passage === null) this.rare.earlierQueue = queue
    this.roundTripMs = Math.max(this.roundTripMs, queue.roundTripMs)
  }

  get heldLimits(): readonly number[] | null {
    return this.#more?.scope?.heldLimits ?? null
  }

  get own(): boolean {
    return false
  }

  get target(): string {
    return this.#target.toString()
  }

  /** Names the target in the error of its handler. */
  get targetInCause(): string {
    return this.target
  }

  /** The promise of the answer, whose type only the caller knows. To be called once. With a `Passage` for this ask, there is no promise. */
  answer(options?: object): Promise<never> {
    if (options instanceof Passage && options.take(this.#target)) {
      this.#passage = options
      return NO_ANSWER
    }
    const answer = new Answer(keepResolve)
    this.#resolve = resolveOfLast
    // It would keep the answer, which may be large, until the next ask.
    resolveOfLast = nobody
    this.#answer = answer
    return answer as Promise<unknown> as Promise<never>
  }

  /** An ask that cannot be made at all: its promise, which rejects with `error`. */
  refused(error: Error): Promise<never> {
    const answer = this.answer()
    this.finish()
    this.failWith(() => error)
    return answer
  }

  /** Ends the ask when the caller's signal says so. */
  listen(signal: AbortSignal): void {
    this.#state |= ABORTABLE
    const unlisten = onAbort(signal, () => this.giveUp('aborted', 'aborted by the caller', { cause: signal.reason }))
    if (unlisten !== null) this.rare.unlisten = unlisten
  }

  get caller(): Caller | null {
    return this.#more === null ? null : this.#more.caller
  }

  /** Makes the ask in the name of the client whose message it passes on. */
  actFor(caller: Caller | null): this {
    if (caller !== null) this.rare.caller = caller
    return this
  }

  markForTell(): void {
    this.#state |= OF_TELL
  }

  get isForTell(): boolean {
    return (this.#state & OF_TELL) !== 0
  }

  get isRefusable(): boolean {
    return (this.#state & (OF_TELL | ENDED_EARLY)) === 0
  }

  get isHandled(): boolean {
    return (this.#state & HANDLED) !== 0
  }

  markHandled(): void {
    this.#state |= HANDLED
  }

  markHandlerMissing(): void {
    this.#state |= HANDLER_MISSING
  }

  /** Its time begins now: for asks that read the clock anyway. */
  startNow(timers: TimerQueue): void {
    this.#deadline = new AskDeadline(this)
    timers.add(this.#deadline, this.timeoutMs)
  }

  startTimeout(timers: TimerQueue, nowMs: number): void {
    if (this.settled) return
    this.#deadline = new AskDeadline(this)
    timers.addAt(this.#deadline, this.dueFrom(nowMs))
  }

  /** When it ends if its time begins at `nowMs`. */
  protected dueFrom(nowMs: number): number {
    return Math.ceil(nowMs + this.timeoutMs)
  }

  /** When its time is over, in whole ms of the node's clock; null while that is not known. */
  get dueMs(): number | null {
    return this.#deadline === null ? null : this.#deadline.due
  }

  /** It may wait for `leftMs` only, because somebody waits for the asker. */
  protected limit(leftMs: number): void {
    this.#state |= LIMITED
    this.timeoutMs = leftMs
  }

  /** Ends with `envelope`, which its asker is handling, if a signal ends that. */
  protected endWith(envelope: Origin): void {
    if (envelope.isAbortable !== true) return
    this.#state |= ABORTABLE
    this.rare.unfollow = envelope.whenAborted!(() => this.abortWithAsker())
  }

  get isAbortable(): boolean {
    return (this.#state & ABORTABLE) !== 0
  }

  whenAborted(task: () => void): () => void {
    const { rare } = this
    rare.onAborted ??= new AbortTasks()
    return rare.onAborted.add(task)
  }

  /** The ask that waits for the asker was aborted. That is no failure of the asker. */
  protected abortWithAsker(): void {
    this.#state |= ABORTED_WITH_ASKER
    this.giveUp('aborted', 'aborted by an upstream caller')
  }

  /** Calls `task` once the ask is over, whichever way: frees what its carrier keeps for the answer. */
  atEnd(task: () => void): void {
    this.rare.onEnd = task
  }

  /** Like `atEnd`, without a closure for each ask. */
  enter(table: AskTable, correlation: number): void {
    this.#table = table
    this.correlation = correlation
  }

  /** Gives a time-out its cause. @param why called at the time-out; returns null for an unknown cause */
  explain(why: () => string | null): void {
    this.rare.whyLate = why
  }

  heldUp(why: () => string | null): void {
    const { rare, original } = this
    rare.whyHeldUp = why
    rare.onHeldUp?.(why)
    if (original !== null) askIn(original).heldUp?.(why)
  }

  /** Applies the option `IN_PLACE_OF`. */
  inPlaceOf(options: object | undefined): this {
    if (this.#passage === null && options !== undefined && IN_PLACE_OF in options)
      this.rare.original = options[IN_PLACE_OF] as Origin | null
    return this
  }

  rename(name: string): void {
    this.rare.asked ??= this.message
    this.message = name
  }

  get settled(): boolean {
    return (this.#state & OVER) !== 0
  }

  /** Whether the message may have reached a handler. */
  get sent(): boolean {
    return (this.#state & SENT) !== 0
  }

  /** It is on its way: from here on nobody knows whether the handler has run. */
  markSent(): void {
    this.#state |= SENT
  }

  /** Whether it is over without an answer: what comes now comes too late. */
  get givenUp(): boolean {
    return (this.#state & GIVEN_UP) !== 0
  }

  begin(): boolean {
    this.#state |= SENT
    return (this.#state & OVER) === 0
  }

  remainingMs(): number | null {
    if (this.settled) return this.givenUp ? 0 : null
    const { dueMs } = this
    if (dueMs === null) return this.timeoutMs
    // The queue counts in whole ms, rounded up.
    return Math.min(this.timeoutMs, Math.max(0, dueMs - this.#target.nowMs()))
  }

  settle(value: unknown): void {
    if ((this.#state & OVER) !== 0) return void this.answeredLate()
    this.finish()
    this.succeedWith(value)
  }

  fail(error: Error, reason: 'handler' | 'refused'): void {
    if (this.settled) return void this.answeredLate()
    const cause = reason === 'handler' ? asFailure(this.#target.path, error) : asRefusal(error)
    this.reject('failed', reason, cause.message, { cause })
  }

  /** An answer has come that nobody waits for. */
  answeredLate(): void {
    // A second answer has no effect and is not reported.
    if (this.givenUp) this.#target.answeredLate(this.asked, this.rare.endedMs)
  }

  undelivered(reason: DeadLetterReason, cause?: Error): boolean {
    if (this.isHandled) abandonHandled(this, reason, cause)
    else this.unanswered('not-sent', reason, UNDELIVERED[reason], cause)
    return true
  }

  abandoned(reason: AbandonReason, cause?: Error): void {
    this.unanswered('unknown', reason, ABANDONED[reason], cause)
  }

  protected unanswered(outcome: AskOutcome, reason: AskFailureReason, detail: string, cause?: Error): void {
    if (cause === undefined) return void this.reject(outcome, reason, detail)
    if (this.settled) return void this.answeredLate()
    const refusal = asRefusal(cause)
    this.reject(outcome, reason, refusal.message, { cause: refusal })
  }

  expire(dueMs: number): void {
    const limited = (this.#state & LIMITED) !== 0
    const within = limited
      ? 'before the deadline inherited from the upstream caller'
      : `within ${Math.ceil(this.timeoutMs)} ms`
    const why = this.#more?.whyLate?.() ?? this.#more?.whyHeldUp?.() ?? this.#target.whyLate?.() ?? CHECK_WHY_BUSY
    this.giveUp('timeout', `no reply ${within}; ${why}`, undefined, dueMs)
  }

  /** Ends it from the asking side. */
  giveUp(
    reason: 'timeout' | 'aborted' | 'self-ask',
    detail: string,
    options?: ErrorOptions,
    endedMs: number = this.#target.nowMs(),
  ): void {
    if (this.settled) return
    const { rare } = this
    const { onAborted } = rare
    rare.endedMs = endedMs
    this.#state |= GIVEN_UP
    if (reason !== 'timeout') {
      this.#state |= ENDED_EARLY
      endedEarly++
    }
    this.reject(this.sent ? 'unknown' : 'not-sent', reason, detail, options)
    if (reason === 'aborted') onAborted?.run()
  }

  reject(outcome: AskOutcome, reason: AskFailureReason, detail: string, options?: ErrorOptions): void {
    if (this.settled) return
    this.finish()
    const isAskers = (this.#state & (reason === 'timeout' ? LIMITED : ABORTED_WITH_ASKER)) !== 0
    this.failWith(() => {
      const { target } = this
      const error = new AskError(this.#target.describe?.() ?? target, this.asked, outcome, reason, detail, options)
      Object.assign(error, { target })
      if ((this.#state & (HANDLED | HANDLER_MISSING)) === HANDLER_MISSING) markNoHandlerRan(error)
      if (outcome === 'failed' && (this.#state & HANDLED) !== 0) markHandlerRan(error)
      return isAskers ? endedWithAsker(error) : error
    })
  }

  /** Answers whoever waits. */
  protected succeedWith(value: unknown): void {
    const passage = this.takePassage()
    if (passage === null) this.#resolve(value)
    else passage.answered(value)
  }

  /** Fails whoever waits. */
  protected failWith(makeError: () => Error): void {
    const passage = this.takePassage()
    if (passage !== null) return void this.#target.unawaited.failing(makeError).catch((error) => passage.failed(error))
    this.#resolve(
      this.#target.unawaited.failing(() => {
        const error = makeError()
        this.#target.unawaited.failed(this.#answer!, () => {
          const { askerPath: asker, target, asked: message } = this
          return { type: 'unawaited-ask', asker, target, message, error }
        })
        return error
      }),
    )
  }

  /** An ask that was given up is kept for its late answer, and must not keep the request. */
  protected takePassage(): Passage | null {
    const passage = this.#passage
    this.#passage = null
    return passage
  }

  /** Null where nobody knows who asks. */
  protected get askerPath(): string | null {
    return null
  }

  /** It is over: whatever was kept for it goes. */
  protected finish(): void {
    this.#state |= OVER
    if (this.#deadline !== null) this.#deadline.cancel()
    this.#table?.ended(this)
    this.#table = null
    if (this.#more !== null) this.release(this.#more)
  }

  protected release(more: More): void {
    if (more.onEnd !== null) more.onEnd()
    if (more.unlisten !== null) more.unlisten()
    if (more.unfollow !== null) more.unfollow()
    more.scope?.askEnded?.()
    // The name is needed for messages.
    more.scope = null
    more.original = null
    more.earlierQueue = null
    more.onHeldUp = null
    more.onEnd = null
    more.onAborted = null
    more.unlisten = null
    more.unfollow = null
  }

  protected get asked(): string {
    return this.#more?.asked ?? this.message
  }

  protected get rare(): More {
    this.#more ??= new More()
    return this.#more
  }
}

/** Returned to `askWith`, which ignores it. */
const NO_ANSWER = undefined as never

function nobody(): void {}

let resolveOfLast: (value: unknown) => void = nobody

/** Shared by all asks, as a closure for each of them makes asks 5 % slower. */
function keepResolve(resolve: (value: unknown) => void): void {
  resolveOfLast = resolve
}

/** An error as seen by an asker: what was thrown, wrapped once. */
export function asFailure(path: string, error: Error): ActorFailedError {
  if (isInstance(error, ActorFailedError)) return error
  const { message, name, code } = textsOf(error)
  return new ActorFailedError(path, message, name, code, { cause: error })
}

export function asRefusal(error: Error): ReplyError {
  if (isInstance(error, ReplyError)) return error
  const { message, name, code } = textsOf(error)
  return new ReplyError(message, name, code, { cause: error })
}
