import {
  type AnyRef,
  actor,
  type Caller,
  type Context,
  type Deferred,
  type Handlers,
  InvalidOptionError,
  type Message,
  type Ref,
} from '@troupe/core'
import {
  captureContext,
  Forwarded,
  is,
  type OptionCheck,
  passageFor,
  type RequestContext,
  relay,
  relayedByRouter,
  type SharedQueue,
  threadLoadOf,
} from '@troupe/core/internal/kernel'
import { isNodeDown } from '@troupe/core/internal/network'
import { type AnyProtocol, passOn, refuse, refuseObserver, warnOfTell } from '../../relay.ts'
import { Chooser } from '../chooser.ts'
import { NoRouteesError, QueueClosedError, UnknownControlError } from '../errors.ts'
import { type KeyFinder, keyBy, keyOfPayload, requiringKeys } from '../key-of-payload.ts'
import { type BalancingChoice, feedbackOf, tiesKeys, withRandom } from '../strategy.ts'
import type { Member } from '../targets/member.ts'
import { type EndNotices, TargetSet } from '../targets/target-set.ts'

/** How a router chooses. */
export interface RouterOptions {
  /**
   * Chooses the routee for each message. The router counts each ask until it ends. Errors reach the
   * caller unchanged. It only forwards asks for a strategy that needs no feedback, such as `RoundRobin`.
   *
   * Tells and messages that bypass the router never count as in flight.
   */
  readonly strategy: BalancingChoice
  /** Finds the key of a message, for strategies that use one. Default: a string payload, or its `key`. A payload without one is refused. */
  readonly key?: KeyFinder
}

/** Checks of the options that may be left out. */
export const routerChecks: Readonly<Record<string, OptionCheck>> = { key: is.function }

/** The messages of a router besides its routees' protocol. */
export interface RouterControl<P> {
  /**
   * Tells one message to every routee: `['note', 'text']`. Answers with their number; their own answers are dropped.
   */
  $broadcast: (message: Message<P>) => number
  $report: () => RouterReport
}

/** A router at one moment. */
export interface RouterReport {
  readonly strategy: string
  readonly routees: readonly {
    readonly ref: AnyRef
    /** Strategies place keys by this name: a successor has the same. */
    readonly id: string
    readonly weight: number
    /** Asks that it has not answered yet; null where the strategy does not need them counted. */
    readonly inFlight: number | null
  }[]
}

/** Messages of the runtime to the actor of a router. */
export interface RouterNotices extends EndNotices {
  $probe: () => void
}

type RouterHandlers = Handlers<RouterControl<AnyProtocol> & RouterNotices> & {
  readonly unhandled: (name: string, payload: unknown) => unknown
}

/** Has no handlers, so that messages without a routee become dead letters. Their path gives the reason. */
const nobody = actor('no-routees', () => ({}))

/**
 * Forwards each message to one of several routees, chosen by a strategy: the common part of `pool` and `group`. It sends
 * nothing twice, and queues only for threads. Forwarding makes no promise, except for asks that the strategy counts.
 */
export class Router {
  readonly targets: TargetSet
  /** Null unless the routees are threads that take their messages from one queue. */
  readonly queue: SharedQueue | null
  readonly #ctx: Context<RouterNotices>
  readonly #chooser: Chooser<Member>
  readonly #key: KeyFinder
  readonly #counts: boolean
  #open: ((targets: TargetSet) => Promise<void>) | null
  #nobody: Ref<Record<never, never>> | null = null

  /**
   * @param open adds the first targets. The first message awaits it, so that later ones keep their order. Null where all
   *   targets are known from the start
   * @param queueFor creates the shared queue of a pool of threads
   */
  constructor(
    ctx: Context<RouterNotices>,
    { strategy, key = keyOfPayload }: RouterOptions,
    open: ((targets: TargetSet) => Promise<void>) | null,
    queueFor?: (pool: AnyRef) => SharedQueue,
  ) {
    this.targets = new TargetSet(ctx)
    this.#ctx = ctx
    this.#chooser = new Chooser(withRandom(strategy, ctx.random), ctx.clock, this.targets)
    // The next idle thread is the one with the least connections, so the queue only delays that strategy's choice.
    this.queue = (this.#chooser.strategy.name === 'least-connections' && queueFor?.(ctx.self)) || null
    this.#key = this.#chooser.strategy.byKey === true ? requiringKeys(key) : key
    const { probeEveryMs } = this.#chooser.strategy
    this.#counts = feedbackOf(this.#chooser.strategy) !== 'nothing'
    this.#open = open
    if (probeEveryMs !== undefined) ctx.every(probeEveryMs, '$probe')
    if (this.#counts) ctx.onStop(() => this.targets.idle())
  }

  /** The messages that every router answers alike, for the handlers of its actor. */
  get handlers(): RouterHandlers {
    return {
      unhandled: (name, payload) => this.#route(name, payload),
      $broadcast: (message) => this.#broadcast(message),
      $report: () => this.whenOpen(() => this.#report()),
      $ended: ({ ref }) => this.targets.drop(ref),
      $probe: () => this.#probe(),
    }
  }

  /** Acts now, or when the first targets are known: the handler then returns a promise. */
  whenOpen<R>(act: () => R): R | Promise<R> {
    return this.#open === null ? act() : this.#opened(act)
  }

  /** Makes the next message await `open`, like the first one. */
  reopen(open: (targets: TargetSet) => Promise<void>): void {
    this.#open ??= open
  }

  async #opened<R>(act: () => R): Promise<R> {
    await this.#open?.(this.targets)
    this.#open = null
    return act()
  }

  #route(name: string, payload: unknown): unknown {
    if (this.#open !== null) return this.#routeWhenOpen(name, payload)
    if (name.startsWith('$')) return refuse(this.#ctx, name, new UnknownControlError(this.#ctx.self.path, name))
    const refused = refuseObserver(this.#ctx, name, payload)
    if (refused !== null) return refused
    if (this.queue?.bypasses(name) === false && this.targets.size > 0) {
      this.queue.add(name, payload)
      return Forwarded.instance
    }
    const { remainingMs } = this.#ctx
    let target: Member | undefined
    try {
      // A tell has no asker to keep waiting: it may go to a routee that restarts.
      target = this.#pick(name, payload, remainingMs === null)
    } catch (error) {
      return refuse(this.#ctx, name, error)
    }
    if (target === undefined) return this.#routeToNobody(name, payload, remainingMs !== null)
    if (remainingMs === null && isNodeDown(target.ref)) {
      // The notice of its end waits behind the other messages.
      this.targets.drop(target.ref)
      return this.#route(name, payload)
    }
    if (remainingMs === null) return passOn(this.#ctx, target.ref, name, payload, this.#ctx.caller)
    if (this.#counts) return this.#relay(target, name, payload, remainingMs)
    return relay(this.#ctx, target.ref, name, payload)
  }

  #routeWhenOpen(name: string, payload: unknown): Promise<unknown> {
    return this.#opened(() => this.#route(name, payload))
  }

  #pick(name: string, payload: unknown, mayWait: boolean): Member | undefined {
    const key = keyBy(this.#key, name, payload)
    const isTied = key !== undefined && tiesKeys(this.#chooser.strategy)
    // A router takes no target out for a time, so availability does not depend on the clock.
    const targets = isTied ? this.targets.all : this.targets.available(0)
    return this.#chooser.pick(targets, key, this.#counts ? this.#ctx.clock.now() : 0, mayWait)
  }

  #broadcast(message: Message<AnyProtocol>): number | Promise<number> | Forwarded {
    if (!Array.isArray(message) || typeof message[0] !== 'string') {
      const expected = 'an array of a message name and its payload'
      return refuse(this.#ctx, '$broadcast', new InvalidOptionError('$broadcast', 'message', expected, message))
    }
    return this.whenOpen(() => {
      const [name, payload] = message
      const send = (): void => {
        for (const { ref } of this.targets.all) passOn(this.#ctx, ref, name, payload)
      }
      const context = captureContext(this.#ctx)
      if (this.queue?.bypasses(name) === false) this.queue.afterWaiting(() => context(send))
      else send()
      if (this.targets.size === 0) this.#routeToNobody(name, payload, false)
      return this.targets.size
    })
  }

  #report(): RouterReport {
    return {
      strategy: this.#chooser.strategy.name,
      routees: this.targets.all.map(({ ref, place, weight, openAsks }) => ({
        ref,
        id: place,
        weight,
        inFlight: this.#counts ? (this.queue === null ? openAsks : threadLoadOf(ref).load!) : null,
      })),
    }
  }

  /** Asks routees for their load, where the strategy needs it. */
  #probe(): void {
    this.#chooser.probe(this.targets.available(0), this.#ctx.clock.now())
  }

  #routeToNobody(name: string, payload: unknown, asked: boolean): unknown {
    if (asked) return this.#ctx.replyError(new NoRouteesError(this.#ctx.self.path))
    warnOfTell(this.#ctx, name, new NoRouteesError(this.#ctx.self.path))
    this.#nobody ??= this.#ctx.spawn(nobody, { name: 'no-routees' })
    return passOn(this.#ctx, this.#nobody, name, payload)
  }

  #relay(target: Member, name: string, payload: unknown, remainingMs: number): unknown {
    const reply = this.#ctx.reply<unknown>()
    const { caller, clock } = this.#ctx
    const context = captureContext(this.#ctx)
    this.#ask(target, { name, payload, caller, context, reply, dueMs: clock.now() + remainingMs, rejections: 0 })
    this.#probe()
    return reply
  }

  #ask(target: Member, request: Relayed): void {
    const { name, payload, reply, dueMs, rejections } = request
    const timeoutMs = Math.max(1, dueMs - this.#ctx.clock.now())
    this.#chooser.ask(target, name, payload, passageFor(this.#ctx, reply, timeoutMs, request.caller), {
      rejections,
      reply,
      answered: (value) => reply.resolve(value),
      failed: (error) => reply.reject(relayedByRouter(error)),
      rejected: () => request.context(() => this.#askAnother({ ...request, rejections: rejections + 1 })),
    })
  }

  #askAnother(request: Relayed): void {
    const { signal, self } = this.#ctx
    // A new ask would end with this actor. The asker learns that the request was not handled.
    if (signal.aborted) return void request.reply.reject(new QueueClosedError(self.path))
    const target = this.#pick(request.name, request.payload, false)
    if (target === undefined) request.reply.reject(new NoRouteesError(self.path))
    else this.#ask(target, request)
  }
}

/** An ask on its way through a router that hears how it ends. */
interface Relayed {
  readonly name: string
  readonly payload: unknown
  readonly caller: Caller | null
  readonly context: RequestContext
  readonly reply: Deferred<unknown>
  readonly dueMs: number
  readonly rejections: number
}
