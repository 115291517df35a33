// The messages between a queue's clients and its entities. All are plain data.
import { hash32 } from '@troupe/core'
import type { QueueTotals } from '@troupe/core/internal'
import type { EntityContext } from '@troupe/data'

/** The most jobs that one turn adds, ends or wakes. Even with the longest ids and errors, such a turn is within the entity limits. */
export const BATCH_JOBS = 100
/** A priority is from `-MAX_PRIORITY` to `MAX_PRIORITY`. */
export const MAX_PRIORITY = 100
/** The priority of a partition that has no job for a worker. */
export const NO_JOB: number = MAX_PRIORITY + 1
/** The rate limiter reserves no later start, because a worker that stops would waste it. */
export const RESERVED_MS = 1_000
export const LIMITER_KEY = 'rate-limit'
export const SCHEDULE_PREFIX = 'schedule/'

/** The options of a queue, with their defaults. */
export interface Settings {
  readonly name: string
  readonly attempts: number
  readonly backoff: { readonly minMs: number; readonly maxMs: number }
  readonly maxStalls: number
  readonly keepIdsMs: number
  readonly rateLimit: { readonly max: number; readonly perMs: number } | null
  readonly partitions: number
  readonly maxPartitionJobs: number
  readonly maxPartitionBytes: number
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
}

export interface Addition {
  /** The sender's option, by which it has chosen the partition. */
  readonly partitions: number
  readonly jobs: readonly NewJob[]
}

export type Added = 'new' | 'duplicate' | 'full'

/** A job of a queue. */
export interface QueuedJob<T> {
  readonly id: string
  readonly group: string | null
  readonly priority: number
  /** A `delayed` job waits for its delay or its next attempt. A `dead` job is a dead letter. */
  readonly status: 'waiting' | 'delayed' | 'active' | 'dead' | 'completed'
  /** Undefined once the job is completed. */
  readonly payload: T | undefined
  /** The number of failed attempts. */
  readonly failures: number
  /** The message of the last error, cut to 1,000 characters. */
  readonly error: string | null
}

/** A job that is leased to a worker. */
export interface LeasedJob {
  /** Identifies the lease within its partition. */
  readonly token: number
  readonly id: string
  readonly group: string | null
  readonly attempt: number
  readonly payload: Uint8Array
}

/** The end of an attempt. `error` is null if the job is completed. */
export type Outcome = readonly [token: number, error: string | null, isFinal: boolean]

/** A worker's only request to a partition. It is idempotent, apart from the new leases, which the next request confirms or returns. */
export interface Exchange {
  readonly worker: string
  readonly leaseMs: number
  readonly outcomes: readonly Outcome[]
  /** The leases to renew. The partition takes back all other jobs of this worker. */
  readonly held: readonly number[]
  /** The maximum number of new jobs, and the highest priority number that they may have. */
  readonly wanted: number
  readonly priority: number
}

export interface Exchanged {
  readonly jobs: readonly LeasedJob[]
  /** The leases in `held` that have expired. */
  readonly lost: readonly number[]
  /** The priority of the next job, or `NO_JOB`. */
  readonly priority: number
}

export interface StoredSchedule {
  readonly cron: string
  readonly timeZone: string
  /** Its `id` is that of the schedule. */
  readonly job: NewJob
}

export interface PartitionMessages {
  add: (addition: Addition) => readonly Added[]
  /** A durable message, which becomes a dead letter if the partition is full. */
  addScheduled: (addition: Addition) => void
  exchange: (request: Exchange) => Exchanged
  /** Workers follow it. The count of changes reveals a priority that has changed back. */
  next: () => readonly [priority: number, changes: number]
  /** The groups that have a job with this id, at most two. */
  groupsOf: (id: string) => readonly (string | null)[]
  get: (job: JobName) => QueuedJob<Uint8Array> | undefined
  /** A page of dead letters, the latest first. */
  dead: (before: number | undefined) => readonly (readonly [number: number, job: QueuedJob<Uint8Array>])[]
  retry: (job: JobName) => boolean
  remove: (job: JobName) => boolean
  status: () => QueueTotals
  wake: () => void
}

export interface LimiterMessages {
  /** @returns the delay of each start, in ms. A delay above `RESERVED_MS` only says when to ask again */
  reserve: (starts: number) => readonly number[]
}

export interface ScheduleMessages {
  schedule: (schedule: StoredSchedule) => void
  unschedule: () => boolean
  due: () => void
}

/** The entities of a queue have one type, and so share its shards. The key decides which messages an entity handles. */
export interface QueueMessages extends PartitionMessages, LimiterMessages, ScheduleMessages {}

export type QueueContext = EntityContext<QueueMessages>

/** The jobs of a group share a partition, and so do duplicates. This is part of the stored format. */
export function partitionOf({ group, id }: JobName, partitions: number): number {
  return hash32(group ?? id) % partitions
}
