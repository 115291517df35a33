import type { Clock } from '@troupe/core'

/** A worker leases this much work ahead, which covers an exchange with a partition whose replicas are as busy as the worker. */
const PREFETCH_MS = 650
const MAX_JOBS = 32
/** The number of consecutive short jobs from which a worker predicts the next ones. */
const SAMPLE = 16
/** Cheaper jobs are limited by the partitions, and not by the CPU of their worker. */
const MIN_BUSY_MS = 2

/**
 * Decides how many jobs a worker leases beyond its free slots. Its CPU would otherwise be idle during each exchange. Jobs that mostly
 * wait need no prefetch, because a higher `concurrency` does the same for them.
 */
export class Prefetch {
  jobs = 0
  readonly #clock: Clock
  #running = 0
  /** The clock when `#running` last changed. */
  #last = { atMs: 0, busyMs: 0 }
  /** Counts only the time in which jobs ran. */
  #sample = { jobs: 0, elapsedMs: 0, busyMs: 0 }

  constructor(clock: Clock) {
    this.#clock = clock
  }

  started(nowMs: number): void {
    if (this.#running++ === 0) this.#last = { atMs: nowMs, busyMs: this.#clock.busyMs?.() ?? 0 }
  }

  ended(nowMs: number): void {
    const before = this.#last
    const sample = this.#sample
    this.#running--
    this.#last = { atMs: nowMs, busyMs: this.#clock.busyMs?.() ?? 0 }
    if (nowMs - before.atMs > PREFETCH_MS) return void this.reset()
    sample.elapsedMs += nowMs - before.atMs
    sample.busyMs += this.#last.busyMs - before.busyMs
    if (++sample.jobs < SAMPLE) return
    this.reset()
    const areComputing = sample.busyMs >= Math.max(SAMPLE * MIN_BUSY_MS, sample.elapsedMs / 2)
    if (areComputing) this.jobs = Math.min(MAX_JOBS, Math.floor((SAMPLE * PREFETCH_MS) / sample.elapsedMs))
  }

  /** Stops the prefetch until the next sample is complete. */
  reset(): void {
    this.jobs = 0
    this.#sample = { jobs: 0, elapsedMs: 0, busyMs: 0 }
  }
}
