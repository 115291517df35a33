// The contract between a queue's clients and its entities.
import { hash32 } from '@troupe/core'
import type { EntityContext } from '@troupe/data'
import type { Backoff } from '../options.ts'
import type { StoredSchedule } from '../schedule.ts'
import type { SavedError } from '../thrown.ts'
import type { JobWait, QueueOverview, QueueTotals } from '../views.ts'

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
  /** Absent for 0. */
  readonly keepMs?: number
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

export type Limits = Pick<Settings, 'name' | 'maxPartitionJobs' | 'maxPartitionBytes'>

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
  /** Limits the delay of a job that replaces others, counted from the first of them. */
  readonly maxWaitMs?: number
  readonly request?: JobRequest
  /** The trace context of its `add`. */
  readonly trace?: string
  /** Only on the first job of a request. */
  readonly claim?: Claim
}

/** The request of a client for a job with an id. */
export interface JobRequest {
  /** A job with the same id and another fingerprint is refused. Only HTTP requests have one. */
  readonly fingerprint?: string
  /** Whether the typed client has made up the id. It is then kept as long as that client may repeat it, whatever `keepIdsMs` is. */
  readonly isAutomatic?: true
}

/** Asks for leases on the jobs of an `add`, for an idle worker of the producer's process. That saves the commit of an exchange. */
export type Claim = Pick<Exchange, 'worker' | 'leaseMs' | 'wanted'>

export const JOB_STATUSES = ['waiting', 'delayed', 'active', 'dead', 'completed'] as const
export type JobStatus = (typeof JOB_STATUSES)[number]

/** A job without its payload. A completed job is known only while it or its `id` is kept. */
export interface JobInfo extends JobName {
  readonly status: JobStatus
  readonly priority: number
  /** The time at which it may start, or has ended, in ms since 1970. Null if it waits for its group, or only its `id` is kept. */
  readonly atMs: number | null
  readonly failures: number
  /** The message of the last error; null if there was none. */
  readonly error: string | null
}

/** A job with its values. */
export interface JobDetails<T> extends JobInfo {
  /** Undefined for a completed job, unless the queue has `keepMs` and the payload has at most 64 KiB. */
  readonly payload: T | undefined
  /** The error that the last failed attempt threw, with its stack and fields. */
  readonly cause?: SavedError
  /** The value that a handler has last passed to `publish`. */
  readonly progress?: unknown
  /** The value that the handler has returned, if the queue has `keepMs`. */
  readonly result?: unknown
}

/** `JobDetails` with encoded values. */
export interface FoundJob extends JobInfo, JobWait {
  readonly payload: Uint8Array | null
  readonly cause?: SavedError
  readonly progress?: Uint8Array
  readonly result?: Uint8Array
}

/** The encoded result of a handler, or the reason why there is none. */
export type Result = Uint8Array | string

/** The end of a job, for those who wait for its result. */
export type Ending =
  | { readonly status: 'completed'; readonly result: Result }
  | { readonly status: 'dead'; readonly error: string; readonly cause: SavedError | null }
  | { readonly status: 'cancelled'; readonly reason: string }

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

/** The position of a listing in a partition: a key of its jobs, or of one of their indexes. */
export type Cursor = string | number

export interface Page {
  readonly jobs: readonly JobInfo[]
  /** For each job, the position at which it was added. Absent for completed jobs. */
  readonly places?: readonly number[]
  /** The active jobs that have a replacement. */
  readonly replaced?: readonly JobName[]
  readonly next: Cursor | null
}

/** A full partition answers with its limits, because the caller's node may have other options. Only a job with a `request` can get `reused`. */
export type Added = 'new' | 'duplicate' | 'reused' | Limits

/** A job that has run out of attempts, or has stalled too often. */
export interface DeadJob<T> extends JobName {
  readonly payload: T
  /** The number of failed attempts. */
  readonly failures: number
  /** The message of the last error, cut to 1,000 characters. */
  readonly error: string
  /** The error that the last attempt threw, with its stack and fields. Absent after a stall. */
  readonly cause?: SavedError
}

export interface LeasedJob extends JobName {
  /** Identifies the lease within its partition. */
  readonly token: number
  readonly attempt: number
  readonly payload: Uint8Array
  /** Both absent for a job that has never stalled. */
  readonly stalls?: number
  readonly isSuspect?: boolean
  /** Whether one more isolated stall makes it a dead letter. See `Restart.isLastChance`. */
  readonly isDecisive?: boolean
  readonly priority?: number
  readonly starts?: number
  /** Whether a failure makes it a dead letter. */
  readonly isLast?: boolean
  /** Present if its outcome should have the result. */
  readonly keepsResult?: true
  readonly trace?: string
}

/** The tokens of a worker's suspects: the one that runs alone, and those that have not started. */
export type Trial = readonly [alone: number | null, waiting: readonly number[]]

/** The end of an attempt. */
export type OutcomeTuple =
  | readonly [token: number, 'completed', result?: Result]
  | readonly [token: number, 'stalled']
  | readonly [token: number, 'failed', error: string, isFinal?: boolean, cause?: SavedError]
  | readonly [token: number, 'postponed', delayMs: number]

/** The priority of a partition's next job. The count of changes reveals a priority that has changed back. */
export type NextTuple = readonly [priority: number, changes: number, cancellations?: number]

/** A worker's only request to a partition. It is idempotent, apart from the new leases, which the next request confirms or returns. */
export interface Exchange {
  readonly worker: string
  /** The term of the leases. */
  readonly leaseMs: number
  readonly outcomes: readonly OutcomeTuple[]
  /** The leases to renew. The partition takes back all other jobs of this worker. */
  readonly held: readonly number[]
  /** The maximum number of new jobs, and the highest priority number that they may have. */
  readonly wanted: number
  readonly priority: number
  readonly trial: Trial
  /** The leases of jobs that have stalled before, and have now run long enough to be no suspects. */
  readonly cleared?: readonly number[]
  /** The version of the options that the worker knows, and those options if the partition may lack them. */
  readonly version?: number
  readonly options?: StoredOptions
  /** The encoded values that handlers have published. */
  readonly progress?: readonly { readonly token: number; readonly value: Uint8Array }[]
}

export interface Exchanged {
  readonly jobs: readonly LeasedJob[]
  /** The leases in `held` that have expired, or whose jobs are cancelled. */
  readonly lost: readonly number[]
  /** The worker's jobs that are cancelled, including those whose outcome has come too late. */
  readonly cancelled?: readonly { readonly token: number; readonly reason: string }[]
  /** The priority of the next job, or `NO_JOB`. */
  readonly priority: number
  /** Present if they are newer than the worker's. */
  readonly options?: StoredOptions
  /** Present if the partition's are older, because its store was lost or restored. */
  readonly version?: number
}

export interface PartitionMessages {
  /** @returns an answer for each job, and then the leased jobs if the partition has granted a `claim` */
  add: (jobs: readonly NewJob[]) => readonly (Added | readonly LeasedJob[])[]
  /** From a schedule or an outbox. It fails if the partition is full, and a durable message then becomes a dead letter. */
  addScheduled: (job: NewJob) => void
  /**
   * For the first partition. The `omitted` options keep their stored values.
   *
   * @returns the options from now on, and the different ones that they replace; null if there are none
   */
  declare: (
    request: readonly [settings: Settings, mayCreate: boolean, omitted?: readonly string[]],
  ) => readonly [stored: StoredOptions, replaced: Settings | null] | null
  /** Stores options, unless the partition has newer ones. */
  adopt: (options: StoredOptions) => void
  exchange: (request: Exchange) => Exchanged
  /** Workers follow it. */
  next: () => NextTuple
  /** The last failures of the latest dead letters. */
  causes: () => QueueTotals['failures']
  retry: (job: JobName) => boolean
  remove: (job: JobName) => boolean
  cancel: (request: JobName & { readonly reason: string }) => boolean
  /** A long poll. @returns null if the job has not ended after `POLL_MS` */
  result: (request: JobName & { readonly hasKeepMs: boolean }) => Ending | 'not-found' | 'not-kept' | null
  pause: (isPaused: boolean) => void
  pauseFor: (forMs: number) => void
  /** Removes those of the jobs that are waiting or delayed, and the replacement of an active one. A node of 0.5.0 needs `orReplacement` for that. @returns their number */
  purge: (jobs: readonly (JobName & { readonly orReplacement: true })[]) => number
  /** With `inAnyGroup`, it returns the first job with that id. `withWait` adds the `JobWait`. */
  get: (job: JobName & { readonly inAnyGroup?: true; readonly withWait?: true }) => FoundJob | null
  /** With `isSorted`, the jobs of a status come from its index, each with its `JobWait`. Such a listing may miss or repeat a job that changes meanwhile. */
  list: (request: readonly [filter: JobFilter, from: Cursor | null, isSorted?: boolean]) => Page
  status: () => QueueOverview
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

/** The key of a job's rows. The jobs with one id are adjacent. */
export function keyOf({ id, group }: JobName): string {
  return prefixOf(id) + (group ?? '')
}

/** The length keeps one name from being the prefix of another. */
export function prefixOf(name: string): string {
  return `${name.length}:${name}`
}

/** Whether `purge` removes a job. */
export function isBacklog({ status }: JobInfo): boolean {
  return status === 'waiting' || status === 'delayed'
}

/** Whether a job that has not started keeps the later ones of its group waiting. */
export function holdsGroup(job: JobInfo): boolean {
  return job.group !== null && job.atMs !== null && isBacklog(job)
}

/** Names a job in reports. */
export function titleOf({ id, group }: JobName, queue: string): string {
  return `job "${id}"${group === null ? '' : ` in group "${group}"`} of queue "${queue}"`
}

/** The jobs of a group share a partition, and so do duplicates. A generated id starts with its partition, so that a batch stays whole. */
export function partitionOf({ group, id }: JobName): number {
  return (group === null && /^\d~/.test(id) ? Number(id[0]) : hash32(group ?? id)) % PARTITIONS
}
