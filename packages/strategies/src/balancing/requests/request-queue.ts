import type { Context, DeadLetterReason, TroupeError } from '@troupe/core'
import { checkOptions, defined, is } from '@troupe/core/internal/kernel'
import { dropTell } from '../../relay.ts'
import { QueueClosedError, QueueFullError, QueueTimeoutError } from '../errors.ts'
import type { Limits } from '../resilience/limits.ts'
import type { Member } from '../targets/member.ts'
import type { TargetSet } from '../targets/target-set.ts'
import { payloadSize } from './payload-size.ts'
import { PriorityQueue } from './priority-queue.ts'
import { QueueAdmission } from './queue-admission.ts'
import type { Request } from './request.ts'
import { TellBudget } from './tell-budget.ts'

/** How requests wait while no target is available. The option `limits` bounds how many asks may wait. */
export interface QueueOptions {
  /**
   * How long an ask may wait, in ms; never beyond its own deadline. Default 2,000, or the asker's timeout less 3,000,
   * whichever is longer. A tell waits only so long while the balancer has no target, and otherwise without a limit.
   */
  readonly timeoutMs?: number
  /** Sum of the payloads of the asks that wait, in bytes, roughly; more are refused with QUEUE_FULL. Default 64 MiB. */
  readonly maxBytes?: number
  /**
   * While the queue does not get empty any more, shortens the waits and serves the newest request first. Default false.
   * Suits askers that prefer an early error to a late answer, and not jobs that have time.
   */
  readonly shed?: ShedOptions | false
}

/** When a queue that does not get shorter drops requests. */
export interface ShedOptions {
  /** How long the queue may hold requests without being empty once, in ms. Default 100. */
  readonly afterMs?: number
  /** How long a request may wait from then on, in ms. Default 5. */
  readonly waitMs?: number
}

const DEFAULTS = { maxBytes: 64 * 2 ** 20, shed: false } as const satisfies QueueOptions
type QueueSettings = QueueOptions & Required<Omit<QueueOptions, 'timeoutMs'>>

/** A burst is over within 100 ms. What lasts longer is overload, and waiting only delays every request. */
const SHED_DEFAULTS = { afterMs: 100, waitMs: 5 } as const satisfies Required<ShedOptions>

/** 2 s let a node restart, and end before the default deadline of 5 s, so that the asker learns the reason. */
const MIN_WAIT_MS = 2_000
/** Reserved for the service. An ask with a timeout of a minute may so wait 57 s: it prefers a late answer to an early error. */
const SERVICE_MS = 3_000

/** The timer message that the balancer receives and passes to {@link RequestQueue.expire}. */
export interface ExpiryTimer {
  $expire: (request: Request) => void
}

/**
 * Holds requests until a target is available, and rejects those that cannot wait: full, expired, or closed. The requests for one owner
 * do not hold up the others: each owner has a lane, and may use its equal share of a limit that is reached.
 */
export class RequestQueue {
  readonly #ctx: Context<ExpiryTimer>
  readonly #settings: QueueSettings
  readonly #limits: Limits
  readonly #targets: Pick<TargetSet, 'size'>
  readonly #tells: TellBudget
  readonly #shedding: Shedding | null
  readonly #admission: QueueAdmission
  readonly #queue = new PriorityQueue<Request>()
  #askBytes = 0
  /** Whether the balancer has no target that a tell could wait for. */
  #isOutage = false
  /** No request has waited since the last one was served. A queue emptied by timeouts is as overloaded as before. */
  #isAtRest = true
  /** Requests since the start that found the queue full. */
  refused = 0
  /** Requests since the start that waited too long. */
  expired = 0

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(ctx: Context<ExpiryTimer>, options: QueueOptions, limits: Limits, targets: Pick<TargetSet, 'size'>) {
    this.#ctx = ctx
    this.#targets = targets
    this.#tells = new TellBudget(ctx)
    this.#settings = queueSettings(options)
    this.#limits = limits
    this.#admission = new QueueAdmission(ctx)
    this.#shedding = this.#settings.shed === false ? null : new Shedding(this.#settings.shed)
  }

  get size(): number {
    return this.#queue.size
  }

  get sizeBytes(): number {
    return this.#queue.sizeBytes
  }

  /** Whether a new request may be sent at once: its priority has room, and no request that could be sent in its place waits. */
  mayPass({ priority, owner }: Request): boolean {
    if (!this.#limits.hasRoom('inFlight', priority) && !this.#hasOwnRoom(owner)) {
      this.#limits.overflows.inFlight++
      return false
    }
    return this.size === 0 || !this.#queue.some((other, its) => its === owner && this.#mayBeSent(other, owner))
  }

  #mayBeSent(priority: number, owner: Member | null): boolean {
    return this.#limits.hasRoom('inFlight', priority) || this.#hasOwnRoom(owner)
  }

  #hasOwnRoom(owner: Member | null): boolean {
    return owner !== null && this.#isWithinShare(owner.openAsks + 1, this.#limits.limitOf('inFlight'))
  }

  #isWithinShare(used: number, limit: number): boolean {
    return used * this.#targets.size <= limit
  }

  /** Whether a request waits for an owner for which `test` is true. */
  waitsFor(test: (owner: Member | null) => boolean): boolean {
    return this.#queue.some((_, owner) => test(owner))
  }

  /** Whether {@link enter} would accept a request. */
  hasRoom(request: Request): boolean {
    request.sizeBytes = payloadSize(request.payload)
    return request.reply === null || !(this.#isTooMany(request) || this.#isTooLarge(request))
  }

  #isTooMany(ask: Request): boolean {
    if (this.#limits.hasRoom('pending', ask.priority)) return false
    return ask.owner === null || !this.#isWithinShare(this.#queue.beside(ask).size + 1, this.#limits.limitOf('pending'))
  }

  #isTooLarge(ask: Request): boolean {
    const { maxBytes } = this.#settings
    if (this.#askBytes + ask.sizeBytes <= maxBytes) return false
    return ask.owner === null || !this.#isWithinShare(this.#queue.beside(ask).sizeBytes + ask.sizeBytes, maxBytes)
  }

  /** Queues a new request, or refuses an ask when the queue is full. */
  enter(request: Request): void {
    if (request.reply === null) {
      request.isBudgeted = true
      this.#tells.take(request.sizeBytes)
      this.add(request)
    } else if (this.#isTooMany(request)) {
      this.#limits.overflows.pending++
      this.#refuse(request, `${this.#limits.limitOf('pending')} requests`)
    } else if (this.#isTooLarge(request)) this.#refuse(request, `${this.#askBytes} bytes of requests`)
    else {
      this.#admission.enter(request)
      this.add(request)
    }
  }

  #refuse(ask: Request, held: string): void {
    this.refused++
    this.dismiss(ask, new QueueFullError(this.#ctx.self.path, held, this.#targets.size), 'mailbox-full')
  }

  /** Queues a request, full or not: one that was accepted before gets its old place. */
  add(request: Request): void {
    const nowMs = this.#ctx.clock.now()
    if (this.#isAtRest) this.#shedding?.rest(nowMs)
    this.#isAtRest = false
    request.waitsSinceMs = nowMs
    this.#limitWait(request, nowMs)
    if (request.reply !== null) {
      this.#limits.enter('pending', request.priority)
      this.#askBytes += request.sizeBytes
    }
    this.#queue.add(request)
  }

  #limitWait(request: Request, nowMs: number): void {
    request.expiry?.cancel()
    if (request.reply === null && !this.#isOutage) return
    const leftMs = request.dueMs - nowMs
    request.expiry = this.#ctx.after(Math.min(this.#waitMs(nowMs, leftMs), leftMs), '$expire', request)
  }

  /** Starts or ends the time limit of tells. */
  setOutage(isOutage: boolean): void {
    if (isOutage === this.#isOutage) return
    this.#isOutage = isOutage
    const nowMs = this.#ctx.clock.now()
    this.#queue.update((request) => {
      if (request.reply === null) this.#limitWait(request, nowMs)
    })
  }

  /** Moves each request to the lane of its present owner. */
  reassign(ownerOf: (request: Request) => Member | null): void {
    this.#queue.update((request) => {
      request.owner = ownerOf(request)
    })
  }

  /** Removes the next request to be served; null when none may be sent. @param isAvailable whether an owner's requests may be sent */
  take(isAvailable: (owner: Member | null) => boolean): Request | null {
    for (let request = this.#next(isAvailable); request !== null; request = this.#next(isAvailable)) {
      const behind = request.owner === null ? this.size : this.#queue.beside(request).size
      if (request.doubt !== null || this.#admission.admit(request, behind)) return request
      this.expired++
    }
    return null
  }

  #next(isAvailable: (owner: Member | null) => boolean): Request | null {
    const isOverloaded = this.#shedding?.isOverloaded(this.#ctx.clock.now()) ?? false
    const request = this.#queue.take(
      isOverloaded,
      (priority, owner) => this.#mayBeSent(priority, owner) && isAvailable(owner),
    )
    if (request !== null) this.#left(request)
    if (this.size === 0) this.#isAtRest = true
    return request
  }

  #left(request: Request): void {
    request.expiry?.cancel()
    if (request.reply === null) return
    this.#limits.leave('pending', request.priority)
    this.#askBytes -= request.sizeBytes
  }

  /** A request that was taken does not return. Only then does a tell free its budget, because that admits further ones. */
  release({ isBudgeted, sizeBytes }: Request): void {
    if (isBudgeted) this.#tells.release(sizeBytes)
  }

  /** The queue is not overloaded: no request has to wait, or no target can be reached. */
  rest(): void {
    this.#isAtRest = true
  }

  #waitMs(nowMs: number, leftMs: number): number {
    // A tell has no deadline.
    const longestMs = leftMs === Number.POSITIVE_INFINITY ? 0 : leftMs - SERVICE_MS
    const { timeoutMs = Math.max(MIN_WAIT_MS, longestMs) } = this.#settings
    return this.#shedding?.isOverloaded(nowMs) ? Math.min(timeoutMs, this.#shedding.waitMs) : timeoutMs
  }

  /** Rejects a request that has waited for as long as it may. */
  expire(request: Request): void {
    if (!this.#queue.remove(request)) return
    this.#left(request)
    this.#admission.expired(request, this.#ctx.clock.now() - request.waitsSinceMs)
    this.#timedOut(request)
  }

  /** While the queue is overloaded, rejects all that have waited longer than is allowed now. */
  shed(): void {
    const nowMs = this.#ctx.clock.now()
    if (this.#shedding === null || !this.#shedding.isOverloaded(nowMs)) return
    const sinceMs = nowMs - this.#shedding.waitMs
    for (const request of this.#queue.takeLate(({ waitsSinceMs }) => waitsSinceMs < sinceMs)) {
      this.#left(request)
      this.#timedOut(request)
    }
  }

  #timedOut(request: Request): void {
    this.expired++
    const waitedMs = this.#ctx.clock.now() - request.waitsSinceMs
    this.dismiss(request, new QueueTimeoutError(this.#ctx.self.path, waitedMs, this.#targets.size), 'rejected')
  }

  /** Rejects all that wait: the balancer ends. */
  close(): void {
    for (const request of this.#queue.takeLate(() => true)) {
      this.#left(request)
      this.rejectClosed(request)
    }
  }

  /** Rejects a request that would have to wait although the balancer ends. */
  rejectClosed(request: Request): void {
    this.dismiss(request, new QueueClosedError(this.#ctx.self.path), 'stopped')
  }

  /** Answers an ask with an error, or reports a tell. */
  dismiss(request: Request, error: TroupeError, reason: DeadLetterReason): void {
    this.release(request)
    if (request.reply === null) dropTell(this.#ctx, request, reason, error)
    else request.reply.reject(request.doubt ?? error)
  }
}

/** @throws {InvalidOptionError | UnknownOptionError} */
export function queueSettings(options: QueueOptions): QueueSettings {
  checkOptions('balancer queue', options, {
    timeoutMs: is.number(1),
    maxBytes: is.number(0),
    shed: (value) => (value === false ? null : is.object(value)),
  })
  const settings = { ...DEFAULTS, ...defined(options) }
  // Shedding checks its own options: a mistake has to show here, and not when the actor starts.
  if (settings.shed !== false) new Shedding(settings.shed)
  return settings
}

/**
 * Tells a burst from overload. A queue that was empty lately holds a burst. One that was not is overloaded: each request
 * waits its full length. Then waits are cut short and the newest request is served first, as its asker still waits.
 *
 * @see Maurer 2015, "Fail at Scale", adaptive LIFO and controlled delay; Nichols & Jacobson 2012, "Controlling Queue Delay"
 */
export class Shedding {
  readonly waitMs: number
  readonly #afterMs: number
  #emptyMs = 0

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: ShedOptions = {}) {
    checkOptions('balancer queue.shed', options, { afterMs: is.number(0), waitMs: is.number(0) })
    const { afterMs, waitMs } = { ...SHED_DEFAULTS, ...defined(options) }
    this.#afterMs = afterMs
    this.waitMs = waitMs
  }

  /** The queue is empty, or no target can be reached. The latter is an outage: requests are to wait for its end. */
  rest(nowMs: number): void {
    this.#emptyMs = nowMs
  }

  isOverloaded(nowMs: number): boolean {
    return nowMs - this.#emptyMs > this.#afterMs
  }
}
