import { toError } from '../../host/errors.ts'
import { checkOptions, is } from '../../host/options.ts'
import type { Context } from './context.ts'
import type { MessageName } from './protocol.ts'
import type { ActorRef, AnyRef, Ref } from './ref.ts'

/**
 * A stream of values that an actor publishes. Declare it in the protocol, make it with {@link output}, and subscribe with
 * {@link observe}.
 *
 * ```ts
 * interface Sensor { celsius: Output<number>; measure: (n: number) => void }
 * ```
 */
export type Output<T> = (request: OutputRequest<T>) => void

/** A message from `observe` to `output`. */
export interface OutputRequest<T> {
  readonly step: 'join' | 'leave' | 'gone' | 'resume'
  readonly observer: Ref<OutputObserver<T>> | null
  /** Set in each request to join, because a publisher of 0.5.0 numbers its values only then. */
  readonly numbered?: true
  /** The `identityOf` the ref that the observer has asked. Set in each request to join. */
  readonly asked?: string
}

/** The messages from an output to one observer. `observe` implements them. */
export interface OutputObserver<T> {
  next: (value: T) => void
  /** From another node the error has only its name and message. */
  error: (error: Error) => void
  complete: () => void
}

/** The messages to an observer on another node, which finds lost values by their numbers. */
export interface NumberedObserver extends OutputObserver<unknown> {
  /** The values for each observer are numbered from 0. */
  item: (item: readonly [number: number, value: unknown]) => void
  total: (total: Total) => void
}

/** The message to an observer whose request another actor has forwarded. It precedes all values. */
export interface ForwardedObserver {
  publisher: (publisher: ActualPublisher) => void
}

export interface ActualPublisher {
  readonly identity: string
  /** Null for a client, which must not get access to an actor behind an exposed one. */
  readonly ref: AnyRef | null
}

/** The reply to a forwarded request to join. */
export const FORWARDED = 'forwarded'

/** The number of values that were sent to an observer so far. */
export interface Total {
  readonly sent: number
  /** Null while more may follow. */
  readonly end: End | 'terminated' | null
  /** Set if the number of the values that are missing before it is unknown. */
  readonly isEstimate?: true
}

type End = 'complete' | Error

/** The names of a protocol's outputs. */
export type OutputName<P> = { [K in MessageName<P>]: [OutputValue<P, K>] extends [never] ? never : K }[MessageName<P>]

/** The type of an output's values. */
export type OutputValue<P, K extends keyof P> = P[K] extends (request: infer R) => void
  ? [R] extends [OutputRequest<infer T>]
    ? T
    : never
  : never

/** Options of {@link output}. */
export interface OutputOptions {
  /** How many of the latest values a new observer gets first. Default 0. A restart forgets them. */
  readonly replay?: number
  /** Called in a turn of the actor at each change of the number of observers, for example to pause work without any. */
  readonly onObservers?: (count: number) => void
}

/** An actor's side of one of its outputs, and an `Observer` of rxjs. It does nothing after the incarnation that made it has ended. */
export interface Publisher<T> {
  /** Add it to the handlers under the name of the output. */
  readonly handler: Output<T>
  /** The number of observers. They stay over a restart. */
  readonly observers: number
  /** Sends a value to every observer: one message each, in order. */
  next(value: T): void
  /** Ends the output with an error, but not the actor. Later observers get it too, and clients only if it is marked with `forClients`. */
  error(error: unknown): void
  /** Completes the output, but does not stop the actor. For later observers it completes at once. */
  complete(): void
}

/**
 * Makes an output that the actor's protocol declares. Call it in the set-up, once per output.
 *
 * ```ts
 * const sensor = actor(Sensor, (ctx) => {
 *   const celsius = output(ctx, 'celsius')
 *   return { celsius: celsius.handler, measure: (n) => celsius.next(n) }
 * })
 * ```
 * An observer on another node gets an error, and no more values, after a value that cannot be encoded. Observers stay over a
 * restart of the actor. There is no backpressure: values beyond the budget for the observer's node become dead
 * letters of reason `outbound-full`, and the observer is told how many it has lost.
 *
 * @throws {UnknownOptionError | InvalidOptionError} for options that are wrong
 */
export function output<P, K extends OutputName<P>>(
  ctx: Context<P>,
  name: K,
  options?: OutputOptions,
): Publisher<OutputValue<P, K>>
/** Makes an output of a replicated actor. Its values are published once their write is committed. */
export function output<P, K extends OutputName<P>>(
  ctx: OutputOwner<P>,
  name: K,
  options?: Pick<OutputOptions, 'replay'>,
): Publisher<OutputValue<P, K>>
export function output(
  ctx: Context<Record<string, Output<unknown>>> | OutputOwner<Record<string, Output<unknown>>>,
  name: string,
  options?: OutputOptions,
): Publisher<unknown> {
  checkOptions('output', options, { replay: is.integer(0), onObservers: is.function })
  if (OWN_OUTPUT in ctx) return ctx[OWN_OUTPUT](name, options ?? {})
  return publisherOf(ctx, name, options?.replay ?? 0, options?.onObservers ?? null)
}

export const OWN_OUTPUT: unique symbol = /* @__PURE__ */ Symbol.for('troupe.ownOutput')

/** A context that makes its outputs itself, as that of a replicated actor does. */
export interface OutputOwner<P> {
  /** Exists for the type checker only. */
  readonly shape?: P
  [OWN_OUTPUT](name: string, options: OutputOptions): Publisher<unknown>
}

/** {@link output} for an actor that passes the values of another publisher on. */
export function publisherOf<P>(
  ctx: Context<P>,
  name: string,
  replay: number,
  onObservers: ((count: number) => void) | null,
): OutputPublisher {
  return new OutputPublisher(ctx as unknown as Context<Record<string, Output<unknown>>>, name, replay, onObservers)
}

/** One subscription. */
class Observing {
  readonly ref: Ref<NumberedObserver>
  readonly isNumbered: boolean
  #sent = 0
  #end: Total['end'] = null
  /** Whether a message was rejected, and no later one has the number that shows it. */
  #hasGap = false
  #isOffering = false

  constructor(ref: Ref<OutputObserver<unknown>>, isNumbered: boolean) {
    this.ref = ref as Ref<NumberedObserver>
    this.isNumbered = isNumbered
  }

  /** @throws {NotSerializableError | FrameTooLargeError} */
  next(value: unknown): void {
    const isQueued = this.isNumbered ? this.#tellNumbered(value) : this.ref.tell('next', value)
    this.#sent++
    this.#told(isQueued)
  }

  /** @param count null if it is unknown */
  lose(count: number | null): void {
    this.#sent += count ?? 1
    this.#told(this.ref.tell('total', { sent: this.#sent, end: null, ...(count === null && { isEstimate: true }) }))
  }

  #tellNumbered(value: unknown): boolean {
    try {
      return this.ref.tell('item', [this.#sent, value])
    } catch {
      // Without its number, the value may fit a limit, or fails with its own path. It must not hide an earlier gap.
      if (this.#hasGap) this.ref.tell('total', { sent: this.#sent, end: null })
      return this.ref.tell('next', value)
    }
  }

  #told(isQueued: boolean): void {
    this.#hasGap = !isQueued
    if (this.#hasGap && !this.#isOffering) void this.#revealGaps()
  }

  /** No later value may follow, so the total waits for room. After a lost connection, the observer asks for it. */
  async #revealGaps(): Promise<void> {
    this.#isOffering = true
    // One total covers all losses of this turn.
    await undefined
    while (this.#hasGap && this.#end === null) {
      this.#hasGap = false
      await this.#offerTotal()
    }
    this.#isOffering = false
  }

  #offerTotal(): Promise<void> {
    const total = { sent: this.#sent, end: this.#end }
    // An observer that is gone needs no total, and one that was unreachable asks for it again.
    return this.ref.offer('total', total, { timeoutMs: Number.POSITIVE_INFINITY }).catch(() => {})
  }

  end(end: End | 'terminated'): void {
    this.#end ??= end
    if (this.isNumbered) this.sendTotal()
    else if (end === 'complete') this.ref.tell('complete')
    else if (end !== 'terminated') this.ref.tell('error', end)
  }

  /** An observer asks for the total again after each reconnection. */
  sendTotal(): void {
    if (this.#end === null) this.#told(this.ref.tell('total', { sent: this.#sent, end: null }))
    else void this.#offerTotal()
  }
}

/** The state of an output that survives restarts. */
interface Kept {
  /** By the id of their refs. */
  readonly observers: Map<string, Observing>
  /** Numbered observers that may not have received their end. Each is kept until it terminates. */
  readonly ended: Map<string, Observing>
  /** The publisher of the present incarnation. Those of earlier ones do nothing. */
  publisher: OutputPublisher | null
}

/** By an actor's own ref, which is the same in every incarnation, and the name of the output. */
const keptFor = new WeakMap<AnyRef, Map<string, Kept>>()

export class OutputPublisher implements Publisher<unknown> {
  readonly handler: Output<unknown>
  readonly #ctx: Context<Record<string, Output<unknown>>>
  readonly #name: string
  readonly #replay: number
  readonly #onObservers: ((count: number) => void) | null
  readonly #kept: Kept
  readonly #observers: Map<string, Observing>
  readonly #last: unknown[] = []
  /** Null while the output is open. */
  #ending: End | null = null

  constructor(
    ctx: Context<Record<string, Output<unknown>>>,
    name: string,
    replay: number,
    onObservers: ((count: number) => void) | null,
  ) {
    this.#ctx = ctx
    this.#name = name
    this.#replay = replay
    this.#onObservers = onObservers
    this.handler = (request) => this.#handle(request)
    this.#kept = keep(ctx.self, name)
    this.#kept.publisher = this
    this.#observers = this.#kept.observers
    ctx.onStop(() => {
      if (this.#kept.publisher === this) this.#kept.publisher = null
    })
    for (const { ref } of [...this.#observers.values(), ...this.#kept.ended.values()]) this.#watch(ref)
    // Not now, because the set-up may not have made yet what the callback uses.
    if (onObservers !== null && this.#observers.size > 0) ctx.after(0, name, { step: 'resume', observer: null })
  }

  get observers(): number {
    return this.#observers.size
  }

  get #open(): boolean {
    return this.#ending === null && this.#kept.publisher === this
  }

  next(value: unknown): void {
    if (!this.#open) return
    if (this.#replay > 0) {
      this.#last.push(value)
      if (this.#last.length > this.#replay) this.#last.shift()
    }
    const before = this.#observers.size
    for (const observer of this.#observers.values()) this.#tell(observer, value)
    if (this.#observers.size !== before) this.#changed()
  }

  /** Reports values that have not reached this publisher. @param count null if it is unknown */
  lose(count: number | null): void {
    this.#last.length = 0
    for (const observer of this.#observers.values()) observer.lose(count)
  }

  /** Ends only the subscriptions of other systems. */
  dismissRemote(error: Error): void {
    for (const observer of this.#observers.values()) if (observer.isNumbered) this.#dismiss(observer, error)
  }

  error(error: unknown): void {
    this.#end(toError(error))
  }

  complete(): void {
    this.#end('complete')
  }

  #end(end: End): void {
    if (!this.#open) return
    this.#ending = end
    this.#last.length = 0
    for (const observer of this.#observers.values()) this.#dismiss(observer, end)
  }

  #dismiss(observer: Observing, end: End): void {
    this.#observers.delete(observer.ref.id)
    if (observer.isNumbered) this.#kept.ended.set(observer.ref.id, observer)
    this.#tellEnd(observer, end)
  }

  #tellEnd(observer: Observing, end: End): void {
    const subject = `output "${this.#name}" of ${this.#ctx.self.path}`
    observer.end(end === 'complete' ? end : (innerRef(observer.ref).errorFor?.(end, subject) ?? end))
  }

  /** @returns for a numbered subscription, the uid of the actor that sends a total when it terminates */
  #handle({ step, observer, asked }: OutputRequest<unknown>): number | typeof FORWARDED | undefined {
    if (observer === null) return void this.#changed()
    if (step === 'join') {
      const { self, caller } = this.#ctx
      // A client could otherwise make an output send unlisted messages to an actor of the server.
      if (caller !== null && innerRef(observer).isOfClient !== true) return undefined
      const isNumbered = innerRef(observer).nodeUid !== innerRef(self).nodeUid
      const isForwarded = asked !== identityOf(self)
      if (isForwarded) introduce(self, observer)
      this.#join(new Observing(observer, isNumbered))
      if (isForwarded) return FORWARDED
      return isNumbered ? innerRef(self).uid : undefined
    }
    this.#kept.ended.delete(observer.id)
    if (!this.#observers.delete(observer.id)) return undefined
    if (step === 'leave') this.#ctx.unwatch(observer)
    return void this.#changed()
  }

  #join(observer: Observing): void {
    const { ref } = observer
    // An observer repeats its request if it does not know the outcome, and after a reconnection.
    const known = this.#observers.get(ref.id) ?? this.#kept.ended.get(ref.id)
    if (known?.isNumbered) known.sendTotal()
    if (known !== undefined) return
    if (this.#ending !== null) return void this.#tellEnd(observer, this.#ending)
    // First, because it throws in a thread.
    this.#watch(ref)
    this.#observers.set(ref.id, observer)
    for (const value of this.#last) this.#tell(observer, value)
    this.#changed()
  }

  #watch(observer: Ref<OutputObserver<unknown>>): void {
    this.#ctx.watch(observer, this.#name, { step: 'gone', observer })
  }

  /** Sends a value. An observer that cannot be sent it is removed, and the actor does not fail. */
  #tell(observer: Observing, value: unknown): void {
    try {
      observer.next(value)
    } catch (thrown) {
      const error = toError(thrown)
      this.#ctx.log.warn(`output "${this.#name}" dropped an observer because a value could not be sent to it`, error)
      this.#dismiss(observer, error)
    }
  }

  #changed(): void {
    this.#onObservers?.(this.#observers.size)
  }
}

/** The members of a ref to an actor of another node or client. */
interface OfPeer {
  readonly isOfClient: boolean
  errorFor(error: Error, subject: string): Error
}

/** The refs of both runtimes have the members of `ActorRef`. */
export function innerRef(ref: AnyRef): ActorRef<never> & Partial<OfPeer> {
  return ref as ActorRef<never>
}

/** The same for all refs to one actor, on any node. */
export function identityOf(ref: AnyRef): string {
  const { nodeUid, uid } = innerRef(ref)
  return `${nodeUid}/${uid}`
}

function introduce(publisher: AnyRef, observer: AnyRef): void {
  const { isOfClient } = innerRef(observer)
  const actual = { identity: identityOf(publisher), ref: isOfClient === true ? null : publisher }
  ;(observer as Ref<ForwardedObserver>).tell('publisher', actual)
}

function keep(self: AnyRef, name: string): Kept {
  const outputs = keptFor.get(self) ?? new Map<string, Kept>()
  const kept = outputs.get(name) ?? keptUntilEnd(self)
  keptFor.set(self, outputs)
  outputs.set(name, kept)
  return kept
}

function keptUntilEnd(self: AnyRef): Kept {
  const kept: Kept = { observers: new Map(), ended: new Map(), publisher: null }
  // Unlike `onStop`, a watcher ignores restarts, and follows the values that cleanups publish.
  innerRef(self).addWatcher({
    terminated() {
      for (const observer of kept.observers.values()) observer.end('terminated')
    },
  })
  return kept
}
