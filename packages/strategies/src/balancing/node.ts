import {
  type Actor,
  AskError,
  actor,
  alwaysResume,
  type Caller,
  type Context,
  type Deferred,
  type Protocol,
  type Ref,
  type Supervision,
} from '@troupe/core'
import {
  captureContext,
  type EarlierQueue,
  hosted,
  inFrontOf,
  isStopping,
  relayedByRouter,
  throughQueue,
  waitingFor,
} from '@troupe/core/hooks/internal'
import { askingFor, checkOptions, defined, is, isOverloaded } from '@troupe/core/internal'
import { checkActor, supervisionOf } from '../check-actor.ts'
import { type AnyProtocol, refuse, withRole } from '../relay.ts'
import { type Load, type Reporting, SERVICE_NAME } from './chooser.ts'
import { NodeDrainingError, NodeFullError, UnknownControlError } from './errors.ts'
import { QueueAdmission, type QueuedRequest } from './requests/queue-admission.ts'
import { recentMean } from './strategy.ts'
import { announceWeight, isWeight } from './targets/weights.ts'
import { verdictOf } from './verdict.ts'

/** The limits of a node, and the supervision of its service. */
export interface NodeOptions {
  /**
   * Maximum number of requests in the service. Default 64. A service whose handler returns a promise handles one
   * request at a time in any case. Answer with `ctx.reply()`, or use a `pool`, to handle several.
   */
  readonly maxInFlight?: number
  /** Maximum number of requests that wait for the service. Further ones fail with NODE_FULL. Default 256. */
  readonly maxQueued?: number
  /**
   * How long a tell may occupy the service, in ms. One whose handler has taken over the answer with `ctx.reply()` does so
   * until that is settled. Default 30,000.
   */
  readonly tellTimeoutMs?: number
  /** Its weight in the balancers and groups that `follow` it, unless `$add` gives it another one. Default 1. */
  readonly weight?: number
  /** The supervision of the service. Default: its own, or it resumes after a failure. The node stops when its service does. */
  readonly supervise?: Supervision
}

/** Small enough that requests in a burst wait for a few turns. Further ones go to another node. */
const DEFAULTS = { maxInFlight: 64, maxQueued: 256, tellTimeoutMs: 30_000 } as const

/** The messages of a node besides those of its service. */
export interface NodeControl {
  $report: () => NodeReport
  /** Rejects new requests from now on, returns when all accepted ones are answered, and then stops the node. */
  $drain: () => void
}

/** The state of a node at one moment. */
export interface NodeReport {
  readonly inFlight: number
  readonly queued: number
  readonly maxInFlight: number
  readonly draining: boolean
  /** Since its start: requests that were answered, that failed in the service, and that were rejected. */
  readonly answered: number
  readonly failed: number
  readonly refused: number
}

interface Inner extends NodeControl, Reporting {
  $ended: () => void
}

interface Waiting extends QueuedRequest {
  readonly payload: unknown
  readonly caller: Caller | null
  readonly reply: Deferred<unknown>
  /** Whether the answer includes the load of this node. */
  readonly reports: boolean
  readonly isTold: boolean
}

/**
 * Hosts a service. It limits the number of requests in the service, queues some more, rejects the rest, reports its
 * load, and drains. It has the protocol of the service. A request costs one more ask.
 *
 * A node that stops rejects the requests that its service has not begun, so that a balancer sends them to another
 * node. Those in progress may finish until `stopTimeoutMs`.
 *
 * A request that times out frees its place, although the service may still be busy with it. A rejected tell is counted
 * and logged.
 *
 * @param service an actor without `args`. For one with settings write a function: `node(orders({ currency: 'EUR' }))`
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function node<P>(service: Actor<P>, options?: NodeOptions): Actor<P & NodeControl>
export function node(service: Actor<AnyProtocol>, options: NodeOptions = {}): Actor<NodeControl> {
  checkActor('node', 'service', service)
  checkOptions('node', options, {
    maxInFlight: is.integer(1),
    maxQueued: is.integer(0),
    tellTimeoutMs: is.number(1),
    weight: isWeight,
    supervise: is.objectWith('a strategy, such as oneForOne()', 'supervise'),
  })
  const token: Protocol<Inner> = { id: service.id }
  const definition = actor(
    token,
    (ctx) => {
      if (options.weight !== undefined) announceWeight(ctx, options.weight)
      const ref = ctx.spawn(withRole('service', hosted(service)), {
        name: SERVICE_NAME,
        supervise: supervisionOf(service, options.supervise),
      })
      ctx.watch(ref, '$ended')
      return new Node(ctx, ref, { ...DEFAULTS, ...defined(options) })
    },
    { supervise: alwaysResume },
  )
  return withRole('node', inFrontOf([service], definition))
}

class Node {
  readonly #ctx: Context<Inner>
  readonly #service: Ref<AnyProtocol>
  readonly #limits: Required<Omit<NodeOptions, 'supervise' | 'weight'>>
  readonly #meter = new ServiceMeter()
  readonly #admission: QueueAdmission
  #waiting: Waiting[] = []
  /** No waiting request expires before this time. */
  #nextExpiryMs = Number.POSITIVE_INFINITY
  #inFlight = 0
  #answered = 0
  #failed = 0
  #refused = 0
  /** The callers that wait for the end of draining; null before it begins. */
  #drained: Deferred<void>[] | null = null
  #whenIdle: (() => void) | null = null
  readonly #forService: EarlierQueue['node'] = {
    backlogFactor: () => 1 + this.#waiting.length / this.#limits.maxInFlight,
    waitedAtService: (timeoutMs, hasGrown) => this.#admission.waitedAtService(timeoutMs, hasGrown),
  }

  constructor(
    ctx: Context<Inner>,
    service: Ref<AnyProtocol>,
    limits: Required<Omit<NodeOptions, 'supervise' | 'weight'>>,
  ) {
    this.#ctx = ctx
    this.#service = service
    this.#limits = limits
    this.#admission = new QueueAdmission(ctx)
    // At once, and not after the service has finished. Meanwhile, other nodes can begin these requests.
    ctx.signal.addEventListener('abort', () => this.#close())
    // The service has stopped by then, and its last answers are in the mailbox of this node.
    ctx.onStop(() => this.#lastAnswers())
  }

  unhandled(name: string, payload: unknown): unknown {
    if (name.startsWith('$')) return refuse(this.#ctx, name, new UnknownControlError(this.#ctx.self.path, name))
    return this.#accept(name, payload, false)
  }

  $serve([name, payload, atMost = Number.POSITIVE_INFINITY]: readonly [string, unknown, number?]): never {
    // This is not an error: the caller prefers another node.
    if (this.#inFlight + this.#waiting.length > atMost) return this.$load() as never
    // The type of the answer is only known when the service has answered.
    return this.#accept(name, payload, true) as never
  }

  $load(): Load {
    return [this.#inFlight + this.#waiting.length, this.#meter.meanMs]
  }

  #accept(name: string, payload: unknown, reports: boolean): unknown {
    const { self, remainingMs, clock, caller } = this.#ctx
    const { maxInFlight, maxQueued, tellTimeoutMs } = this.#limits
    if (this.#drained !== null) return this.#refuse(name, new NodeDrainingError(self.path))
    if (this.#inFlight >= maxInFlight && this.#waiting.length >= maxQueued) this.#dropExpired()
    if (this.#inFlight >= maxInFlight && this.#waiting.length >= maxQueued) {
      if (remainingMs !== null) this.#admission.wasFull()
      return this.#refuse(name, this.#fullError())
    }
    const dueMs = clock.now() + (remainingMs ?? tellTimeoutMs)
    const isTold = remainingMs === null
    const waiting = {
      name,
      payload,
      caller,
      reply: this.#ctx.reply(),
      dueMs,
      reports,
      isTold,
      context: captureContext(this.#ctx),
      arrival: null,
      onEnd: null,
    }
    if (this.#inFlight < maxInFlight) {
      if (!isTold) this.#admission.bypass(waiting)
      this.#serve(waiting)
    } else {
      if (!isTold) this.#admission.enter(waiting)
      this.#waiting.push(waiting)
      this.#nextExpiryMs = Math.min(this.#nextExpiryMs, dueMs)
    }
    return waiting.reply
  }

  $report(): NodeReport {
    return {
      inFlight: this.#inFlight,
      queued: this.#waiting.length,
      maxInFlight: this.#limits.maxInFlight,
      draining: this.#drained !== null,
      answered: this.#answered,
      failed: this.#failed,
      refused: this.#refused,
    }
  }

  $drain(): Deferred<void> {
    const reply = this.#ctx.reply<void>()
    this.#drained ??= []
    this.#drained.push(reply)
    this.#endIfDrained()
    return reply
  }

  $ended(): void {
    this.#ctx.stop()
  }

  #refuse(name: string, error: NodeFullError | NodeDrainingError): unknown {
    this.#refused++
    return refuse(this.#ctx, name, error)
  }

  #serve({ name, payload, caller, reply, dueMs, reports, isTold, arrival, onEnd }: Waiting): void {
    const nowMs = this.#ctx.clock.now()
    if (this.#inFlight++ === 0) this.#meter.began(nowMs)
    const timeoutMs = Math.max(1, dueMs - nowMs)
    const options = askingFor(caller, waitingFor(reply, timeoutMs), isTold)
    const waitedMs = arrival === null ? 0 : arrival.timeoutMs - timeoutMs
    const queue = { waitedMs, roundTripMs: arrival?.roundTripMs ?? 0, node: this.#forService }
    this.#service.ask(name, payload, throughQueue(options, queue)).then(
      (value) => {
        onEnd?.()
        this.#answered++
        this.#inFlight--
        this.#meter.answered(this.#ctx.clock.now())
        reply.resolve(reports ? [value, ...this.$load()] : value)
        this.#next()
      },
      (error) => {
        const refusal = this.#refusalFor(error)
        if (refusal === null && !isOverloaded(error.cause)) this.#failed++
        else this.#refused++
        if (error.outcome !== 'not-sent' || error.reason === 'timeout') onEnd?.()
        // Not measured: a service that fails fast is not fast.
        this.#inFlight--
        reply.reject(refusal ?? relayedByRouter(error))
        this.#next()
      },
    )
  }

  /** Returns the error for a request that the service has never seen, as if the node had rejected it. */
  #refusalFor(error: unknown): NodeFullError | NodeDrainingError | null {
    if (!(error instanceof AskError) || error.outcome !== 'not-sent') return null
    const verdict = verdictOf(error)
    // A running service has forwarded the request to an actor that is away.
    const isEnding = this.#ctx.signal.aborted || isStopping(this.#service)
    if (verdict === 'away' && isEnding) return new NodeDrainingError(this.#ctx.self.path)
    return verdict === 'full' ? this.#fullError() : null
  }

  #fullError(): NodeFullError {
    return new NodeFullError(this.#ctx.self.path, this.#limits.maxInFlight, this.#limits.maxQueued)
  }

  /** Rejects all requests that were not passed to the service. */
  #close(): void {
    for (const { reply } of this.#waiting) reply.reject(new NodeDrainingError(this.#ctx.self.path))
    this.#waiting = []
  }

  #lastAnswers(): void | Promise<void> {
    if (this.#inFlight === 0) return
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#whenIdle = resolve
    return promise
  }

  #next(): void {
    if (this.#inFlight === 0) this.#whenIdle?.()
    if (this.#ctx.signal.aborted) return
    this.#dropExpired()
    const next = this.#take()
    if (next !== undefined) next.context(() => this.#serve(next))
    this.#endIfDrained()
  }

  /** Removes the next request that can still be answered in time. */
  #take(): Waiting | undefined {
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      if (this.#admission.admit(next, this.#waiting.length)) return next
      this.#refused++
    }
    return undefined
  }

  /** Drops requests whose callers have timed out. */
  #dropExpired(): void {
    const now = this.#ctx.clock.now()
    if (now < this.#nextExpiryMs) return
    this.#nextExpiryMs = Number.POSITIVE_INFINITY
    this.#waiting = this.#waiting.filter(({ dueMs, reply }) => {
      if (dueMs <= now) reply.reject(this.#fullError())
      else this.#nextExpiryMs = Math.min(this.#nextExpiryMs, dueMs)
      return dueMs > now
    })
  }

  #endIfDrained(): void {
    if (this.#drained === null || this.#inFlight > 0 || this.#waiting.length > 0) return
    for (const reply of this.#drained) reply.resolve()
    this.#drained = []
    this.#ctx.stop()
  }
}

/**
 * Measures for how long one request occupies the service: busy time divided by successful answers. For a service that
 * handles k requests at a time, this is a k-th of the duration of one. Multiplied by the present requests, it
 * approximates the wait of a new one.
 *
 * @see Denning & Buzen 1978, "The Operational Analysis of Queueing Network Models", utilization law
 */
export class ServiceMeter {
  #answers = 0
  #busySinceMs = 0
  #meanMs = 0

  /** The mean of about the last 32 answers, in ms; null before the first one. */
  get meanMs(): number | null {
    return this.#answers === 0 ? null : this.#meanMs
  }

  /** The service was idle, and has work now. */
  began(nowMs: number): void {
    this.#busySinceMs = nowMs
  }

  answered(nowMs: number): void {
    this.#answers++
    const spentMs = nowMs - this.#busySinceMs
    this.#busySinceMs = nowMs
    this.#meanMs = recentMean(this.#meanMs, spentMs, this.#answers)
  }
}
