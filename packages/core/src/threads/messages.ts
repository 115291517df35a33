/** A proxy and its thread exchange messages over a port, and the progress of requests in shared memory. */
import type { AbandonReason } from '../actor/ask/origin.ts'
import type { DeadLetterReason } from '../actor/dead-letter.ts'
import type { LogLevel } from '../actor/logger.ts'

/** @param dueMs on the clock `sharedNowMs`; null for a tell */
export type Request = readonly [id: number, name: string, payload: unknown, dueMs: number | null]

export type ToThread =
  | readonly ['requests', readonly Request[]]
  /** The thread answers with `done` when its actor has handled all earlier requests. */
  | readonly ['probe', id: number]
  /** The actor handles its mailbox and stops. The thread then exits. */
  | readonly ['stop']

/** An error without its stack, as it would reach another node. */
export interface ErrorFields {
  readonly message: string
  readonly name: string
  readonly code: string | null
  readonly retryable: boolean
  readonly isDeclined: boolean
}

export type FromThread =
  | readonly ['reply', id: number, value: unknown]
  | readonly ['failed', id: number, reason: 'handler' | 'refused', error: ErrorFields]
  | readonly ['abandoned', id: number, reason: AbandonReason, cause: ErrorFields | null]
  | readonly ['undelivered', id: number, reason: DeadLetterReason]
  /** The thread no longer holds these requests, and nobody waits for their replies. */
  | readonly ['done', ids: readonly number[]]
  | readonly ['log', level: LogLevel, message: string, data: unknown]
  /** The actor has stopped gracefully. */
  | readonly ['stopped']

/** Milliseconds on a monotonic clock that all threads of a process share. */
export function sharedNowMs(): number {
  const [seconds, nanoseconds] = process.hrtime()
  return seconds * 1e3 + nanoseconds / 1e6
}

/** Ids are 32-bit integers that wrap around. 0 is no id. */
export function idAfter(id: number): number {
  return (id + 1) | 0 || 1
}

/** A thread waits while this many of its log lines are on their way, so that it cannot flood the main thread. */
export const MAX_PENDING_LOGS = 100

// Indexes of the shared integers. Two rings follow them, with the ids of started and of cancelled requests.
const IS_READY = 0
const IS_CLOSED = 1
const LAST_STARTED = 2
const PENDING_LOGS = 3
const RINGS = 4

/** Says which requests a thread has started, and which ones it must skip. It works while the thread is blocked, and after its crash. */
export class Progress {
  readonly #shared: Int32Array
  readonly #started: Int32Array
  readonly #cancelled: Int32Array

  constructor(buffer: SharedArrayBuffer) {
    this.#shared = new Int32Array(buffer)
    const capacity = (this.#shared.length - RINGS) / 2
    this.#started = this.#shared.subarray(RINGS, RINGS + capacity)
    this.#cancelled = this.#shared.subarray(RINGS + capacity)
  }

  /** @param capacity the maximum number of requests that the thread holds */
  static bufferFor(capacity: number): SharedArrayBuffer {
    return new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT * (RINGS + 2 * capacity))
  }

  /** Whether the thread has loaded its module. */
  get isReady(): boolean {
    return Atomics.load(this.#shared, IS_READY) === 1
  }

  markReady(): void {
    Atomics.store(this.#shared, IS_READY, 1)
  }

  get isClosed(): boolean {
    return Atomics.load(this.#shared, IS_CLOSED) === 1
  }

  /** From now on the thread starts no request, so `mayHaveStarted` is final. */
  close(): void {
    Atomics.store(this.#shared, IS_CLOSED, 1)
  }

  /** Called by the thread before a handler. @returns false after `close` */
  start(id: number): boolean {
    if (this.isClosed) return false
    if (!this.mayHaveStarted(id)) Atomics.store(this.#started, this.#indexOf(id), id)
    Atomics.store(this.#shared, LAST_STARTED, id)
    // The proxy may have closed and read in between.
    return !this.isClosed
  }

  /** Also true if a later request has taken its place in the ring. */
  mayHaveStarted(id: number): boolean {
    return ((id - Atomics.load(this.#started, this.#indexOf(id))) | 0) <= 0
  }

  isLastStarted(id: number): boolean {
    return Atomics.load(this.#shared, LAST_STARTED) === id
  }

  cancel(id: number): void {
    Atomics.store(this.#cancelled, this.#indexOf(id), id)
  }

  isCancelled(id: number): boolean {
    return Atomics.load(this.#cancelled, this.#indexOf(id)) === id
  }

  /** Called by the thread before it posts a log line. It blocks until there is room. */
  reserveLog(): void {
    // The notification of an earlier release may arrive when its room is taken again.
    while (Atomics.load(this.#shared, PENDING_LOGS) >= MAX_PENDING_LOGS)
      Atomics.wait(this.#shared, PENDING_LOGS, MAX_PENDING_LOGS)
    Atomics.add(this.#shared, PENDING_LOGS, 1)
  }

  releaseLog(): void {
    Atomics.sub(this.#shared, PENDING_LOGS, 1)
    Atomics.notify(this.#shared, PENDING_LOGS)
  }

  #indexOf(id: number): number {
    return (id >>> 0) % this.#started.length
  }
}
