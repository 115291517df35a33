import type { NextObserver, Observable, Subscriber } from 'rxjs'
import { actor } from '../actor/actor.ts'
import { AskError, type AskFailureReason } from '../actor/ask/ask.ts'
import { type MessageName, type NameAccepting, type Protocol, protocol } from '../actor/protocol.ts'
import type { Ref } from '../actor/ref.ts'
import type { Terminated } from '../actor/watcher.ts'
import type { ClientSystem } from '../client/create-system.ts'
import type { TerminationReason } from '../errors.ts'
import { SystemStoppedError, TroupeError, toError } from '../errors.ts'
import { checkOptions, is } from '../options.ts'
import type { Cancellable } from '../runtime/runtime.ts'
import type { Output, OutputName, OutputObserver, OutputValue } from './output.ts'
import { SystemObservable, untilStopped } from './system.ts'

/** Wait before another request to join, if the outcome of the last one is unknown, in ms. */
const REJOIN_MS = 1_000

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
 * Values arrive in order, each at most once. Some may be missing after a lost connection. Listeners run in a turn of `system`,
 * and their errors go to its log. There is no backpressure. The Observable is cold: each subscription costs an actor here and
 * a watch each way, and each value a message. So `share()` an Observable with many listeners.
 *
 * Unsubscribing notifies the actor. Values in flight are then dropped without becoming dead letters.
 */
export function observe<P, K extends OutputName<P>>(
  system: ClientSystem,
  ref: Ref<P>,
  name: K,
): Observable<OutputValue<P, K>>
export function observe(
  system: ClientSystem,
  ref: Ref<Record<string, Output<unknown>>>,
  name: string,
): Observable<unknown> {
  return new SystemObservable<unknown>(system.log, (subscriber) => {
    const observation = new Observation(system, ref, name, subscriber)
    observation.start()
    return () => observation.leave()
  }).pipe(untilStopped(system))
}

/** The messages of the actor behind one subscription. */
interface Observing extends OutputObserver<unknown> {
  ended: (notice: Terminated) => void
}
const Observing: Protocol<Observing> = protocol<Observing>('observer')

/** One subscription, with the actor that receives its values. */
class Observation {
  readonly #system: ClientSystem
  readonly #target: Ref<Record<string, Output<unknown>>>
  readonly #name: string
  readonly #subscriber: Subscriber<unknown>
  #observer: Ref<Observing> | null = null
  #rejoin: Cancellable | null = null
  /** Whether the actor has ended the subscription or rejected it, so that it needs no request to leave. */
  #over = false

  constructor(
    system: ClientSystem,
    target: Ref<Record<string, Output<unknown>>>,
    name: string,
    subscriber: Subscriber<unknown>,
  ) {
    this.#system = system
    this.#target = target
    this.#name = name
    this.#subscriber = subscriber
  }

  start(): void {
    const receiver = actor(Observing, (ctx) => {
      ctx.watch(this.#target, 'ended')
      // For the stop of this system. In other cases the subscription is over already.
      ctx.onStop(() => this.#complete())
      return {
        next: (value) => this.#subscriber.next(value),
        error: (error) => this.#fail(error),
        complete: () => this.#complete(),
        ended: ({ reason }) =>
          reason === 'stopped' ? this.#complete() : this.#fail(new ActorEndedError(String(this.#target), reason)),
      }
    })
    try {
      this.#observer = this.#system.spawn(receiver)
    } catch (thrown) {
      if (thrown instanceof SystemStoppedError) return void this.#complete()
      throw thrown
    }
    this.#join(this.#observer)
  }

  /** Called when the subscription has ended or was unsubscribed. */
  leave(): void {
    this.#rejoin?.cancel()
    const observer = this.#observer
    if (observer === null) return
    const stop = (): void => void this.#system.stop(observer)
    if (this.#over) return void stop()
    this.#over = true
    // Values may be on their way. The receiver stays until all have arrived, or they would become dead letters.
    this.#target.ask(this.#name, { step: 'leave', observer }).then(stop, stop)
  }

  #join(observer: Ref<Observing>): void {
    this.#target.ask(this.#name, { step: 'join', observer }).catch((error) => this.#refused(toError(error), observer))
  }

  #refused(error: Error, observer: Ref<Observing>): void {
    if (this.#over) return
    if (error instanceof AskError) {
      // The watch notice says how the actor ended, after its last value.
      if (error.outcome === 'not-sent' && GONE.has(error.reason)) return
      if (error.outcome === 'unknown' || error.retryable) {
        this.#rejoin = this.#system.after(REJOIN_MS, () => this.#join(observer))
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
  return {
    next: (value) => ref.tell(name, value),
    ...(error !== undefined && { error: (thrown: unknown) => ref.tell(error, toError(thrown)) }),
    ...(complete !== undefined && { complete: () => ref.tell(complete, undefined) }),
  }
}

/** The payload of a message; `unknown` if it has none. */
export type Told<P, K extends keyof P> = P[K] extends (...args: infer A) => unknown
  ? A extends []
    ? unknown
    : A[0]
  : never
