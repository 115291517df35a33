/** The side of a threaded actor that runs in its thread. */
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import type { AbandonReason, Origin } from '../actor/ask/origin.ts'
import { isDeclined } from '../actor/ask/replied.ts'
import type { Actor } from '../actor/context.ts'
import type { DeadLetterReason } from '../actor/dead-letter.ts'
import type { LogSink } from '../actor/logger.ts'
import type { ActorRef } from '../actor/ref.ts'
import { createSystem } from '../create-system.ts'
import { isRetryable, textsOf } from '../errors.ts'
import type { Scheduler } from '../runtime/runtime.ts'
import type { Supervision } from '../supervision/supervision.ts'
import { internalsOf } from '../system/internals.ts'
import { type ErrorFields, type FromThread, Progress, type Request, sharedNowMs, type ToThread } from './messages.ts'
import { buffersOf } from './payloads.ts'
import type { ThreadData } from './start-worker.ts'

/** Runs the actor in a system of its own, and exits the thread when the actor has ended. */
export async function serve(definition: Actor<unknown>, supervise: Supervision, data: ThreadData): Promise<void> {
  const { port } = data
  const progress = new Progress(data.progress)
  // Long handlers are the purpose of a thread.
  const system = await createSystem({
    name: 'thread',
    log: logTo(port, progress),
    slowTurnMs: Infinity,
    stuckHandlerMs: Infinity,
  })
  const ref = system.spawn(definition, { supervise }) as ActorRef<unknown>
  ref.addWatcher({
    terminated(reason) {
      if (reason === 'stopped') post(port, ['stopped'])
      process.exit(reason === 'stopped' ? 0 : 1)
    },
  })
  const deliver = (requests: readonly Request[]): void => {
    const tells: number[] = []
    for (const [id, name, payload, dueMs] of requests) {
      ref.deliver(name, payload, new ThreadRequest(port, progress, id, name, dueMs))
      if (dueMs === null) tells.push(id)
    }
    if (tells.length > 0) ref.deliver(PROBE, undefined, new Probe(port, progress, tells))
  }
  listen(port, internalsOf(system).runtime.scheduler, (message) => {
    if (message[0] === 'requests') deliver(message[1])
    else if (message[0] === 'probe') ref.deliver(PROBE, undefined, new Probe(port, progress, [message[1]]))
    else void system.stop(ref, { drain: true })
  })
  progress.markReady()
}

/**
 * After a message, a thread polls this long for the next one before it sleeps. Waking a thread takes most of the time of a tiny task:
 * see `tiny1PerSecond` of `npm run bench -- threads`.
 */
const POLL_MS = 0.05

function listen(port: MessagePort, scheduler: Scheduler, handle: (message: ToThread) => void): void {
  let isPollDue = false
  const poll = (): void => {
    isPollDue = false
    for (const untilMs = sharedNowMs() + POLL_MS; sharedNowMs() < untilMs; ) {
      const next = receiveMessageOnPort(port)
      if (next !== undefined) return void receive(next.message)
    }
  }
  const receive = (message: ToThread): void => {
    handle(message)
    if (!isPollDue) scheduler.yield(poll)
    isPollDue = true
  }
  port.on('message', receive)
}

function post(port: MessagePort, message: FromThread, buffers?: readonly ArrayBuffer[]): void {
  port.postMessage(message, buffers)
}

function logTo(port: MessagePort, progress: Progress): LogSink {
  return (level, _path, message, data) => {
    progress.reserveLog()
    try {
      post(port, ['log', level, message, data])
    } catch {
      post(port, ['log', level, message, '[the data cannot be cloned]'])
    }
  }
}

function errorFields(error: unknown): ErrorFields {
  return { ...textsOf(error), retryable: isRetryable(error), isDeclined: isDeclined(error) }
}

/** Reports the end of a request to the proxy. Each reply is posted immediately, because the next handler may block or crash. */
class ThreadRequest implements Origin {
  message: string
  readonly #port: MessagePort
  readonly #progress: Progress
  readonly #id: number
  /** Null for a tell. */
  readonly #dueMs: number | null

  constructor(port: MessagePort, progress: Progress, id: number, name: string, dueMs: number | null) {
    this.message = name
    this.#port = port
    this.#progress = progress
    this.#id = id
    this.#dueMs = dueMs
  }

  get own(): boolean {
    return false
  }

  begin(): boolean {
    // The proxy probes for such a request, and then forgets it.
    return this.remainingMs() !== 0 && this.#progress.start(this.#id)
  }

  settle(value: unknown): void {
    if (this.#dueMs === null) return
    try {
      post(this.#port, ['reply', this.#id, value], buffersOf(value))
    } catch (error) {
      post(this.#port, ['abandoned', this.#id, 'not-serializable', errorFields(error)])
    }
  }

  fail(error: Error, reason: 'handler' | 'refused'): void {
    if (this.#dueMs !== null) post(this.#port, ['failed', this.#id, reason, errorFields(error)])
  }

  abandoned(reason: AbandonReason, cause?: Error): void {
    if (this.#dueMs !== null) post(this.#port, ['abandoned', this.#id, reason, cause ? errorFields(cause) : null])
  }

  /** The proxy reports the dead letter. */
  undelivered(reason: DeadLetterReason): boolean {
    // The thread is about to exit, and the proxy then takes back the requests that have not started.
    const isTakenBack = (reason === 'stopped' || reason === 'stopping') && !this.#progress.mayHaveStarted(this.#id)
    if (!isTakenBack) post(this.#port, ['undelivered', this.#id, reason])
    return false
  }

  remainingMs(): number | null {
    if (this.#dueMs === null) return null
    return this.#progress.isCancelled(this.#id) ? 0 : Math.max(0, this.#dueMs - sharedNowMs())
  }
}

const PROBE = '$probe'

/** Passes through the mailbox without a handler, and so shows that the actor is done with earlier requests. */
class Probe implements Origin {
  message: string = PROBE
  readonly #port: MessagePort
  readonly #progress: Progress
  readonly #ids: readonly number[]

  constructor(port: MessagePort, progress: Progress, ids: readonly number[]) {
    this.#port = port
    this.#progress = progress
    this.#ids = ids
  }

  get own(): boolean {
    return true
  }

  begin(): boolean {
    // The proxy takes back the requests that its stop has kept from starting.
    if (!this.#progress.isClosed) post(this.#port, ['done', this.#ids])
    return false
  }

  settle(): void {}
  fail(): void {}
  abandoned(): void {}

  undelivered(): boolean {
    return false
  }

  remainingMs(): null {
    return null
  }
}
