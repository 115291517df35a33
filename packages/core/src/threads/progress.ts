/** A thread waits while this many of its log lines and calls are on their way, so that it cannot flood the main thread. */
export const MAX_NOTICES = 100

/** A handler counts as quick below this duration: waiting for the next request would then take a large part of the time. */
const QUICK_MS = 0.25
const QUICK_STREAK = 16

// Indexes of the shared integers. Two tables by request id follow them: the states, and the positions of the replies.
const NOTICES = 0
const STREAK = 1
const TABLES = 2

// The states of a request. Both sides leave WAITING by compare-and-swap, so a request either starts or is withdrawn.
const WAITING = 0
const WITHDRAWN = 1
const STARTED = 2
/** Started, and its asker no longer waits. */
const CANCELLED = 3

/** The progress of requests, in memory that a proxy and its thread share. It works while the thread is blocked, and after its crash. */
export class Progress {
  readonly #shared: Int32Array
  readonly #states: Int32Array
  readonly #replies: Int32Array

  constructor(buffer: SharedArrayBuffer) {
    this.#shared = new Int32Array(buffer)
    const capacity = (this.#shared.length - TABLES) / 2
    this.#states = this.#shared.subarray(TABLES, TABLES + capacity)
    this.#replies = this.#shared.subarray(TABLES + capacity)
  }

  /** @param capacity the maximum number of requests that the thread holds. `0 <= id < capacity` */
  static bufferFor(capacity: number): SharedArrayBuffer {
    return new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT * (TABLES + 2 * capacity))
  }

  // The proxy's side

  reset(id: number): void {
    Atomics.store(this.#states, id, WAITING)
  }

  /** @returns false if the request has started */
  withdraw(id: number): boolean {
    return Atomics.compareExchange(this.#states, id, WAITING, WITHDRAWN) < STARTED
  }

  cancel(id: number): void {
    if (!this.withdraw(id)) Atomics.store(this.#states, id, CANCELLED)
  }

  hasStarted(id: number): boolean {
    return Atomics.load(this.#states, id) >= STARTED
  }

  /** Identifies a reply that cannot be deserialized, by its position among the messages of the thread. */
  isReplyAt(id: number, position: number): boolean {
    return Atomics.load(this.#replies, id) === (position | 0)
  }

  /** Whether all recent handlers were quick. */
  get isQuick(): boolean {
    return Atomics.load(this.#shared, STREAK) === QUICK_STREAK
  }

  releaseNotice(): void {
    Atomics.sub(this.#shared, NOTICES, 1)
    Atomics.notify(this.#shared, NOTICES)
  }

  // The thread's side

  /** @returns false if the request was withdrawn */
  start(id: number): boolean {
    return Atomics.compareExchange(this.#states, id, WAITING, STARTED) === WAITING
  }

  isCancelled(id: number): boolean {
    return Atomics.load(this.#states, id) === CANCELLED
  }

  markReply(id: number, position: number): void {
    Atomics.store(this.#replies, id, position)
  }

  recordDuration(tookMs: number): void {
    if (tookMs >= QUICK_MS) Atomics.store(this.#shared, STREAK, 0)
    else if (!this.isQuick) Atomics.add(this.#shared, STREAK, 1)
  }

  /** Blocks until there is room. */
  reserveNotice(): void {
    // The notification of an earlier release may arrive when its room is taken again.
    while (Atomics.load(this.#shared, NOTICES) >= MAX_NOTICES) Atomics.wait(this.#shared, NOTICES, MAX_NOTICES)
    Atomics.add(this.#shared, NOTICES, 1)
  }
}
