import { REMEMBERED_MS } from '@troupe/data/internal'
import { newState, type State, type StoredJob } from '../format.ts'
import { keyOf, type QueueContext, type Settings } from '../messages.ts'
import { Failures } from './failures.ts'
import { History, roundedUp } from './history.ts'
import { JobStore } from './job-store.ts'
import { Leases } from './leases.ts'
import { SpentKeys } from './spent-keys.ts'

/** The data of one partition, which all its operations share. */
export class Parts {
  readonly ctx: QueueContext
  readonly state: State
  readonly jobs: JobStore
  readonly leases: Leases
  readonly failures: Failures
  readonly history: History
  readonly spentKeys: SpentKeys
  readonly #local: Settings

  /** @param local the options of the partition's node */
  constructor(ctx: QueueContext, local: Settings) {
    this.ctx = ctx
    this.#local = local
    this.state = ctx.state(newState())
    this.jobs = new JobStore(ctx, this.state)
    this.leases = new Leases(ctx, this.state, this.jobs)
    this.failures = new Failures(ctx, this.state, this.jobs)
    this.history = new History(ctx, this.state, this.jobs, () => this.settings)
    this.spentKeys = new SpentKeys(ctx, this.state)
  }

  get settings(): Settings {
    return this.state.options?.settings ?? this.#local
  }

  get groupConcurrency(): number {
    return this.settings.groupConcurrency ?? 1
  }

  /** Whether no worker may take a job now. */
  get isPaused(): boolean {
    const { isPaused, pausedUntilMs } = this.state
    return isPaused === true || (pausedUntilMs !== undefined && pausedUntilMs > this.ctx.clock.wall())
  }

  /** Whether a job that joins the end of a group has to wait. */
  async isFull(group: string | null): Promise<boolean> {
    return group !== null && (await this.jobs.roomIn(group, this.groupConcurrency)) === 0
  }

  /** The time until which the id of a job that ends now prevents duplicates; null if it prevents none. */
  idExpiryOf(job: StoredJob): number | null {
    if (job.phase === 'completed') return job.atMs
    const keepMs = job.extras?.request?.isAutomatic ? REMEMBERED_MS : this.settings.keepIdsMs
    return job.isNamed && keepMs > 0 ? roundedUp(this.ctx.clock.wall() + keepMs) : null
  }

  /** Deletes jobs that are not leased, with their failed attempts, and lets their groups continue. */
  async remove(removed: readonly StoredJob[]): Promise<void> {
    for (const job of removed) this.drop(job)
    await this.failures.forget(removed)
    await this.jobs.unblock(removed, this.groupConcurrency)
  }

  /** Deletes a job that is not leased. Unblock its group afterwards. */
  drop(job: StoredJob): void {
    const request = job.extras?.request
    const expiryMs = this.idExpiryOf(job)
    if (request !== undefined && expiryMs !== null) this.spentKeys.add(keyOf(job), request, expiryMs)
    if (job.phase === 'ready') this.jobs.withdraw(job)
    this.failures.clearSuspect(job)
    this.jobs.delete(job)
    this.jobs.leaveGroup(job)
  }
}
