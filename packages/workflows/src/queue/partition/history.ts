import type { ActorSystem } from '@troupe/core'
import type { EntityRows } from '@troupe/data'
import { POLL_MS } from '../../waiting.ts'
import type { State, StoredJob } from '../format.ts'
import {
  BATCH_BYTES,
  BATCH_JOBS,
  type Ending,
  type FoundJob,
  type JobInfo,
  keyOf,
  prefixOf,
  type QueueContext,
  type Settings,
} from '../messages.ts'
import type { JobStore } from './job-store.ts'

/** A job in the order of the endings. */
interface Entry {
  readonly info: JobInfo & { readonly atMs: number }
  readonly isCancelled: boolean
  readonly bytes: number
}

/** The values of a job, by its key. */
interface Kept {
  /** The key of its entry. */
  readonly number: number
  readonly ending: Ending
  readonly payload: Uint8Array | null
  readonly progress: Uint8Array | null
}

/** A larger payload is not kept, so that a turn can complete a whole batch. */
const MAX_PAYLOAD_BYTES = 64 * 1024
/** Rows expire together, at multiples of this time. */
const EXPIRY_MS = 1_000

/**
 * The completed and cancelled jobs of a partition whose queue has `keepMs`, and the requests that wait for the end of a job.
 *
 * The history has its own `maxPartitionJobs` and `maxPartitionBytes`, so it never makes the queue full.
 */
export class History {
  readonly #ctx: QueueContext
  readonly #state: State
  readonly #jobs: JobStore
  readonly #settings: () => Settings
  readonly #entries: EntityRows<Entry, number>
  readonly #kept: EntityRows<Kept, string>
  /** The callbacks that answer the waiting requests, by the key of their job. */
  readonly #polls = new Map<string, Set<(ending: Ending | null) => void>>()

  constructor(ctx: QueueContext, state: State, jobs: JobStore, settings: () => Settings) {
    this.#ctx = ctx
    this.#state = state
    this.#jobs = jobs
    this.#settings = settings
    this.#entries = ctx.rows('history')
    this.#kept = ctx.rows('results')
  }

  get isEmpty(): boolean {
    return this.#state.kept === undefined
  }

  /** Defers the current reply until the job ends. A followed query would be evaluated after each turn. */
  poll(key: string, system: ActorSystem): void {
    const reply = this.#ctx.reply<Ending | null>()
    const polls = this.#polls.get(key) ?? new Set()
    const answer = (ending: Ending | null): void => {
      polls.delete(answer)
      if (polls.size === 0) this.#polls.delete(key)
      timer.cancel()
      reply.resolve(ending)
    }
    const timer = system.after(POLL_MS, () => answer(null))
    this.#polls.set(key, polls.add(answer))
  }

  /** Answers the requests that wait for a job. */
  announce(job: StoredJob, ending: Ending): void {
    if (this.#polls.size > 0) for (const answer of this.#polls.get(keyOf(job)) ?? []) answer(ending)
  }

  /** Keeps a job if the queue has `keepMs`. Call it before the job's payload is deleted, and `trim` afterwards. */
  async record(job: StoredJob, ending: Ending): Promise<void> {
    const { keepMs } = this.#settings()
    if (keepMs === undefined) return
    const { id, group, priority, failures } = job
    const isCancelled = ending.status === 'cancelled'
    // A job that 0.1.0 has stored may have an earlier one with its id in the history.
    if (job.isNamed) await this.delete(keyOf(job))
    const payload = isCancelled || job.bytes > MAX_PAYLOAD_BYTES ? null : await this.#jobs.payloadOf(job)
    const progress = isCancelled ? null : (job.extras?.progress ?? null)
    const bytes = (payload?.length ?? 0) + (ending.status === 'completed' ? ending.result.length : 0)
    const atMs = this.#ctx.clock.wall()
    const info = { id, group, status: 'completed', priority, atMs, failures, error: job.error } as const
    const number = this.#entries.append({ info, isCancelled, bytes })
    this.#kept.put(keyOf(job), { number, ending, payload, progress })
    this.#count(1, bytes)
    this.#jobs.wakeAt(roundedUp(atMs + keepMs))
  }

  async endingOf(key: string): Promise<Ending | undefined> {
    return this.isEmpty ? undefined : (await this.#kept.get(key))?.ending
  }

  /** A completed job. */
  async get(key: string): Promise<FoundJob | null> {
    return this.isEmpty ? null : this.#found(await this.#kept.get(key))
  }

  /** The completed job with an id, in the first group that has one. */
  async find(id: string): Promise<FoundJob | null> {
    if (this.isEmpty) return null
    // Cancelled jobs with that id may come first.
    const rows = await this.#kept.list({ prefix: prefixOf(id), limit: BATCH_JOBS, maxBytes: BATCH_BYTES })
    return this.#found(rows.find(({ value }) => value.ending.status === 'completed')?.value)
  }

  async #found(kept: Kept | undefined): Promise<FoundJob | null> {
    if (kept?.ending.status !== 'completed') return null
    const { number, payload, progress } = kept
    const { result } = kept.ending
    const { info } = (await this.#entries.get(number))!
    return { ...info, payload, ...(progress !== null && { progress }), ...(typeof result !== 'string' && { result }) }
  }

  /** The completed jobs before a position, the latest first. */
  async pageBefore(
    end: number | undefined,
    limit: number,
  ): Promise<{ readonly jobs: readonly JobInfo[]; readonly next: number | null }> {
    const rows = await this.#entries.list({ end, reverse: true, limit })
    const jobs = rows.filter(({ value }) => !value.isCancelled).map(({ value }) => value.info)
    return { jobs, next: rows[limit - 1]?.key ?? null }
  }

  /** @returns whether the history had that job */
  async delete(key: string): Promise<boolean> {
    const kept = this.isEmpty ? undefined : await this.#kept.get(key)
    if (kept !== undefined) this.#drop(kept.number, (await this.#entries.get(kept.number))!)
    return kept !== undefined
  }

  /** Deletes the oldest jobs if the history is too large. */
  async trim(): Promise<void> {
    if (this.#isTooLarge) await this.expire()
  }

  /** Deletes some of the jobs that are too old or too many, and sets the alarm for the others. */
  async expire(): Promise<void> {
    if (this.isEmpty) return
    const { keepMs = 0 } = this.#settings()
    const nowMs = this.#ctx.clock.wall()
    for (const { key, value } of await this.#entries.list({ limit: BATCH_JOBS })) {
      const expiryMs = value.info.atMs + keepMs
      if (expiryMs > nowMs && !this.#isTooLarge) return this.#jobs.wakeAt(roundedUp(expiryMs))
      this.#drop(key, value)
    }
    if (!this.isEmpty) this.#jobs.wakeAt(nowMs)
  }

  get #isTooLarge(): boolean {
    const { kept } = this.#state
    const { maxPartitionJobs, maxPartitionBytes } = this.#settings()
    return kept !== undefined && (kept.jobs > maxPartitionJobs || kept.bytes > maxPartitionBytes)
  }

  #drop(number: number, { info, bytes }: Entry): void {
    this.#entries.delete(number)
    this.#kept.delete(keyOf(info))
    this.#count(-1, -bytes)
  }

  #count(jobs: number, bytes: number): void {
    const { kept = { jobs: 0, bytes: 0 } } = this.#state
    if (kept.jobs + jobs === 0) delete this.#state.kept
    else this.#state.kept = { jobs: kept.jobs + jobs, bytes: kept.bytes + bytes }
  }
}

export function roundedUp(atMs: number): number {
  return Math.ceil(atMs / EXPIRY_MS) * EXPIRY_MS
}
