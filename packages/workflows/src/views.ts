// A node's reports to consoles about its workflows and queues. All views are plain data.
import type { SuspectView, WaitingView } from '@troupe/data/internal'

/** The events of one workflow on a node, since its start. A failover may count an event twice. */
export interface WorkflowsView {
  readonly started: number
  readonly completed: number
  readonly failed: number
  readonly cancelled: number
  /** The checks that found a run blocked. Each blocked run is checked repeatedly. */
  readonly blocked: number
  /** Successful attempts of steps and undos. */
  readonly steps: number
  readonly failedAttempts: number
}

/** The progress of a run of a workflow. */
export interface RunRow {
  readonly id: string
  readonly status: string
  readonly startedMs: number
  readonly endedMs: number | null
  readonly steps: number
  readonly pending: readonly string[]
  readonly error: { readonly message: string; readonly cause?: { readonly stack?: string } | null } | null
  readonly version?: number
  readonly progress?: unknown
  readonly isFailing?: boolean
  readonly isDead?: boolean
  readonly waitsFor?: string
  readonly wait?: { readonly sinceMs: number; readonly untilMs?: number; readonly limit?: string }
  readonly hasReplacement?: boolean
  readonly parent?: { readonly workflow: string; readonly id: string }
  readonly group?: string
  readonly attributes?: Readonly<Record<string, string>>
}

/** The stored runs of a workflow. `waiting` and `failing` count runs that also have a status. `blocked` omits the `dead` ones. */
export interface RunSummary {
  /** Each count stops at `maxCount`. */
  readonly counts: Readonly<Record<string, number>>
  readonly maxCount: number
  /** The names of the workflow's attributes. */
  readonly attributes: readonly string[]
}

/** The runs of a workflow that need an operator. */
export type RunTrouble = Readonly<
  Record<
    'blocked' | 'failing',
    { readonly count: number; readonly example: { readonly id: string; readonly error: string } | null }
  >
>

/** The runs of a workflow that wait for other code. `message` is the call or the version that they lack, and `key` the oldest run. */
export interface WaitingRuns {
  readonly waiting: readonly Pick<WaitingView, 'message' | 'count' | 'ageMs' | 'key'>[]
}

/** The times of an open run, in ms since 1970. */
export interface RunTimes {
  readonly blockedSinceMs: number | null
  readonly deadlineAtMs: number | null
  /** The earliest ends of sleeps, timeouts of waits, and next attempts. */
  readonly due: readonly { readonly kind: string; readonly name: string; readonly atMs: number }[]
}

/** The runs that hold the slots of a limit. */
export interface SlotHolders {
  readonly held: number
  readonly waiting: number
  /** The ids of some of the holders. */
  readonly ids: readonly string[]
}

/** A run with the last entries of its history. */
export interface RunView extends RunRow {
  readonly times?: RunTimes
  readonly holders?: SlotHolders
  readonly result?: unknown
  readonly entries: readonly {
    readonly kind: string
    readonly name: string
    readonly target: string | null
    readonly id: string | null
    readonly status: string
    readonly startedMs: number
    readonly endedMs: number | null
    readonly failures: number
    readonly error: RunRow['error']
    readonly value: unknown
    readonly isRetried?: boolean
  }[]
  /** The number of earlier entries. */
  readonly omitted: number
  readonly nowMs: number
}

/** The workers of one queue on a node. */
export interface QueueView {
  readonly workers: number
  /** The attempts that have ended since the node's start, and their total duration. */
  readonly attempts: { readonly completed: number; readonly failed: number; readonly sumMs: number }
  /** Those of the partitions on this node. */
  readonly suspects?: readonly SuspectView[]
  /** Whether a worker waits for the rate limit. */
  readonly isRateLimited?: boolean
}

/** The jobs of a queue in the whole cluster: the answer of its part to `inspect`. */
export interface QueueTotals {
  /** The jobs by status. `completed` counts all jobs that were ever completed. */
  readonly counts: Readonly<Record<'waiting' | 'delayed' | 'active' | 'dead' | 'completed', number>>
  /** Present while the queue is paused. */
  readonly isPaused?: boolean
  /** The end of a pause with `forMs`, in ms since 1970. Present until then. */
  readonly pausedUntilMs?: number
  /** The job that has waited longest for a worker. */
  readonly oldest: { readonly id: string; readonly waitedMs: number } | null
  /** The last 10 failed or stalled attempts, the latest first. */
  readonly failures: readonly {
    readonly id: string
    readonly group: string | null
    readonly error: string
    readonly atMs: number
    /** Whether the job became a dead letter. */
    readonly isDead: boolean
  }[]
}

/** The totals of a queue, with the facts that explain why its jobs wait. */
export interface QueueOverview extends QueueTotals {
  readonly pausedSinceMs?: number | undefined
  /** The time since a worker has last ended or returned a job. */
  readonly idleMs?: number | undefined
  readonly rateLimit?: { readonly max: number; readonly perMs: number } | undefined
  readonly latestDead?: { readonly id: string; readonly error: string; readonly ageMs: number } | undefined
}

/** The wait of a job for its group or for its time. */
export interface JobWait {
  readonly heldSinceMs?: number | undefined
  /** The first job of its group. */
  readonly heldBy?: { readonly id: string; readonly status: string } | undefined
}
