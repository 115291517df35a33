import type { Observer } from 'rxjs'
import type { Context } from '../actor/context.ts'
import type { MessageName } from '../actor/protocol.ts'
import type { AnyRef, Ref } from '../actor/ref.ts'
import { toError } from '../errors.ts'
import { checkOptions, is } from '../options.ts'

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
}

/** The messages from an output to one observer. `observe` implements them. */
export interface OutputObserver<T> {
  next: (value: T) => void
  /** From another node the error has only its name and message. */
  error: (error: Error) => void
  complete: () => void
}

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

/** An actor's side of one of its outputs. It does nothing after the incarnation that made it has ended. */
export interface Publisher<T> extends Observer<T> {
  /** Add it to the handlers under the name of the output. */
  readonly handler: Output<T>
  /** The number of observers. They stay over a restart. */
  readonly observers: number
  /** Sends a value to every observer: one message each, in order. */
  next(value: T): void
  /** Ends the output with an error, but not the actor. Later observers get the error too. */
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
 * restart of the actor. There is no backpressure: values that are published faster than the connection sends them become dead
 * letters of reason `outbound-full`.
 *
 * @throws {UnknownOptionError | InvalidOptionError} for options that are wrong
 */
export function output<P, K extends OutputName<P>>(
  ctx: Context<P>,
  name: K,
  options?: OutputOptions,
): Publisher<OutputValue<P, K>>
export function output(
  ctx: Context<Record<string, Output<unknown>>>,
  name: string,
  options?: OutputOptions,
): Publisher<unknown> {
  checkOptions('output', options, { replay: is.integer(0), onObservers: is.function })
  return new OutputPublisher(ctx, name, options?.replay ?? 0, options?.onObservers ?? null)
}

type Observing = Ref<OutputObserver<unknown>>

/** The state of an output that survives restarts. */
interface Kept {
  /** By the id of their refs. */
  readonly observers: Map<string, Observing>
  /** The publisher of the present incarnation. Those of earlier ones do nothing. */
  publisher: OutputPublisher | null
}

/** By an actor's own ref, which is the same in every incarnation, and the name of the output. */
const keptFor = new WeakMap<AnyRef, Map<string, Kept>>()

class OutputPublisher implements Publisher<unknown> {
  readonly handler: Output<unknown>
  readonly #ctx: Context<Record<string, Output<unknown>>>
  readonly #name: string
  readonly #replay: number
  readonly #onObservers: ((count: number) => void) | null
  readonly #kept: Kept
  readonly #observers: Map<string, Observing>
  readonly #last: unknown[] = []
  /** Sends the end of the output to later observers; null while the output is open. */
  #farewell: ((observer: Observing) => void) | null = null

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
    for (const observer of this.#observers.values()) this.#watch(observer)
    // Not now, because the set-up may not have made yet what the callback uses.
    if (onObservers !== null && this.#observers.size > 0) ctx.after(0, name, { step: 'resume', observer: null })
  }

  get observers(): number {
    return this.#observers.size
  }

  get #open(): boolean {
    return this.#farewell === null && this.#kept.publisher === this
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

  error(error: unknown): void {
    const told = toError(error)
    this.#end((observer) => observer.tell('error', told))
  }

  complete(): void {
    this.#end((observer) => observer.tell('complete'))
  }

  #end(farewell: (observer: Observing) => void): void {
    if (!this.#open) return
    this.#farewell = farewell
    this.#last.length = 0
    for (const observer of this.#observers.values()) farewell(observer)
    this.#observers.clear()
  }

  #handle({ step, observer }: OutputRequest<unknown>): void {
    if (observer === null) return void this.#changed()
    if (step === 'join') return void this.#join(observer)
    if (!this.#observers.delete(observer.id)) return
    if (step === 'leave') this.#ctx.unwatch(observer)
    this.#changed()
  }

  #join(observer: Observing): void {
    if (this.#farewell !== null) return void this.#farewell(observer)
    // An observer repeats its request if it does not know the outcome.
    if (this.#observers.has(observer.id)) return
    this.#observers.set(observer.id, observer)
    this.#watch(observer)
    for (const value of this.#last) this.#tell(observer, value)
    this.#changed()
  }

  #watch(observer: Observing): void {
    this.#ctx.watch(observer, this.#name, { step: 'gone', observer })
  }

  /** Sends a value. An observer that cannot be sent it is removed, and the actor does not fail. */
  #tell(observer: Observing, value: unknown): void {
    try {
      observer.tell('next', value)
    } catch (thrown) {
      const error = toError(thrown)
      this.#ctx.log.warn(`output "${this.#name}" dropped an observer because a value could not be sent to it`, error)
      this.#observers.delete(observer.id)
      observer.tell('error', error)
    }
  }

  #changed(): void {
    this.#onObservers?.(this.#observers.size)
  }
}

function keep(self: AnyRef, name: string): Kept {
  const outputs = keptFor.get(self) ?? new Map<string, Kept>()
  const kept = outputs.get(name) ?? { observers: new Map(), publisher: null }
  keptFor.set(self, outputs)
  outputs.set(name, kept)
  return kept
}
