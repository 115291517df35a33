import { toError } from '../../host/errors.ts'
import type { DeadLetterReason } from '../actor/dead-letter.ts'
import { isTold } from '../ask/caller.ts'
import { type AbandonReason, type Envelope, envelopeOf, nameOf, type Origin, originOf } from '../ask/origin.ts'
import { promiseOf } from '../cell/promise-of.ts'

/** A message as tracers see it. */
export interface TracedMessage {
  readonly name: string
  /** `own`: sent by an actor to itself through its context, such as a timer or the result of a pipe. */
  readonly kind: 'tell' | 'ask' | 'own'
  /** Its receiver. The text of the path is built when it is read. */
  readonly to: { readonly path: string }
  /** Whether it goes to another node, or has come from one. */
  readonly isRemote: boolean
}

/** Describes work that no message starts, such as an attempt of a job. */
export interface WorkSpan {
  readonly name: string
  readonly attributes: Readonly<Record<string, string>>
}

/**
 * Gives messages a context, and calls their handlers in it, also on other nodes that have this tracer. Its methods are called
 * only while it is in use. What they throw is reported, and the message is handled all the same.
 */
export interface Tracer {
  /** Marks its contexts on the way to other nodes. See `ContextKey`. */
  readonly key: number
  /** A message is about to be queued here, or sent to another node. @returns its context, null for none */
  sent(message: TracedMessage): Uint8Array | null
  /**
   * A message with a context is about to be handled.
   *
   * @param call calls the handler, and later `onEnd`, once that has ended or its promise has settled
   */
  handle(message: TracedMessage, context: Uint8Array, call: (onEnd: (error: Error | null) => void) => void): void
  /** A message with a context never reaches a handler. */
  lost?(message: TracedMessage, context: Uint8Array, reason: DeadLetterReason): void
  /**
   * The present context for a job or a thread. Null for none.
   *
   * @param storedFor the name of the `WorkSpan` that will continue it, if the context is to be stored
   * @param once the name of work that continues a trace only once, whichever messages lie between
   */
  save?(storedFor?: string, once?: string): string | null
  /** Runs `task` in a context that `save` has returned, perhaps in another process. */
  resume?(saved: string, task: () => void): void
  /** Calls `work` in a span below the present context, which lasts until its promise settles. */
  span?<T>(span: WorkSpan, work: () => Promise<T>): Promise<T>
  /** Runs a task of the runtime, which serves many messages, outside of all contexts. */
  outside(task: () => void): void
  /** @returns a task that runs in the present context, whenever it is called */
  bound(task: () => void): () => void
}

/** Maximum of a context, in bytes. OpenTelemetry sends up to 8,192 of baggage. */
const MAX_BYTES = 9 * 1024

/** The internal messages with which balancers, routers and distributed caches pass on a user's request. */
const CARRIERS: readonly string[] = ['$serve', '$broadcast', '$fetch', '$load', '$set', '$invalidate']

interface Context {
  readonly tracer: Tracer
  readonly bytes: Uint8Array
}

/** The tracers of a node. It has one only while there are any. */
export class Tracing {
  readonly #tracers: readonly Tracer[]
  readonly #onError: (step: string, thrown: unknown) => void
  /** The saved contexts of the handlers that have thrown these errors. */
  readonly #failures = new WeakMap<Error, string | undefined>()

  constructor(tracers: readonly Tracer[], onError: (step: string, thrown: unknown) => void) {
    this.#tracers = tracers
    this.#onError = onError
  }

  /** The present context of the first tracer that saves contexts. */
  save(storedFor?: string, once?: string): string | undefined {
    try {
      const saved = this.#tracers.find((tracer) => tracer.save !== undefined)?.save?.(storedFor, once) ?? null
      return saved === null || saved.length > MAX_BYTES ? undefined : saved
    } catch (error) {
      return void this.#onError('save', error)
    }
  }

  /** Calls `task` in a context that `save` has returned, or else outside of all. @throws what the task throws */
  resume<T>(saved: string | undefined, task: () => T): T {
    const call = new HandlerCall(task)
    const run = (): void => call.run()
    const tracer = this.#tracers.find(({ resume }) => resume !== undefined)
    this.#attempt('resume', () => (saved === undefined ? this.outside(run) : tracer?.resume?.(saved, run)))
    return call.result() as T
  }

  /** Calls `work` in a span of the first tracer that has spans. @param saved the context of its parent */
  span<T>(span: WorkSpan, saved: string | undefined, work: () => Promise<T>): Promise<T> {
    let started: Promise<T> | undefined
    const once = (): Promise<T> => (started ??= work())
    const tracer = this.#tracers.find((one) => one.span !== undefined)
    // The caller gets the rejection of the work from `once`.
    this.#attempt('span', () => this.resume(saved, () => void tracer?.span?.(span, once).catch(() => {})))
    return once()
  }

  /** How a message is queued on this node. */
  queued(envelope: Envelope, to: { readonly path: string }): Envelope {
    const kind = isTold(envelope) ? 'tell' : originOf(envelope)!.own ? 'own' : 'ask'
    const message = { name: nameOf(envelope), kind, to, isRemote: false } as const
    const contexts = this.#contextsOf(message)
    return contexts === null ? envelope : new TracedEnvelope(envelope, message, contexts, this)
  }

  /** The contexts that go with a message to another node, each as key, length in two bytes, and bytes. Null without any. */
  leaving(name: string, kind: 'tell' | 'ask', to: { readonly path: string }): Uint8Array | null {
    const contexts = this.#contextsOf({ name, kind, to, isRemote: true })
    if (contexts === null) return null
    const all = new Uint8Array(contexts.reduce((sum, { bytes }) => sum + 3 + bytes.length, 0))
    let at = 0
    for (const { tracer, bytes } of contexts) {
      all.set([tracer.key, bytes.length >> 8, bytes.length & 0xff], at)
      all.set(bytes, at + 3)
      at += 3 + bytes.length
    }
    return all
  }

  /** How a message of another node is queued. Contexts without a tracer here, and cut ones, are left out. */
  arrived(envelope: Envelope, to: { readonly path: string }, bytes: Uint8Array): Envelope {
    const end = bytes.length
    const contexts: Context[] = []
    for (let at = 0, next = at; at + 3 <= end; at = next) {
      next = at + 3 + bytes[at + 1]! * 256 + bytes[at + 2]!
      const tracer = this.#tracers.find(({ key }) => key === bytes[at])
      // A copy: the message may wait for long, and its frame is much larger.
      if (tracer !== undefined && next <= end) contexts.push({ tracer, bytes: bytes.slice(at + 3, next) })
    }
    if (contexts.length === 0) return envelope
    const kind = isTold(envelope) ? 'tell' : 'ask'
    return new TracedEnvelope(envelope, { name: nameOf(envelope), kind, to, isRemote: true }, contexts, this)
  }

  /** Calls a handler in the contexts of its message. @throws what the handler throws */
  call(message: TracedMessage, contexts: readonly Context[], handler: () => unknown): unknown {
    const handled = new HandlerCall(handler)
    handled.onEnd((error) => void (error !== null && this.#failures.set(error, this.save())))
    const call = contexts.reduce<() => void>(
      (inner, { tracer, bytes }) =>
        () =>
          this.#attempt('handle', () =>
            tracer.handle(message, bytes, (onEnd) => {
              handled.onEnd((error) => this.#attempt('handle', () => onEnd(error)))
              inner()
            }),
          ),
      () => handled.run(),
    )
    call()
    // A tracer that has failed may not have called it.
    return handled.result()
  }

  /** The saved context of the handler that has just thrown `error`. It is returned once, because an error can be thrown again. */
  takeContextOf(error: Error): string | undefined {
    const saved = this.#failures.get(error)
    this.#failures.delete(error)
    return saved
  }

  lost(message: TracedMessage, contexts: readonly Context[], reason: DeadLetterReason): void {
    for (const { tracer, bytes } of contexts) this.#attempt('lost', () => tracer.lost?.(message, bytes, reason))
  }

  readonly outside = (task: () => void): void => {
    this.#tracers.reduce<() => void>((run, tracer) => () => tracer.outside(run), task)()
  }

  bound(task: () => void): () => void {
    return this.#tracers.reduce((inner, tracer) => tracer.bound(inner), task)
  }

  /** Null for most messages: they are in no trace. */
  #contextsOf(message: TracedMessage): Context[] | null {
    // Some actors of the runtime send themselves one such message after the other, which would never end a trace.
    if (message.name.startsWith('$') && !CARRIERS.includes(message.name)) return null
    let contexts: Context[] | null = null
    for (const tracer of this.#tracers) {
      try {
        const bytes = tracer.sent(message)
        if (bytes === null || bytes.length > MAX_BYTES) continue
        contexts ??= []
        contexts.push({ tracer, bytes })
      } catch (thrown) {
        this.#onError('sent', thrown)
      }
    }
    return contexts
  }

  #attempt(step: string, task: () => void): void {
    try {
      task()
    } catch (thrown) {
      this.#onError(step, thrown)
    }
  }
}

/** Calls a handler once, however many tracers there are and whatever they do. */
class HandlerCall {
  readonly #handler: () => unknown
  readonly #listeners: ((error: Error | null) => void)[] = []
  #isDone = false
  #value: unknown = undefined
  #thrown: { readonly value: unknown } | null = null

  constructor(handler: () => unknown) {
    this.#handler = handler
  }

  onEnd(listener: (error: Error | null) => void): void {
    this.#listeners.push(listener)
  }

  run(): void {
    if (this.#isDone) return
    this.#isDone = true
    try {
      const value = this.#handler()
      const promise = promiseOf(value)
      // Listening to the promise and not to the value: some begin their work each time that `then` is called.
      this.#value = promise ?? value
      if (promise === null) this.#end(null)
      else
        promise.then(
          () => this.#end(null),
          (reason) => this.#end(toError(reason)),
        )
    } catch (thrown) {
      this.#thrown = { value: thrown }
      this.#end(toError(thrown))
    }
  }

  result(): unknown {
    this.run()
    if (this.#thrown !== null) throw this.#thrown.value
    return this.#value
  }

  #end(error: Error | null): void {
    for (const listener of this.#listeners) listener(error)
  }
}

/** A queued message with contexts. The cell takes it apart before it calls the handler. */
export class TracedEnvelope implements Origin {
  readonly #message: TracedMessage
  readonly #contexts: readonly Context[]
  readonly #tracing: Tracing
  #envelope: Envelope

  constructor(envelope: Envelope, message: TracedMessage, contexts: readonly Context[], tracing: Tracing) {
    this.#envelope = envelope
    this.#message = message
    this.#contexts = contexts
    this.#tracing = tracing
  }

  /** The message as it was sent. */
  get envelope(): Envelope {
    return this.#envelope
  }

  /** The same contexts for a message that hooks have replaced. */
  around(envelope: Envelope): TracedEnvelope {
    return new TracedEnvelope(envelope, this.#message, this.#contexts, this.#tracing)
  }

  call(handler: () => unknown): unknown {
    return this.#tracing.call(this.#message, this.#contexts, handler)
  }

  get message(): string {
    return nameOf(this.#envelope)
  }

  set message(name: string) {
    this.#envelope = envelopeOf(name, originOf(this.#envelope))
  }

  get own(): boolean {
    return originOf(this.#envelope)?.own ?? false
  }

  get last(): boolean {
    return originOf(this.#envelope)?.last ?? false
  }

  get inner(): Origin | null {
    return originOf(this.#envelope)
  }

  /** The message within is begun instead. */
  begin(): boolean {
    return false
  }

  settle(value: unknown): void {
    originOf(this.#envelope)?.settle(value)
  }

  fail(error: Error, reason: 'handler' | 'refused'): void {
    originOf(this.#envelope)?.fail(error, reason)
  }

  abandoned(reason: AbandonReason, cause?: Error): void {
    originOf(this.#envelope)?.abandoned(reason, cause)
  }

  undelivered(reason: DeadLetterReason, cause?: Error): boolean {
    this.#tracing.lost(this.#message, this.#contexts, reason)
    return originOf(this.#envelope)?.undelivered(reason, cause) ?? true
  }

  remainingMs(): number | null {
    return originOf(this.#envelope)?.remainingMs() ?? null
  }
}

/** Calls `task` in a saved context, if there is one and the node has tracers. */
export function resumeTrace<T>(tracing: Tracing | null, saved: string | undefined, task: () => T): T {
  return tracing === null || saved === undefined ? task() : tracing.resume(saved, task)
}

/** Whether an actor is part of the runtime itself: its messages belong to no trace. */
export function isInternal(path: string): boolean {
  return path.startsWith('/system/')
}

/** A queued message without its contexts. */
export function untraced(envelope: Envelope): Envelope {
  return envelope instanceof TracedEnvelope ? envelope.envelope : envelope
}
