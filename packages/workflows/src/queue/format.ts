/*
 * The stored forms of a partition, and the tuples of its messages. Only this file knows their positions, apart from the
 * view `troupe_jobs` on PostgreSQL.
 *
 * A node of the previous release may take a partition over, so a form that it cannot read must ask `ClusterRelease.allows`.
 */
import { hashOf } from '../codec.ts'
import type { SavedError } from '../thrown.ts'
import {
  type JobRequest,
  type NewJob,
  type NextTuple,
  NO_JOB,
  type OutcomeTuple,
  type Result,
  type Retries,
  type StoredOptions,
  type Trial,
} from './messages.ts'

/** A `blocked` job waits for an earlier one of its group. A `ready` job may be leased. */
export type Phase = 'blocked' | 'delayed' | 'ready' | 'dead' | 'completed'

export interface StoredJob extends Pick<NewJob, 'id' | 'isNamed' | 'group' | 'priority'> {
  /** Null if it is stored in a row of its own, or the job is completed. */
  payload: Uint8Array | null
  bytes: number
  /** Null before the job is first saved. */
  phase: Phase | null
  /** By the cluster's clock: the earliest start, the time since which a job is ready, or the end of a completed job's row. */
  atMs: number
  /** The position in the index of its phase, and the position in its group. */
  order: number
  turn: number
  failures: number
  /** The stalls since an attempt has last ended by itself, and the number of the latest ones in which it ran alone. */
  stalls: number
  alone: number
  error: string | null
  /** The starts that count neither as failures nor as stalls. */
  otherStarts: number
  retries: Retries | null
  /** Whether a replacement waits for the end of its lease. */
  isReplaced: boolean
  extras: Extras | null
}

/** The fields that most jobs lack. */
interface Extras {
  /** The first `turn` of a dead letter that was retried. */
  readonly place?: number
  /** For a job with `maxWaitMs`: when the first of the jobs that it replaces was added. */
  readonly sinceMs?: number
  /** Present while its lease is parked: the `atMs` that it had as a ready job. */
  readonly readyMs?: number
  /** The position in the index `ready` to which the job returns when it is due. */
  readonly keptOrder?: number
  /** The time at which it became blocked or delayed, for consoles. */
  readonly heldMs?: number
  readonly cause?: SavedError
  readonly progress?: Uint8Array
  /** The reason for which a leased job is cancelled. It is deleted at the end of its lease. */
  readonly cancelled?: string
  /** It outlasts the completion of the job. */
  readonly request?: JobRequest
  /** The hash of the payload of a job with the user's id. It outlasts the completion too. */
  readonly hash?: number
  readonly trace?: string
}

/** The stored form of a job. The names of its fields would be half of the row. */
export type JobRow = readonly [
  id: string,
  isNamed: boolean,
  group: string | null,
  priority: number,
  payload: Uint8Array | null,
  bytes: number,
  phase: Phase | null,
  atMs: number,
  order: number,
  turn: number,
  failures: number,
  stalls: number,
  error: string | null,
  alone?: number,
  otherStarts?: number,
  retries?: Retries | null,
  isReplaced?: boolean,
  extras?: Extras | null,
]

/** A job without a payload, which is not saved yet. */
export function newJob(added: NewJob & Extras): StoredJob {
  const { id, isNamed, group, priority, retries, sinceMs, request, keptOrder, trace } = added
  const job = jobOf([id, isNamed, group, priority, null, 0, null, 0, 0, 0, 0, 0, null])
  job.retries = retries ?? null
  if (sinceMs !== undefined) job.extras = { sinceMs }
  if (request !== undefined) job.extras = { ...job.extras, request }
  if (isNamed) job.extras = { ...job.extras, hash: hashOf(added.payload) }
  if (keptOrder !== undefined) job.extras = { ...job.extras, keptOrder }
  if (trace !== undefined) job.extras = { ...job.extras, trace }
  return job
}

export function dropExtra(job: StoredJob, name: keyof Extras): void {
  if (job.extras?.[name] === undefined) return
  const { [name]: _, ...extras } = job.extras
  job.extras = Object.keys(extras).length === 0 ? null : extras
}

export function rowOf(job: StoredJob): JobRow {
  const { id, isNamed, group, priority, payload, bytes, phase, atMs, order, turn, failures, stalls, error, alone } = job
  const row = [id, isNamed, group, priority, payload, bytes, phase, atMs, order, turn, failures, stalls, error] as const
  const { otherStarts, retries, isReplaced, extras } = job
  const isPlain = alone === 0 && otherStarts === 0 && retries === null && !isReplaced && extras === null
  return isPlain ? row : [...row, alone, otherStarts, retries, isReplaced, extras]
}

export function jobOf(row: JobRow): StoredJob {
  const [id, isNamed, group, priority, payload, bytes, phase, atMs, order, turn, failures, stalls, error, ...rest] = row
  const [alone = 0, otherStarts = 0, retries = null, isReplaced = false, extras = null] = rest
  return {
    id,
    isNamed,
    group,
    priority,
    payload,
    bytes,
    phase,
    atMs,
    order,
    turn,
    failures,
    stalls,
    error,
    alone,
    otherStarts,
    retries,
    isReplaced,
    extras,
  }
}

/** The part of a partition's state that describes the rows of its jobs. */
export interface Totals {
  readonly counts: Record<Phase, number>
  /** The payloads of all jobs. */
  bytes: number
  /** The source of all positions and tokens. */
  lastNumber: number
  /** No job in `ready` has a lower priority number. */
  priority: number
  /** The time of the alarm `wake`. */
  wakeMs: number
  /** Whether the next job is the one that was added first, instead of the one that became ready first. Absent if `resumed` is empty. */
  isTurnOfResumed?: boolean
}

/** The state of a partition. Each turn writes all of it. */
export interface State extends Totals {
  holders: readonly StoredHolder[]
  /** Present if the collection `leases` has rows. */
  hasParked?: true
  /** The answer to `next`. */
  next: NextTuple
  /** The numbers of completed jobs and of failed attempts, ever. */
  completed: number
  failures: number
  /** When the oldest of the latest failed attempts expires. Absent if that is unknown. */
  failureExpiryMs?: number
  /** The size of the history. Absent if it is empty. */
  kept?: { jobs: number; bytes: number }
  /** Null until a process has opened the queue with options. Those of the partition's node apply meanwhile. */
  options: StoredOptions | null
  /** The latest jobs that keep stalling, for reports. */
  suspects: { readonly key: string; readonly name: string; readonly crashes: number; readonly atMs: number }[]
  isPaused?: boolean
  pausedUntilMs?: number
  /** The start of the latest pause. The leases up to `lastToken` were granted before it. */
  lastPause?: { readonly sinceMs: number; readonly lastToken: number }
  /** The latest time at which a lease has ended with a request of its worker. */
  workedMs?: number
  /** When the first of the spent keys expires. Absent if there is none. */
  spentExpiryMs?: number
}

export function newState(): State {
  return {
    counts: { blocked: 0, delayed: 0, ready: 0, dead: 0, completed: 0 },
    bytes: 0,
    lastNumber: 0,
    priority: NO_JOB,
    wakeMs: Number.POSITIVE_INFINITY,
    holders: [],
    next: [NO_JOB, 0],
    completed: 0,
    failures: 0,
    options: null,
    suspects: [],
  }
}

/** A worker that has jobs, with the leases that are not parked. */
interface StoredHolder {
  readonly worker: string
  readonly leaseMs: number
  readonly untilMs: number
  readonly leases: readonly (readonly [token: number, key: string])[]
  readonly trial?: Trial | undefined
}

/** The fields that the leases of one worker share. */
export interface HolderFields {
  readonly worker: string
  leaseMs: number
  untilMs: number
  /** Null until the worker's first request, and in the rows of earlier versions. */
  suspects: Suspects | null
}

/** The tokens of a worker's suspects: the one that runs alone, and those that have not started. */
export interface Suspects {
  readonly alone: number | null
  readonly waiting: readonly number[]
}

interface LeaseName {
  readonly token: number
  readonly key: string
}

export function holderOf(stored: StoredHolder): HolderFields & { readonly leases: readonly LeaseName[] } {
  const { worker, leaseMs, untilMs, trial } = stored
  const leases = stored.leases.map(([token, key]) => ({ token, key }))
  return { worker, leaseMs, untilMs, suspects: suspectsOf(trial), leases }
}

export function storedHolder(holder: HolderFields, leases: readonly LeaseName[]): StoredHolder {
  const { worker, leaseMs, untilMs, suspects } = holder
  const trial: Trial | undefined = suspects === null ? undefined : [suspects.alone, suspects.waiting]
  return { worker, leaseMs, untilMs, leases: leases.map(({ token, key }) => [token, key]), trial }
}

export function suspectsOf(trial: Trial | undefined): Suspects | null {
  if (trial === undefined) return null
  const [alone, waiting] = trial
  return { alone, waiting }
}

/** The end of an attempt. */
export type Outcome = { readonly token: number } & (
  | { readonly kind: 'completed'; readonly result: Result | null }
  | { readonly kind: 'failed'; readonly error: string; readonly isFinal: boolean; readonly cause: SavedError | null }
  | { readonly kind: 'postponed'; readonly delayMs: number }
  | { readonly kind: 'stalled' }
)

export function outcomeOf(tuple: OutcomeTuple): Outcome {
  const [token] = tuple
  switch (tuple[1]) {
    case 'completed':
      return { token, kind: 'completed', result: tuple[2] ?? null }
    case 'failed':
      return { token, kind: 'failed', error: tuple[2], isFinal: tuple[3] ?? false, cause: tuple[4] ?? null }
    case 'postponed':
      return { token, kind: 'postponed', delayMs: tuple[2] }
    case 'stalled':
      return { token, kind: 'stalled' }
  }
}

export function outcomeTuple(outcome: Outcome): OutcomeTuple {
  const { token } = outcome
  switch (outcome.kind) {
    case 'completed':
      return outcome.result === null ? [token, 'completed'] : [token, 'completed', outcome.result]
    case 'failed': {
      const { error, isFinal, cause } = outcome
      return cause === null ? [token, 'failed', error, isFinal] : [token, 'failed', error, isFinal, cause]
    }
    case 'postponed':
      return [token, 'postponed', outcome.delayMs]
    case 'stalled':
      return [token, 'stalled']
  }
}

/** The news of a partition for its workers. */
export interface Next {
  readonly priority: number
  readonly changes: number
  /** The number of leased jobs that were ever cancelled, plus the number of pauses. */
  readonly cancellations: number
}

export function nextOf([priority, changes, cancellations = 0]: NextTuple): Next {
  return { priority, changes, cancellations }
}

export function nextTuple({ priority, changes, cancellations }: Next): NextTuple {
  return cancellations === 0 ? [priority, changes] : [priority, changes, cancellations]
}
