// The contract between a queue's clients and its entities.
import { hash32, TroupeError } from '@troupe/core'
import type { EntityContext } from '@troupe/data'
import type { Backoff } from '../options.ts'
import type { StoredSchedule } from '../schedule.ts'
import type { QueueTotals } from '../views.ts'

/** The number of entities that hold a queue's jobs. It is part of the stored format: another one would strand jobs and split groups. */
export const PARTITIONS = 8
/** The hashes of these keys fall into different eighths, so each partition of a large queue has its own shard. */
export const PARTITION_KEYS: readonly string[] = /* @__PURE__ */ Array.from(
  { length: PARTITIONS },
  (_, i) => `queue:${i + 1} of 8`,
)
/** The most jobs that one turn adds, ends or wakes. Even with the longest ids and errors, such a turn is within the entity limits. */
export const BATCH_JOBS = 100
/** The payloads in one request or reply, unless it has one job. A node exchanges that much with all partitions concurrently, within the time limit of an ask. */
export const BATCH_BYTES: number = 1024 * 1024
/** A priority is from `-MAX_PRIORITY` to `MAX_PRIORITY`. */
export const MAX_PRIORITY = 100
/** The priority of a partition that has no job for a worker. */
export const NO_JOB: number = MAX_PRIORITY + 1
/** The rate limiter reserves no later start, because a worker that stops would waste it. */
export const RESERVED_MS = 1_000
export const KEPT_FAILURES = 10
export const LIMITER_KEY = 'rate-limit'
export const SCHEDULE_PREFIX = 'schedule/'

/** The options of a queue, with their defaults. */
export interface Settings {
  readonly name: string
  readonly attempts: number
  readonly backoff: Backoff
  readonly maxStalls: number
  readonly keepIdsMs: number
  readonly rateLimit: { readonly max: number; readonly perMs: number } | null
  readonly maxPartitionJobs: number
  readonly maxPartitionBytes: number
  /** Absent for 1. */
  readonly groupConcurrency?: number
}

/** The options of a job that replace those of its queue. */
export interface Retries {
  readonly attempts?: number | undefined
  readonly backoff?: Backoff | undefined
}

/** The options that all partitions apply. */
export interface StoredOptions {
  /** Counts their changes. */
  readonly version: number
  readonly settings: Settings
}

type Limits = Pick<Settings, 'name' | 'maxPartitionJobs' | 'maxPartitionBytes'>

/** A partition of a queue has reached its limit. The job was not added. */
export class JobQueueFullError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.JobQueueFullError')
  override readonly name = 'JobQueueFullError'
  readonly code = 'JOB_QUEUE_FULL'
  override readonly retryable = true

  /** @internal */
  constructor(settings: Limits) {
    super(
      `queue "${settings.name}" is full: a partition holds at most ${settings.maxPartitionJobs} jobs (maxPartitionJobs) and ` +
        `${settings.maxPartitionBytes} bytes (maxPartitionBytes); add workers, remove dead letters, or raise the limit`,
    )
  }
}

/** An id is unique within its group. */
export interface JobName {
  readonly id: string
  readonly group: string | null
}

export interface NewJob extends JobName {
  /** Whether the id is the user's, which may be a duplicate. */
  readonly isNamed: boolean
  readonly priority: number
  readonly delayMs: number
  /** Encoded. */
  readonly payload: Uint8Array
  /** The earliest start. Without it, `delayMs` applies. */
  readonly atMs?: number
  readonly retries?: Retries
  readonly replaces?: true
}

export const JOB_STATUSES = ['waiting', 'delayed', 'active', 'dead', 'completed'] as const
export type JobStatus = (typeof JOB_STATUSES)[number]

/** A job without its payload. A completed job is known only while its `id` is kept. */
export interface JobInfo extends JobName {
  readonly status: JobStatus
  readonly priority: number
  /** The time at which it may start, or became a dead letter, in ms since 1970. Null if it waits for its group or is completed. */
  readonly atMs: number | null
  readonly failures: number
  /** The message of the last error; null if there was none. */
  readonly error: string | null
}

/** Selects the jobs that meet all conditions. */
export interface JobFilter {
  readonly status?: JobStatus | undefined
  readonly group?: string | undefined
  /** The `atMs` of the job is at least `sinceMs`, and less than `untilMs`. */
  readonly sinceMs?: number | undefined
  readonly untilMs?: number | undefined
  /** A part of the message of its last error. */
  readonly error?: string | undefined
}

/** The position of a listing in a partition: a key of its jobs, or a number of its dead letters. */
export type Cursor = string | number

/** A full partition answers with its limits, because the caller's node may have other options. */
export type Added = 'new' | 'duplicate' | Limits

/** A job that has run out of attempts, or has stalled too often. */
export interface DeadJob<T> extends JobName {
  readonly payload: T
  /** The number of failed attempts. */
  readonly failures: number
  /** The message of the last error, cut to 1,000 characters. */
  readonly error: string
}

export interface LeasedJob extends JobName {
  /** Identifies the lease within its partition. */
  readonly token: number
  readonly attempt: number
  readonly payload: Uint8Array
  /** Both absent for a job that has never stalled. */
  readonly stalls?: number
  readonly isSuspect?: boolean
  readonly priority?: number
  readonly starts?: number
  /** Whether a failure makes it a dead letter. */
  readonly isLast?: boolean
}

/** The tokens of a worker's suspects: the one that runs alone, and those that have not started. */
export type Trial = readonly [alone: number | null, waiting: readonly number[]]

/** The end of an attempt. */
export type Outcome =
  | readonly [token: number, 'completed' | 'stalled']
  | readonly [token: number, 'failed', error: string, isFinal?: true]
  | readonly [token: number, 'postponed', delayMs: number]

/** A worker's only request to a partition. It is idempotent, apart from the new leases, which the next request confirms or returns. */
export interface Exchange {
  readonly worker: string
  /** The term of the leases. */
  readonly leaseMs: number
  readonly outcomes: readonly Outcome[]
  /** The leases to renew. The partition takes back all other jobs of this worker. */
  readonly held: readonly number[]
  /** The maximum number of new jobs, and the highest priority number that they may have. */
  readonly wanted: number
  readonly priority: number
  /** Absent from an older worker, which runs no job alone. */
  readonly trial?: Trial
  /** The version of the options that the worker knows, and those options if the partition may lack them. */
  readonly version?: number
  readonly options?: StoredOptions
}

export interface Exchanged {
  readonly jobs: readonly LeasedJob[]
  /** The leases in `held` that have expired. */
  readonly lost: readonly number[]
  /** The priority of the next job, or `NO_JOB`. */
  readonly priority: number
  /** Present if they are newer than the worker's. */
  readonly options?: StoredOptions
  /** Present if the partition's are older, because its store was lost or restored. */
  readonly version?: number
}

export interface PartitionMessages {
  add: (jobs: readonly NewJob[]) => readonly Added[]
  /** From a schedule or an outbox. It fails if the partition is full, and a durable message then becomes a dead letter. */
  addScheduled: (job: NewJob) => void
  /** For the first partition. @returns the options from now on, and the different ones that they replace; null if there are none */
  declare: (
    request: readonly [settings: Settings, mayCreate: boolean],
  ) => readonly [stored: StoredOptions, replaced: Settings | null] | null
  /** Stores options, unless the partition has newer ones. */
  adopt: (options: StoredOptions) => void
  exchange: (request: Exchange) => Exchanged
  /** Workers follow it. The count of changes reveals a priority that has changed back. */
  next: () => readonly [priority: number, changes: number]
  /** A page of dead letters, the latest first. */
  dead: (before: number | undefined) => readonly (readonly [number: number, job: DeadJob<Uint8Array>])[]
  /** The last failures of the latest dead letters. */
  causes: () => QueueTotals['failures']
  retry: (job: JobName) => boolean
  remove: (job: JobName) => boolean
  pause: (isPaused: boolean) => void
  /** Removes those of the jobs that are waiting or delayed. @returns their number */
  purge: (jobs: readonly JobName[]) => number
  get: (job: JobName) => (JobInfo & { readonly payload: Uint8Array | null }) | null
  list: (request: readonly [filter: JobFilter, from: Cursor | null]) => {
    readonly jobs: readonly JobInfo[]
    readonly next: Cursor | null
  }
  status: () => QueueTotals
  wake: () => void
}

/** The entities of a queue have one type, and so share its shards. The key decides which messages an entity handles. */
export interface QueueMessages extends PartitionMessages {
  /** For the rate limiter. @returns the delay of each start, in ms. A delay above `RESERVED_MS` only says when to ask again */
  reserve: (starts: number) => readonly number[]
  /** Like `reserve`, with the stored limit instead of that of the limiter's node. */
  reserveWithin: (request: readonly [starts: number, rateLimit: Settings['rateLimit']]) => readonly number[]
  /** For a schedule, whose job has its id. @returns null, or what its pattern must be */
  schedule: (schedule: StoredSchedule<NewJob>) => string | null
  unschedule: () => boolean
  pauseSchedule: (isPaused: boolean) => boolean
  due: () => void
  interval: () => void
}

export type QueueContext = EntityContext<QueueMessages>

/** Names a job in reports. */
export function titleOf({ id, group }: JobName, queue: string): string {
  return `job "${id}"${group === null ? '' : ` in group "${group}"`} of queue "${queue}"`
}

/** The jobs of a group share a partition, and so do duplicates. A generated id starts with its partition, so that a batch stays whole. */
export function partitionOf({ group, id }: JobName): number {
  return (group === null && /^\d~/.test(id) ? Number(id[0]) : hash32(group ?? id)) % PARTITIONS
}
