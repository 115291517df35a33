import type { TerminationReason } from '../host/errors.ts'
import { NameTakenError, NoHandlersError, SystemStoppedError, textsOf, toError } from '../host/errors.ts'
import type { Cancellable } from '../host/runtime.ts'
import type { AnyActor } from '../kernel/actor/context.ts'
import type { AnySpawnOptions } from '../kernel/actor/spawn-options.ts'
import type { Watcher } from '../kernel/actor/watcher.ts'
import type { LateAnswers } from '../kernel/ask/late-answers.ts'
import type { Origin } from '../kernel/ask/origin.ts'
import { isHandlers } from '../kernel/cell/promise-of.ts'
import type { Mailbox } from '../kernel/mailbox/mailbox.ts'
import type { Cohort } from '../kernel/supervision/cohort.ts'
import { MIN_SETUP_BACKOFF_MS } from '../kernel/supervision/judge.ts'
import type { EndingDetails } from '../kernel/supervision/states.ts'
import { RESTARTING, RUNNING, STARTING, STOPPED } from '../kernel/supervision/states.ts'
import type { Directive } from '../kernel/supervision/supervision.ts'
import { contextOf } from './context.ts'
import { end, fail, failed, goOnEnding, NO_HANDLERS } from './life.ts'
import { goOn, offerTo, put } from './messages.ts'
import type { Page } from './page.ts'
import { OfferLine, type QueuedMessage } from './queue.ts'
import { PageRef, type Target } from './ref.ts'
import { type Causes, joinsRestart } from './supervision.ts'

/** One incarnation of an actor, which begins with its set-up. */
export interface Life {
  /** Clean-ups of `onStop`. The last one runs first. */
  readonly cleanUps: (() => unknown)[]
  /** Ends timers, watches, links, asks and deferred answers with the incarnation, by key. */
  readonly ends: Map<unknown, () => void>
  readonly abort: AbortController
  /** Whether it has taken its signal, and so may be waiting for the abort. */
  hasSignal?: true
  /** Whether it has ever piped a promise. */
  piped?: true
  /** The number of running tasks. */
  tasks: number
  /** The number of piped promises that have not settled. */
  pipes: number
  /** The asks whose replies are deferred. */
  readonly owed: Set<Origin>
  readonly late: LateAnswers<QueuedMessage>
  /** Its async setup is pending. */
  isSettingUp?: boolean
}

/** How an incarnation ends. */
export interface Ending {
  reason: TerminationReason
  /** The failure and the decision about it. Null for a stop or a restart. */
  readonly failure: { readonly error: Error; readonly directive: Directive } | null
  /** The actor stopped itself. */
  readonly byItself: boolean
  /** Others have to end first: the time limit has not begun. */
  readonly held?: boolean
  /** Children handle their queued messages before they stop. */
  isDraining: boolean
  /** The stop is graceful, and requests that a handler has begun may still be open. */
  isFinishing?: boolean
  /** Set while the actor waits for such requests. */
  nextCheck?: Cancellable | undefined
  /** The end of the time for the requests of this actor and its descendants, once one of them has had to wait. */
  requestsDueMs?: number
  /** See `timeBeforeCleanUpsMs`. */
  cleanUpsDueMs?: number | undefined
  /** When the time limit is over, on the clock. */
  dueMs: number
  /** Set once the time limit has begun. */
  limit?: Cancellable
}

/** An actor: its state, its queued messages and its handlers. */
export interface Cell extends Target {
  readonly page: Page
  /** Null for the actor at the top. */
  readonly parent: Cell | null
  readonly actor: AnyActor
  readonly options: AnySpawnOptions
  readonly ref: PageRef<never>
  state: number
  /** The number of restarts; null before the first set-up. */
  restarts: number | null
  /** Runs the set-up, unless that has run. */
  start(): void
  /** Schedules a turn for each message that can be handled now. */
  goOn(): void
  /** Begins the end of the actor, or of its incarnation. Continues one that is held. */
  end(towards: number, how?: EndingDetails & { reason?: 'failed' }): void
  /** Fails the actor from outside its handlers. */
  fail(error: Error, how: Causes): void
  spawn(actor: AnyActor, options: AnySpawnOptions): Cell
  readonly children: Cell[]
  /** The cohorts of its children, by their supervision; a child without a cohort is its own key. */
  readonly cohorts: Map<unknown, Cohort<Cell>>
  readonly keepsChildren: boolean
  readonly watchers: Set<Watcher>

  /** The mailbox given at spawn. Null for an unbounded first-in, first-out queue. */
  readonly mailbox: Mailbox | null
  /** Messages that are in no mailbox. The next one is the last of `front`, then comes the first of `back`. */
  front: QueuedMessage[]
  back: QueuedMessage[]
  /** Messages in `interleave`, which do not wait for a pending handler. */
  beside: QueuedMessage[]
  /** Whether `front` or `back` may have messages in `interleave`. */
  isMixed?: boolean
  stash: QueuedMessage[]
  /** Whether it has ever queued an ask that a handler has forwarded or stashed. */
  hasForwarded?: boolean
  readonly line: OfferLine
  /** Turns that are scheduled for this actor. */
  visits: number
  /** The number of handlers that have started. */
  turns: number

  handlers: Readonly<Record<string, unknown>>
  /** The message that is being handled. */
  at: QueuedMessage | null
  /** The message with the pending handler that the queue waits for. */
  busy: QueuedMessage | null
  /** Messages whose handlers returned a promise that has not settled. */
  readonly pending: Set<QueuedMessage>

  life: Life | null
  ending: Ending | null
  /** The mailbox has overflowed, and the actor is about to fail for that. */
  isFailing: boolean
  /** A clean-up is under way. */
  isCleaning: boolean
  /** The incarnation is over, and the actor waits for its restart. */
  isParked: boolean
  /** The error of the latest setup that has ended. */
  setupError?: Error | undefined
}

/** @throws {NameTakenError | SystemStoppedError | InvalidOptionError} */
export function spawn(page: Page, parent: Cell | null, actor: AnyActor, options: AnySpawnOptions): Cell {
  const uid = page.nextUid()
  const path = parent ? `${parent.ref.path}/${options.name ?? `$${uid}`}` : '/user'
  const { mailbox } = options
  if (parent && parent.state >= RESTARTING && !parent.ending?.isFinishing)
    throw new SystemStoppedError(parent.ref.path, 'spawn')
  if (options.name && parent?.children.some(({ ref }) => ref.path === path)) throw new NameTakenError(path)
  const cell: Cell = {
    page,
    parent,
    actor,
    options,
    state: STARTING,
    restarts: null,
    start: () => setUp(cell),
    goOn: () => goOn(cell),
    spawn: (child, childOptions) => spawn(page, cell, child, childOptions),
    children: [],
    watchers: new Set(),
    cohorts: new Map(),
    mailbox: mailbox?.create((head) => page.undelivered('mailbox-full', path, head as QueuedMessage)) ?? null,
    front: [],
    back: [],
    beside: [],
    stash: [],
    line: new OfferLine(page.now),
    visits: 0,
    turns: 0,
    handlers: NO_HANDLERS,
    at: null,
    busy: null,
    pending: new Set(),
    life: null,
    ending: null,
    isFailing: false,
    isCleaning: false,
    isParked: false,
    put: (queued) => put(cell, queued),
    offer: (queued, offer) => offerTo(cell, queued, offer),
    addWatcher: (watcher) =>
      cell.state === STOPPED ? watcher.terminated('not-found') : void cell.watchers.add(watcher),
    removeWatcher: (watcher) => void cell.watchers.delete(watcher),
    exported() {
      if (cell.state !== STOPPED) page.known.set(uid, cell)
      page.lent?.add(cell)
    },
    whyLate() {
      if (cell.setupError) return `its setup has failed: ${textsOf(cell.setupError).message}`
      return cell.life?.isSettingUp ? 'its setup is pending' : undefined
    },
    end: (towards, how) => end(cell, towards, how),
    fail: (error, how) => fail(cell, error, how),
    get ref() {
      return ref
    },
    get keepsChildren() {
      return cell.state < RESTARTING || (cell.state === RESTARTING && options.keepChildren === true)
    },
  }
  const ref = new PageRef<never>(page, cell, path, uid)
  parent?.children.push(cell)
  // The siblings are being restarted: it starts with them.
  if (joinsRestart(cell)) end(cell, RESTARTING)
  // Children spawned in a set-up start before any message is handled.
  if (page.running?.handlers === NO_HANDLERS) page.step(cell.start)
  else page.post(cell.start)
  return cell
}

function setUp(cell: Cell): void {
  if (cell.state !== STARTING) return
  const { page, actor, options } = cell
  cell.state = RUNNING
  cell.restarts ??= 0
  page.running = cell
  let returned: unknown
  let failure: Error | undefined
  try {
    returned = actor.setup(contextOf(cell) as never, options.args as never)
  } catch (thrown) {
    failure = toError(thrown)
  }
  page.running = null
  if (returned instanceof Promise) awaitSetup(cell, returned)
  else setupEnded(cell, returned, failure)
}

function awaitSetup(cell: Cell, setup: Promise<unknown>): void {
  const life = cell.life!
  const settled = (handlers: unknown, failure?: Error): void => {
    life.isSettingUp = false
    if (cell.life !== life) cell.page.report({ type: 'stale-result', path: cell.ref.path })
    else if (cell.state === RUNNING) setupEnded(cell, handlers, failure)
    // The outcome of an aborted setup is ignored, because an abort causes any error.
    else goOnEnding(cell)
  }
  life.isSettingUp = true
  setup.then(settled, (reason) => settled(null, toError(reason)))
}

function setupEnded(cell: Cell, handlers: unknown, failure: Error | undefined): void {
  cell.setupError = isHandlers(handlers) ? undefined : (failure ?? new NoHandlersError(cell.ref.path, handlers))
  if (cell.setupError) failed(cell, cell.setupError, { minDelayMs: MIN_SETUP_BACKOFF_MS })
  else cell.handlers = handlers as Cell['handlers']
  goOn(cell)
}
