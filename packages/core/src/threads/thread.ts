import {
  MessageChannel,
  type MessagePort,
  type ResourceLimits,
  receiveMessageOnPort,
  type Worker,
} from 'node:worker_threads'
import type { Origin } from '../actor/ask/origin.ts'
import { markDeclined } from '../actor/ask/replied.ts'
import type { Cell } from '../actor/cell/cell.ts'
import { requeue } from '../actor/cell/stash.ts'
import type { DeadLetterReason } from '../actor/dead-letter.ts'
import { ActorFailedError, HandlerOverdueError, ReplyError, toError } from '../errors.ts'
import type { Cancellable } from '../runtime/runtime.ts'
import { ThreadExitedError } from './errors.ts'
import {
  type ErrorFields,
  type FromThread,
  idAfter,
  MAX_PENDING_LOGS,
  Progress,
  type Request,
  sharedNowMs,
  type ToThread,
} from './messages.ts'
import { buffersOf } from './payloads.ts'
import { startWorker } from './start-worker.ts'

export interface ThreadSettings {
  /** The URL of the module that defines the actor. */
  readonly module: string
  /** The id of the actor's protocol. */
  readonly id: string
  readonly maxQueued: number
  readonly overdueHandlerMs: number
  readonly resourceLimits: ResourceLimits | undefined
}

/** A message that the thread has not finished. */
interface Held {
  readonly name: string
  readonly payload: unknown
  readonly buffers: readonly ArrayBuffer[]
  readonly origin: Origin | null
  /** The time at which the check found that its asker no longer waits; null before that. */
  givenUpMs: number | null
}

/** An asker does not announce that it has stopped waiting, so the held requests are checked at this interval. */
const CHECK_MS = 50

/** One worker thread, as its proxy sees it. It keeps the process alive only while it holds a request. */
export class Thread {
  readonly #cell: Cell
  readonly #settings: ThreadSettings
  readonly #onEnd: (failure: Error | null) => void
  readonly #worker: Worker
  readonly #port: MessagePort
  readonly #progress: Progress
  /** By id, in the order of their arrival. */
  readonly #held = new Map<number, Held>()
  /** The requests of this turn, which are posted together. */
  #unsent: Request[] = []
  #lastId = 0
  #nextCheck: Cancellable | null = null
  #phase: 'running' | 'stopped' | 'ended' = 'running'

  /** @param onEnd called once, with null if the actor has stopped gracefully or `end` was called */
  constructor(cell: Cell, settings: ThreadSettings, onEnd: (failure: Error | null) => void) {
    this.#cell = cell
    this.#settings = settings
    this.#onEnd = onEnd
    const { port1, port2 } = new MessageChannel()
    const progress = Progress.bufferFor(settings.maxQueued)
    this.#progress = new Progress(progress)
    this.#port = port1.on('message', (message: FromThread) => {
      this.#receive(message)
      // The askers then continue together, and their next requests share a batch.
      this.#receiveWaiting()
    })
    this.#worker = startWorker(
      { module: settings.module, id: settings.id, port: port2, progress },
      settings.resourceLimits,
    )
    let crash: Error | null = null
    this.#worker.on('error', (error) => {
      crash = toError(error)
    })
    this.#worker.on('exit', (status) => this.#exited(status, crash))
    this.#port.unref()
    this.#worker.unref()
  }

  send(name: string, payload: unknown, origin: Origin | null): void {
    if (this.#held.size >= this.#settings.maxQueued) return void this.#reject({ name, payload, origin }, 'mailbox-full')
    let buffers: readonly ArrayBuffer[]
    try {
      buffers = buffersOf(payload)
    } catch (error) {
      return void this.#reject({ name, payload, origin }, 'not-serializable', toError(error))
    }
    const { timers, runtime } = this.#cell.host
    const leftMs = origin?.remainingMs() ?? null
    this.#lastId = idAfter(this.#lastId)
    this.#held.set(this.#lastId, { name, payload, buffers, origin, givenUpMs: null })
    if (this.#unsent.length === 0) runtime.scheduler.defer(() => this.#flush())
    this.#unsent.push([this.#lastId, name, payload, leftMs === null ? null : sharedNowMs() + leftMs])
    this.#nextCheck ??= timers.after(CHECK_MS, () => this.#check())
  }

  /** Lets the running handler finish, and then the thread exit. @param drains whether it first handles all that it holds */
  stop(drains: boolean): void {
    this.#flush()
    if (!drains) this.#progress.close()
    this.#post(['stop'])
  }

  /** Terminates the thread. The messages that it has not started return to the front of the proxy's mailbox. */
  end(failure: Error | null = null): void {
    if (this.#phase === 'ended') return
    this.#progress.close()
    this.#receiveWaiting()
    this.#phase = 'ended'
    this.#unsent = []
    this.#nextCheck?.cancel()
    this.#port.close()
    void this.#worker.terminate()
    // The next thread would fail in the same way, and the askers would only see a timeout.
    const cannotStart = failure !== null && !this.#progress.isReady
    const returned: Held[] = []
    for (const [id, held] of this.#held) {
      if (this.#progress.mayHaveStarted(id)) held.origin?.abandoned('stopped', failure ?? undefined)
      else if (cannotStart || held.buffers.length > 0) this.#reject(held, 'stopped', failure ?? undefined)
      else returned.push(held)
    }
    this.#held.clear()
    this.#onEnd(failure)
    requeue(
      this.#cell,
      returned.map(({ name, payload, origin }) => [origin ?? name, payload]),
    )
  }

  #exited(status: number, crash: Error | null): void {
    this.#receiveWaiting()
    if (this.#phase === 'stopped') return void this.end()
    const why = crash?.message ?? `its status is ${status}; see the log`
    this.end(new ThreadExitedError(this.#cell.path, why, crash === null ? {} : { cause: crash }))
  }

  #flush(): void {
    const requests = this.#unsent
    if (requests.length === 0) return
    this.#unsent = []
    if (this.#tryPost(requests) === null) return
    // One payload cannot be cloned, and the others must not fail with it.
    for (const request of requests) {
      const error = this.#tryPost([request])
      if (error !== null) this.#reject(this.#take(request[0])!, 'not-serializable', error)
    }
  }

  /** @returns the error if nothing was sent */
  #tryPost(requests: readonly Request[]): Error | null {
    const buffers: ArrayBuffer[] = []
    for (const [id] of requests) for (const buffer of this.#held.get(id)!.buffers) buffers.push(buffer)
    try {
      this.#post(['requests', requests], buffers)
      return null
    } catch (error) {
      return toError(error)
    }
  }

  #post(message: ToThread, buffers?: readonly ArrayBuffer[]): void {
    this.#port.postMessage(message, buffers)
  }

  /** Takes no more messages than can be waiting now, because the thread may keep posting. */
  #receiveWaiting(): void {
    for (let left = 2 * this.#held.size + MAX_PENDING_LOGS + 1; left > 0 && this.#phase !== 'ended'; left--) {
      const next = receiveMessageOnPort(this.#port)
      if (next === undefined) return
      this.#receive(next.message)
    }
  }

  #receive(message: FromThread): void {
    const { host, path } = this.#cell
    switch (message[0]) {
      case 'reply': {
        const [, id, value] = message
        return void this.#take(id)?.origin?.settle(value)
      }
      case 'failed': {
        const [, id, reason, fields] = message
        const error =
          reason === 'refused'
            ? refusalOf(fields)
            : new ActorFailedError(path, fields.message, fields.name, fields.code)
        return void this.#take(id)?.origin?.fail(error, reason)
      }
      case 'abandoned': {
        const [, id, reason, cause] = message
        return void this.#take(id)?.origin?.abandoned(reason, cause === null ? undefined : refusalOf(cause))
      }
      case 'undelivered': {
        const [, id, reason] = message
        const held = this.#take(id)
        if (held !== undefined) this.#reject(held, reason)
        return
      }
      case 'done':
        for (const id of message[1]) this.#held.delete(id)
        return
      case 'log': {
        const [, level, text, data] = message
        // In a later turn, so that timers and sockets run between the lines of a thread that logs in a loop.
        host.runtime.scheduler.yield(() => this.#progress.releaseLog())
        return void host.logger(path)[level](text, data)
      }
      case 'stopped':
        this.#phase = 'stopped'
    }
  }

  #take(id: number): Held | undefined {
    const held = this.#held.get(id)
    this.#held.delete(id)
    return held
  }

  #reject(
    { name, payload, origin }: Pick<Held, 'name' | 'payload' | 'origin'>,
    reason: DeadLetterReason,
    cause?: Error,
  ): void {
    const { host, path } = this.#cell
    // The sender of a tell learns the cause only from the log.
    if (cause !== undefined && origin?.remainingMs() == null)
      host.logger(path).warn(`"${name}" is a dead letter`, cause)
    if (origin === null || origin.undelivered(reason, cause)) host.undelivered(reason, path, name, payload, null)
  }

  /** Cancels the requests whose askers no longer wait, and ends the thread if it is stuck in one of them. */
  #check(): void {
    const { timers, runtime } = this.#cell.host
    const nowMs = runtime.clock.now()
    this.#flush()
    this.#receiveWaiting()
    for (const [id, held] of this.#held) {
      if (held.givenUpMs !== null) {
        const overdueMs = nowMs - held.givenUpMs
        if (overdueMs >= this.#settings.overdueHandlerMs && this.#progress.isLastStarted(id))
          return void this.end(new HandlerOverdueError(this.#cell.path, held.name, overdueMs))
      } else if (held.origin?.remainingMs() === 0) {
        held.givenUpMs = nowMs
        this.#progress.cancel(id)
        this.#post(['probe', id])
      }
    }
    this.#nextCheck = this.#held.size === 0 ? null : timers.after(CHECK_MS, () => this.#check())
  }
}

function refusalOf({ message, name, code, retryable, isDeclined }: ErrorFields): ReplyError {
  const error = new ReplyError(message, name, code, undefined, retryable)
  return isDeclined ? markDeclined(error) : error
}
