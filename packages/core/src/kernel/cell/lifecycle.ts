import type { TerminationReason } from '../../host/errors.ts'
import { MailboxFullError, toError, UnexpectedStopError } from '../../host/errors.ts'
import { CHILD_FAILED, type ChildFailed } from '../actor/protocol.ts'
import { threadLoadOf } from '../actor/threading.ts'
import { decoded } from '../actor/undecoded.ts'
import type { Watcher } from '../actor/watcher.ts'
import { isTold } from '../ask/caller.ts'
import { endAsksOf } from '../ask/nested-ask.ts'
import { type Envelope, nameOf, OwnMessage } from '../ask/origin.ts'
import { untraced } from '../diagnostics/tracing.ts'
import { Cohort, type CohortHome } from '../supervision/cohort.ts'
import {
  BY_ITSELF,
  type Circumstances,
  type Failed,
  judge,
  MIN_SETUP_BACKOFF_MS,
  reportFailure,
} from '../supervision/judge.ts'
import { type EndingDetails, RESTARTING, RUNNING, STARTING, STOPPED, STOPPING } from '../supervision/states.ts'
import { stopOnFailure } from '../supervision/strategies.ts'
import type { Supervision } from '../supervision/supervision.ts'
import type { Cell } from './cell.ts'
import { endingsOf, hasBegunRequests, hasTellsToFinish, isNeeded, mayFinish } from './finishing.ts'
import {
  CHECK_REQUESTS_MS,
  CLEANING,
  countRestarting,
  Ending,
  HELD,
  OVER,
  PARKED,
  QUEUE_TIME_SHARE,
  QUEUE_UNFINISHED,
  timeForRequestsMs,
  WINDING,
} from './life.ts'
import { enqueueOwn, rejectOffers } from './offers.ts'
import { takeOldest } from './waiting.ts'

/**
 * The steps of an actor's life after its start: failure, restart and stop.
 *
 * An incarnation ends in this order, whether a restart or a stop is the reason: the pending handler, the children from the
 * youngest to the oldest, the clean-ups. What does not end within `stopTimeoutMs` is killed. Before its children, a graceful stop
 * waits for the requests that were begun: see `finishing.ts`.
 */

/** A step that comes by the dispatcher's system lane, as it runs user code or continues another step. */
export type Signal = 'start' | 'overflowed' | 'end-at-once' | 'wind-down' | 'child-gone' | 'cleaned-up' | (() => void)

/** For an actor that stops itself in order. */
const STOPPED_ITSELF: EndingDetails = { byItself: true }

/** The shared `Ending` of actors that stop themselves, and have no children, watchers or cleanups. */
const AT_ONCE = new Ending(false)
AT_ONCE.redirect('stopped', STOPPED_ITSELF)

/** The scope of a message that outlives the incarnation. */
const ALWAYS = { live: true } as const

const NO_WATCHERS: readonly Watcher[] = []

export function obey(cell: Cell, signal: Signal): void {
  if (signal === 'start') cell.setUp()
  else if (signal === 'end-at-once') endAtOnce(cell)
  else if (signal === 'overflowed') failByOverflow(cell)
  else if (signal === 'cleaned-up') cleanedUp(cell)
  else if (typeof signal === 'function') signal()
  else step(cell)
}

function post(cell: Cell, signal: Signal): void {
  cell.dispatcher.signal(cell, signal)
}

// Stop

/** Stops gracefully within `stopTimeoutMs`: waits for the current handler, stops the children, and runs the cleanups. */
export function stop(cell: Cell): void {
  if (cell.isEnding) stopNow(cell)
  // The limit is for a router that is suspended, or whose setup fails.
  else if (cell.actor.isRouter === true && cell.queued > 0) stopAfterQueued(cell, timeToStopMs(cell))
  else if (hasTellsToFinish(cell))
    stopAfterQueued(cell, QUEUE_TIME_SHARE * Math.min(shareOfSystemMs(cell), reserveTimeForRequests(cell)))
  else stopNow(cell)
}

/** Stops an actor when it has handled the messages that are queued now, and at the latest after `limitMs`. */
function stopAfterQueued(cell: Cell, limitMs: number): void {
  const limit = cell.host.timers.after(Math.max(0, limitMs), () => {
    if (!cell.isEnding) cell.host.logger(cell.path).warn(QUEUE_UNFINISHED)
    stopNow(cell)
  })
  const finished = (): void => {
    limit.cancel()
    stopNow(cell)
  }
  afterQueued(cell, () => {
    const thread = threadLoadOf(cell.ref)
    if (thread.holdsTells === true) thread.whenEmpty!(finished)
    else finished()
  })
}

/** Stops gracefully, but waits neither for queued tells nor for the begun requests of the actor and its descendants. */
export function stopWithoutFinishing(cell: Cell): void {
  stopNow(cell)
  if (cell.ending !== null) cell.ending.requestsDueMs = cell.host.timers.nowMs()
}

function stopNow(cell: Cell): void {
  const { ending } = cell
  if (ending?.draining === true) {
    // The remaining children stop without draining too.
    ending.draining = false
    post(cell, 'wind-down')
  }
  stopGracefully(cell)
}

function stopGracefully(cell: Cell, details?: EndingDetails): void {
  const wasRunning = cell.state === RUNNING
  windDown(cell, STOPPING, 'stopped', details)
  if (wasRunning && cell.ending !== null) cell.ending.isFinishing = mayFinish(cell)
}

/** The actor stops itself. That fails a permanent one. */
export function stopItself(cell: Cell): void {
  if (cell.options.restart !== 'permanent') stopGracefully(cell, STOPPED_ITSELF)
  else if (cell.state === RUNNING) {
    const circumstances = cell.hasHandlers ? BY_ITSELF : { ...BY_ITSELF, minDelayMs: MIN_SETUP_BACKOFF_MS }
    failed(cell, new UnexpectedStopError(cell.path), circumstances)
  }
}

/** Handles all that is queued by now, then stops. */
export function drainAndStop(cell: Cell): void {
  drain(cell, stopNow)
}

export function drainAndStopItself(cell: Cell): void {
  drain(cell, stopItself)
}

/** Calls `task` when the actor has handled all that is queued by now, unless it stops before that. */
export function afterQueued(cell: Cell, task: () => void): void {
  enqueueOwn(cell, new DrainMarker(task), undefined)
}

function drain(cell: Cell, stopIt: (cell: Cell) => void): void {
  const drained = (): void => {
    stopIt(cell)
    const { ending } = cell
    if (ending !== null && cell.state === STOPPING) ending.draining = true
  }
  // No message needs the setup, which may never end.
  if (cell.isSettingUp && cell.queued === 0) drained()
  else afterQueued(cell, drained)
}

/** Queued behind everything sent so far. It ends the drain when its turn comes, and is never handled itself. */
class DrainMarker extends OwnMessage {
  readonly #end: () => void

  constructor(end: () => void) {
    // A drain outlives the incarnation that began it.
    super('', ALWAYS)
    this.#end = end
  }

  get last(): boolean {
    return true
  }

  override begin(): boolean {
    this.#end()
    return false
  }
}

/** Terminates immediately: kills the children, abandons the pending handler, and starts the cleanups without waiting for them. */
export function kill(cell: Cell, why: string): void {
  if (cell.state === STOPPED || cell.ending?.reason === 'killed') return
  cell.host.report({ type: 'actor-killed', path: cell.path, why })
  cell.useQueues()
  countRestarting(cell.state, STOPPING)
  cell.state = STOPPING
  rejectOffers(cell)
  const { ownLife } = cell
  ownLife.ending ??= new Ending(false)
  const { ending } = ownLife
  ending.reason = 'killed'
  killChildren(cell, why)
  terminate(cell, ending)
}

function killChildren(cell: Cell, why: string): void {
  for (let child = nextToEnd(cell); child !== null;) {
    const { older } = child
    kill(child, why)
    child = older
  }
}

// The end of an incarnation, step by step

/** Begins the end of this incarnation. A stop overrides a restart that is under way. */
function windDown(
  cell: Cell,
  towards: typeof RESTARTING | typeof STOPPING,
  reason: TerminationReason,
  details: EndingDetails = {},
): void {
  if (cell.state >= towards) return void release(cell)
  // Fast path for short-lived actors: without a `Life`, no `Ending` is allocated.
  const hasRequests = cell.busy || cell.incarnation?.owesReplies === true
  if (details === STOPPED_ITSELF && cell.state === RUNNING && cell.life === null && !hasRequests) {
    cell.endAfterTurn()
    cell.state = STOPPING
    rejectOffers(cell)
    cell.incarnation?.abort()
    return
  }
  const started = cell.state !== STARTING
  cell.useQueues()
  countRestarting(cell.state, towards)
  cell.state = towards
  if (towards === STOPPING) rejectOffers(cell)
  const { ownLife } = cell
  if (cell.hasHandlers) ownLife.setupError = null
  ownLife.ending ??= new Ending(!started && ownLife.restarts === 0)
  const { ending } = ownLife
  ending.redirect(reason, details)
  cell.incarnation?.abort()
  if (cell.isSettingUp) endAsksOf(cell)
  if (details.held === true) ending.phase = HELD
  // The setup has not run, so there is nothing to stop before the restart.
  else if (!started && towards === RESTARTING) ending.phase = PARKED
  else windOn(cell, ending)
}

/** Completes the fast stop. Uses the full sequence if the actor has a `Life`, messages in the ring, a pending handler or resources. */
export function endAtOnce(cell: Cell): void {
  if (cell.state !== STOPPING || cell.ending !== null) return
  if (cell.life === null && cell.inRing === 0 && !cell.busy && cell.incarnation?.hasResources !== true) {
    endIncarnation(cell)
    gone(cell, AT_ONCE)
    return
  }
  const ending = new Ending(false)
  ending.redirect('stopped', STOPPED_ITSELF)
  cell.ownLife.ending = ending
  ending.isFinishing = mayFinish(cell)
  windOn(cell, ending)
}

/** Begins an end that was held. */
function release(cell: Cell): void {
  const { ending } = cell
  if (ending?.phase === HELD) windOn(cell, ending)
}

function windOn(cell: Cell, ending: Ending): void {
  if (ending.phase === HELD || ending.phase === PARKED) ending.phase = WINDING
  // A pending handler ends first. The steps that a restart has begun go on by themselves.
  if (ending.phase === WINDING && !cell.busy) post(cell, 'wind-down')
  else if (ending.phase !== OVER) limitEnding(cell, ending)
}

/** A handler has ended, and the end of the incarnation waits for it. */
export function turnEnded(cell: Cell): void {
  post(cell, 'wind-down')
}

/** Stops the children one by one, the youngest first, then runs the clean-ups. */
function step(cell: Cell): void {
  const { ending, incarnation } = cell
  if (ending === null || ending.phase !== WINDING) return
  // A setup or a handler that stops its own actor becomes pending only after `windOn`.
  if (cell.isSettingUp || cell.busy) limitEnding(cell, ending)
  if (cell.busy || cell.life?.delaysStop?.(ending.draining) === true || awaitsRequests(cell, ending)) return
  const child = nextToEnd(cell)
  if (child !== null) {
    // It stays listed until it is gone: its end brings the next signal.
    limitEnding(cell, ending)
    if (ending.draining) drainAndStop(child)
    else stop(child)
    return
  }
  ending.phase = CLEANING
  const cleaning = incarnation?.cleanUp() ?? null
  if (cleaning === null) return void cleanedUp(cell)
  limitEnding(cell, ending)
  // Ignore cleanups that finish after their timeout: their incarnation has ended.
  void cleaning.then(() => incarnation === cell.incarnation && post(cell, 'cleaned-up'))
}

/** Lets a stopping actor handle the messages that its open requests need. @returns false once none is left, or their time is over */
function awaitsRequests(cell: Cell, ending: Ending): boolean {
  const leftMs = ending.isFinishing && hasBegunRequests(cell, ending) ? timeToFinishMs(cell, ending) : 0
  if (leftMs <= 0) {
    ending.endFinishing()
    return false
  }
  if (ending.nextCheck === null || cell.host.timers.remainingMs(ending.nextCheck) <= 0)
    ending.nextCheck = cell.host.timers.after(Math.min(leftMs, CHECK_REQUESTS_MS), () => post(cell, 'wind-down'))
  cell.schedule()
  return true
}

function timeToFinishMs(cell: Cell, ending: Ending): number {
  const nowMs = cell.host.timers.nowMs()
  const incarnation = cell.incarnation!
  if (!incarnation.owesReplies) ending.cleanUpsDueMs = Infinity
  else if (ending.cleanUpsDueMs === Infinity) ending.cleanUpsDueMs = nowMs + incarnation.timeBeforeCleanUpsMs
  return Math.min(reserveTimeForRequests(cell), ending.cleanUpsDueMs - nowMs)
}

/**
 * Gives the rest of the stop timeout to the open requests, and the later steps a timeout of their own. Otherwise a reply that never
 * comes would cost this actor, and all that stop after it, their cleanups.
 *
 * @returns the time that is left for the requests, in ms
 */
export function reserveTimeForRequests(cell: Cell): number {
  const { timers } = cell.host
  const nowMs = timers.nowMs()
  let dueMs = Number.POSITIVE_INFINITY
  for (const stopping of endingsOf(cell)) {
    const ending = stopping.ending!
    // The cleanups of a killed actor start after its end.
    if (ending.phase === OVER) return 0
    if (ending.requestsDueMs === null) {
      const leftMs = ending.limit === null ? timeToStopMs(stopping) : timers.remainingMs(ending.limit)
      const grantedMs = Math.min(leftMs, shareOfSystemMs(stopping), stopping.actor.maxFinishingMs ?? leftMs)
      ending.requestsDueMs = nowMs + grantedMs
      ending.endWait()
      ending.limit = timers.after(grantedMs + timeToStopMs(stopping), () => overdue(stopping))
    }
    dueMs = Math.min(dueMs, ending.requestsDueMs)
  }
  return dueMs - nowMs
}

function shareOfSystemMs(cell: Cell): number {
  const { stopPhases, timers } = cell.host
  const nowMs = timers.nowMs()
  return timeForRequestsMs(timeToStopMs(cell), nowMs - (stopPhases.actorsStartedMs ?? nowMs))
}

/** Screens a queued message of a stopping actor. @returns false if it was discarded */
export function takesWhileStopping(cell: Cell, envelope: Envelope, payload: unknown): boolean {
  turnEnded(cell)
  if (isNeeded(cell, envelope)) return true
  discardOne(cell, untraced(envelope), payload)
  return false
}

function cleanedUp(cell: Cell): void {
  const { ending } = cell
  if (ending?.phase !== CLEANING) return
  if (cell.state === STOPPING) terminate(cell, ending)
  else endForRestart(cell, ending)
}

/** Starts the stop timeout, unless it is already running. */
function limitEnding(cell: Cell, ending: Ending): void {
  ending.limit ??= cell.host.timers.after(timeToStopMs(cell), () => overdue(cell))
}

function timeToStopMs({ options, host }: Cell): number {
  return options.stopTimeoutMs ?? host.stopTimeoutMs
}

function overdue(cell: Cell): void {
  const why = `${cell.isSettingUp ? 'the setup' : cell.busy ? 'a handler' : 'children or cleanups'} did not finish`
  if (cell.state === STOPPING) {
    kill(cell, `${why} within ${timeToStopMs(cell)} ms`)
    return
  }
  killChildren(cell, why)
  endForRestart(cell, cell.ending!)
}

/** The next child that has to go before this actor can: the youngest. */
function nextToEnd({ life, keepsChildren }: Cell): Cell | null {
  const children = life === null ? null : life.children
  return children === null || keepsChildren ? null : children.youngest
}

function endIncarnation(cell: Cell): void {
  cell.incarnation?.startCleanUps()
  cell.endTurns()
  cell.incarnation?.end(cell.state === STOPPING)
  cell.incarnation = null
}

function terminate(cell: Cell, ending: Ending): void {
  ending.endFinishing()
  ending.endWait()
  ending.phase = OVER
  endIncarnation(cell)
  ringEmptied(cell)
}

/** Completes a stop once the ring has no messages of this actor. They must become dead letters first. */
export function ringEmptied(cell: Cell): void {
  if (cell.state !== STOPPING) return
  const { ending } = cell
  if (ending?.phase === OVER && cell.inRing === 0 && nextToEnd(cell) === null) gone(cell, ending)
}

/** Marks the actor as stopped, discards its queued messages, and notifies its watchers and its parent. */
function gone(cell: Cell, ending: Ending): void {
  const { parent, ref, host } = cell
  cell.state = STOPPED
  discard(cell)
  host.ended()
  // Release the name and the registrations before notifying watchers, so that a successor can reuse them.
  if (parent !== null) {
    childGone(parent, cell)
    memberGone(parent, cell)
  }
  const { life } = cell
  if (life?.known === true) {
    host.registry.unregister(ref)
    host.released(cell.uid)
  }
  cell.life = null
  for (const watcher of life?.watchers ?? NO_WATCHERS) watcher.terminated(ending.reason)
  if (parent === null) return
  if (ending.failure !== null) childFailed(parent, { ref, ...ending.failure }, cell.options.supervise)
  if (ending.byItself && cell.options.significant === true) significantEnded(parent, cell)
}

/** Turns all messages that wait into dead letters, or gives those that were told to `onUndelivered`. */
function discard(cell: Cell): void {
  const { waiting } = cell
  if (waiting === null) return
  cell.waiting = null
  for (let queue = takeOldest(waiting); queue !== null; queue = takeOldest(waiting))
    discardOne(cell, untraced(queue.head as Envelope), queue.payload)
}

function discardOne(cell: Cell, envelope: Envelope, payload: unknown): void {
  const { onUndelivered } = cell.options
  try {
    if (onUndelivered !== undefined && isTold(envelope))
      return void onUndelivered({
        reason: 'stopped',
        target: cell.path,
        message: nameOf(envelope),
        payload: decoded(payload),
      })
  } catch (thrown) {
    cell.host.logger(cell.path).error('onUndelivered threw', toError(thrown))
  }
  cell.undelivered('stopped', envelope, payload)
}

function childGone(parent: Cell, child: Cell): void {
  parent.life?.children?.remove(child)
  const { ending } = parent
  if (ending === null) return
  if (ending.phase === WINDING) post(parent, 'child-gone')
  else if (ending.phase !== OVER) return
  else if (parent.state === STOPPING) ringEmptied(parent)
  else park(parent, ending)
}

// Restart

function endForRestart(cell: Cell, ending: Ending): void {
  endIncarnation(cell)
  ending.phase = OVER
  park(cell, ending)
}

/** Waits for the next start: for its time, or for the cohort. */
function park(cell: Cell, ending: Ending): void {
  if (nextToEnd(cell) !== null) return
  ending.phase = PARKED
  ending.endWait()
  const cohort = cohortOf(cell)
  // A timer of the cell's own: the one thing that outlives the incarnation besides the mailbox.
  if (cohort === null) ending.limit = cell.host.timers.after(ending.restartDelayMs, () => startAgain(cell))
  else cohort.down()
  if (cell.queued > 0) wanted(cell)
}

/** A message waits for an actor that is to be restarted. It ends the delay, if the supervision has said so. */
export function wanted(cell: Cell): void {
  if (cell.ending?.phase !== PARKED) return
  const cohort = cohortOf(cell)
  // Not inside of the sender's tell.
  if (cohort !== null) post(cell, () => cohort.wanted())
  else if (cell.ending.untilMessage) {
    cell.ending.endWait()
    cell.ending.untilMessage = false
    post(cell, () => startAgain(cell))
  }
}

function startAgain(cell: Cell): void {
  const { ending, ownLife } = cell
  if (cell.state !== RESTARTING || ending?.phase !== PARKED) return
  ownLife.ending = null
  countRestarting(RESTARTING, STARTING)
  cell.state = STARTING
  const holder = cohortOf(cell) ?? ownLife
  holder.restartedMs = cell.host.runtime.clock.now()
  post(cell, 'start')
  if (!ending.unstarted) cell.host.report({ type: 'actor-restarted', path: cell.path, restarts: ++ownLife.restarts })
}

// Failure

/** Fails an actor from outside a handler: a piped promise, a linked actor, an escalating child. */
export function fail(cell: Cell, error: Error, circumstances: Circumstances): void {
  if (cell.state === STARTING) {
    // It cannot fail before it has started, and the failure must not be lost.
    post(cell, 'start')
    post(cell, () => fail(cell, error, circumstances))
    return
  }
  if (cell.state !== RUNNING) return
  // Guardians have no supervisor, so they resume.
  if (isGuardian(cell)) reportFailure(failureOf(cell), error, 'resume', 0, circumstances)
  else failed(cell, error, circumstances)
}

/**
 * A handler or the set-up threw, a pipe was rejected, or a child escalated. Where it was not the handler, the message that is
 * being handled goes on: its asker still gets the handler's own answer.
 */
export function failed(cell: Cell, error: Error, circumstances: Circumstances): void {
  const failure = failureOf(cell)
  if (cell.state !== RUNNING) {
    // The actor is already restarting or stopping, so only report the failure.
    reportFailure(failure, error, cell.state === RESTARTING ? 'restart' : 'stop', 0, circumstances)
    return
  }
  judge(failure, error, circumstances)
}

function failureOf(cell: Cell): Failed<Cell> {
  const { path, restarts, parent, host } = cell
  const supervision = cell.options.supervise ?? stopOnFailure
  const cohort = cohortOf(cell)
  return {
    member: cell,
    standing: { path, supervision: supervision.name, restarts },
    protocol: cell.actor.id,
    supervision,
    cohort,
    queued: cell.queued + cell.stashed,
    // Made only if a supervisor is to decide.
    get holder() {
      return cohort ?? cell.ownLife
    },
    parent,
    host,
    windDown: (towards, reason, details) => windDown(cell, towards, reason, details),
    release: () => release(cell),
  }
}

/** The mailbox has overflowed, and the actor is to fail: later, not inside the sender's tell, and once for many messages. */
export function overflowed(cell: Cell): void {
  if (cell.state > RUNNING || cell.ownLife.overflowed) return
  cell.ownLife.overflowed = true
  post(cell, 'overflowed')
}

function failByOverflow(cell: Cell): void {
  if (cell.life === null) return
  cell.life.overflowed = false
  cell.fail(new MailboxFullError(cell.path))
}

function isGuardian({ parent }: Cell): boolean {
  return parent === null || parent.parent === null
}

/** A child has failed for good: sends its parent a `childFailed`. */
function childFailed(parent: Cell, failure: ChildFailed, supervision: Supervision | undefined): void {
  if (isGuardian(parent)) return
  const tell = (): void => {
    const scope = parent.options.keepChildren === true ? ALWAYS : parent.incarnation
    if (scope === null) return
    const notice = new OwnMessage(CHILD_FAILED, scope)
    if (parent.incarnation === null) enqueueOwn(parent, notice, failure)
    else parent.incarnation.notify(notice, failure)
  }
  // Wait until the siblings that stop with the child have terminated, so that their names are free.
  const cohort = cohortBelow(parent, supervision)
  if (cohort === null) tell()
  else cohort.afterwards(tell)
}

function significantEnded(parent: Cell, child: Cell): void {
  const { supervise } = child.options
  if (parent.state >= STOPPING) return
  if (supervise?.shutdown === 'all-significant') {
    for (const { options } of parent.life?.children ?? []) {
      if (options.significant === true && options.supervise === supervise) return
    }
  }
  parent.host.report({ type: 'auto-shutdown', path: parent.path, child: child.path })
  stopItself(parent)
}

// Cohorts: siblings that restart and stop together (one-for-all, rest-for-one)

/** Null if the actor is supervised individually. */
function cohortOf({ parent, options }: Cell): Cohort<Cell> | null {
  return parent === null ? null : cohortBelow(parent, options.supervise)
}

function cohortBelow({ life }: Cell, supervision: Supervision | undefined): Cohort<Cell> | null {
  const cohorts = life === null ? null : life.cohorts
  return cohorts === null || supervision === undefined ? null : (cohorts.get(supervision) ?? null)
}

export function joinCohort(parent: Cell, child: Cell): void {
  const { supervise } = child.options
  if (supervise?.scope !== 'all' && supervise?.scope !== 'rest') return
  const { ownLife } = parent
  ownLife.cohorts ??= new Map()
  const cohort = ownLife.cohorts.getOrInsertComputed(supervise, () => new Cohort<Cell>(cohortHome(parent)))
  cohort.size++
  // While its siblings are being restarted, it waits and starts with them.
  if (cohort.joins(child)) windDown(child, RESTARTING, 'stopped')
}

function memberGone(parent: Cell, { options: { supervise } }: Cell): void {
  const cohort = cohortBelow(parent, supervise)
  if (cohort === null) return
  cohort.down()
  // Removing the last member deletes the cohort, and its restart count.
  if (--cohort.size === 0) parent.life?.cohorts?.delete(supervise!)
}

function cohortHome(parent: Cell): CohortHome<Cell> {
  return {
    concerned(failed) {
      const { supervise } = failed.options
      const members = parent.children.filter((child) => child.options.supervise === supervise)
      return supervise?.scope === 'rest' ? members.slice(members.indexOf(failed)) : members
    },
    get keepsChildren() {
      return parent.keepsChildren
    },
    isDown: ({ state, ending }, restarting) =>
      state === STOPPED || (restarting && state === RESTARTING && ending?.phase === PARKED),
    isWanted: (member) => member.queued > 0,
    takeDown: (member, again) => windDown(member, again ? RESTARTING : STOPPING, 'stopped'),
    startAgain,
    after: (delayMs, task) => void parent.host.timers.after(delayMs, task),
    next: (task) => post(parent, task),
  }
}
