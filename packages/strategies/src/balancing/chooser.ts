import { AskError, type AskOptions, type Clock, type Deferred, type Ref } from '@troupe/core'
import {
  type AskListener,
  acceptsUndecoded,
  askWith,
  isRestarting,
  queuedFor,
  runUntraced,
  threadLoadOf,
} from '@troupe/core/internal/kernel'
import type { AnyProtocol } from '../relay.ts'
import { StrategyFailedError } from './errors.ts'
import { ErrorLoad, type Recorded } from './recent-errors.ts'
import type { BalancingStrategy, Target } from './strategy.ts'
import { isAgainst, isAnswer, isTooLate, type Verdict, verdictOf } from './verdict.ts'

/** A target that can be asked. */
export interface Askable extends Target, Recorded {
  readonly ref: Ref<AnyProtocol>
  /** Asks that it has not answered yet. */
  readonly openAsks: number
  /** Whether it reports its load with each answer, as a `node` does; null while unknown. */
  reports: boolean | null
}

/** The targets of a chooser. */
export interface Choices<T extends Askable> {
  readonly all: Iterable<T>
  /** Changes whenever a target joins, leaves or gets another weight. */
  readonly version: number
  /** A target has got an ask. */
  started(target: T): void
  /** An ask of a target has ended. */
  ended(target: T): void
}

/** Receives the outcome of an ask: exactly one of these calls, once. */
export interface OutcomeListener {
  /** How often targets have rejected its request; after {@link MAX_REJECTIONS} times the next one has to take it. */
  readonly rejections: number
  /** Whether it sends the request to another target if this one has no handler. Otherwise that counts as a fast error. */
  readonly findsHandler?: boolean
  /** The reply that gets the answer, if that is all that `answered` does with it. */
  readonly reply?: Deferred<unknown> | null
  answered(value: unknown, nowMs: number): void
  failed(error: unknown, verdict: Verdict, nowMs: number): void
  /** The target has more load than the strategy assumed, and did not handle the request: send it to another one. */
  rejected(): void
}

/** A `LoadReport` as it is sent: without the names. */
export type Load = readonly [requests: number, serviceMs: number | null]
/** An answer with the load of its target. */
type Served = readonly [value: unknown, ...load: Load]

/** Messages that a `node` answers for strategies that learn from reports. */
export interface Reporting {
  /** Answers a request with the load of the node; or with the load alone, when the node has more than `atMost` requests. */
  $serve: (request: readonly [name: string, payload: unknown, atMost?: number]) => Served | Load
  $load: () => Load
}

/** The child of a `node` that does its work. */
export const SERVICE_NAME = 'service'

/** How long a target may take to report its load, in ms: a later report is out of date. */
const PROBE_TIMEOUT_MS = 1_000
/** After two rejections the load changes too fast to look for the best target. */
const MAX_REJECTIONS = 2

/**
 * Applies a strategy: lets it pick, asks the target, and tells it the outcome. A balancer, a router and `balanced` all ask
 * through this class. If the strategy throws, the request it was called for fails with a {@link StrategyFailedError}, and no
 * other.
 */
export class Chooser<T extends Askable> {
  readonly strategy: BalancingStrategy
  readonly #clock: Clock
  readonly #choices: Choices<T>
  readonly #hearsReports: boolean
  /** Null where the strategy does not look at the load of targets. */
  readonly #errorLoad: ErrorLoad | null
  /** Whether another target could have got the last request: only then can their errors be compared. */
  #isComparable = false
  /** Targets that were asked for their load and have not answered yet. */
  readonly #asked = new Set<T>()
  #version = -1
  /** Maximum load at which the target picked last takes the request. */
  #atMost = Number.POSITIVE_INFINITY
  /** An error that the strategy threw outside of a request: it fails the next one. */
  #fault: unknown = null

  constructor(strategy: BalancingStrategy, clock: Clock, choices: Choices<T>) {
    this.strategy = strategy
    this.#clock = clock
    this.#choices = choices
    this.#hearsReports = strategy.learnsFrom === 'reports'
    this.#errorLoad = strategy.learnsFrom === 'nothing' ? null : new ErrorLoad()
  }

  /**
   * Picks the target of the next message. The message counts as sent.
   *
   * @param targets those available; see {@link BalancingStrategy.pick}
   * @param nowMs 0 where the strategy learns from nothing
   * @param mayWait whether it may go to a service that waits for its restart, though others are up
   * @throws {StrategyFailedError}
   */
  pick(targets: readonly T[], key: string | undefined, nowMs: number, mayWait = false): T | undefined {
    try {
      if (this.#fault !== null) this.#throwFault()
      if (this.#version !== this.#choices.version) this.#learnTargets()
      if (targets.length === 0) return undefined
      this.#errorLoad?.fade(nowMs)
      this.#isComparable = targets.length > 1 && (key === undefined || this.strategy.byKey !== true)
      let target = this.strategy.pick(targets, key, nowMs)
      if (!mayWait && target !== undefined && this.#isComparable && isResting(target))
        target = this.#another(target, targets, nowMs)
      return this.#hearsReports && target !== undefined ? this.#confirm(target, targets, key, nowMs) : target
    } catch (error) {
      throw this.#failure(error)
    }
  }

  /** Prefers a target whose service is not restarting, and whose thread is not stalled. Without one, the message waits with the first one. */
  #another(resting: T, targets: readonly T[], nowMs: number): T {
    // The same list first: a strategy that takes turns loses its position with another one.
    for (let last = resting, left = targets.length - 1; left > 0; left--) {
      const next = this.strategy.pick(targets, undefined, nowMs)
      if (next === undefined || next === last) break
      if (!isResting(next)) return next
      last = next
    }
    const others = targets.filter((target) => !isResting(target))
    return (others.length === 0 ? undefined : this.strategy.pick(others, undefined, nowMs)) ?? resting
  }

  #throwFault(): never {
    const fault = this.#fault
    this.#fault = null
    throw fault
  }

  #failure(error: unknown): StrategyFailedError {
    return error instanceof StrategyFailedError ? error : new StrategyFailedError(this.strategy.name, error)
  }

  /** The load of an actor on this node is known without a message, so an overloaded one is skipped at once. */
  #confirm(picked: T, targets: readonly T[], key: string | undefined, nowMs: number): T {
    let target = picked
    this.#atMost = this.strategy.atMost?.() ?? Number.POSITIVE_INFINITY
    if (target.reports !== false) return target
    for (let left = MAX_REJECTIONS; left > 0; left--) {
      const load = loadHere(target)
      if (load === null || load[0] <= this.#atMost) return target
      this.#report(target, load, nowMs)
      target = this.strategy.pick(targets, key, nowMs) ?? target
      this.#atMost = this.strategy.atMost?.() ?? Number.POSITIVE_INFINITY
    }
    return target
  }

  /** Targets have joined or left. */
  #learnTargets(): void {
    const all = [...this.#choices.all]
    this.#errorLoad?.members(all)
    this.strategy.members?.(all)
    this.#version = this.#choices.version
    if (this.#hearsReports) for (const target of all) if (target.reports === null) this.#askForLoad(target)
  }

  /** Asks the target that was picked last. */
  ask(target: T, name: string, payload: unknown, options: AskOptions, listener: OutcomeListener): void {
    const reports = this.#hearsReports && target.reports === true
    const atMost = reports && listener.rejections < MAX_REJECTIONS ? this.#atMost : Number.POSITIVE_INFINITY
    const sent = new Sent(
      this,
      target,
      listener,
      this.#clock.now(),
      options.timeoutMs,
      this.#isComparable,
      reports ? atMost : null,
    )
    this.#choices.started(target)
    if (!reports) askWith(target.ref, name, payload, options, sent)
    else if (atMost === Number.POSITIVE_INFINITY) askWith(target.ref, '$serve', [name, payload], options, sent)
    else askWith(target.ref, '$serve', [name, payload, atMost], options, sent)
  }

  /** For {@link Sent}. */
  answered(sent: Sent<T>, value: unknown): void {
    const { target, listener, sentMs } = sent
    try {
      if (sent.atMost !== null) return void this.#served(sent, value)
      listener.answered(value, this.#answered(target, sentMs, null))
      // It did not report its load when it joined: it may have been starting.
      if (this.#hearsReports && target.reports === null && !this.#asked.has(target)) this.#askForLoad(target)
    } catch (thrown) {
      this.#strategyFailed(listener, thrown)
    }
  }

  /** The answer of a target that reports its load with each answer. */
  #served({ target, listener, sentMs, atMost }: Sent<T>, answer: unknown): void {
    if (isServed(answer))
      return void listener.answered(answer[0], this.#answered(target, sentMs, [answer[1], answer[2]]))
    this.#choices.ended(target)
    // Not a node, but an actor that answers every message with a list: a node takes a request without `atMost`.
    if (isLoad(answer) && atMost! < Number.POSITIVE_INFINITY) this.#report(target, answer, this.#clock.now())
    else target.reports = false
    listener.rejected()
  }

  /** For {@link Sent}. */
  failed({ target, listener, sentMs, timeoutMs, isComparable }: Sent<T>, error: unknown): void {
    try {
      const verdict = error instanceof AskError ? verdictOf(error) : 'answered'
      if (verdict === 'overloaded' && timeoutMs !== undefined)
        this.#errorLoad?.refused(target, sentMs, timeoutMs, this.#clock.now())
      const isPassedOn = verdict === 'unhandled' && listener.findsHandler === true
      listener.failed(error, verdict, this.#failed(target, sentMs, verdict, isComparable && !isPassedOn))
    } catch (thrown) {
      this.#strategyFailed(listener, thrown)
    }
  }

  /** The strategy threw when it was told the outcome: the asker has to get an answer all the same. */
  #strategyFailed(listener: OutcomeListener, thrown: unknown): void {
    // The answer may have come from a handler, which must not get an error of this call.
    void Promise.resolve().then(() => listener.failed(this.#failure(thrown), 'answered', this.#clock.now()))
  }

  /** @returns the present time, as the caller needs it too, and reading a clock costs more than a pick */
  #answered(target: T, sentMs: number, load: Load | null): number {
    const nowMs = this.#clock.now()
    this.#errorLoad?.answered(target, nowMs - sentMs)
    this.#ended(target, nowMs, nowMs - sentMs, false, load)
    return nowMs
  }

  /** @returns the present time */
  #failed(target: T, sentMs: number, verdict: Verdict, isComparable: boolean): number {
    const nowMs = this.#clock.now()
    const tookMs = nowMs - sentMs
    // A request that has waited for most of its timeout has not failed fast, so its target attracts no requests.
    const isError = isComparable && verdict !== 'withdrawn' && !isTooLate(verdict)
    const errorMs = isError ? this.#errorLoad?.failed(target, tookMs, nowMs) : undefined
    // A missing handler must not make its target look quick.
    const usualMs = verdict === 'unhandled' ? Math.max(tookMs, target.recent.meanMs) : tookMs
    this.#ended(target, nowMs, errorMs ?? usualMs, isAgainst(verdict), null)
    return nowMs
  }

  #ended(target: T, nowMs: number, tookMs: number, failed: boolean, load: Load | null): void {
    this.#choices.ended(target)
    if (this.#hearsReports) this.#report(target, load ?? loadHere(target), nowMs)
    this.strategy.ended?.(target, nowMs, tookMs, failed)
  }

  #report(target: T, load: Load | null, nowMs: number): void {
    if (load !== null) this.strategy.reported?.(target, { requests: load[0], serviceMs: load[1] }, nowMs)
  }

  /** Asks targets for their load, where the strategy needs it. Call it after each message, and every `probeEveryMs`. */
  probe(targets: readonly T[], nowMs: number): void {
    if (this.strategy.probe === undefined || targets.length === 0) return
    try {
      for (let left = targets.length; left > 0; left--) {
        const target = this.strategy.probe(targets, nowMs)
        if (target === undefined) return
        if (target.reports === false) this.#report(target, loadHere(target), nowMs)
        else this.#askForLoad(target)
      }
    } catch (error) {
      this.#fault = error
    }
  }

  #askForLoad(target: T): void {
    this.#asked.add(target)
    runUntraced(() => target.ref.ask('$load', undefined, { timeoutMs: PROBE_TIMEOUT_MS }))
      .then(
        (load) => {
          // An actor that answers every message need not be a node.
          target.reports = isLoad(load)
          if (isLoad(load)) this.#report(target, load, this.#clock.now())
        },
        (error) => {
          // An actor without this message never reports. One that could not be reached is asked again.
          const verdict = error instanceof AskError ? verdictOf(error) : 'lost'
          if (isAnswer(verdict) || verdict === 'unhandled') target.reports = false
        },
      )
      .finally(() => this.#asked.delete(target))
      .catch((error) => {
        this.#fault = error
      })
  }
}

/** An ask to a target, until its outcome. */
class Sent<T extends Askable> implements AskListener {
  readonly target: T
  readonly listener: OutcomeListener
  readonly sentMs: number
  readonly timeoutMs: number | undefined
  /** Whether another target could have got it. */
  readonly isComparable: boolean
  /** The load above which the target rejects it; null unless the target reports its load. */
  readonly atMost: number | null
  readonly #chooser: Chooser<T>

  constructor(
    chooser: Chooser<T>,
    target: T,
    listener: OutcomeListener,
    sentMs: number,
    timeoutMs: number | undefined,
    isComparable: boolean,
    atMost: number | null,
  ) {
    this.#chooser = chooser
    this.target = target
    this.listener = listener
    this.sentMs = sentMs
    this.timeoutMs = timeoutMs
    this.isComparable = isComparable
    this.atMost = atMost
  }

  get acceptsUndecoded(): boolean {
    return this.atMost === null && acceptsUndecoded(this.listener.reply ?? null)
  }

  answered(value: unknown): void {
    this.#chooser.answered(this, value)
  }

  failed(error: unknown): void {
    this.#chooser.failed(this, error)
  }
}

function isLoad(answer: unknown): answer is Load {
  return Array.isArray(answer) && answer.length === 2 && isBusyness(answer[0], answer[1])
}

function isServed(answer: unknown): answer is Served {
  return Array.isArray(answer) && answer.length === 3 && isBusyness(answer[1], answer[2])
}

function isBusyness(requests: unknown, serviceMs: unknown): boolean {
  return typeof requests === 'number' && requests >= 0 && (serviceMs === null || typeof serviceMs === 'number')
}

function isResting({ ref }: Askable): boolean {
  return isRestarting(ref, SERVICE_NAME) || threadLoadOf(ref).isStalled === true
}

/** The load of an actor on this node, known to the runtime; null for actors elsewhere. */
function loadHere({ ref, openAsks }: Askable): Load | null {
  const queued = queuedFor(ref)
  // The mailbox of an actor that relays is empty, however many asks are open behind it.
  return queued === null ? null : [Math.max(queued, openAsks), null]
}
