// Hooks for the routers of `@troupe/strategies`, which make a router's own queue behave like a mailbox.
import { type Caller, CallerTell } from '../ask/caller.ts'
import { PendingAsk } from '../ask/pending-ask.ts'
import { Cell } from '../cell/cell.ts'
import { isAnyRestarting, QUEUE_TIME_SHARE } from '../cell/life.ts'
import { reserveTimeForRequests, turnEnded } from '../cell/lifecycle.ts'
import { LocalRef } from '../cell/local-ref.ts'
import { outletChanged } from '../cell/offers.ts'
import type { AnyActor } from './context.ts'
import type { DeadLetterReason } from './dead-letter.ts'
import type { AnyRef } from './ref.ts'
import { isStopping } from './stopping.ts'
import { threadLoadOf } from './threading.ts'

/** Marks an actor whose handlers only pass messages on. It handles its mailbox before any stop, which takes no time. */
export function asRouter<A extends AnyActor>(definition: A): A {
  return { ...definition, isRouter: true }
}

/** The messages that a router has accepted, and has not finished. */
export interface Backlog {
  /** Called repeatedly during the stop, when the router gets no messages. @param isDrain whether it was stopped with `drain` */
  isFinished(isDrain: boolean): boolean
  /** Rejects the rest. Called once, also after a kill. */
  close(): void
}

const POLL_MS = 10

/**
 * Delays the stop of a router's children, and its cleanups, until its backlog is finished. Call it in the setup.
 *
 * @returns call it when the router has become idle, so that a stop need not wait for the next poll
 */
export function finishBeforeStop(self: AnyRef, backlog: Backlog): () => void {
  const cell = cellOf(self)
  const { timers, runtime, stopPhases } = cell.host
  const life = cell.ownLife
  let dueMs: number | undefined
  let poll: { cancel(): void } | undefined
  const close = (): void => {
    poll?.cancel()
    if (life.delaysStop === null) return
    life.delaysStop = null
    backlog.close()
  }
  const hasTime = (): boolean => {
    const nowMs = runtime.clock.now()
    dueMs ??= nowMs + QUEUE_TIME_SHARE * reserveTimeForRequests(cell)
    return nowMs < dueMs && !stopPhases.isUrgent
  }
  life.delaysStop = (isDrain) => {
    if (backlog.isFinished(isDrain) || !hasTime()) {
      close()
      return false
    }
    poll?.cancel()
    poll = timers.after(POLL_MS, () => turnEnded(cell))
    return true
  }
  cell.incarnation!.atEnd(() => {
    close()
    // The mailbox outlives a restart.
    rejectTells(self, null)
  })
  return () => {
    if (poll !== undefined) turnEnded(cell)
  }
}

/** Makes a router's mailbox count as full: offers wait, and each tell for which `rejects` is true returns false. Null ends that. */
export function rejectTells(self: AnyRef, rejects: ((name: string) => boolean) | null): void {
  if (isStopping(self)) return
  const cell = cellOf(self)
  cell.useQueues()
  cell.ownWaiting.plainMailbox = null
  cell.ownWaiting.rejectsTell = rejects
  outletChanged(cell)
  cell.schedule()
}

/** A ref with a limit of its own, beyond which its `tell` makes a dead letter. */
export interface Limited {
  isFullFor(name: string, payload: unknown): boolean
}

/**
 * Tells an actor of this node, unless it is full or stopping. A message that it has not taken is no dead letter.
 *
 * @returns null for any other ref
 */
export function tryTell(to: AnyRef, name: string, payload: unknown, caller: Caller | null): boolean | null {
  if (!(to instanceof LocalRef)) return null
  if (isStopping(to)) return false
  const cell = cellOf(to)
  const { waiting } = cell
  if (waiting !== null && (waiting.rejectsTell !== null || waiting.outlet?.isFull === true)) return false
  if ((to as Partial<Limited>).isFullFor?.(name, payload) === true) return false
  if (caller !== null) return cell.enqueue(new CallerTell(name, caller), payload)
  // A dead letter is final, so its message counts as taken.
  return to.tell(name, payload) || to.reportsRejections
}

/** The time that a handler sees as left for a {@link TrackedTell}, in ms. */
const UNLIMITED_MS = 2 ** 31 - 1

/** Passes a tell on as an ask without a timeout, so that a router learns of its end. */
export class TrackedTell extends PendingAsk {
  readonly ended: Promise<unknown> = this.answer()
  readonly #to: LocalRef<never>
  #isOverdue = false

  /** @param to an actor of this node */
  constructor(to: AnyRef, name: string, payload: unknown, caller: Caller | null) {
    super(to as LocalRef<never>, name, UNLIMITED_MS)
    this.#to = to as LocalRef<never>
    this.actFor(caller).markForTell()
    this.#to.deliver(name, payload, this)
  }

  override remainingMs(): number | null {
    return this.#isOverdue ? null : super.remainingMs()
  }

  /** Ends the wait for a deferred reply. Unlike an aborted ask, the tell is still handled wherever it is queued. */
  endWait(): void {
    this.#isOverdue = true
    const { incarnation } = cellOf(this.#to)
    incarnation?.failReplyTo(this, new Error('the deferred reply to a tell is overdue'))
  }
}

/** Reports a tell that a router has accepted and cannot pass on. */
export function deadLetter(self: AnyRef, reason: DeadLetterReason, name: string, payload: unknown): void {
  if (self instanceof LocalRef) self.target.host.undelivered(reason, self.path, name, payload, null)
}

/** The payload of the message that a router is handling. */
export function currentPayloadOf(self: AnyRef): unknown {
  return cellOf(self).currentPayload
}

/**
 * Whether an actor of this node waits for its restart, so that a message would wait with it. It costs a few comparisons.
 *
 * @param service name of the first child of an actor that stands for that child
 * @returns false for an actor of another node, which only that node knows
 */
export function isRestarting(ref: AnyRef, service: string): boolean {
  if (!isAnyRestarting() || !(ref instanceof LocalRef)) return false
  const { target } = ref
  if (!(target instanceof Cell)) return false
  if (awaitsRestart(target)) return true
  const child = target.oldestChild
  return child?.givenName === service && awaitsRestart(child)
}

function awaitsRestart(cell: Cell): boolean {
  return cell.isRestarting || threadLoadOf(cell.ref).isFailingToStart === true
}

/** Whether the answer to the current message is encoded as soon as it is given. It then needs no copy to separate it from the actor's state. */
export function encodesAnswer({ self }: { readonly self: AnyRef }): boolean {
  return self instanceof LocalRef && cellOf(self).currentOrigin?.acceptsUndecoded === true
}

function cellOf(ref: AnyRef): Cell {
  return (ref as LocalRef<never>).target as Cell
}
