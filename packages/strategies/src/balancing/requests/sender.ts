import { AskError, type Context, type Deferred, ReplyError, relayed, TroupeError } from '@troupe/core'
import {
  type Backlog,
  finishBeforeStop,
  isStopping,
  onAbort,
  passageFor,
  relayedByRouter,
  tryTell,
} from '@troupe/core/internal/kernel'
import { hasRoomFor, isNodeDown } from '@troupe/core/internal/network'
import { hasWithdrawn, warnLimited } from '@troupe/core/internal/operations'
import { passOn } from '../../relay.ts'
import type { BalancerParts, BalancerSettings } from '../balancer-options.ts'
import { Chooser, type OutcomeListener } from '../chooser.ts'
import type { StrategyFailedError } from '../errors.ts'
import type { BalancingStrategy } from '../strategy.ts'
import { Health } from '../targets/health.ts'
import type { Member } from '../targets/member.ts'
import { Selection } from '../targets/selection.ts'
import type { TargetSet } from '../targets/target-set.ts'
import { isAnswer, isSeen, type Verdict } from '../verdict.ts'
import { payloadSize } from './payload-size.ts'
import { NOTHING, type Request } from './request.ts'
import { type ExpiryTimer, RequestQueue } from './request-queue.ts'

/** Messages that the actor around a {@link Sender} passes to it. */
export interface SenderMessages extends ExpiryTimer {
  /** A target may have become available. */
  $retry: () => void
  $hedge: (request: Request) => void
}

/**
 * Sends the requests of a balancer to targets, or queues them while no target is available. It answers each ask once: with
 * the answer of a target, of another target where asking again is safe, or with the reason for the failure.
 *
 * `Selection` lets the strategy pick a target, and `Chooser` asks that target. The outcome goes to the caller, the strategy and the
 * target's statistics in `TargetSet`. Repeated failures eject the target.
 */
export class Sender implements Backlog {
  readonly queue: RequestQueue
  readonly chooser: Chooser<Member>
  readonly #ctx: Context<SenderMessages>
  readonly #targets: TargetSet
  readonly #selection: Selection
  readonly #health: Health
  readonly #parts: BalancerParts
  /** The id of the protocol that the balancer follows, or null. */
  readonly #follows: string | null
  readonly #becameIdle: () => void
  /** The version of the targets for which queued requests have their owners. */
  #version = -1
  #isClosed = false
  /** Requests sent to a second target while the first one still had them, since the start. */
  hedges = 0

  constructor(
    ctx: Context<SenderMessages>,
    targets: TargetSet,
    strategy: BalancingStrategy,
    { awayTimeoutMs, queue }: BalancerSettings,
    parts: BalancerParts,
    follows: string | null,
  ) {
    this.#follows = follows
    this.#ctx = ctx
    this.#targets = targets
    this.#parts = parts
    this.chooser = new Chooser(strategy, ctx.clock, targets)
    this.#selection = new Selection(targets, this.chooser, parts.slowStart, parts.affinity)
    this.#health = new Health(targets, parts.outliers, awayTimeoutMs)
    this.queue = new RequestQueue(ctx, queue, parts.limits, targets)
    this.#becameIdle = finishBeforeStop(ctx.self, this)
  }

  /** Sends a new request to a target, or queues it. */
  accept(request: Request, nowMs: number): void {
    this.#followTargets(nowMs)
    const target = this.#choose(request, nowMs, true)
    if (target === null) return
    if (target !== undefined && this.#send(target, request, nowMs)) {
      if (request.owner === null || this.queue.size === 0) this.queue.rest()
      this.probe(nowMs)
      return
    }
    if (!this.queue.hasRoom(request) && this.#targets.trustNew()) {
      this.sendQueued()
      return void this.accept(request, nowMs)
    }
    this.#restWithoutTargets(nowMs)
    this.queue.shed()
    this.queue.enter(request)
    // A target has rejected the tell, and another one may have room.
    if (target !== undefined) this.sendQueued()
    else this.#wakeInTime(nowMs)
  }

  /** Sends queued requests, in order, for as long as their targets are available. */
  sendQueued(): void {
    if (this.queue.size > 0) this.#sendQueued(this.#ctx.clock.now())
  }

  #sendQueued(nowMs: number): void {
    this.#followTargets(nowMs)
    // The first request without an owner may have to wait although a target is available.
    let isFirstWaiting = false
    const isAvailable = (owner: Member | null): boolean =>
      owner === null
        ? !isFirstWaiting && this.#targets.available(nowMs).length > 0
        : this.#targets.takesOwn(owner, nowMs)
    for (let request = this.queue.take(isAvailable); request !== null; request = this.queue.take(isAvailable)) {
      const target = this.#choose(request, nowMs, false)
      if (target === undefined) {
        isFirstWaiting ||= request.owner === null
        this.queue.add(request)
      } else if (target !== null) this.#sendTaken(target, request, nowMs)
    }
    this.#wakeInTime(nowMs)
  }

  #sendTaken(target: Member, request: Request, nowMs: number): void {
    request.context(() => {
      if (this.#send(target, request, nowMs)) this.queue.release(request)
      else this.queue.add(request)
    })
    this.probe(nowMs)
  }

  /**
   * @param isNew whether queued requests go first
   * @returns undefined when the request has to wait; null when the strategy failed, which rejects the request
   */
  #choose(request: Request, nowMs: number, isNew: boolean): Member | null | undefined {
    try {
      request.owner = this.#selection.ownerOf(request.key, nowMs)
      return isNew && !this.queue.mayPass(request) ? undefined : this.#selection.next(request, nowMs)
    } catch (error) {
      this.queue.dismiss(request, error as StrategyFailedError, 'rejected')
      return null
    }
  }

  /** Updates the queue after targets have joined or left. */
  #followTargets(nowMs: number): void {
    if (this.#version === this.#targets.version) return
    this.#version = this.#targets.version
    if (this.#isByKey) this.queue.reassign((request) => this.#ownerOf(request, nowMs))
  }

  /** If the strategy fails, the request gets no owner, and is rejected when it is taken. */
  #ownerOf({ key }: Request, nowMs: number): Member | null {
    try {
      return this.#selection.ownerOf(key, nowMs)
    } catch {
      return null
    }
  }

  /** While no target can be reached queued requests stay: that is an outage, not overload. */
  #restWithoutTargets(nowMs: number): void {
    if (!this.#targets.all.some(({ capacity, draining }) => !draining && !capacity.isAway(nowMs))) this.queue.rest()
  }

  /** Some targets become available by the passage of time, without a message. */
  #wakeInTime(nowMs: number): void {
    if (this.queue.size === 0) return
    this.queue.setOutage(this.#targets.all.every(({ draining }) => draining))
    this.#targets.available(nowMs)
    const { changesAtMs } = this.#targets
    if (changesAtMs < Number.POSITIVE_INFINITY) this.#ctx.timer('retry').after(changesAtMs - nowMs, '$retry')
  }

  /** Call it in the context of the request. @returns false for a tell that has to wait, because its target is full or gone */
  #send(target: Member, request: Request, nowMs: number): boolean {
    if (request.reply !== null) this.#sendAsk(target, request, nowMs)
    else if (!this.#tell(target, request)) {
      target.capacity.refused(target.openAsks, nowMs)
      this.#targets.refresh()
      return false
    }
    return true
  }

  #tell(target: Member, { name, payload, caller }: Request): boolean {
    const { ref } = target
    const isTaken = tryTell(ref, name, payload, caller)
    if (isTaken !== null) return isTaken
    if (this.#isGone(target) || !hasRoomFor(ref, payloadSize(payload))) return false
    passOn(this.#ctx, ref, name, payload, caller)
    return true
  }

  /** Whether a target of another node is down or leaving. The notice of that may wait behind a burst in the mailbox. */
  #isGone({ ref, followed }: Member): boolean {
    return isNodeDown(ref) || (followed && this.#follows !== null && hasWithdrawn(this.#ctx.self, this.#follows, ref))
  }

  /** The request counts as in flight until it is answered or queued again. */
  #sendAsk(target: Member, request: Request, nowMs: number): void {
    const { budget, limits, hedging } = this.#parts
    if (request.tried.length + request.rejections === 0) budget.earn(nowMs)
    limits.enter('inFlight', request.priority)
    if (request.isRetry) limits.enter('retries', request.priority)
    this.#ask(target, request, nowMs)
    const mayHedge = request.idempotent && request.owner === null
    const delayMs = mayHedge ? (hedging?.delayMs ?? Number.POSITIVE_INFINITY) : Number.POSITIVE_INFINITY
    if (nowMs + delayMs < request.dueMs) request.hedge = this.#ctx.after(delayMs, '$hedge', request)
  }

  #ask(target: Member, request: Request, nowMs: number): void {
    const abort = request.idempotent && this.#parts.hedging !== null ? new AbortController() : null
    const timeoutMs = Math.max(1, request.dueMs - nowMs)
    const isTrial = this.#health.begin(target, nowMs)
    const copy = new Copy(this, request, target, abort, isTrial, nowMs)
    request.copies = request.copies.length === 0 ? [copy] : [...request.copies, copy]
    request.tried = request.tried.length === 0 ? [target] : [...request.tried, target]
    const passage = passageFor(this.#ctx, request.reply, timeoutMs, request.caller)
    if (abort !== null) passage.signal = following(abort, passage.signal)
    this.chooser.ask(target, request.name, request.payload, passage, copy)
  }

  /** Sends a slow request to a second target as well, if one is available. */
  hedge(request: Request): void {
    const nowMs = this.#ctx.clock.now()
    const { budget, limits } = this.#parts
    // The request was lost once, and this is its second copy already.
    if (request.isRetry) return
    if (this.#targets.available(nowMs).every((target) => request.tried.includes(target))) return
    // Before the choice: a strategy counts the target that it picks as sent to.
    if (!limits.admits('retries', request.priority) || !budget.spend(nowMs)) return
    try {
      const target = this.#selection.next(request, nowMs)
      if (target === undefined) return
      limits.enter('retries', request.priority)
      request.isRetry = true
      this.hedges++
      request.context(() => this.#ask(target, request, nowMs))
    } catch (error) {
      // The first target may still answer.
      warnLimited(this.#ctx, `could not retry "${request.name}" on another target`, error, 'hedge')
    }
  }

  answered(copy: Copy, value: unknown, nowMs: number): void {
    const { request, target } = copy
    this.#ended(copy, 'answered', nowMs)
    target.missing.answered()
    this.#parts.hedging?.answered(nowMs - copy.sentMs)
    if (request.copies.includes(copy)) {
      this.#endCopies(request)
      request.reply?.resolve(value)
    }
    this.#freed(target)
  }

  failed(copy: Copy, error: unknown, verdict: Verdict, nowMs: number): void {
    const { request, target } = copy
    this.#ended(copy, verdict, nowMs)
    if (verdict === 'unhandled') {
      target.missing.add(request.name, nowMs)
      request.unhandledBy = [...request.unhandledBy, target]
    }
    if (request.copies.includes(copy)) {
      request.copies = request.copies.filter((other) => other !== copy)
      if (isSeen(verdict)) request.doubt = error
      // Otherwise the other copy may still be answered.
      if ((isAnswer(verdict) && !isNotSent(error)) || request.copies.length === 0) {
        this.#endCopies(request)
        this.#retryOrReject(request, error, verdict)
      }
    }
    this.#freed(target)
  }

  /** The target did not handle the request, as it has more to do than the strategy assumed. */
  rejected(copy: Copy): void {
    const { request, target } = copy
    this.#ended(copy, 'withdrawn', this.#ctx.clock.now())
    if (request.copies.includes(copy)) {
      request.copies = request.copies.filter((other) => other !== copy)
      request.tried = request.tried.filter((other) => other !== target)
      request.rejections++
      if (request.copies.length === 0) {
        this.#endCopies(request)
        this.#queueAgain(request)
      }
    }
    this.#freed(target)
  }

  #ended({ request, target, isTrial, sentMs }: Copy, verdict: Verdict, nowMs: number): void {
    target.lastTookMs = nowMs - sentMs
    this.#health.ended(target, verdict, isTrial, request.dueMs - sentMs, nowMs, this.#isByKey ? request.key : undefined)
  }

  /** No target has the request any more, or its answer is not needed. */
  #endCopies(request: Request): void {
    const { limits } = this.#parts
    const { copies } = request
    request.copies = NOTHING
    // The slower target then answers that the request was aborted.
    for (const { abort } of copies) abort?.abort()
    request.hedge?.cancel()
    request.onEnd?.()
    request.onEnd = null
    limits.leave('inFlight', request.priority)
    if (request.isRetry) limits.leave('retries', request.priority)
    request.isRetry = false
  }

  #retryOrReject(request: Request, error: unknown, verdict: Verdict): void {
    const isFinal = isAnswer(verdict) || verdict === 'failed'
    // An earlier attempt may have been handled, although this one was not.
    if (isFinal) return void request.reply?.reject(relayed(isNotSent(error) ? (request.doubt ?? error) : error))
    const inTime = this.#ctx.clock.now() < request.dueMs
    const obstacle = inTime ? this.#obstacle(request, verdict) : ''
    if (obstacle === null) this.#queueAgain(request)
    else request.reply?.reject(notRetried(request.doubt ?? error, obstacle))
  }

  /**
   * A request that no handler has seen is sent again for free: the capacity learnt of each target bounds how often. One that
   * may have been handled is sent again only if it is idempotent, and within the retry budget.
   *
   * @returns why the request is not sent to another target; empty if no limit is the reason, null if it is sent
   */
  #obstacle(request: Request, verdict: Verdict): string | null {
    if (verdict === 'full' || verdict === 'draining' || verdict === 'away') return null
    if (verdict === 'unhandled') return this.#hasHandlerElsewhere(request) ? null : ''
    if (verdict === 'overloaded') return this.#findSecondChoice(request) ? null : ''
    if (!isSeen(verdict) || !request.idempotent) return ''
    const { budget, limits } = this.#parts
    if (!limits.admits('retries', request.priority))
      return `${limits.limitOf('retries')} retries are already in flight; raise limits.retries`
    if (!budget.spend(this.#ctx.clock.now())) return 'the retry budget is exhausted; raise the option "retry"'
    request.isRetry = true
    return null
  }

  /**
   * One other target is tried, unless a key ties the request to the first. More attempts would multiply the load of a whole cluster.
   * A refusal leaves little time, so a target counts as tried if its latest request took longer.
   * After a long wait, so does a target that is overloaded too: the request would expire in its queue.
   */
  #findSecondChoice(request: Request): boolean {
    const { tried, owner, dueMs } = request
    if (tried.length - request.unhandledBy.length > 1 || owner !== null) return false
    const nowMs = this.#ctx.clock.now()
    const leftMs = dueMs - nowMs
    const hasWaited = tried.at(-1)!.lastTookMs > leftMs / 2
    const others = this.#targets
      .available(nowMs)
      .filter((target) => !tried.includes(target) && !target.missing.has(request.name, nowMs))
    const slow = others.filter(
      ({ lastTookMs, overloadedAtMs }) => lastTookMs >= leftMs || (hasWaited && nowMs - overloadedAtMs < leftMs),
    )
    request.tried = [...tried, ...slow]
    return slow.length < others.length
  }

  #hasHandlerElsewhere(request: Request): boolean {
    return request.owner === null && this.#selection.mayHandle(request, this.#ctx.clock.now()).length > 0
  }

  get #isByKey(): boolean {
    return this.chooser.strategy.byKey === true || this.#parts.affinity !== null
  }

  #queueAgain(request: Request): void {
    if (this.#isClosed) return void this.queue.rejectClosed(request)
    // Targets may have joined or left while it was in flight.
    request.owner = this.#ownerOf(request, this.#ctx.clock.now())
    this.#restWithoutTargets(this.#ctx.clock.now())
    this.queue.add(request)
  }

  /** A target has one request less. */
  #freed(target: Member): void {
    if (this.#isClosed) return
    this.#targets.removeIfDrained(target)
    this.sendQueued()
    if (this.#targets.isIdle) this.#becameIdle()
  }

  /** Rejects a request that has waited for as long as it may. */
  expire(request: Request): void {
    // Room that is kept for further new targets must not cost a request.
    if (this.#targets.trustNew()) this.sendQueued()
    this.queue.expire(request)
  }

  /** Asks targets for their load, where the strategy needs it. */
  probe(nowMs: number): void {
    this.chooser.probe(this.#targets.available(nowMs), nowMs)
  }

  /** A stopping balancer gets no timers and no notices. So it polls, and waits only for targets that it can reach. */
  isFinished(): boolean {
    this.sendQueued()
    const nowMs = this.#ctx.clock.now()
    const isInService = (target: Member): boolean => {
      const { draining, isFar, capacity, ref } = target
      return !draining && !isFar && !capacity.isAway(nowMs) && !isStopping(ref) && !this.#isGone(target)
    }
    const mayBeServed = (owner: Member | null): boolean =>
      owner === null ? this.#targets.all.some(isInService) : isInService(owner)
    return this.#targets.isIdle && !this.queue.waitsFor(mayBeServed)
  }

  /** Rejects queued requests. */
  close(): void {
    this.#isClosed = true
    this.queue.close()
  }
}

/** Returns the signal of `abort`, which `signal` aborts too. */
function following(abort: AbortController, signal: AbortSignal | undefined): AbortSignal {
  if (signal !== undefined) onAbort(signal, () => abort.abort())
  return abort.signal
}

function isNotSent(error: unknown): boolean {
  return error instanceof AskError && error.outcome === 'not-sent'
}

function notRetried(error: unknown, obstacle: string): unknown {
  if (obstacle === '' || !(error instanceof TroupeError)) return relayedByRouter(error)
  const message = `${error.message}; not retried: ${obstacle}`
  return relayed(error, new ReplyError(message, error.name, error.code, { cause: error }))
}

/** A request at one of the targets that have it. A class, as closures for each message would cost more than the choice. */
class Copy implements OutcomeListener {
  readonly request: Request
  readonly target: Member
  /** Aborts the ask; null where a request is never with two targets. */
  readonly abort: AbortController | null
  readonly isTrial: boolean
  readonly sentMs: number
  readonly findsHandler = true
  readonly #sender: Sender

  constructor(
    sender: Sender,
    request: Request,
    target: Member,
    abort: AbortController | null,
    isTrial: boolean,
    sentMs: number,
  ) {
    this.#sender = sender
    this.request = request
    this.target = target
    this.abort = abort
    this.isTrial = isTrial
    this.sentMs = sentMs
  }

  get reply(): Deferred<unknown> | null {
    return this.request.reply
  }

  get rejections(): number {
    return this.request.rejections
  }

  answered(value: unknown, nowMs: number): void {
    this.#sender.answered(this, value, nowMs)
  }

  rejected(): void {
    this.#sender.rejected(this)
  }

  failed(error: unknown, verdict: Verdict, nowMs: number): void {
    this.#sender.failed(this, error, verdict, nowMs)
  }
}
