import type { NextObserver, Observable, Subscriber } from 'rxjs'
import type { ClientSystem } from '../browser/create-system.ts'
import type { TerminationReason } from '../host/errors.ts'
import { InvalidOptionError, SystemStoppedError, TroupeError, toError } from '../host/errors.ts'
import { checkOptions, is } from '../host/options.ts'
import type { Cancellable } from '../host/runtime.ts'
import { actor } from '../kernel/actor/actor.ts'
import type { Context } from '../kernel/actor/context.ts'
import {
  type ActualPublisher,
  FORWARDED,
  type ForwardedObserver,
  identityOf,
  innerRef,
  type NumberedObserver,
  type Output,
  type OutputName,
  type OutputValue,
  type Total,
} from '../kernel/actor/output.ts'
import { type MessageName, type NameAccepting, type Protocol, protocol } from '../kernel/actor/protocol.ts'
import { ActorRef, type AnyRef, type Ref } from '../kernel/actor/ref.ts'
import type { Terminated } from '../kernel/actor/watcher.ts'
import { AskError, type AskFailureReason } from '../kernel/ask/ask.ts'
import { checkSystem } from '../system/awaited.ts'
import { SystemObservable, untilStopped } from './system.ts'

/** Wait before another request to join, if the outcome of the last one is unknown, in ms. */
const REJOIN_MS = 1_000
/** Wait for the last total after the notice of the actor's stop, in ms. The total usually comes first. */
const TOTAL_MS = 1_000
/** Wait for the stop of an actor in front of a publisher that has stopped, in ms. A `node` stops just after its service. */
const FRONT_MS = 1_000
/** Wait for the first message of a publisher that has answered a forwarded request, in ms. */
const INTRODUCTION_MS = 5_000

const BY_A_LINK = 'a connection broke or a queue was full; read the state again, or pass onLost to observe'
const MOVED = 'the actor that published them has stopped or moved; subscribe again, for example with retry()'
const UNHEARD = 'the actor that publishes them cannot reach this system; observe that actor itself'

type Source = Ref<Record<string, Output<unknown>>>

/** Options of {@link observe}. */
export interface ObserveOptions {
  /**
   * Called at each gap in the values. Throw the error to end the subscription there, or return to accept the loss. Default: the
   * subscription ends with {@link ValuesLostError} at the first gap.
   */
  readonly onLost?: (error: ValuesLostError) => void
}

/**
 * An output of an actor, on this or another node, as an Observable.
 *
 * ```ts
 * observe(system, sensor, 'celsius').subscribe((celsius) => console.log(celsius))
 * ```
 * A subscription sends a message to the actor at once, so it gets all values that are published in answer to later messages.
 * It completes when the actor stops in order, when the output completes, and when `system` stops. It errors with
 * {@link ActorEndedError} when the actor fails for good, is killed, has ended before, or its node is down; with the error of
 * the output; and with {@link AskError} when the actor has no such output. It continues over restarts of the actor.
 *
 * Values arrive in order, each at most once. Between nodes, a lost connection or an exceeded budget loses values. The
 * subscription then ends with {@link ValuesLostError}, without waiting for a later value; see `onLost`.
 *
 * If `ref` forwards to another actor, as that of a singleton does, the subscription is bound to that actor. It errors when that
 * one ends and `ref` does not, as in a handover.
 *
 * Listeners run in a turn of `system`,
 * and their errors go to its log. There is no backpressure. The Observable is cold: each subscription costs an actor here and
 * a watch each way, and each value a message. So `share()` an Observable with many listeners.
 *
 * Unsubscribing notifies the actor. Values in flight are then dropped without becoming dead letters.
 *
 * @throws {InvalidOptionError | UnknownOptionError} also for a value that is not the ref of an actor, such as that of `balanced`
 */
export function observe<P, K extends OutputName<P>>(
  system: ClientSystem,
  ref: Ref<P>,
  name: K,
  options?: ObserveOptions,
): Observable<OutputValue<P, K>>
export function observe(
  system: ClientSystem,
  ref: Ref<Record<string, Output<unknown>>>,
  name: string,
  options?: ObserveOptions,
): Observable<unknown> {
  checkSystem('observe', system)
  if (!isActorRef(ref)) throw new InvalidOptionError('observe', 'ref', 'the ref of one actor', ref)
  checkOptions('observe', options, { onLost: is.function })
  return new SystemObservable<unknown>(system.log, (subscriber) => {
    const observation = new Observation(system, ref, name, subscriber, options?.onLost)
    observation.start()
    return () => observation.leave()
  }).pipe(untilStopped(system))
}

function isActorRef(ref: unknown): boolean {
  return ref instanceof ActorRef
}

/** The messages of the actor behind one subscription. */
interface Observing extends NumberedObserver, ForwardedObserver {
  publisherEnded: (notice: Terminated) => void
  overdue: () => void
  ended: (notice: Terminated) => void
}
const Observing: Protocol<Observing> = protocol<Observing>('observer')

/** One subscription, with the actor that receives its values. */
class Observation {
  readonly #system: ClientSystem
  readonly #target: Source
  /** Gets the requests to join and to leave: the target, or the publisher to which it has forwarded the first one. */
  #source: Source
  /** The identity of that publisher; null until it has introduced itself. */
  #publisher: string | null = null
  /** Ends the subscription, unless its publisher introduces itself or the target stops too. */
  #giveUp: Cancellable | null = null
  readonly #name: string
  readonly #subscriber: Subscriber<unknown>
  #observer: Ref<Observing> | null = null
  #rejoin: Cancellable | null = null
  /** Whether the actor has ended the subscription or rejected it, so that it needs no request to leave. */
  #over = false
  readonly #onLost: ObserveOptions['onLost']
  /** The number of the next value. */
  #expected = 0
  /** Whether the target's stop must come with a total. A publisher that sends none says so in its reply. */
  #awaitsTotal = false
  #hasLastTotal = false
  #joins = 0
  /** Whether a connection to the target was lost, and no number has shown since what was lost with it. */
  #isInDoubt = false

  constructor(
    system: ClientSystem,
    target: Source,
    name: string,
    subscriber: Subscriber<unknown>,
    onLost: ObserveOptions['onLost'],
  ) {
    this.#onLost = onLost
    this.#system = system
    this.#target = target
    this.#source = target
    this.#name = name
    this.#subscriber = subscriber
  }

  start(): void {
    const receiver = actor(Observing, (ctx) => {
      ctx.watch(this.#target, 'ended')
      // For the stop of this system. In other cases the subscription is over already.
      ctx.onStop(() => this.#complete())
      if (isRemote(this.#target, ctx.self)) ctx.onStop(this.#followLink(ctx.self))
      return {
        publisher: (publisher) => this.#bind(publisher, ctx),
        publisherEnded: ({ ref, reason }) => {
          if (reason === 'stopped') this.#failAfter(FRONT_MS, MOVED)
          else this.#fail(new ActorEndedError(String(ref), reason))
        },
        next: (value) => this.#next(value),
        error: (error) => this.#fail(error),
        complete: () => this.#completeUnless(this.#isInDoubt),
        item: ([number, value]) => {
          this.#reached(number)
          this.#next(value)
        },
        total: (total) => this.#total(total),
        ended: ({ reason }) => {
          this.#giveUp?.cancel()
          if (reason !== 'stopped') this.#fail(new ActorEndedError(String(this.#target), reason))
          else if (this.#lacksTotal) ctx.after(TOTAL_MS, 'overdue')
          else this.#completeUnless(this.#isInDoubt)
        },
        overdue: () => this.#completeUnless(this.#lacksTotal || this.#isInDoubt),
      }
    })
    try {
      this.#observer = this.#system.spawn(receiver)
    } catch (thrown) {
      if (thrown instanceof SystemStoppedError) return void this.#complete()
      throw thrown
    }
    this.#awaitsTotal = isRemote(this.#target, this.#observer)
    this.#join(this.#observer)
  }

  /** Called when the subscription has ended or was unsubscribed. */
  leave(): void {
    this.#rejoin?.cancel()
    this.#giveUp?.cancel()
    const observer = this.#observer
    if (observer === null) return
    const stop = (): void => void this.#system.stop(observer)
    if (this.#over) return void stop()
    this.#over = true
    // Values may be on their way. The receiver stays until all have arrived, or they would become dead letters.
    this.#source.ask(this.#name, { step: 'leave', observer }).then(stop, stop)
  }

  #join(observer: Ref<Observing>): void {
    this.#rejoin?.cancel()
    this.#joins++
    const source = this.#source
    source.ask(this.#name, { step: 'join', observer, numbered: true, asked: identityOf(source) }).then(
      (reply: unknown) => {
        if (reply !== FORWARDED) this.#awaitsTotal &&= reply === innerRef(source).uid
        else if (this.#publisher === null) this.#failAfter(INTRODUCTION_MS, UNHEARD)
      },
      (error) => this.#refused(toError(error), observer),
    )
  }

  /** Follows the actor to which the target has forwarded a request to join. */
  #bind({ identity, ref }: ActualPublisher, ctx: Context<Observing>): void {
    if (this.#publisher === identity) return
    // A repeated request has reached another actor, whose values have other numbers.
    if (this.#publisher !== null) return void this.#failAfter(0, MOVED)
    this.#publisher = identity
    this.#giveUp?.cancel()
    if (ref === null) return
    this.#source = ref as Source
    this.#awaitsTotal = isRemote(ref, ctx.self)
    ctx.watch(ref, 'publisherEnded')
    if (this.#awaitsTotal && !isRemote(this.#target, ctx.self)) ctx.onStop(this.#followLink(ctx.self))
  }

  #failAfter(delayMs: number, why: string): void {
    if (this.#over) return
    this.#giveUp?.cancel()
    const error = new ValuesLostError(String(this.#target), this.#name, null, why)
    // Not `#fail`: a publisher may still have this observer.
    this.#giveUp = this.#system.after(delayMs, () => this.#subscriber.error(error))
  }

  /** The last values or the end may be lost with a connection, so the next one asks for the total. @returns ends that */
  #followLink(observer: Ref<Observing>): () => void {
    return this.#system.events.subscribe((event) => {
      if (event.type !== 'peer-lost' && event.type !== 'peer-up') return
      if (this.#over || this.#hasLastTotal || event.peer.uid !== innerRef(this.#source).nodeUid) return
      if (event.type === 'peer-lost') this.#isInDoubt = true
      // A router might pass the request to another publisher, so it goes only to one that has answered itself.
      else if (this.#isInDoubt && this.#awaitsTotal) this.#joinAfter(0, observer)
    })
  }

  #joinAfter(delayMs: number, observer: Ref<Observing>): void {
    this.#rejoin?.cancel()
    this.#rejoin = this.#system.after(delayMs, () => this.#join(observer))
  }

  get #lacksTotal(): boolean {
    return this.#awaitsTotal && !this.#hasLastTotal
  }

  #next(value: unknown): void {
    this.#expected++
    this.#subscriber.next(value)
  }

  #total({ sent, end, isEstimate }: Total): void {
    this.#reached(sent, isEstimate)
    // The watch notice says how the actor has terminated.
    if (end === 'terminated') this.#terminated()
    else if (end === 'complete') this.#complete()
    else if (end !== null) this.#fail(end)
  }

  #terminated(): void {
    this.#hasLastTotal = true
    // No watch reports the end of a publisher whose ref is unknown.
    const isForwarded = this.#publisher !== null || !this.#awaitsTotal
    if (isForwarded && this.#source === this.#target) this.#failAfter(FRONT_MS, MOVED)
  }

  /** All values before `number` have arrived, or are lost. */
  #reached(number: number, isEstimate = false): void {
    if (number > this.#expected) this.#lose(isEstimate ? null : number - this.#expected)
    this.#expected = number
    this.#isInDoubt = false
  }

  #lose(count: number | null): void {
    if (this.#over) return
    const error = new ValuesLostError(String(this.#target), this.#name, count)
    try {
      if (this.#onLost === undefined) throw error
      this.#onLost(error)
    } catch (thrown) {
      // Not `#fail`: the publisher continues until it is asked to stop.
      this.#subscriber.error(thrown)
    }
  }

  #completeUnless(mayLackValues: boolean): void {
    if (mayLackValues) this.#lose(null)
    this.#complete()
  }

  #refused(error: Error, observer: Ref<Observing>): void {
    if (this.#over) return
    if (error instanceof AskError) {
      // The watch notice says how the actor ended, after its last value.
      if (error.outcome === 'not-sent' && GONE.has(error.reason)) {
        // The actor has never known this observer.
        if (this.#joins === 1) this.#awaitsTotal = false
        return
      }
      if (error.outcome === 'unknown' || error.retryable) {
        // After a timeout, as at a singleton without a host, later messages must not get ahead of the request.
        this.#joinAfter(error.reason === 'timeout' && error.cause === undefined ? 0 : REJOIN_MS, observer)
        return
      }
    }
    this.#fail(error)
  }

  #complete(): void {
    this.#over = true
    this.#subscriber.complete()
  }

  #fail(error: Error): void {
    this.#over = true
    this.#subscriber.error(error)
  }
}

function isRemote(ref: AnyRef, self: AnyRef): boolean {
  return innerRef(ref).nodeUid !== innerRef(self).nodeUid
}

const GONE: ReadonlySet<AskFailureReason> = new Set(['not-found', 'stale-ref', 'stopping', 'stopped', 'node-down'])

/** An observed actor failed, was killed, or its node is down. */
export class ActorEndedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ActorEndedError')
  override readonly name = 'ActorEndedError'
  readonly code = 'ACTOR_ENDED'
  readonly reason: Exclude<TerminationReason, 'stopped'>
  readonly target: string

  constructor(target: string, reason: Exclude<TerminationReason, 'stopped'>) {
    super(`the observed actor ${target} has terminated (${reason}); look it up again and observe the new actor`)
    this.reason = reason
    this.target = target
  }
}

/** Values of an observed output were lost between two nodes or with their publisher, or a full mailbox has rejected values of `into`. */
export class ValuesLostError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ValuesLostError')
  override readonly name = 'ValuesLostError'
  readonly code = 'VALUES_LOST'
  /** The number of lost values. Null if it is unknown, and then it may be 0. */
  readonly count: number | null
  readonly target: string

  constructor(target: string, output: string, count: number | null, why: string = BY_A_LINK) {
    const loss = count === null ? 'may have lost values' : `has lost ${count} of its values`
    super(`the stream "${output}" of ${target} ${loss}, because ${why}`)
    this.count = count
    this.target = target
  }
}

/** The messages for the end of the source. */
export interface IntoOptions<P> {
  /** Sent once with the error when the source fails. Default: rxjs reports an unhandled error. */
  readonly error?: NameAccepting<P, Error>
  /** Sent once, without a payload, when the source completes. Default: none. */
  readonly complete?: NameAccepting<P, undefined>
}

/**
 * An Observer that sends each value to an actor, on this or another node.
 *
 * ```ts
 * const subscription = readings$.subscribe(into(store, 'put'))
 * ```
 * Inside an actor, use `into(ctx.self, ...)` to handle values in its turns, and end the subscription with
 * `ctx.onStop(() => subscription.unsubscribe())`. There is no backpressure: a fast source fills the mailbox. `next`
 * throws {@link NotSerializableError} as `tell` does, for a value that cannot be encoded for another node.
 *
 * Lost values become dead letters. If `tell` has rejected any, `error` gets a {@link ValuesLostError} instead of `complete`.
 *
 * @param name the message, whose payload is the value; a message without a payload accepts any value
 * @throws {UnknownOptionError | InvalidOptionError} for options that are wrong
 */
export function into<P, K extends MessageName<P>>(
  ref: Ref<P>,
  name: K,
  options?: IntoOptions<P>,
): NextObserver<Told<P, K>>
export function into(
  ref: Ref<Record<string, (value: unknown) => void>>,
  name: string,
  options: { readonly error?: string; readonly complete?: string } = {},
): NextObserver<unknown> {
  checkOptions('into', options, { error: is.string, complete: is.string })
  const { error, complete } = options
  let rejected = 0
  const next = (value: unknown): void => {
    if (ref.tell(name, value)) return
    rejected++
    // Unlike `tell`, `deliver` reports a message that a full mailbox rejects.
    if (!innerRef(ref).reportsRejections) innerRef(ref).deliver(name, value, null)
  }
  const end = (message: string, payload?: Error): void => {
    if (ref.tell(message, payload)) return
    // The offer fails only if the actor stops.
    ref.offer(message, payload, { timeoutMs: Number.POSITIVE_INFINITY }).catch(() => {})
  }
  const completed = (message: string): void => {
    if (rejected > 0 && error !== undefined) end(error, new ValuesLostError(String(ref), name, rejected))
    else end(message)
  }
  return {
    next,
    ...(error !== undefined && { error: (thrown: unknown) => end(error, toError(thrown)) }),
    ...(complete !== undefined && { complete: () => completed(complete) }),
  }
}

/** The payload of a message; `unknown` if it has none. */
export type Told<P, K extends keyof P> = P[K] extends (...args: infer A) => unknown
  ? A extends []
    ? unknown
    : A[0]
  : never
