import { CHILD_FAILED } from '../actor/protocol.ts'
import { toError, UnexpectedStopError } from '../errors.ts'
import { BY_ITSELF, IN_A_TURN, MIN_SETUP_BACKOFF_MS, reportFailure } from '../supervision/judge.ts'
import { RESTARTING, RUNNING, STARTING, STOPPED, STOPPING } from '../supervision/states.ts'
import type { Cell, Ending, Life } from './cell.ts'
import { next, refuse, takeBack } from './queue.ts'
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
    else cell.put({ message: '', payload: undefined, own: true, last: true, origin: null, begin })
  } else if (byItself && cell.options.restart === 'permanent') {
    // A permanent actor must not stop by itself. If it does so in its set-up, it waits before the next one.
    const minDelayMs = cell.handlers === NO_HANDLERS ? MIN_SETUP_BACKOFF_MS : 0
    fail(cell, new UnexpectedStopError(cell.ref.path), { ...BY_ITSELF, minDelayMs })
  } else {
    // Its children stop at once, too.
    if (cell.ending) cell.ending.isDraining = false
    end(cell, STOPPING, { byItself })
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
  const limitMs = cell.options.stopTimeoutMs ?? page.stopTimeoutMs
  if (ending && !ending.limit) {
    ending.dueMs = page.now() + limitMs
    ending.limit = page.after(limitMs, () => {
      const what = cell.life?.isSettingUp ? 'the setup' : cell.pending.size > 0 ? 'a handler' : 'children or cleanups'
      kill(cell, `${what} did not finish within ${limitMs} ms`, true)
    })
  }
  goOnEnding(cell)
}

/** Takes the next step of the end, unless that has to wait. */
export function goOnEnding(cell: Cell): void {
  if (cell.ending) cell.page.step(() => step(cell))
}

function step(cell: Cell): void {
  const { ending, life, page } = cell
  if (cell.state === STOPPED) return
  if (!ending?.limit || cell.isParked || cell.isCleaning || cell.pending.size > 0 || life?.isSettingUp) return
  const youngest = cell.keepsChildren ? undefined : cell.children.at(-1)
  if (youngest) return void stop(youngest, ending.isDraining)
  const cleanUp = life?.cleanUps.pop()
  if (!cleanUp) return void over(cell, ending)
  cell.isCleaning = true
  void attempt(cleanUp, (error) => page.log(cell.ref.path).error('a cleanup failed', error)).then(() => {
    if (cell.life !== life) return
    cell.isCleaning = false
    goOnEnding(cell)
  })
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
 * Ends an actor whose time limit is over. It abandons the handler, skips the clean-ups, and kills the children first.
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
  cell.life = null
  cell.isCleaning = false
  cell.handlers = NO_HANDLERS
  cell.busy = cell.at = null
  for (const queued of [...pending]) queued.origin?.abandoned('stopped')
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
  const { page, parent, options, ref } = cell
  const { path, uid } = ref
  cell.state = STOPPED
  for (let queued = next(cell, true); queued; queued = next(cell, true)) {
    const { message, payload, own, origin } = queued
    if (own) continue
    try {
      if (options.onUndelivered !== undefined && origin === null) {
        options.onUndelivered({ reason: 'stopped', target: path, message, payload })
        continue
      }
    } catch (thrown) {
      page.log(path).error('onUndelivered threw', thrown)
    }
    page.undelivered('stopped', path, queued)
  }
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

function tellFailure(parent: Cell, payload: object): void {
  const { life, options } = parent
  // The parent gets the notice only if it has a handler for it, in the same incarnation.
  const begin = (): boolean => options.keepChildren === true || parent.life === life
  notify(parent, () => putOwn(parent, CHILD_FAILED, payload, begin))
}

/** Queues a message of the actor's own, such as a tick or a notice. */
export function putOwn(cell: Cell, message: string, payload: unknown, begin: () => boolean, last = false): void {
  if (cell.state < STOPPING) cell.put({ message, payload, own: true, last, origin: null, begin })
}

/** Queues the notice of another actor's end, after the promise jobs that may carry its last reply to a pipe. */
export function notify(cell: Cell, put: () => void): void {
  if (cell.life?.piped) cell.page.runtime.scheduler.yield(put)
  else put()
}
