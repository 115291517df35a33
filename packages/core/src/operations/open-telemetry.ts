import { bytesOf, textOf } from '../codec/text.ts'
import { InvalidOptionError, toError } from '../host/errors.ts'
import { ContextKey } from '../kernel/cell/context-keys.ts'
import { isInternal, type TracedMessage, type Tracer, type WorkSpan } from '../kernel/diagnostics/tracing.ts'
import { warnLimited } from '../system/actor-log.ts'
import type { ActorSystem } from '../system/actor-system.ts'
import { checkSystem } from '../system/awaited.ts'
import { internalsOf } from '../system/internals.ts'

/** The parts of the module `@opentelemetry/api` that a system uses. */
export interface OpenTelemetryApi {
  readonly ROOT_CONTEXT: SpanScope
  readonly context: {
    active(): SpanScope
    with<T>(scope: SpanScope, call: () => T): T
  }
  readonly trace: {
    getTracer(name: string): {
      startSpan(name: string, options: SpanSettings, scope: SpanScope): OpenSpan
    }
    getSpanContext(scope: SpanScope): SpanIdentity | undefined
    setSpanContext(scope: SpanScope, identity: SpanIdentity): SpanScope
    setSpan(scope: SpanScope, span: OpenSpan): SpanScope
    isSpanContextValid(identity: SpanIdentity): boolean
  }
  readonly propagation?: {
    inject(scope: SpanScope, carrier: Record<string, string>): void
    extract(scope: SpanScope, carrier: Record<string, string>): SpanScope
  }
  createTraceState(text: string): SpanState
}

/** A `Context` of OpenTelemetry. */
export interface SpanScope {
  getValue(key: symbol): unknown
  setValue(key: symbol, value: unknown): SpanScope
  deleteValue(key: symbol): SpanScope
}

/** A `SpanContext` of OpenTelemetry. */
export interface SpanIdentity {
  readonly traceId: string
  readonly spanId: string
  readonly traceFlags: number
  readonly isRemote?: boolean
  readonly traceState?: SpanState
}

/** A `TraceState` of OpenTelemetry. */
export interface SpanState {
  get(key: string): string | undefined
  set(key: string, value: string): SpanState
  unset(key: string): SpanState
  serialize(): string
}

/** `SpanOptions` of OpenTelemetry. */
export interface SpanSettings {
  readonly kind: number
  readonly attributes: Readonly<Record<string, string>>
  readonly links?: { readonly context: SpanIdentity }[]
}

/** A `Span` of OpenTelemetry. */
export interface OpenSpan {
  spanContext(): SpanIdentity
  recordException(error: Error): void
  setAttribute(key: string, value: string): unknown
  setStatus(status: { readonly code: number; readonly message: string }): unknown
  end(): void
}

/**
 * Takes traces of OpenTelemetry along with messages: what is sent within a sampled span has its handler called in a span below
 * that, also on other nodes that call this function. A trace that is not sampled keeps its id, and gets no spans. Baggage travels through
 * the global propagator.
 *
 * The producer span `send NAME` marks the moment at which a message is sent. Its child, the consumer span `process NAME`, is also
 * linked to it, and lasts until the handler returns or its promise settles. `NAME` is the message name, and the attribute
 * `messaging.destination.name` is the actor's path. A span adds 30 bytes plus its `tracestate` to each remote message.
 *
 * Jobs and the steps of a workflow continue the trace that has added or started them, through that propagator too.
 *
 * Traces do not propagate through timers, internal messages, producers or clients. An `offer` does not propagate the trace if it
 * is remote. A trace ends at a node that runs an older Troupe version.
 *
 * @param api the module: `import * as api from '@opentelemetry/api'`
 * @returns a function that stops tracing
 * @throws {InvalidOptionError}
 */
export function traceWith(system: ActorSystem, api: OpenTelemetryApi): () => void {
  checkSystem('traceWith', system)
  const { context, trace } = (api ?? {}) as Partial<OpenTelemetryApi>
  if (typeof context?.with !== 'function' || typeof trace?.getTracer !== 'function') {
    const wayOut = "the module @opentelemetry/api, as in import * as api from '@opentelemetry/api'"
    throw new InvalidOptionError('traceWith', 'api', wayOut, api)
  }
  const headers = new HeaderTracer(api)
  // The last tracer is the first to handle a message.
  const stops = [new OpenTelemetryTracer(system, api, headers), headers].map((tracer) =>
    internalsOf(system).trace(tracer),
  )
  return () => {
    for (const stop of stops) stop()
  }
}

// Numbers of enums of OpenTelemetry.
const PRODUCER = 3
const CONSUMER = 4
const ERROR = 2
const SAMPLED = 1

const TRACE_ID_BYTES = 16
const FLAGS_AT = 24
const STATE_AT = 25

/** Each waiting job has a copy of its context, which counts against no limit of its queue. */
const MAX_STORED_LENGTH = 512
/** The key and the header of the work that has continued a trace, and must not do so again. Each name is in brackets. */
const PASSED = /* @__PURE__ */ Symbol('troupe.passed')
const PASSED_HEADER = 'troupe-passed'

/**
 * Gives each message that is sent within a sampled span a span of its own, and its handler another one below that. Names and
 * attributes follow the conventions of OpenTelemetry for messaging.
 */
class OpenTelemetryTracer implements Tracer {
  readonly key: number = ContextKey.openTelemetry
  readonly #system: ActorSystem
  readonly #api: OpenTelemetryApi
  readonly #headers: HeaderTracer

  constructor(system: ActorSystem, api: OpenTelemetryApi, headers: HeaderTracer) {
    this.#system = system
    this.#api = api
    this.#headers = headers
  }

  sent(message: TracedMessage): Uint8Array | null {
    const { context, trace } = this.#api
    const scope = context.active()
    const parent = trace.getSpanContext(scope)
    if (parent === undefined || isInternal(message.to.path)) return null
    if ((parent.traceFlags & SAMPLED) === 0) return trace.isSpanContextValid(parent) ? encode(parent) : null
    const span = this.#start('send', PRODUCER, message, scope)
    span.end()
    return encode(span.spanContext())
  }

  handle(message: TracedMessage, bytes: Uint8Array, call: (onEnd: (error: Error | null) => void) => void): void {
    const { context, trace } = this.#api
    const sender = this.#decode(bytes, message.isRemote)
    if (!trace.isSpanContextValid(sender)) return void call(() => {})
    const scope = trace.setSpanContext(this.#headers.scopeOf(message), sender)
    if ((sender.traceFlags & SAMPLED) === 0) return void context.with(scope, () => call(() => {}))
    const span = this.#start('process', CONSUMER, message, scope, [{ context: sender }])
    context.with(trace.setSpan(scope, span), () => call((error) => end(span, error)))
  }

  save(storedFor?: string, once?: string): string | null {
    const { context, trace, ROOT_CONTEXT } = this.#api
    const scope = once === undefined ? context.active() : passing(context.active(), once)
    if (scope === null) return null
    const saved = jsonOf(injected(this.#api, scope))
    if (storedFor === undefined || saved === null) return saved
    // A job that causes its successor would never end its trace.
    if (passing(scope, storedFor) === null) return null
    if (saved.length <= MAX_STORED_LENGTH) return saved
    warnLimited(
      this.#system,
      `"${storedFor}" gets no baggage, because a stored trace context has at most ${MAX_STORED_LENGTH} characters; put large values into the payload`,
    )
    const parent = trace.getSpanContext(scope)
    return parent === undefined ? null : jsonOf(injected(this.#api, trace.setSpanContext(ROOT_CONTEXT, parent)))
  }

  resume(saved: string, task: () => void): void {
    this.#api.context.with(extracted(this.#api, saved), task)
  }

  span<T>({ name, attributes }: WorkSpan, work: () => Promise<T>): Promise<T> {
    const { context, trace } = this.#api
    const scope = passing(context.active(), name) ?? context.active()
    const parent = trace.getSpanContext(scope)
    if (parent !== undefined && (parent.traceFlags & SAMPLED) === 0) return context.with(scope, work)
    const span = trace.getTracer('troupe').startSpan(name, { kind: CONSUMER, attributes }, scope)
    return context.with(trace.setSpan(scope, span), work).then(
      (result) => {
        end(span, null)
        return result
      },
      (error) => {
        end(span, toError(error))
        throw error
      },
    )
  }

  outside(task: () => void): void {
    this.#api.context.with(this.#api.ROOT_CONTEXT, task)
  }

  bound(task: () => void): () => void {
    const { context } = this.#api
    const scope = context.active()
    return () => context.with(scope, task)
  }

  #start(
    operation: string,
    kind: number,
    { name, to }: TracedMessage,
    scope: SpanScope,
    links: { readonly context: SpanIdentity }[] = [],
  ): OpenSpan {
    const attributes = {
      'messaging.system': 'troupe',
      'messaging.operation.name': operation,
      'messaging.operation.type': operation,
      'messaging.destination.name': to.path,
    }
    // Paths are too many for names of spans.
    const settings = { kind, attributes, links }
    return this.#api.trace.getTracer('troupe').startSpan(`${operation} ${name}`, settings, scope)
  }

  /** The context of a span, as `encode` has written it. */
  #decode(bytes: Uint8Array, isRemote: boolean): SpanIdentity {
    const identity = {
      traceId: bytes.subarray(0, TRACE_ID_BYTES).toHex(),
      spanId: bytes.subarray(TRACE_ID_BYTES, FLAGS_AT).toHex(),
      traceFlags: bytes[FLAGS_AT] ?? 0,
      isRemote,
    }
    if (bytes.length <= STATE_AT) return identity
    return { ...identity, traceState: this.#api.createTraceState(textOf(bytes.subarray(STATE_AT))) }
  }
}

/** Carries the other headers of the global propagator, such as `baggage`. They have a key of their own. */
class HeaderTracer implements Tracer {
  readonly key: number = ContextKey.propagatedHeaders
  readonly #api: OpenTelemetryApi
  readonly #scopes = new WeakMap<TracedMessage, SpanScope>()

  constructor(api: OpenTelemetryApi) {
    this.#api = api
  }

  scopeOf(message: TracedMessage): SpanScope {
    return this.#scopes.get(message) ?? this.#api.ROOT_CONTEXT
  }

  sent(message: TracedMessage): Uint8Array | null {
    const { context, ROOT_CONTEXT } = this.#api
    const scope = context.active()
    if (scope === ROOT_CONTEXT || isInternal(message.to.path)) return null
    const { traceparent: _parent, tracestate: _state, ...headers } = injected(this.#api, scope)
    const json = jsonOf(headers)
    return json === null ? null : bytesOf(json)
  }

  handle(message: TracedMessage, bytes: Uint8Array, call: (onEnd: () => void) => void): void {
    const scope = extracted(this.#api, textOf(bytes))
    this.#scopes.set(message, scope)
    this.#api.context.with(scope, () => call(() => {}))
  }

  // `OpenTelemetryTracer` leaves and binds the context for both.

  outside(task: () => void): void {
    task()
  }

  bound(task: () => void): () => void {
    return task
  }
}

/** Notes that some work continues a context. @returns null if it has done so before */
function passing(scope: SpanScope, work: string): SpanScope | null {
  const passed = String(scope.getValue(PASSED) ?? '')
  return passed.includes(`[${work}]`) ? null : scope.setValue(PASSED, `${passed}[${work}]`)
}

/** The headers of the global propagator for a context. If there are any, `PASSED_HEADER` joins them. */
function injected({ propagation, ROOT_CONTEXT }: OpenTelemetryApi, scope: SpanScope): Record<string, string> {
  const carrier: Record<string, string> = {}
  if (scope !== ROOT_CONTEXT) propagation?.inject(scope, carrier)
  const passed = scope.getValue(PASSED)
  if (typeof passed === 'string' && Object.keys(carrier).length > 0) carrier[PASSED_HEADER] = passed
  return carrier
}

function jsonOf(headers: Readonly<Record<string, string>>): string | null {
  return Object.keys(headers).length === 0 ? null : JSON.stringify(headers)
}

/** @param headers as JSON */
function extracted({ propagation, ROOT_CONTEXT }: OpenTelemetryApi, headers: string): SpanScope {
  const carrier: Record<string, string> = JSON.parse(headers)
  const scope = propagation?.extract(ROOT_CONTEXT, carrier) ?? ROOT_CONTEXT
  return carrier[PASSED_HEADER] === undefined ? scope : scope.setValue(PASSED, carrier[PASSED_HEADER])
}

function end(span: OpenSpan, error: Error | null): void {
  if (error !== null) {
    span.recordException(error)
    span.setAttribute('error.type', error.name)
    span.setStatus({ code: ERROR, message: error.message })
  }
  span.end()
}

/** The fields of W3C Trace Context: 16 bytes for the trace, 8 for the span, 1 for the flags, and `tracestate` if there is one. */
function encode({ traceId, spanId, traceFlags, traceState }: SpanIdentity): Uint8Array {
  const state = bytesOf(traceState?.serialize() ?? '')
  const bytes = new Uint8Array(STATE_AT + state.length)
  const ids = traceId + spanId
  for (let i = 0; i < FLAGS_AT; i++) bytes[i] = Number.parseInt(ids.slice(2 * i, 2 * i + 2), 16)
  bytes[FLAGS_AT] = traceFlags
  bytes.set(state, STATE_AT)
  return bytes
}
