/** What a proxy and its thread exchange: messages over a port, and their progress in shared memory. */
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
export interface ErrorTexts {
  readonly message: string
  readonly name: string
  readonly code: string | null
  readonly retryable: boolean
}

export type FromThread =
  | readonly ['reply', id: number, value: unknown]
  | readonly ['failed', id: number, reason: 'handler' | 'refused', error: ErrorTexts]
  | readonly ['abandoned', id: number, reason: AbandonReason, cause: ErrorTexts | null]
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

// Indexes of the shared integers.
const IS_READY = 0
const IS_CLOSED = 1
const HIGHEST_BEGUN = 2
const LAST_BEGUN = 3
const FIRST_CANCELLED = 4

/** Says which requests a thread has begun, and which ones it must skip. It works while the thread is blocked, and after its crash. */
export class Progress {
  readonly #shared: Int32Array

  constructor(buffer: SharedArrayBuffer) {
    this.#shared = new Int32Array(buffer)
  }

  /** @param capacity the maximum number of requests that the thread holds */
  static bufferFor(capacity: number): SharedArrayBuffer {
    return new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT * (FIRST_CANCELLED + capacity))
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

  /** From now on the thread begins no request, so `mayHaveBegun` is final. */
  close(): void {
    Atomics.store(this.#shared, IS_CLOSED, 1)
  }

  /** Called by the thread before a handler. @returns false after `close` */
  begin(id: number): boolean {
    if (this.isClosed) return false
    if (!this.mayHaveBegun(id)) Atomics.store(this.#shared, HIGHEST_BEGUN, id)
    Atomics.store(this.#shared, LAST_BEGUN, id)
    // The proxy may have closed and read in between.
    return !this.isClosed
  }

  mayHaveBegun(id: number): boolean {
    return ((id - Atomics.load(this.#shared, HIGHEST_BEGUN)) | 0) <= 0
  }

  isLastBegun(id: number): boolean {
    return Atomics.load(this.#shared, LAST_BEGUN) === id
  }

  cancel(id: number): void {
    Atomics.store(this.#shared, this.#indexOf(id), id)
  }

  isCancelled(id: number): boolean {
    return Atomics.load(this.#shared, this.#indexOf(id)) === id
  }

  #indexOf(id: number): number {
    return FIRST_CANCELLED + ((id >>> 0) % (this.#shared.length - FIRST_CANCELLED))
  }
}
