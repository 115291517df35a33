import { toError, UnexpectedStopError } from '../host/errors.ts'
import { CHILD_FAILED } from '../kernel/actor/protocol.ts'
import {
  CHECK_REQUESTS_MS,
  QUEUE_TIME_SHARE,
  QUEUE_UNFINISHED,
  timeBeforeCleanUpsMs,
  timeForRequestsMs,
} from '../kernel/cell/life.ts'
import { BY_ITSELF, IN_A_TURN, MIN_SETUP_BACKOFF_MS, reportFailure } from '../kernel/supervision/judge.ts'
import { RESTARTING, RUNNING, STARTING, STOPPED, STOPPING } from '../kernel/supervision/states.ts'
import type { Cell, Ending, Life } from './cell.ts'
import { endingsOf, hasBegunRequests, hasTellsToFinish, mayFinish, owesReplies } from './finishing.ts'
import { next, type QueuedMessage, queuedMessage, refuse, takeBack } from './queue.ts'
import { type Causes, cohortOf, endsParent, judgeFailure } from './supervision.ts'

/** An object without handlers. Its inherited members are no messages either. */
export const NO_HANDLERS: Readonly<Record<string, unknown>> = {}

// Failure

/**
 * Fails an actor from outside its handlers: a piped promise was rejected, a linked actor ended, or a child escalates.
 */
export function fail(cell: Cell, error: Error, how: Causes = {}): void {
  // A failure before the start is kept until after it.
  if (cell.state === STARTING)
    cell.page.step(() => {
      cell.start()
      fail(cell, error, how)
    })
  else if (cell.state === RUNNING) failed(cell, error, how)
}

/** Handles an error of a handler or a set-up. */
export function failed(cell: Cell, error: Error, how: Causes = {}): void {
  const { page, parent, options, state, restarts, ref } = cell
  if (parent !== null && state === RUNNING) return void judgeFailure(cell, error, how)
  // The actor at the top has no parent to decide. An end that has begun continues.
  const directive = parent === null ? 'resume' : state === RESTARTING ? 'restart' : 'stop'
  const standing = { path: ref.path, supervision: options.supervise?.name ?? 'stop', restarts: restarts! }
  reportFailure({ host: page, standing, protocol: cell.actor.id }, error, directive, 0, { ...IN_A_TURN, ...how })
}

// End

/** Stops an actor in order, within its time limit: the running handler ends, then the children, then the clean-ups. */
export function stop(cell: Cell, isDraining = false, byItself = false): void {
  if (isDraining) {
    const begin = (): false => {
      stop(cell, false, byItself)
      if (cell.state === STOPPING) cell.ending!.isDraining = true
      return false
    }
    // No message needs the setup, which may never end.
    if (cell.life?.isSettingUp && cell.front.length + cell.back.length + (cell.mailbox?.size ?? 0) === 0) begin()
    else putOwn(cell, '', undefined, begin, true)
  } else if (byItself && cell.options.restart === 'permanent') {
    // A permanent actor must not stop by itself. If it does so in its set-up, it waits before the next one.
    const minDelayMs = cell.handlers === NO_HANDLERS ? MIN_SETUP_BACKOFF_MS : 0
    fail(cell, new UnexpectedStopError(cell.ref.path), { ...BY_ITSELF, minDelayMs })
  } else {
    // Its children stop at once, too.
    if (cell.ending) cell.ending.isDraining = false
    end(cell, STOPPING, { byItself, isFinishing: cell.state === RUNNING && mayFinish(cell) })
  }
}

/** Begins the end of an incarnation. A stop takes precedence over a restart. */
export function end(cell: Cell, towards: number, how: Partial<Ending> = {}): void {
  if (cell.state >= towards) return void release(cell)
  cell.ending?.limit?.cancel()
  cell.state = towards
  cell.isParked = false
  cell.ending = { reason: 'stopped', failure: null, byItself: false, isDraining: false, dueMs: Infinity, ...how }
  if (towards === STOPPING) refuse(cell.line, 'stopping')
  cell.life?.abort.abort()
  // The setup may be waiting for an ask.
  if (cell.life?.isSettingUp) endResources(cell.life)
  if (!how.held) release(cell)
}

/** Starts the time limit: the actors that have to end first have ended. */
function release(cell: Cell): void {
  const { page, ending } = cell
  if (ending && !ending.limit) limit(cell, ending, page.now())
  goOnEnding(cell)
}

/** Kills the actor `stopTimeoutMs` after `fromMs`. */
function limit(cell: Cell, ending: Ending, fromMs: number): void {
  const { page } = cell
  const limitMs = cell.options.stopTimeoutMs ?? page.stopTimeoutMs
  ending.dueMs = fromMs + limitMs
  ending.limit?.cancel()
  ending.limit = page.after(ending.dueMs - page.now(), () => {
    const what = cell.life?.isSettingUp ? 'the setup' : cell.pending.size > 0 ? 'a handler' : 'children or cleanups'
    kill(cell, `${what} did not finish within ${limitMs} ms`, true)
  })
}

/**
 * Lets a stopping actor handle the messages that its open requests need. They get the rest of the stop timeout, and the later steps
 * a timeout of their own.
 *
 * @returns false once no request is left, or their time is over
 */
function awaitsRequests(cell: Cell, ending: Ending): boolean {
  const { page } = cell
  let dueMs = ending.isFinishing && hasBegunRequests(cell) ? Infinity : 0
  for (const stopping of dueMs > 0 ? endingsOf(cell) : []) {
    const own = stopping.ending!
    // An ancestor whose end is held has no limit yet.
    if (!own.limit) continue
    if (own.requestsDueMs === undefined) {
      own.requestsDueMs = Math.min(own.dueMs, page.now() + shareOfSystemMs(stopping))
      limit(stopping, own, own.requestsDueMs)
    }
    dueMs = Math.min(dueMs, own.requestsDueMs)
  }
  const { life } = cell
  if (!life || !owesReplies(life)) ending.cleanUpsDueMs = undefined
  else if (life.cleanUps.length > 0 && life.tasks + life.pipes === 0)
    ending.cleanUpsDueMs ??= page.now() + timeBeforeCleanUpsMs(life.owed)
  const leftMs = Math.min(dueMs, ending.cleanUpsDueMs ?? Infinity) - page.now()
  endFinishing(cell)
  if (leftMs <= 0) return false
  ending.isFinishing = true
  ending.nextCheck = page.after(Math.min(leftMs, CHECK_REQUESTS_MS), () => goOnEnding(cell))
  cell.goOn()
  return true
}

function shareOfSystemMs({ page, options }: Cell): number {
  const usedMs = page.now() - (page.stoppingSinceMs ?? page.now())
  return timeForRequestsMs(options.stopTimeoutMs ?? page.stopTimeoutMs, usedMs)
}

function endFinishing({ ending }: Cell): void {
  if (!ending) return
  ending.nextCheck?.cancel()
  ending.nextCheck = undefined
  ending.isFinishing = false
}

/** Takes the next step of the end, unless that has to wait. */
export function goOnEnding(cell: Cell): void {
  cell.page.onProgress?.()
  if (cell.ending) cell.page.step(() => step(cell))
}

function step(cell: Cell): void {
  const { ending, life } = cell
  if (cell.state === STOPPED) return
  if (!ending?.limit || cell.isParked || cell.isCleaning || cell.pending.size > 0 || life?.isSettingUp) return
  if (awaitsRequests(cell, ending)) return
  const youngest = cell.keepsChildren ? undefined : cell.children.at(-1)
  if (youngest && hasTellsToFinish(youngest)) return void stopAfterQueued(youngest)
  if (youngest) return void stop(youngest, ending.isDraining)
  const task = life?.cleanUps.pop()
  if (!task) return void over(cell, ending)
  cell.isCleaning = true
  void cleanUp(cell, task).then(() => {
    if (cell.life !== life) return
    cell.isCleaning = false
    goOnEnding(cell)
  })
}

/** Stops an actor when it has handled the messages that are queued now, or has used their share of its stop timeout. */
function stopAfterQueued(cell: Cell): void {
  const { page, ref } = cell
  const limit = page.after(QUEUE_TIME_SHARE * shareOfSystemMs(cell), () => {
    if (cell.state === RUNNING) page.log(ref.path).warn(QUEUE_UNFINISHED)
    stop(cell)
  })
  const finished = (): false => {
    limit.cancel()
    stop(cell)
    return false
  }
  putOwn(cell, '', undefined, finished, true)
}

export function cleanUp({ page, ref }: Cell, task: () => unknown): Promise<void> {
  return attempt(task, (error) => page.log(ref.path).error('a cleanup failed', error))
}

/** @param onFailure gets the error of the task, at once or later */
export async function attempt(task: () => unknown, onFailure: (error: Error) => void): Promise<void> {
  try {
    await task()
  } catch (thrown) {
    onFailure(toError(thrown))
  }
}

/**
 * Ends an actor whose time limit is over. It kills the children, abandons the handler, and starts the cleanups without waiting for them.
 */
function kill(cell: Cell, why: string, isOverdue = false): void {
  const { page, ref, state, ending } = cell
  if (state === STOPPED) return
  const isRestarting = isOverdue && state === RESTARTING
  if (!isRestarting) {
    page.report({ type: 'actor-killed', path: ref.path, why })
    cell.state = STOPPING
  }
  if (!cell.keepsChildren) for (const child of [...cell.children].reverse()) kill(child, why)
  over(cell, isRestarting ? ending! : { ...ending!, reason: 'killed' })
}

/** Ends the incarnation. */
function over(cell: Cell, ending: Ending): void {
  const { life, pending } = cell
  ending.limit?.cancel()
  endFinishing(cell)
  while (life?.cleanUps.length) void cleanUp(cell, life.cleanUps.pop()!)
  cell.life = null
  cell.isCleaning = false
  cell.handlers = NO_HANDLERS
  cell.busy = cell.at = null
  for (const queued of [...pending]) queued.origin?.abandoned('stopped')
  for (const origin of life?.owed ?? []) origin.abandoned('stopped')
  life?.owed.clear()
  life?.late.abandon()
  pending.clear()
  life?.abort.abort()
  endResources(life)
  takeBack(cell)
  if (cell.state === STOPPING) return void gone(cell, ending)
  cell.isParked = true
  cohortOf(cell).down()
}

function endResources(life: Life | null): void {
  for (const end of [...(life?.ends.values() ?? [])].reverse()) end()
  life?.ends.clear()
}

function gone(cell: Cell, { reason, failure, byItself }: Ending): void {
  const { page, parent, ref } = cell
  const { uid } = ref
  cell.state = STOPPED
  for (let queued = next(cell, true); queued; queued = next(cell, true)) discard(cell, queued)
  // Frees the name and the registrations before watchers are told, so that a successor can take them.
  // The last child stops first, so it is found at once.
  parent?.children.splice(parent.children.lastIndexOf(cell), 1)
  const cohort = parent && cohortOf(cell)
  cohort?.down()
  page.registry.unregister(ref)
  page.known.delete(uid)
  for (const watcher of cell.watchers) watcher.terminated(reason)
  if (parent === null) return
  const tell = (): unknown => failure && tellFailure(parent, { ref, ...failure })
  // By then the siblings that stop with it are gone, and their names are free.
  cohort!.afterwards(tell)
  if (byItself && parent.state < STOPPING && endsParent(cell)) stop(parent, false, true)
  goOnEnding(parent)
}

/** Turns a queued message into a dead letter, or gives a tell to `onUndelivered`. */
export function discard({ page, options, ref: { path } }: Cell, queued: QueuedMessage): void {
  const { message, payload, own, origin } = queued
  if (own) return
  try {
    if (options.onUndelivered !== undefined && origin === null)
      return void options.onUndelivered({ reason: 'stopped', target: path, message, payload })
  } catch (thrown) {
    page.log(path).error('onUndelivered threw', thrown)
  }
  page.undelivered('stopped', path, queued)
}

function tellFailure(parent: Cell, payload: object): void {
  const { life, options } = parent
  // The parent gets the notice only if it has a handler for it, in the same incarnation.
  const begin = (): boolean => options.keepChildren === true || parent.life === life
  notify(parent, () => putOwn(parent, CHILD_FAILED, payload, begin))
}

/** Queues a message of the actor's own, such as a tick or a notice. */
export function putOwn(cell: Cell, message: string, payload: unknown, begin: () => boolean, last = false): void {
  cell.put({ ...queuedMessage(message, payload), own: true, last, begin })
}

/** Queues the notice of another actor's end, after the promise jobs that may carry its last reply to a pipe. */
export function notify(cell: Cell, put: () => void): void {
  if (cell.life?.piped) cell.page.runtime.scheduler.yield(put)
  else put()
}
