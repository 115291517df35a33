import type { EntityRows } from '@troupe/data'
import type { SuspectView } from '@troupe/data/internal'
import type { QueueTotals } from '../../views.ts'
import type { State, StoredJob } from '../format.ts'
import { KEPT_FAILURES, keyOf, type QueueContext } from '../messages.ts'
import type { JobStore } from './job-store.ts'
import type { Leases } from './leases.ts'

type Failure = QueueTotals['failures'][number]

/** The error of a failed attempt may quote data that was deleted with its job. */
const FAILURE_KEPT_MS = 24 * 3_600_000
const KEPT_SUSPECTS = 10
/** An older version may have completed a suspect, so its report expires. */
const REPORTED_MS = 3_600_000

/** The reports of a partition for operators: its latest failed attempts, and the jobs that keep stalling. */
export class Failures {
  readonly #ctx: QueueContext
  readonly #state: State
  readonly #jobs: JobStore
  readonly #ring: EntityRows<Failure, number>

  constructor(ctx: QueueContext, state: State, jobs: JobStore) {
    this.#ctx = ctx
    this.#state = state
    this.#jobs = jobs
    this.#ring = ctx.rows('failures')
  }

  async latest(): Promise<readonly Failure[]> {
    return this.#state.failures === 0 ? [] : (await this.#ring.list()).map(({ value }) => value)
  }

  record(failure: Failure): void {
    const state = this.#state
    // Attempts that an earlier version has recorded may have expired.
    const firstExpiryMs = state.failures === 0 ? Number.POSITIVE_INFINITY : failure.atMs
    this.#ring.put(state.failures++ % KEPT_FAILURES, failure)
    state.failureExpiryMs = Math.min(state.failureExpiryMs ?? firstExpiryMs, failure.atMs + FAILURE_KEPT_MS)
    this.#jobs.wakeAt(state.failureExpiryMs)
  }

  /** Called by the alarm. */
  async expire(): Promise<void> {
    const { failureExpiryMs = 0 } = this.#state
    if (failureExpiryMs <= this.#ctx.clock.wall()) await this.#drop([])
    else this.#jobs.wakeAt(failureExpiryMs)
  }

  /** Deletes the failed attempts of removed jobs. */
  async forget(removed: readonly StoredJob[]): Promise<void> {
    if (removed.some(({ error }) => error !== null)) await this.#drop(removed)
  }

  /** It also deletes the expired attempts of jobs that have ended. */
  async #drop(removed: readonly StoredJob[]): Promise<void> {
    if (this.#state.failures === 0) return
    let nextMs = Number.POSITIVE_INFINITY
    for (const { key, value } of await this.#ring.list()) {
      const nowMs = this.#ctx.clock.wall()
      let expiryMs = value.atMs + FAILURE_KEPT_MS
      if (expiryMs <= nowMs && (await this.#jobs.get(keyOf(value))) !== undefined) expiryMs = nowMs + FAILURE_KEPT_MS
      const isRemoved = removed.some(({ id, group }) => id === value.id && group === value.group)
      if (isRemoved || expiryMs <= nowMs) this.#ring.delete(key)
      else nextMs = Math.min(nextMs, expiryMs)
    }
    this.#state.failureExpiryMs = nextMs
    this.#jobs.wakeAt(nextMs)
  }

  suspects(leases: Leases): readonly SuspectView[] {
    return this.#state.suspects
      .filter(({ atMs }) => atMs > this.#ctx.clock.wall() - REPORTED_MS)
      .map(({ key, name, crashes }) => ({ name, crashes, isRunning: leases.of(key) !== undefined }))
  }

  addSuspect(job: StoredJob, name: string): void {
    const suspect = { key: keyOf(job), name, crashes: job.stalls, atMs: this.#ctx.clock.wall() }
    const sorted = [suspect, ...this.#state.suspects].sort((a, b) => b.crashes - a.crashes)
    this.#state.suspects = sorted.slice(0, KEPT_SUSPECTS)
  }

  clearSuspect(job: StoredJob): void {
    if (job.stalls > 0) this.#state.suspects = this.#state.suspects.filter(({ key }) => key !== keyOf(job))
  }
}
