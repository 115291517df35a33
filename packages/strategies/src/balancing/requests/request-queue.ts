import type { Context, TroupeError } from '@troupe/core'
import { checkOptions, defined, is, warnLimited } from '@troupe/core/internal'
import { rejectedTell } from '../../relay.ts'
import { QueueClosedError, QueueFullError, QueueTimeoutError } from '../errors.ts'
import type { Limits } from '../resilience/limits.ts'
import { PriorityQueue } from './priority-queue.ts'
import { QueueAdmission } from './queue-admission.ts'
import type { Request } from './request.ts'

/** How requests wait while no target is available. The option `limits` bounds how many may wait. */
export interface QueueOptions {
  /**
   * How long a request may wait, in ms; never beyond its own deadline. Default 2,000, or the asker's timeout less 3,000,
   * whichever is longer.
   */
  readonly timeoutMs?: number
  /** Sum of the payloads that wait, in bytes, roughly; more are refused with QUEUE_FULL. Default 64 MiB. */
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

/** Holds requests until a target is available, and rejects those that cannot wait: full, expired, or closed. */
export class RequestQueue {
  readonly #ctx: Context<ExpiryTimer>
  readonly #settings: QueueSettings
  readonly #limits: Limits
  readonly #shedding: Shedding | null
  readonly #admission: QueueAdmission
  readonly #queue = new PriorityQueue<Request>()
  /** No request has waited since the last one was served. A queue emptied by timeouts is as overloaded as before. */
  #isAtRest = true
  /** Requests since the start that found the queue full. */
  refused = 0
  /** Requests since the start that waited too long. */
  expired = 0

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(ctx: Context<ExpiryTimer>, options: QueueOptions, limits: Limits) {
    this.#ctx = ctx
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

  /** Whether a new request may be sent at once: its priority has room, and no request that could be sent waits. */
  mayPass(priority: number): boolean {
    if (!this.#limits.admits('inFlight', priority)) return false
    return this.#queue.size === 0 || !this.#queue.some((other) => this.#limits.hasRoom('inFlight', other))
  }

  /** Whether {@link enter} would accept a request. */
  hasRoom(request: Request): boolean {
    request.sizeBytes = payloadSize(request.payload)
    return this.#limits.hasRoom('pending', request.priority) && !this.#isTooLarge(request)
  }

  #isTooLarge({ sizeBytes }: Request): boolean {
    return this.#queue.sizeBytes + sizeBytes > this.#settings.maxBytes
  }

  /** Queues a new request, or refuses it when the queue is full. @param targets their number, for the message */
  enter(request: Request, targets: number): void {
    const { path } = this.#ctx.self
    if (!this.#limits.admits('pending', request.priority)) {
      this.#refuse(request, new QueueFullError(path, `${this.#limits.limitOf('pending')} requests`, targets))
    } else if (this.#isTooLarge(request)) {
      this.#refuse(request, new QueueFullError(path, `${this.#queue.sizeBytes} bytes of requests`, targets))
    } else {
      if (request.reply !== null) this.#admission.enter(request)
      this.add(request)
    }
  }

  #refuse(request: Request, error: QueueFullError): void {
    this.refused++
    this.dismiss(request, error)
  }

  /** Queues a request, full or not: one that was accepted before gets its old place. */
  add(request: Request): void {
    const nowMs = this.#ctx.clock.now()
    if (this.#isAtRest) this.#shedding?.rest(nowMs)
    this.#isAtRest = false
    const leftMs = request.dueMs - nowMs
    const waitMs = Math.min(this.#waitMs(nowMs, leftMs), leftMs)
    request.waitsSinceMs = nowMs
    request.expiry = this.#ctx.after(waitMs, '$expire', request)
    this.#limits.enter('pending', request.priority)
    this.#queue.add(request)
  }

  /** Removes the next request to be served; null when none may be sent. */
  take(): Request | null {
    for (let request = this.#next(); request !== null; request = this.#next()) {
      if (request.doubt !== null || this.#admission.admit(request, this.size)) return request
      this.expired++
    }
    return null
  }

  #next(): Request | null {
    const isOverloaded = this.#shedding?.isOverloaded(this.#ctx.clock.now()) ?? false
    const request = this.#queue.take(isOverloaded, (priority) => this.#limits.hasRoom('inFlight', priority))
    if (request !== null) this.#left(request)
    if (this.size === 0) this.#isAtRest = true
    return request
  }

  #left(request: Request): void {
    request.expiry?.cancel()
    this.#limits.leave('pending', request.priority)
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
  expire(request: Request, targets: number): void {
    if (!this.#queue.remove(request)) return
    this.#left(request)
    this.#admission.expired(request, this.#ctx.clock.now() - request.waitsSinceMs)
    this.#timedOut(request, targets)
  }

  /** While the queue is overloaded, rejects all that have waited longer than is allowed now. */
  shed(targets: number): void {
    const nowMs = this.#ctx.clock.now()
    if (this.#shedding === null || !this.#shedding.isOverloaded(nowMs)) return
    const sinceMs = nowMs - this.#shedding.waitMs
    for (const request of this.#queue.takeLate(({ waitsSinceMs }) => waitsSinceMs < sinceMs)) {
      this.#left(request)
      this.#timedOut(request, targets)
    }
  }

  #timedOut(request: Request, targets: number): void {
    this.expired++
    const waitedMs = this.#ctx.clock.now() - request.waitsSinceMs
    this.dismiss(request, new QueueTimeoutError(this.#ctx.self.path, waitedMs, targets))
  }

  /** Rejects all that wait: the balancer ends. */
  close(): void {
    for (const request of this.#queue.takeLate(() => true)) this.rejectClosed(request)
  }

  /** Rejects a request that would have to wait although the balancer ends. */
  rejectClosed(request: Request): void {
    this.dismiss(request, new QueueClosedError(this.#ctx.self.path))
  }

  /** Answers a request with an error. A tell has no asker, so it is logged. */
  dismiss({ name, reply, doubt }: Request, error: TroupeError): void {
    if (reply === null) warnLimited(this.#ctx, rejectedTell(name), error, 'rejected')
    reply?.reject(doubt ?? error)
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

/** Maximum of values that are counted of a payload. */
const MAX_VALUES = 1_000
/** Bytes that an object costs besides its content. */
const OBJECT_BYTES = 32

/**
 * About how many bytes a payload holds. A number counts 8, a string 2 for each character, a byte array its length,
 * an object the sum of its first 1,000 values. O(values counted).
 */
export function payloadSize(payload: unknown): number {
  let sizeBytes = 0
  const left: unknown[] = [payload]
  for (let seen = 0; left.length > 0 && seen < MAX_VALUES; seen++) {
    const value = left.pop()
    if (typeof value === 'string') sizeBytes += 2 * value.length
    else if (value instanceof ArrayBuffer || ArrayBuffer.isView(value)) sizeBytes += value.byteLength
    else if (typeof value === 'object' && value !== null) sizeBytes += OBJECT_BYTES + pushContent(value, left)
    else sizeBytes += 8
  }
  return sizeBytes
}

/** @returns bytes of the keys */
function pushContent(value: object, left: unknown[]): number {
  const most = left.length + MAX_VALUES
  if (value instanceof Map || value instanceof Set || Array.isArray(value)) {
    for (const item of value) {
      if (left.length >= most) break
      if (value instanceof Map) left.push(...(item as [unknown, unknown]))
      else left.push(item)
    }
    return 0
  }
  let sizeBytes = 0
  for (const key in value) {
    if (left.length >= most) break
    if (!Object.hasOwn(value, key)) continue
    sizeBytes += 2 * key.length
    left.push((value as Readonly<Record<string, unknown>>)[key])
  }
  return sizeBytes
}
