import type { EntityRef } from '@troupe/data'
import type { StoredSchedule } from '../schedule.ts'
import type { RunError } from './errors.ts'
import { decode, type Rewind } from './history.ts'
import type { Timeline } from './timeline.ts'

export const POLL_MS = 10_000
export const KEEP_MS: number = 7 * 24 * 3_600_000
export const SCHEDULE_PREFIX = '$troupe/schedule/'
export const STATUSES = ['running', 'undoing', 'blocked', 'completed', 'failed', 'cancelled'] as const
export type RunStatus = (typeof STATUSES)[number]

/** The progress of a run. */
export interface RunInfo {
  readonly id: string
  readonly status: RunStatus
  readonly startedMs: number
  readonly endedMs: number | null
  /** The number of steps, sleeps, waits and children that have ended. */
  readonly steps: number
  /** The names of those in progress, at most 10. */
  readonly pending: readonly string[]
  /** The reason why the run is blocked, is undoing, has failed or was cancelled. */
  readonly error: RunError | null
  /** The version of the code that the run started with. */
  readonly version: number
  /** The latest value that the run has published. Absent if there is none. */
  readonly progress?: unknown
}

/** The reason why a run is blocked. */
export interface Block {
  readonly error: RunError
  readonly sinceMs: number
  /** The `uid` of the system that has last found the run blocked. Absent for a node of 9d0ad4c3. */
  readonly by?: string
  /** Whether the function awaits something other than a call. A replay shows that only after that wait has ended. */
  readonly isStray?: boolean
}

/** The fields from `passed` on are absent in runs of 9d0ad4c3, and in runs that have not needed them. */
export interface RunState
  extends Omit<{ -readonly [K in keyof RunInfo]: RunInfo[K] }, 'id' | 'status' | 'error' | 'progress'> {
  /** Null until the run starts. */
  status: RunStatus | null
  /** Unique among all runs, even if the id of a removed run is reused. */
  uid: string
  /** The number of retries. */
  round: number
  rewind: Rewind | null
  parent: { readonly ref: EntityRef<RunMessages>; readonly id: string } | null
  result: Uint8Array | null
  /** Set once the run must be undone. */
  error: RunError | null
  block: Block | null
  /** The code has received all results up to this `order`, and has not thrown. -1 if it has not started. */
  passed: number
  progress?: Uint8Array
  /** The first number of an entry since the last `continueAsNew`. */
  generationStart?: number
  isTerminated?: true
}

/** A published value with its key. Null marks the end of the run. */
export interface OutputRow {
  readonly key: number
  readonly value: Uint8Array | null
}

export type Outcome = Pick<RunState, 'status' | 'result' | 'error'>

/** The protocol of a workflow's entities. The key decides which messages an entity handles. */
export interface RunMessages {
  $start: (start: { input: Uint8Array; parent: RunState['parent'] }) => boolean
  /** @returns the reason for a rejection */
  $signal: (signal: { name: string; payload: Uint8Array; id: string | null }) => RunError | null
  $cancel: (reason: string) => boolean
  $retry: () => boolean
  /** @returns the reason for a rejection, or the same as `$retry` */
  $retryFrom: (name: string) => RunError | boolean
  $terminate: (reason: string) => boolean
  $remove: () => boolean
  $output: (after: number) => readonly OutputRow[]
  /** Checks a run against the current code, or applies the current `keepMs` if it has ended. */
  $advance: () => void
  $attempt: (number: number) => void
  /** The result of a step that an earlier owner of the run may have failed to save. */
  $stepEnded: (step: { id: string; value: Uint8Array }) => void
  $due: (number: number) => void
  $childEnded: (ended: Outcome & { id: string }) => void
  $expire: () => void
  $sweep: () => void
  /** A long poll. @returns null if the run is still running or undoing after {@link POLL_MS} */
  $outcome: () => Outcome | null
  $info: () => RunInfo | null
  $history: (start: number | undefined) => Timeline
  /** For a schedule. @returns null, or what its pattern must be */
  $schedule: (schedule: StoredSchedule<Uint8Array>) => string | null
  $unschedule: () => boolean
  $cron: () => void
  $interval: () => void
  /** For the retention. */
  $checkRetention: () => void
  $applyRetention: () => void
}

export function newRunState(): RunState {
  return {
    status: null,
    uid: '',
    version: 0,
    round: 0,
    rewind: null,
    parent: null,
    startedMs: 0,
    endedMs: null,
    steps: 0,
    pending: [],
    result: null,
    error: null,
    block: null,
    passed: -1,
  }
}

export function infoOf(id: string, state: RunState): RunInfo | null {
  const { status, startedMs, endedMs, steps, pending, block, error, version, progress } = state
  if (status == null) return null
  const info = { id, status, startedMs, endedMs, steps, pending, error: block?.error ?? error, version }
  return progress === undefined ? info : { ...info, progress: decode(progress) }
}
