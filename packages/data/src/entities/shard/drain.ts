import type { Cancellable } from '@troupe/core'
import type { ClaimedShard } from './claimed-shard.ts'

/** New jobs wait this long after the latest poll. The move happens meanwhile, or it was abandoned. */
export const HOLD_MS = 5_000
/** A move that has not happened this long after the jobs have ended lets the waiting ones start, and then begins another drain. */
const MAX_DRAINED_MS = 10_000
/** New jobs wait during a drain, so it is bounded even if `stopTimeoutMs` is not. */
const MAX_DRAIN_MS = 5 * 60_000

/** Times are in ms of the system's clock. */
interface Hold {
  readonly sinceMs: number
  /** When the move was first allowed; null before. */
  drainedMs: number | null
  expiry: Cancellable | null
}

/** Lets the running jobs of a shard finish before a planned move, and holds new ones for the next owner. */
export class Drain {
  readonly #shard: ClaimedShard
  /** The number of attempts that have started, and whose end is not saved. */
  #working = 0
  /** Null unless a move is planned. */
  #hold: Hold | null = null
  readonly #held = new Set<() => void>()

  constructor(shard: ClaimedShard) {
    this.#shard = shard
  }

  get holdsJobs(): boolean {
    return this.#hold !== null
  }

  get hasJobs(): boolean {
    return this.#working > 0
  }

  jobStarted(): void {
    if (this.#working++ === 0) this.#shard.type.shards.expectJobs?.()
  }

  jobEnded(): void {
    this.#working--
  }

  /** Calls `retry` once, if the move does not happen. @returns cancels that */
  whenOpen(retry: () => void): () => void {
    this.#held.add(retry)
    return () => void this.#held.delete(retry)
  }

  /** See `ShardListener.drain`. */
  poll(): boolean {
    const nowMs = this.#shard.type.clock.now()
    this.#hold ??= { sinceMs: nowMs, drainedMs: null, expiry: null }
    const hold = this.#hold
    hold.expiry?.cancel()
    hold.expiry = this.#shard.after(HOLD_MS, () => this.#open())
    if (hold.drainedMs === null) {
      const timeoutMs = Math.min(this.#shard.type.stopTimeoutMs, MAX_DRAIN_MS)
      if (this.#working > 0 && nowMs - hold.sinceMs < timeoutMs) return false
      if (this.#working > 0) this.#warn(timeoutMs)
      hold.drainedMs = nowMs
    }
    if (nowMs - hold.drainedMs < MAX_DRAINED_MS || this.#held.size === 0) return true
    this.#open()
    return false
  }

  #warn(waitedMs: number): void {
    const { type, number } = this.#shard
    const jobs = `${this.#working} running ${this.#working === 1 ? 'job' : 'jobs'}`
    const why = `it has waited ${waitedMs} ms (stopTimeoutMs)`
    type.warn(`shard ${number} of "${type.name}" moves with ${jobs}, which will run again: ${why}`, 'move')
  }

  #open(): void {
    this.#hold?.expiry?.cancel()
    this.#hold = null
    const held = [...this.#held]
    this.#held.clear()
    for (const retry of held) retry()
  }
}
