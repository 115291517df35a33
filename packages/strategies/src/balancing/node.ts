import {
  type Actor,
  AskError,
  actor,
  alwaysResume,
  type Caller,
  type Cancellable,
  type Context,
  type Deferred,
  type Protocol,
  type Ref,
  type Supervision,
} from '@troupe/core'
import {
  type AskListener,
  acceptsUndecoded,
  askWith,
  asRouter,
  CARRIES,
  captureContext,
  checkOptions,
  decoded,
  defined,
  type EarlierQueue,
  Fifo,
  finishBeforeStop,
  hosted,
  inFrontOf,
  is,
  isOverloaded,
  isStopping,
  passageFor,
  queuedFor,
  relayedByRouter,
  TrackedTell,
  takesUndecoded,
  Undecoded,
} from '@troupe/core/internal/kernel'
import { checkActor, supervisionOf } from '../check-actor.ts'
import { type AnyProtocol, dropTell, refuse, warnOfTell, withRole } from '../relay.ts'
import { type Load, type Reporting, SERVICE_NAME } from './chooser.ts'
import { NodeDrainingError, NodeFullError, UnknownControlError } from './errors.ts'
import { payloadSize } from './requests/payload-size.ts'
import { QueueAdmission, type QueuedRequest } from './requests/queue-admission.ts'
import { TellBudget } from './requests/tell-budget.ts'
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
  /** Maximum number of asks that wait for the service. Further ones fail with NODE_FULL. Default 256. */
  readonly maxQueued?: number
  /**
   * How long a tell counts as in flight if its handler has called `ctx.reply()` and does not settle it, in ms. Default 30,000.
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
  $overdue: (tell: TrackedTell) => void
}

interface Ask extends QueuedRequest {
  readonly payload: unknown
  readonly caller: Caller | null
  readonly reply: Deferred<unknown>
  /** Whether the answer includes the load of this node. */
  readonly reports: boolean
  /** The number of tells that were queued before it, since the start. */
  readonly tellsBefore: number
}

interface Tell extends Pick<Ask, 'name' | 'payload' | 'caller' | 'context'> {
  sizeBytes: number
}

/**
 * Hosts a service. It limits the number of requests in the service, queues some more, rejects the rest, reports its
 * load, and drains. It has the protocol of the service.
 *
 * A node that stops rejects the asks that its service has not begun, so that a balancer sends them to another node; with `drain`
 * it serves them. Its tells, and the asks in progress, may finish until `stopTimeoutMs`.
 *
 * Tells wait in order with the asks, up to 256 MiB; beyond that `tell` returns false. An ask that times out frees its place, although
 * the service may still be busy with it.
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
  return withRole('node', asRouter(inFrontOf([service], definition)))
}

class Node {
  readonly #ctx: Context<Inner>
  readonly #service: Ref<AnyProtocol>
  readonly #limits: Required<Omit<NodeOptions, 'supervise' | 'weight'>>
  readonly #meter = new ServiceMeter()
  readonly #admission: QueueAdmission
  readonly #budget: TellBudget
  readonly #becameIdle: () => void
  #asks: Ask[] = []
  readonly #tells = new Fifo()
  /** The number of tells that have left the queue, since the start. */
  #tellsTaken = 0
  /** The tells that count as in flight, each with the timer of its `tellTimeoutMs`. */
  readonly #openTells = new Map<TrackedTell, Cancellable>()
  #isClosed = false
  /** No waiting ask expires before this time. */
  #nextExpiryMs = Number.POSITIVE_INFINITY
  #inFlight = 0
  #answered = 0
  #failed = 0
  #refused = 0
  /** The callers that wait for the end of draining; null before it begins. */
  #drained: Deferred<void>[] | null = null
  #whenIdle: (() => void) | null = null
  /** The queue of this node, as the service sees it for an ask that has not waited. */
  readonly #bypassed: EarlierQueue = {
    waitedMs: 0,
    roundTripMs: 0,
    node: {
      backlogFactor: () => 1 + this.#queued / this.#limits.maxInFlight,
      waitedAtService: (timeoutMs, hasGrown) => this.#admission.waitedAtService(timeoutMs, hasGrown),
    },
  }
  readonly #outcomes: Outcomes = {
    answered: (ask, value) => this.#askAnswered(ask, value),
    failed: (ask, error) => this.#askFailed(ask, error),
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
    this.#budget = new TellBudget(ctx)
    this.#becameIdle = finishBeforeStop(ctx.self, {
      isFinished: (isDrain) => this.#isFinished(isDrain),
      close: () => this.#close(),
    })
    // The service has stopped by then, and its last answers are in the mailbox of this node.
    ctx.onStop(() => this.#lastAnswers())
  }

  unhandled(name: string, payload: unknown): unknown {
    if (name.startsWith('$')) return refuse(this.#ctx, name, new UnknownControlError(this.#ctx.self.path, name))
    return this.#accept(name, payload, false)
  }

  [CARRIES](name: string): boolean {
    return !name.startsWith('$') && takesUndecoded(this.#service, name)
  }

  $serve([name, payload, atMost = Number.POSITIVE_INFINITY]: readonly [string, unknown, number?]): never {
    // This is not an error: the caller prefers another node.
    if (this.#inFlight + this.#queued > atMost) return this.$load() as never
    // The type of the answer is only known when the service has answered.
    return this.#accept(name, payload, true) as never
  }

  $load(): Load {
    return [this.#inFlight + this.#queued, this.#meter.meanMs]
  }

  get #queued(): number {
    return this.#asks.length + this.#tells.size
  }

  get #hasRoom(): boolean {
    return this.#inFlight < this.#limits.maxInFlight
  }

  #accept(name: string, payload: unknown, reports: boolean): unknown {
    const { self, remainingMs, clock, caller } = this.#ctx
    if (this.#drained !== null) return this.#refuse(name, new NodeDrainingError(self.path))
    const context = captureContext(this.#ctx)
    if (remainingMs === null)
      return this.#acceptTell({ name, payload: decoded(payload), caller, context, sizeBytes: 0 })
    if (this.#isFull(remainingMs)) this.#dropExpired()
    if (this.#isFull(remainingMs)) {
      this.#admission.wasFull()
      return this.#refuse(name, this.#fullError())
    }
    const nowMs = clock.now()
    const ask = {
      name,
      payload,
      caller,
      reply: this.#ctx.reply(),
      dueMs: nowMs + remainingMs,
      reports,
      tellsBefore: this.#tellsTaken + this.#tells.size,
      context,
      arrival: null,
      onEnd: null,
    }
    if (this.#hasRoom) {
      this.#admission.bypass(ask)
      this.#serveAsk(ask, nowMs)
    } else {
      this.#admission.enter(ask)
      this.#asks.push(ask)
      this.#nextExpiryMs = Math.min(this.#nextExpiryMs, ask.dueMs)
    }
    return ask.reply
  }

  /** An ask may follow any number of tells, unless it would time out behind them. */
  #isFull(remainingMs: number): boolean {
    const { maxQueued } = this.#limits
    if (this.#hasRoom || this.#queued < maxQueued) return false
    return this.#asks.length >= maxQueued || this.#tells.size * this.#meter.tellMs > remainingMs
  }

  #acceptTell(tell: Tell): void {
    if (this.#hasRoom) return void this.#serveTell(tell)
    tell.sizeBytes = payloadSize(tell.payload)
    this.#budget.take(tell.sizeBytes)
    this.#tells.push(tell, undefined)
  }

  $report(): NodeReport {
    return {
      inFlight: this.#inFlight,
      queued: this.#queued,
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
    this.#budget.close(new NodeDrainingError(this.#ctx.self.path))
    this.#endIfDrained()
    return reply
  }

  $ended(): void {
    this.#ctx.stop()
  }

  $overdue(tell: TrackedTell): void {
    if (!this.#openTells.has(tell)) return
    // The tell may still be in the service's mailbox.
    if (queuedFor(this.#service) !== 0) return void this.#limitTime(tell)
    tell.endWait()
    this.#tellEnded(tell)
  }

  #refuse(name: string, error: NodeFullError | NodeDrainingError): unknown {
    this.#refused++
    return refuse(this.#ctx, name, error)
  }

  #serveTell({ name, payload, caller }: Tell): void {
    if (this.#inFlight++ === 0) this.#meter.began(this.#ctx.clock.now())
    const tell = new TrackedTell(this.#service, name, payload, caller)
    this.#limitTime(tell)
    tell.ended.then(
      () => {
        this.#answered++
        this.#meter.handledTell(this.#ctx.clock.now())
        this.#tellEnded(tell)
      },
      (error) => {
        // The runtime has made a dead letter of it.
        if (error.outcome === 'not-sent') warnOfTell(this.#ctx, name, error)
        this.#failed++
        this.#tellEnded(tell)
      },
    )
  }

  #limitTime(tell: TrackedTell): void {
    this.#openTells.set(tell, this.#ctx.after(this.#limits.tellTimeoutMs, '$overdue', tell))
  }

  #tellEnded(tell: TrackedTell): void {
    this.#openTells.get(tell)?.cancel()
    if (!this.#openTells.delete(tell)) return
    this.#inFlight--
    this.#next()
  }

  #serveAsk(ask: Ask, nowMs: number): void {
    const { name, payload, caller, reply, dueMs, arrival } = ask
    if (this.#inFlight++ === 0) this.#meter.began(nowMs)
    const timeoutMs = Math.max(1, dueMs - nowMs)
    const queue =
      arrival === null
        ? this.#bypassed
        : { waitedMs: arrival.timeoutMs - timeoutMs, roundTripMs: arrival.roundTripMs, node: this.#bypassed.node }
    const passage = passageFor(this.#ctx, reply, timeoutMs, caller).through(queue)
    // The service may have another handler than at the arrival of the ask.
    const sent = payload instanceof Undecoded && !this[CARRIES](name) ? payload.decode() : payload
    askWith(this.#service, name, sent, passage, new ServiceAsk(this.#outcomes, ask))
  }

  #askAnswered({ reply, reports, onEnd }: Ask, value: unknown): void {
    onEnd?.()
    this.#answered++
    this.#inFlight--
    this.#meter.answered(this.#ctx.clock.now())
    reply.resolve(reports ? [value, ...this.$load()] : value)
    this.#next()
  }

  #askFailed({ reply, onEnd }: Ask, error: AskError): void {
    const refusal = this.#refusalFor(error)
    if (refusal === null && !isOverloaded(error.cause)) this.#failed++
    else this.#refused++
    if (error.outcome !== 'not-sent' || error.reason === 'timeout') onEnd?.()
    // Not measured: a service that fails fast is not fast.
    this.#inFlight--
    reply.reject(refusal ?? relayedByRouter(error))
    this.#next()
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

  /** Whether the stop may go on to the service. A plain stop rejects waiting asks immediately, so that other nodes can begin them. */
  #isFinished(isDrain: boolean): boolean {
    if (!isDrain) this.#rejectAsks()
    // The service finishes the asks that it has in its own stop.
    return isStopping(this.#service) || this.#queued + this.#openTells.size === 0
  }

  /** Rejects all requests that were not passed to the service. */
  #close(): void {
    this.#isClosed = true
    this.#rejectAsks()
    const error = new NodeDrainingError(this.#ctx.self.path)
    while (this.#tells.size > 0) dropTell(this.#ctx, this.#takeTell(), 'stopped', error)
  }

  #rejectAsks(): void {
    for (const { reply } of this.#asks.splice(0)) reply.reject(new NodeDrainingError(this.#ctx.self.path))
  }

  #lastAnswers(): void | Promise<void> {
    if (this.#inFlight === 0) return
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#whenIdle = resolve
    return promise
  }

  #next(): void {
    if (this.#inFlight === 0) this.#whenIdle?.()
    if (this.#isClosed) return
    if (this.#asks.length > 0) this.#dropExpired()
    if (this.#queued > 0) this.#serveQueued()
    if (this.#inFlight === 0) this.#becameIdle()
    this.#endIfDrained()
  }

  #serveQueued(): void {
    const ask = this.#takeAsk()
    if (ask !== undefined) ask.context(() => this.#serveAsk(ask, this.#ctx.clock.now()))
    else if (this.#tells.size > 0) {
      const tell = this.#takeTell()
      tell.context(() => this.#serveTell(tell))
    }
  }

  /** Removes the next ask that can still be answered in time, unless a tell comes first. */
  #takeAsk(): Ask | undefined {
    while (this.#asks.length > 0 && this.#asks[0]!.tellsBefore <= this.#tellsTaken) {
      const ask = this.#asks.shift()!
      if (this.#admission.admit(ask, this.#queued)) return ask
      this.#refused++
    }
    return undefined
  }

  #takeTell(): Tell {
    this.#tells.take()
    const tell = this.#tells.head as Tell
    this.#tells.forget()
    this.#tellsTaken++
    this.#budget.release(tell.sizeBytes)
    return tell
  }

  /** Drops requests whose callers have timed out. */
  #dropExpired(): void {
    const now = this.#ctx.clock.now()
    if (now < this.#nextExpiryMs) return
    this.#nextExpiryMs = Number.POSITIVE_INFINITY
    this.#asks = this.#asks.filter(({ dueMs, reply }) => {
      if (dueMs <= now) reply.reject(this.#fullError())
      else this.#nextExpiryMs = Math.min(this.#nextExpiryMs, dueMs)
      return dueMs > now
    })
  }

  #endIfDrained(): void {
    if (this.#drained === null || this.#inFlight + this.#queued > 0) return
    for (const reply of this.#drained) reply.resolve()
    this.#drained = []
    this.#ctx.stop()
  }
}

interface Outcomes {
  answered(ask: Ask, value: unknown): void
  failed(ask: Ask, error: AskError): void
}

/** An ask of the node to its service. */
class ServiceAsk implements AskListener {
  readonly #outcomes: Outcomes
  readonly #ask: Ask

  constructor(outcomes: Outcomes, ask: Ask) {
    this.#outcomes = outcomes
    this.#ask = ask
  }

  get acceptsUndecoded(): boolean {
    return acceptsUndecoded(this.#ask.reply)
  }

  answered(value: unknown): void {
    this.#outcomes.answered(this.#ask, value)
  }

  failed(error: unknown): void {
    this.#outcomes.failed(this.#ask, error as AskError)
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
  #tells = 0
  /** The mean of the tells alone, which may be far cheaper than the asks. */
  tellMs = 0

  /** The mean of about the last 32 answers, in ms; null before the first one. */
  get meanMs(): number | null {
    return this.#answers === 0 ? null : this.#meanMs
  }

  /** The service was idle, and has work now. */
  began(nowMs: number): void {
    this.#busySinceMs = nowMs
  }

  handledTell(nowMs: number): void {
    this.tellMs = recentMean(this.tellMs, nowMs - this.#busySinceMs, ++this.#tells)
    this.answered(nowMs)
  }

  answered(nowMs: number): void {
    this.#answers++
    const spentMs = nowMs - this.#busySinceMs
    this.#busySinceMs = nowMs
    this.#meanMs = recentMean(this.#meanMs, spentMs, this.#answers)
  }
}
