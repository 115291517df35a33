import type { EntityRef } from '@troupe/data'
import type { RunError } from './errors.ts'
import type { Rewind, Timeline } from './history.ts'

export const POLL_MS = 10_000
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
}

export interface RunState extends Omit<{ -readonly [K in keyof RunInfo]: RunInfo[K] }, 'id' | 'status' | 'error'> {
  /** Null until the run starts. */
  status: RunStatus | null
  /** Unique among all runs, even if the id of a removed run is reused. */
  uid: string
  version: number
  /** The number of retries. */
  round: number
  rewind: Rewind | null
  parent: { readonly ref: EntityRef<RunMessages>; readonly id: string } | null
  result: Uint8Array | null
  /** Set once the run must be undone. */
  error: RunError | null
  block: { readonly error: RunError; readonly sinceMs: number } | null
}

export type Outcome = Pick<RunState, 'status' | 'result' | 'error'>

/** The protocol of a run's entity. */
export interface RunMessages {
  $start: (start: { input: Uint8Array; parent: RunState['parent'] }) => boolean
  /** @returns the reason for a rejection */
  $signal: (signal: { name: string; payload: Uint8Array; id: string | null }) => RunError | null
  $cancel: (reason: string) => boolean
  $retry: () => boolean
  $advance: () => void
  $attempt: (number: number) => void
  /** The result of a step that an earlier owner of the run may have failed to save. Nodes of 9d0ad4c3 lack it. */
  $stepEnded: (step: { id: string; value: Uint8Array }) => void
  $due: (number: number) => void
  $childEnded: (ended: Outcome & { id: string }) => void
  $expire: () => void
  $sweep: () => void
  /** A long poll. @returns null if the run is still running or undoing after {@link POLL_MS} */
  $outcome: () => Outcome | null
  $info: () => RunInfo | null
  $history: (start: number | undefined) => Timeline
}

export function infoOf(
  id: string,
  { status, startedMs, endedMs, steps, pending, block, error }: RunState,
): RunInfo | null {
  return status === null ? null : { id, status, startedMs, endedMs, steps, pending, error: block?.error ?? error }
}
