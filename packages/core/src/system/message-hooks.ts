import type { Cbor } from '../codec/cbor.ts'
import { encodePayload } from '../codec/encoded.ts'
import { toError, unsentAnswer } from '../host/errors.ts'
import type { Clock } from '../host/runtime.ts'
import type { DeadLetterReason } from '../kernel/actor/dead-letter.ts'
import { frozen } from '../kernel/actor/frozen.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import { type Caller, isTold } from '../kernel/ask/caller.ts'
import { type AbandonReason, type Envelope, envelopeOf, nameOf, type Origin, originOf } from '../kernel/ask/origin.ts'
import { PendingAsk } from '../kernel/ask/pending-ask.ts'
import type { MessageHooks } from '../kernel/cell/cell-host.ts'
import { isInternal } from '../kernel/diagnostics/tracing.ts'
import type { Dispatcher } from '../kernel/dispatch/dispatcher.ts'
import { type InterceptedMessage, type Interceptor, Interceptors, Journey } from './interceptor.ts'
import type { Reports } from './reports.ts'

/** How payloads and answers pass between two actors of one node. */
export type MessagePassing =
  /** The receiver gets the same object. */
  | 'by-reference'
  /** The receiver gets the same object, deeply frozen: changing it throws a TypeError. */
  | 'frozen'
  /** The receiver gets a copy, encoded to CBOR and back, as on another node. Sending what has no encoding fails. */
  | 'encoded'

export interface HookSettings {
  readonly messages: MessagePassing
  readonly interceptors: readonly Interceptor[]
}

/** @returns null when neither a guard nor an interceptor sees messages */
export function systemHooks(
  { messages, interceptors }: HookSettings,
  dispatcher: Dispatcher,
  clock: Clock,
  reports: Reports,
  cbor: Cbor,
): MessageHooks | null {
  const guard = messageGuard(messages, cbor)
  if (interceptors.length === 0) return guard === null ? null : new SystemHooks(guard, null, dispatcher, clock)
  const watching = new Interceptors(interceptors, (...failure) => reports.interceptorFailed(...failure))
  return new SystemHooks(guard, watching, dispatcher, clock)
}

/** Passes every message of a node through the guard of payloads, and reports it to the interceptors. */
class SystemHooks implements MessageHooks {
  readonly #guard: MessageGuard | null
  readonly #interceptors: Interceptors | null
  readonly #dispatcher: Dispatcher
  readonly #clock: Clock
  #lastId = 0

  constructor(guard: MessageGuard | null, interceptors: Interceptors | null, dispatcher: Dispatcher, clock: Clock) {
    this.#guard = guard
    this.#interceptors = interceptors
    this.#dispatcher = dispatcher
    this.#clock = clock
  }

  passing(
    target: string,
    sent: Envelope,
    payload: unknown,
  ): { readonly envelope: Envelope; readonly payload: unknown } | null {
    // A forwarded message is a new one to interceptors.
    const envelope = sent instanceof PassingMessage ? sent.original : sent
    const name = nameOf(envelope)
    // Markers of the runtime have no name. Interceptors do not see messages of the runtime itself.
    if (name === '' || isInternal(target)) return { envelope, payload }
    const origin = isTold(envelope) ? null : originOf(envelope)
    const own = origin?.own ?? false
    const guard = own ? null : this.#guard
    if (guard !== null) {
      try {
        payload = guard(payload, name)
      } catch (thrown) {
        return notPassed(origin, toError(thrown))
      }
    }
    const journey = this.#journey(own ? 'own' : origin === null ? 'tell' : 'ask', target, name, payload)
    // A tell has no answer that the guard would have to see.
    if (journey === null && (guard === null || origin === null)) return { envelope, payload }
    return new PassingMessage(envelope, payload, origin === null ? null : guard, journey)
  }

  leaving(target: AnyRef, name: string, payload: unknown, kind: 'tell' | 'ask'): void {
    if (!isInternal(target.path)) this.#journey(kind, `${target}`, name, payload)
  }

  handled(envelope: Envelope, error: Error | null): void {
    if (envelope instanceof PassingMessage) envelope.handled(error)
  }

  #journey(kind: InterceptedMessage['kind'], target: string, name: string, payload: unknown): Journey | null {
    const interceptors = this.#interceptors
    if (interceptors === null || interceptors.calling) return null
    const { envelope, running } = this.#dispatcher
    const causeId = running !== null && envelope instanceof PassingMessage ? envelope.causeId : null
    return new Journey({ id: ++this.#lastId, causeId, kind, target, name, payload }, interceptors, this.#clock)
  }
}

/** Rejects the ask or offer that did not pass. @throws `error` for a tell */
function notPassed(origin: Origin | null, error: Error): null {
  if (origin === null) throw error
  if (origin instanceof PendingAsk) origin.reject('not-sent', 'not-serializable', error.message, { cause: error })
  else origin.undelivered('not-serializable')
  return null
}

/** Wraps the origin of a message, to guard its answer and to report its end. */
class PassingMessage implements Origin {
  message: string
  readonly payload: unknown
  readonly #inner: Origin | null
  readonly #guard: MessageGuard | null
  readonly #journey: Journey | null

  constructor(envelope: Envelope, payload: unknown, guard: MessageGuard | null, journey: Journey | null) {
    this.#inner = typeof envelope === 'string' ? null : envelope
    this.message = typeof envelope === 'string' ? envelope : envelope.message
    this.payload = payload
    this.#guard = guard
    this.#journey = journey
  }

  get envelope(): Origin {
    return this
  }

  /** The wrapped origin, with the present name: `forward` may have changed that. */
  get original(): Envelope {
    return envelopeOf(this.message, this.#inner)
  }

  /** The id of the message while its handler runs; null otherwise. */
  get causeId(): number | null {
    return this.#journey?.underWay ? this.#journey.message.id : null
  }

  get own(): boolean {
    return this.#inner?.own ?? false
  }

  get inner(): Origin | null {
    return this.#inner
  }

  get caller(): Caller | null {
    return this.#inner?.caller ?? null
  }

  get last(): boolean {
    return this.#inner?.last ?? false
  }

  markHandled(): void {
    this.#inner?.markHandled?.()
  }

  markHandlerMissing(): void {
    this.#inner?.markHandlerMissing?.()
  }

  begin(): boolean {
    const inner = this.#inner
    const name = inner?.message
    if (inner !== null && !inner.begin()) {
      this.#journey?.drop('called-off')
      return false
    }
    // An origin that stands for the next one of several messages has its name from now on.
    if (inner !== null && inner.message !== name) this.message = inner.message
    this.#journey?.begin()
    return true
  }

  /** The handler has ended. Its answer may still come, if that is deferred. */
  handled(error: Error | null): void {
    this.#journey?.end(error === null ? 'completed' : 'failed', error)
  }

  settle(value: unknown): void {
    this.#journey?.end('completed', null)
    if (this.#inner === null) return
    if (this.#guard === null) return void this.#inner.settle(value)
    let guarded: unknown
    try {
      guarded = this.#guard(value, 'reply')
    } catch (thrown) {
      // As between nodes.
      return void this.#inner.abandoned('not-serializable', unsentAnswer(thrown))
    }
    this.#inner.settle(guarded)
  }

  fail(error: Error, reason: 'handler' | 'refused'): void {
    this.#journey?.end(reason === 'handler' ? 'failed' : 'refused', error)
    this.#inner?.fail(error, reason)
  }

  abandoned(reason: AbandonReason, cause?: Error): void {
    this.#journey?.end('abandoned', null)
    this.#inner?.abandoned(reason, cause)
  }

  undelivered(reason: DeadLetterReason, cause?: Error): boolean {
    this.#journey?.drop(reason)
    return this.#inner === null || this.#inner.undelivered(reason, cause)
  }

  remainingMs(): number | null {
    return this.#inner === null ? null : this.#inner.remainingMs()
  }
}

/** @returns what the receiver gets in place of `value` */
type MessageGuard = (value: unknown, name: string) => unknown

/** @returns null when messages pass unchanged */
function messageGuard(passing: MessagePassing, cbor: Cbor): MessageGuard | null {
  if (passing === 'by-reference') return null
  if (passing === 'frozen') return frozen
  return (value, name) => cbor.passedThrough(() => encodePayload(cbor, value, name))
}
