import type { TerminationReason } from '../../host/errors.ts'
import { checkOptions, is } from '../../host/options.ts'
import type { Deadline } from '../../host/timer-queue.ts'
import type { Watcher } from '../actor/watcher.ts'
import type { Origin } from '../ask/origin.ts'
import type { Cohort } from '../supervision/cohort.ts'
import { type EndingDetails, type FinalFailure, RESTARTING } from '../supervision/states.ts'
import type { Supervision, Supervisor } from '../supervision/supervision.ts'
import type { Cell } from './cell.ts'
import type { Children } from './children.ts'
import type { PendingSetup } from './setup.ts'

/** A stop checks its open requests at this interval, because a caller may give up at any time. */
export const CHECK_REQUESTS_MS = 50
/** The share of the stop timeout in which all actors of a system finish their open work together. Under steady load it passes whole. */
export const COMMON_TIME_SHARE = 0.4
/** The share of the stop timeout for queued messages. The rest is for the handlers that have begun by then. */
export const QUEUE_TIME_SHARE = 0.8
/** The warning when that share is used up. */
export const QUEUE_UNFINISHED =
  'has not handled its queue before the stop, so the rest become dead letters; raise stopTimeoutMs'

let restarting = 0

/** Whether any actor of this process is restarting: routers check this one number instead of each target. */
export function isAnyRestarting(): boolean {
  return restarting > 0
}

/** To be told whenever an actor begins a restart, or ends one. */
export function countRestarting(from: number, to: number): void {
  if (from === RESTARTING) restarting--
  if (to === RESTARTING) restarting++
}

/** State that most actors never need: of children, watchers, failures, registrations and the end. Made when first needed. */
export class Life {
  children: Children | null = null
  /** Children that restart and stop together, by their supervision. */
  cohorts: Map<Supervision, Cohort<Cell>> | null = null
  watchers: Set<Watcher> | null = null
  supervisor: Supervisor | null = null
  /** When it was restarted last, in monotonic ms. */
  restartedMs: number | undefined = undefined
  restarts = 0
  ending: Ending | null = null
  /** Whether the end of the incarnation has to wait. Null except for routers: see `finishBeforeStop`. */
  delaysStop: ((isDrain: boolean) => boolean) | null = null
  /** Called when a deferred reply is given or an interleaved handler ends, while the stop of the system waits for that. */
  onProgress: (() => void) | null = null
  /** Null unless an async setup is pending. */
  setup: PendingSetup | null = null
  /** The error of the latest setup that has ended. The end of an incarnation with handlers clears it. */
  setupError: Error | null = null
  /** Its mailbox has overflowed, and it is about to fail for that. */
  overflowed = false
  /** Registered, or known to other nodes: others are to be told when it has ended. */
  known = false
}

// How far the end of an incarnation has come.

/** The actor handles no more messages, but others are to end first: younger ones of its cohort, or of its parent. */
export const HELD = 0
/** The pending handler and the requests that were begun end, then the children stop one by one. */
export const WINDING = 1
/** The children are gone, and the clean-ups run. */
export const CLEANING = 2
/** The incarnation has ended. Killed children and entries of the ring are left to wait for. */
export const OVER = 3
/** Nothing is left, and the actor waits to be started again. */
export const PARKED = 4

/** The end of one incarnation, as far as it has come. */
export class Ending {
  /** The set-up has not run yet: what comes is the first start. */
  readonly unstarted: boolean
  phase: number = WINDING
  reason: TerminationReason = 'stopped'
  /** The actor failed for good; null otherwise. */
  failure: FinalFailure | null = null
  /** The actor stopped itself or failed for good: nobody has stopped it. */
  byItself = false
  restartDelayMs = 0
  untilMessage = false
  /** The children handle what they have before they stop. */
  draining = false
  /** The stop is graceful, and requests that a handler has begun may still be open. */
  isFinishing = false
  /** Set while the actor waits for such requests. */
  nextCheck: Deadline | null = null
  /** The end of the time for the requests of this actor and its descendants; null unless one of them has had to wait. */
  requestsDueMs: number | null = null
  /** See `timeBeforeCleanUpsMs`. */
  cleanUpsDueMs: number = Number.POSITIVE_INFINITY
  /** The active timer: first the stop timeout, then the restart delay. */
  limit: Deadline | null = null

  constructor(unstarted: boolean) {
    this.unstarted = unstarted
  }

  get handlesMessages(): boolean {
    return this.nextCheck !== null
  }

  endFinishing(): void {
    this.isFinishing = false
    this.nextCheck?.cancel()
    this.nextCheck = null
  }

  /** Replaces the reason and the details, and cancels the running timeout or restart delay. */
  redirect(reason: TerminationReason, more: EndingDetails): void {
    this.reason = reason
    this.failure = more.failure ?? null
    this.byItself = more.byItself ?? false
    this.restartDelayMs = more.restartDelayMs ?? 0
    this.untilMessage = more.untilMessage ?? false
    this.endWait()
  }

  endWait(): void {
    this.limit?.cancel()
    this.limit = null
  }
}

/** A stop waits this long for replies that a cleanup may give, in ms. The rest of their callers' time is for that cleanup. */
export function timeBeforeCleanUpsMs(owed: Iterable<Origin | null>): number {
  let longestMs = 0
  for (const origin of owed) longestMs = Math.max(longestMs, origin?.remainingMs() ?? 0)
  return QUEUE_TIME_SHARE * longestMs
}

/** The actors of a system share one time for their requests. Each gets the rest of it, and at least a twentieth. */
export function timeForRequestsMs(stopTimeoutMs: number, usedMs: number): number {
  return Math.max(stopTimeoutMs - usedMs, stopTimeoutMs / 20)
}

/** How an actor is asked to stop. */
export interface StopOptions {
  /**
   * Handle what is queued already before stopping, however long that takes; then have the children do the same, the
   * youngest first, within the time for the stop. A stop without `drain` cuts it short. Default false: what is queued
   * becomes dead letters.
   */
  readonly drain?: boolean
}

const CHECKS = { drain: is.boolean } as const

/**
 * Whether the actor is to handle what is queued first.
 *
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function drains(where: string, options: StopOptions | undefined): boolean {
  if (options === undefined) return false
  checkOptions(where, options, CHECKS)
  return options.drain ?? false
}
