import type { EntityRef } from '@troupe/data'
import type { StoredSchedule } from '../schedule.ts'
import type { RunTimes, SlotHolders } from '../views.ts'
import type { RunError } from './errors.ts'
import { decode, type Rewind } from './history.ts'
import type { Timeline } from './timeline.ts'

export const KEEP_MS: number = 7 * 24 * 3_600_000
export const SCHEDULE_PREFIX = '$troupe/schedule/'
export const STATUSES = ['running', 'undoing', 'blocked', 'completed', 'failed', 'cancelled'] as const
export type RunStatus = (typeof STATUSES)[number]
/** The statuses, and three conditions of open runs that listings can select too. */
export const PHASES: readonly RunPhase[] = [...STATUSES, 'waiting', 'failing', 'dead']
export type RunPhase = RunStatus | 'waiting' | 'failing' | 'dead'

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
  /** The reason why the run is blocked, keeps failing, is undoing, has failed or was cancelled. */
  readonly error: RunError | null
  /** The version of the code that the run started with. */
  readonly version: number
  /** The latest value that the run has published. Absent if there is none. */
  readonly progress?: unknown
  /** Present while a step or an undo is retried after 3 or more failed attempts. */
  readonly isFailing?: true
  /** Present if an operator has moved the blocked run to the dead letters. It continues only after `retry` or `cancel`. */
  readonly isDead?: true
  /** Present while a delay or a limit on concurrent runs holds the run back. */
  readonly waitsFor?: 'delay' | 'slot'
  /** The details of `waitsFor`: the start of the wait, and the end of the delay or the option whose slots are taken. */
  readonly wait?: {
    readonly sinceMs: number
    readonly untilMs?: number
    readonly limit?: 'groupConcurrency' | 'runConcurrency'
  }
  /** Present if a start with `replace` waits for the end of this run. */
  readonly hasReplacement?: true
  /** The run that has started this one with `ctx.child`. */
  readonly parent?: { readonly workflow: string; readonly id: string }
  readonly group?: string
  readonly attributes?: Readonly<Record<string, string>>
}

/** The reason why a run is blocked. */
export interface Block {
  readonly error: RunError
  readonly sinceMs: number
  /** The `codeId` of the host that has last found the run blocked. Absent for a node of preview 3. */
  readonly by?: string
  /** Whether the function awaits something other than a call. A replay shows that only after that wait has ended. */
  readonly isStray?: boolean
  /** See `RunInfo`. */
  readonly isDead?: boolean
}

/** The fields from `passed` on are absent in runs of preview 3, and in runs that have not needed them. */
export interface RunState
  extends Omit<
    { -readonly [K in keyof RunInfo]: RunInfo[K] },
    'id' | 'status' | 'error' | 'progress' | 'isFailing' | 'isDead' | 'parent' | 'hasReplacement' | 'wait'
  > {
  /** Null until the run starts. */
  status: RunStatus | null
  /** Unique among all runs, even if the id of a removed run is reused. */
  uid: string
  /** The number of retries. */
  round: number
  rewind: Rewind | null
  parent: Parent | null
  result: Uint8Array | null
  /** Set once the run must be undone. */
  error: RunError | null
  block: Block | null
  /** The code has received all results up to this `order`, and has not thrown. -1 if it has not started. */
  passed: number
  progress?: Uint8Array
  /** The first number of an entry since the last `continueAsNew`. */
  generationStart?: number
  /** The hash of the input of its start. Present beside `generationStart`, unless 0.5.0 has set that. */
  inputHash?: number
  isTerminated?: true
  /** The last error of a step or an undo that keeps failing. */
  failing?: RunError
  /** The option of its start. */
  deadlineMs?: number
  /** `lengthMs` is the option at the time when the deadline began. A wait for a slot may move `fromMs`. */
  deadline?: { fromMs: number; readonly lengthMs: number; pausedMs?: number }
  /** The numbers of the open children that wait for a slot. `pausedMs` is the time since which the run has no other work. */
  childrenInLine?: readonly number[]
  /** Whether its parent counts this run among those. */
  hasReportedLine?: boolean
  /** The end of its delay. */
  dueMs?: number
  waitingSinceMs?: number
  /** The time of the next attempt of the steps that block the run. */
  recoveryMs?: number
  /** Whether the run has freed its slot among all runs while it was blocked, and has not got another one. */
  hasYielded?: true
  /** Whether it has told its parent so. It continues only after `$parentReady`. */
  needsParent?: true
  /** The open children that have yielded, by the number of their entry. A `ready` one waits for this run to have its slot. */
  yieldedChildren?: Record<number, YieldedChild['phase']>
  /** The semaphores that the run has asked for a slot. While it waits for a slot, it holds all but the last. */
  slots?: { readonly ticket: string; readonly keys: string[]; yields?: number }
  /** A start with `replace` that follows this run. Its input is a row. */
  next?: Pick<PlannedStart, 'plan' | 'trace'> & { readonly sinceMs: number }
  /** A `retry({ from })` of an open run is undoing these entries, and then discards them. */
  rewinding?: { readonly from: string; readonly numbers: readonly number[] }
  /** Whether an operator has retried a child whose failure the function had caught. */
  hasRetriedChildren?: true
  /** Whether the run has outlasted its function. Its replays then catch the errors of branches that nothing awaits, at some cost. */
  hasLeftovers?: true
  /** The node that has last started an added sleep or wait, and the start of its code. */
  addedBy?: { readonly uid: string; readonly sinceMs: number }
  /** The trace context of the start, which the steps and children continue. */
  trace?: string
}

interface Parent {
  readonly ref: EntityRef<RunMessages>
  /** The id of the child. */
  readonly id: string
  /** Makes a node of 0.5.0 block the child after an error, whatever its options are. A failed child would undo the parent. */
  readonly blockOnErrors?: true
  /** The workflows of the runs above the parent. */
  readonly ancestors?: readonly string[]
  /** Whether the parent or a run above it holds a slot of `runConcurrency`. */
  readonly isLimited?: true
  /** The same for a deadline. */
  readonly hasDeadline?: true
}

/** The report of a child to a limited parent. */
export interface YieldedChild {
  readonly workflow: string
  readonly id: string
  readonly phase: 'blocked' | 'ready'
}

export interface Start {
  readonly input: Uint8Array
  readonly parent: Parent | null
  /** The trace context of the start. */
  readonly trace?: string
}

/** The checked options of a start. */
export interface StartPlan {
  readonly group?: string | undefined
  readonly delayMs?: number | undefined
  readonly at?: number | undefined
  readonly replace?: boolean | undefined
  readonly maxWaitMs?: number | undefined
  readonly deadlineMs?: number | undefined
}

export interface PlannedStart {
  readonly input: Uint8Array
  readonly plan: StartPlan
  /** The trace context of the start. */
  readonly trace?: string
}

export interface Started {
  readonly isNew: boolean
  readonly slot: SlotRequest | null
}

/** The request of a run to a semaphore. */
export interface SlotRequest {
  readonly semaphore: string
  readonly run: string
  /** Distinguishes the request from those of earlier runs with the same id, and from those before a retry. */
  readonly ticket: string
}

/** A published value with its key. Null marks the end of the run. */
export interface OutputRow {
  readonly key: number
  readonly value: Uint8Array | null
}

export type Outcome = Pick<RunState, 'status' | 'result' | 'error' | 'isTerminated'>

/** The protocol of a workflow's entities. The key decides which messages an entity handles. */
export interface RunMessages {
  $start: (start: Start) => boolean
  $startPlanned: (start: PlannedStart) => Started
  $delayEnded: () => void
  $granted: (request: SlotRequest) => void
  $deadline: () => void
  $startNext: () => void
  /** @returns the reason for a rejection */
  $signal: (signal: { name: string; payload: Uint8Array; id: string | null }) => RunError | null
  $cancel: (reason: string) => boolean
  $retry: () => boolean
  /** @returns the reason for a rejection, or the same as `$retry` */
  $retryFrom: (name: string) => RunError | boolean
  /** Gives the run the version of its node. @returns the same as `$retryFrom` */
  $downgrade: () => RunError | boolean
  /** Moves a run to the dead letters, if it lacks that call or version. */
  $discard: (missing: string) => boolean
  /** A child asks before an operator retries it. @returns the reason for a rejection */
  $retryChild: (id: string) => string | null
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
  $childInLine: (child: { id: string; isInLine: boolean }) => void
  $childYielded: (child: YieldedChild) => void
  /** Answers a `ready` child. */
  $parentReady: () => void
  $expire: () => void
  $sweep: () => void
  /** A long poll. @returns null if the run is still running or undoing after `POLL_MS` */
  $outcome: () => Outcome | null
  $info: () => RunInfo | null
  /** With `stranded`, it also checks the code. */
  $times: (check?: 'stranded') => RunTimes & { readonly isStranded?: boolean }
  $history: (start: number | undefined) => Timeline
  /** For a schedule. @returns null, or what its pattern must be */
  $schedule: (schedule: StoredSchedule<Uint8Array>) => string | null
  $unschedule: () => boolean
  $pauseSchedule: (isPaused: boolean) => boolean
  $cron: () => void
  $interval: () => void
  /** For a semaphore. */
  $acquire: (request: SlotRequest) => void
  $release: (ticket: string) => void
  /** Like `$release`, after a cancel. */
  $withdraw: (run: { ticket: string; ancestors: readonly string[] }) => void
  /** An `each` is cancelling runs of `workflow`, so the slots that their descendants free rest for this long. */
  $bulkCancel: (lease: { id: string; workflow: string; forMs: number }) => void
  $holders: () => SlotHolders
  $checkSlots: () => void
  /** For the retention. */
  $checkRetention: () => void
  $applyRetention: () => void
}

/** The field `trace` of a start. It is absent outside of traces, where it would only take space. */
export function traced(trace: string | undefined): Pick<Start, 'trace'> {
  return trace === undefined ? {} : { trace }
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

/** The workflows of all runs above a run. */
export function ancestorsOf({ parent }: RunState): readonly string[] {
  return parent === null ? [] : [...new Set([...(parent.ancestors ?? []), parent.ref.type])]
}

export function infoOf(id: string, state: RunState): RunInfo | null {
  const { status, startedMs, endedMs, steps, pending, block, version, progress, parent, group, attributes } = state
  if (status == null) return null
  const phase = phaseOf(state)
  const error = phase === 'failing' ? state.failing! : (block?.error ?? state.error)
  return {
    id,
    status,
    startedMs,
    endedMs,
    steps,
    pending,
    error,
    version,
    ...(progress !== undefined && { progress: decode(progress) }),
    ...(phase === 'failing' && { isFailing: true }),
    ...(phase === 'dead' && { isDead: true }),
    ...(phase === 'waiting' && { waitsFor: state.waitsFor!, wait: waitOf(state) }),
    ...(state.next !== undefined && { hasReplacement: true }),
    ...(parent !== null && { parent: { workflow: parent.ref.type, id: parent.ref.key } }),
    ...(group !== undefined && { group }),
    ...(attributes !== undefined && { attributes }),
  }
}

function waitOf({ waitsFor, waitingSinceMs, startedMs, dueMs, group, slots }: RunState): NonNullable<RunInfo['wait']> {
  const sinceMs = waitingSinceMs ?? startedMs
  if (waitsFor === 'delay') return { sinceMs, ...(dueMs !== undefined && { untilMs: dueMs }) }
  return { sinceMs, limit: group !== undefined && slots?.keys.length === 1 ? 'groupConcurrency' : 'runConcurrency' }
}

/** Null for a key that is no run. */
export function phaseOf({ status = null, waitsFor, failing, block }: Partial<RunState>): RunPhase | null {
  if (block?.isDead === true) return 'dead'
  if (status === 'running' && waitsFor !== undefined) return 'waiting'
  return (status === 'running' || status === 'undoing') && failing !== undefined ? 'failing' : status
}
