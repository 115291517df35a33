import type { Clock } from '@troupe/core'
import { MAX_BATCH_BYTES } from '../rows/limits.ts'

/** A write that waits for its shard. */
export interface QueuedWrite {
  /** The size of its keys and values. */
  readonly bytes: number
  /** Its deadline, in ms of the system's clock. */
  readonly untilMs: number
}

/** The number of requests sent to a shard in one message. With the longest keys, these reads have less than 4 MiB. */
export const MAX_REQUESTS = 2_048
/** A write costs a shard about as much as this many bytes of a value. */
export const WRITE_BYTES = 512
/** The cost of the writes in flight from one node to a shard. Two full operations keep its disk busy. */
export const WINDOW: number = 2 * MAX_BATCH_BYTES
/** The maximum cost of the queued writes, however long their timeouts are. */
const MAX_WAITING = 512 * 1024 * 1024
/** How often the waiting writes are checked. */
const CHECK_MS = 100

interface Sent {
  readonly cost: number
  readonly sinceMs: number
}

/**
 * Admission control for the writes of this node to one shard. Writes beyond a window wait here, in order. A write that would not be
 * answered in time is rejected while it is still certain that nothing was changed.
 */
export class WriteWindow<W extends QueuedWrite> {
  readonly #clock: Clock
  readonly #send: (writes: readonly W[]) => Promise<boolean>
  readonly #reject: (writes: readonly W[]) => void
  #waiting: W[] = []
  /** The operations without an outcome, oldest first. */
  readonly #sent = new Set<Sent>()
  #sentCost = 0
  /** The latest and the lowest latency of an operation since writes started to queue, in ms; null before the first operation. */
  #latency: { readonly lastMs: number; readonly bestMs: number } | null = null
  #checkedMs = Number.NEGATIVE_INFINITY

  /** @param send sends writes as one operation, and resolves with whether it was answered. It never rejects */
  constructor(clock: Clock, send: (writes: readonly W[]) => Promise<boolean>, reject: (writes: readonly W[]) => void) {
    this.#clock = clock
    this.#send = send
    this.#reject = reject
  }

  /** While it is true, call `advance` every few ms. */
  get isFull(): boolean {
    return this.#waiting.length > 0
  }

  add(writes: W[]): void {
    if (this.#waiting.length === 0) this.#waiting = writes
    else for (const write of writes) this.#waiting.push(write)
    this.advance()
  }

  /** Removes the queued writes, because their keys may now belong to another shard. */
  takeWaiting(): readonly W[] {
    return this.#waiting.splice(0)
  }

  advance(): void {
    const nowMs = this.#clock.now()
    if (this.#latency !== null) this.#rejectLate(nowMs)
    while (this.#waiting.length > 0 && this.#sentCost < WINDOW) this.#sendNext(nowMs)
    if (this.#waiting.length === 0) this.#latency = null
    else this.#rejectLate(nowMs)
  }

  #sendNext(nowMs: number): void {
    const waiting = this.#waiting
    const most = Math.min(waiting.length, MAX_REQUESTS)
    let count = 1
    let { bytes } = waiting[0]!
    while (count < most && bytes + waiting[count]!.bytes <= MAX_BATCH_BYTES) bytes += waiting[count++]!.bytes
    const sent: Sent = { cost: bytes + count * WRITE_BYTES, sinceMs: nowMs }
    this.#sent.add(sent)
    this.#sentCost += sent.cost
    void this.#send(waiting.splice(0, count)).then((isAnswered) => {
      this.#sent.delete(sent)
      this.#sentCost -= sent.cost
      if (this.#waiting.length === 0) return
      const lastMs = this.#clock.now() - nowMs
      if (isAnswered) this.#latency = { lastMs, bestMs: Math.min(lastMs, this.#latency?.bestMs ?? lastMs) }
      this.advance()
    })
  }

  /**
   * The wait is estimated optimistically, so that one slow sync rejects nothing. The commit is not, because a late one ends
   * `unknown`.
   */
  #rejectLate(nowMs: number): void {
    if (nowMs - this.#checkedMs < CHECK_MS) return
    this.#checkedMs = nowMs
    const { lastMs = 0, bestMs = 0 } = this.#latency ?? {}
    const [oldest] = this.#sent
    const commitMs = 2 * CHECK_MS + Math.max(2 * lastMs, nowMs - (oldest?.sinceMs ?? nowMs))
    const late: W[] = []
    let ahead = 0
    this.#waiting = this.#waiting.filter((write) => {
      const isInTime = ahead < MAX_WAITING && nowMs + (ahead / WINDOW) * bestMs + commitMs < write.untilMs
      if (isInTime) ahead += write.bytes + WRITE_BYTES
      else late.push(write)
      return isInTime
    })
    if (late.length > 0) this.#reject(late)
  }
}
