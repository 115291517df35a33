import { NoHandlersError, toError } from '../host/errors.ts'
import type { Actor, AnyActor } from '../kernel/actor/context.ts'
import type { DeadLetterReason } from '../kernel/actor/dead-letter.ts'
import type { LogLevel } from '../kernel/actor/logger.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import { AbortTasks } from '../kernel/ask/abort-signals.ts'
import type { Caller } from '../kernel/ask/caller.ts'
import { OwnMessage } from '../kernel/ask/origin.ts'
import type { Cell } from '../kernel/cell/cell.ts'
import { kill } from '../kernel/cell/lifecycle.ts'
import type { LocalRef } from '../kernel/cell/local-ref.ts'
import { isHandlers } from '../kernel/cell/promise-of.ts'
import { resumeTrace } from '../kernel/diagnostics/tracing.ts'
import { type OpenTelemetryApi, traceWith } from '../operations/open-telemetry.ts'
import { LocalSystem } from '../system/local-system.ts'
import { checkSystemOptions } from '../system-options.ts'
import type { ParentLink, Receiver } from './link.ts'
import { errorFields, type FromThread, type Outcome, PortOrigin, type RefAddress, type ToThread } from './messages.ts'
import { OutsideRefs, outsideAddressOf } from './outside-refs.ts'
import { type Moved, unpack } from './payloads.ts'
import { Progress } from './progress.ts'

interface Running {
  readonly system: LocalSystem
  readonly ref: LocalRef<unknown>
  readonly outside: OutsideRefs
}

/** The thread's side of a threaded actor. It runs the actor in a system of its own, and exits when the actor has ended. */
export class Server implements Receiver<ToThread> {
  readonly link: ParentLink
  readonly progress: Progress
  readonly #definition: AnyActor
  readonly #api: OpenTelemetryApi | undefined
  /** The requests that the proxy still holds, by id. */
  readonly #open = new Map<number, Request>()
  /** Null before the message `start`. */
  #running: Running | null = null
  #received = 0
  #posted = 0

  constructor(definition: AnyActor, api: OpenTelemetryApi | undefined, link: ParentLink) {
    this.#api = api
    this.#definition = definition
    this.link = link
    this.progress = new Progress(link.progress)
  }

  received(message: ToThread): void {
    this.#received++
    if (message[0] === 'start') return void this.#start(message)
    const { system, ref, outside } = this.#running!
    switch (message[0]) {
      case 'request': {
        const [, id, name, payload, dueMs, trace, caller] = message
        const request = new Request(this, id, name, dueMs, caller)
        this.#open.set(id, request)
        resumeTrace(system.tracing, trace, () => ref.deliver(name, unpack(payload, outside.refTo), request))
        return void ref.deliver(PROBE, undefined, new Probe(() => request.handled()))
      }
      case 'cancel': {
        const request = this.#open.get(message[1])
        if (request === undefined) return
        request.abort()
        return void ref.deliver(PROBE, undefined, new Probe(() => request.drop()))
      }
      case 'stop':
        return void system.stop(ref, { drain: message[1] })
      default:
        outside.answered(message)
    }
  }

  unreadable(error: Error): void {
    // Without its args the actor cannot start, so the error ends the thread.
    if (this.#running === null) throw error
    this.post(['unreadable', ++this.#received, errorFields(error)])
  }

  /** Ends a simulated thread. */
  kill(): void {
    if (this.#running === null) return
    const { system, ref } = this.#running
    kill(ref.target as Cell, 'its thread was terminated')
    void system.stop()
  }

  post(message: FromThread, moved?: Moved): void {
    this.link.post(message, moved)
    this.#posted++
  }

  /** Posts the last message of a request immediately, because the next handler may block or crash. */
  finish(id: number, message: FromThread, moved?: Moved): void {
    this.progress.markReply(id, this.#posted + 1)
    this.post(message, moved)
    this.#open.delete(id)
  }

  #start([, args, askTimeoutMs, stopTimeoutMs]: Extract<ToThread, { 0: 'start' }>): void {
    const { runtime } = this.link
    const settings = checkSystemOptions({
      name: 'thread',
      log: (level, _path, message, data) => this.#log(level, message, data),
      askTimeoutMs,
      // Long handlers are the purpose of a thread.
      slowTurnMs: Infinity,
      stuckHandlerMs: Infinity,
      ...(runtime !== null && { runtime }),
    })
    const system = new LocalSystem(settings)
    if (this.#api !== undefined) traceWith(system, this.#api)
    const outside = new OutsideRefs(
      system,
      (call, moved) => this.#notify(call, moved),
      (id) => this.post(['abort-offer', id]),
    )
    const definition = { ...this.#definition, setup: this.#setUp.bind(this) } as Actor<unknown, unknown>
    const options = { stopTimeoutMs, args: unpack(args, outside.refTo) }
    const ref = system.spawn(definition, options) as LocalRef<unknown>
    this.#running = { system, ref, outside }
    ref.addWatcher({
      terminated: (reason) => {
        if (reason === 'stopped') this.post(['stopped'])
        this.link.exit(reason === 'stopped' ? 0 : 1)
      },
    })
  }

  #setUp(ctx: { readonly signal: AbortSignal }, args: never): object {
    const ready = (handlers: unknown): object => {
      if (!isHandlers(handlers)) throw new NoHandlersError(`"${this.#definition.id}"`, handlers)
      this.post(['ready'])
      return handlers
    }
    const failed = (error: unknown): never => {
      if (!ctx.signal.aborted) this.post(['setup-failed', errorFields(toError(error))])
      throw error
    }
    try {
      const returned: unknown = this.#definition.setup(ctx as never, args)
      return returned instanceof Promise ? returned.then(ready).catch(failed) : ready(returned)
    } catch (error) {
      return failed(error)
    }
  }

  #log(level: LogLevel, message: string, data: unknown): void {
    try {
      this.#notify(['log', level, message, data])
    } catch {
      this.#notify(['log', level, message, '[the data cannot be cloned]'])
    }
  }

  /** Posts a message that belongs to no request. */
  #notify(message: FromThread, moved?: Moved): void {
    this.post(message, moved)
    if (this.link.runtime === null) this.progress.reserveNotice()
  }
}

/** A tell or an ask of the proxy. Once it has ended, its id may belong to another request. */
class Request extends PortOrigin {
  readonly caller: Caller | null
  readonly #server: Server
  /** Null for a tell. */
  readonly #dueMs: number | null
  #startedMs: number | null = null
  #hasEnded = false
  /** The stopping actor has not started it, and leaves it to the proxy. */
  #isTakenBack = false
  #onAborted: AbortTasks | null = null

  constructor(server: Server, id: number, name: string, dueMs: number | null, caller: Caller | null) {
    super(id, name)
    this.caller = caller
    this.#server = server
    this.#dueMs = dueMs
  }

  get isAbortable(): boolean {
    return this.#dueMs !== null
  }

  whenAborted(task: () => void): () => void {
    this.#onAborted ??= new AbortTasks()
    return this.#onAborted.add(task)
  }

  /** The caller waits no longer. */
  abort(): void {
    this.#onAborted?.run()
  }

  begin(): boolean {
    // It was stashed or forwarded.
    if (this.#startedMs !== null) return this.remainingMs() !== 0
    const { link, progress } = this.#server
    const nowMs = link.nowMs()
    if (nowMs >= (this.#dueMs ?? Infinity) || !progress.start(this.id)) {
      this.drop()
      return false
    }
    this.#startedMs = nowMs
    return true
  }

  /** The actor is ready for its next message. */
  handled(): void {
    if (this.#isTakenBack) return
    const { link, progress } = this.#server
    if (this.#startedMs !== null) progress.recordDuration(link.nowMs() - this.#startedMs)
    if (this.#dueMs === null) this.drop()
    else if (!this.#hasEnded) this.#server.post(['deferred', this.id])
  }

  /** Ends the request without an outcome. */
  drop(): void {
    this.end(['done', this.id])
  }

  /** A tell ends only in `handled`. If it stops the actor, it keeps the process alive until the thread has exited. */
  override settle(value: unknown): void {
    if (this.#dueMs !== null) super.settle(value)
  }

  override fail(error: Error, reason: 'handler' | 'refused'): void {
    if (this.#dueMs !== null) super.fail(error, reason)
  }

  override undelivered(reason: DeadLetterReason, cause?: Error): boolean {
    if (this.#hasEnded) return true
    // The thread is about to exit, and the proxy then takes back the requests that have not started.
    this.#isTakenBack = (reason === 'stopped' || reason === 'stopping') && this.#startedMs === null
    return !this.#isTakenBack && super.undelivered(reason, cause)
  }

  remainingMs(): number | null {
    if (this.#dueMs === null) return null
    const { link, progress } = this.#server
    return this.#hasEnded || progress.isCancelled(this.id) ? 0 : Math.max(0, this.#dueMs - link.nowMs())
  }

  protected addressOf(ref: AnyRef): RefAddress {
    return outsideAddressOf(ref)
  }

  protected end(message: Outcome | readonly ['done', number], moved?: Moved): void {
    if (this.#hasEnded) return
    this.#server.finish(this.id, message, moved)
    this.#hasEnded = true
  }
}

const PROBE = '$probe'
const ALWAYS = { live: true } as const

/** Passes through the mailbox without a handler, and so shows that the actor is done with earlier messages. */
class Probe extends OwnMessage {
  readonly #passed: () => void

  constructor(passed: () => void) {
    super(PROBE, ALWAYS)
    this.#passed = passed
  }

  override begin(): boolean {
    this.#passed()
    return false
  }
}
