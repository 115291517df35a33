import { isAwaited } from '../ask/origin.ts'
import { Cell } from '../cell/cell.ts'
import { endingsOf } from '../cell/finishing.ts'
import { afterQueued, drainAndStop, reserveTimeForRequests } from '../cell/lifecycle.ts'
import { LocalRef } from '../cell/local-ref.ts'
import { STOPPING } from '../supervision/states.ts'
import type { Context } from './context.ts'
import type { AnyRef } from './ref.ts'
import { threadLoadOf } from './threading.ts'

/**
 * The time until a stopping actor is killed, in ms: the earliest `stopTimeoutMs` of the actor and its stopping ancestors.
 *
 * @returns null if the actor is not stopping, or does not run in this node's runtime
 * @internal for the caches of `@troupe/strategies`
 */
export function timeToStopMs(ref: AnyRef): number | null {
  if (!(ref instanceof LocalRef) || !(ref.target instanceof Cell)) return null
  const limitsMs: number[] = []
  for (let cell: Cell | null = ref.target; cell !== null; cell = cell.parent) {
    // An ancestor that restarts and keeps its children kills none of them.
    if (cell !== ref.target && cell.keepsChildren) break
    if (cell.endLimit !== null) limitsMs.push(cell.host.timers.remainingMs(cell.endLimit))
  }
  return limitsMs.length === 0 ? null : Math.max(0, Math.min(...limitsMs))
}

/**
 * Whether an actor of this node is stopping, or has stopped.
 *
 * @internal for the nodes of `@troupe/strategies`
 */
export function isStopping(ref: AnyRef): boolean {
  return ref instanceof LocalRef && (!(ref.target instanceof Cell) || ref.target.state >= STOPPING)
}

/**
 * Whether an actor of this node is in a stop that may wait for requests. A failure and a node that counts as down do not wait.
 *
 * @internal for the caches of `@troupe/strategies`
 */
export function stopsGracefully(ref: AnyRef): boolean {
  if (!(ref instanceof LocalRef) || !(ref.target instanceof Cell) || ref.target.ending === null) return false
  if (ref.target.host.stopPhases.isUrgent) return false
  return endingsOf(ref.target).every(({ state, ending }) => state === STOPPING && ending!.reason === 'stopped')
}

const REQUESTS_CHECK_MS = 10

/**
 * Waits in a cleanup while `isOpen` is true, until the stop timeout at most. The runtime waits for no request of a built-in actor.
 *
 * @internal for the caches of `@troupe/strategies`
 */
export async function finishRequests(self: AnyRef, isOpen: () => boolean): Promise<void> {
  const cell = (self as LocalRef<never>).target as Cell
  while (stopsGracefully(self) && isOpen() && reserveTimeForRequests(cell) > 0) await pause(cell, REQUESTS_CHECK_MS)
}

/**
 * Like `ctx.sleep`, but a graceful stop does not end it. It is for the work that `finishRequests` waits for.
 *
 * @internal for the caches of `@troupe/strategies`
 */
export async function sleepThroughStop(
  ctx: Pick<Context<never>, 'sleep'> & { readonly self: AnyRef },
  delayMs: number,
): Promise<void> {
  try {
    await ctx.sleep(delayMs)
  } catch (error) {
    if (!stopsGracefully(ctx.self)) throw error
    await pause((ctx.self as LocalRef<never>).target as Cell, delayMs)
  }
}

function pause({ host }: Cell, delayMs: number): Promise<void> {
  return new Promise((resolve) => void host.timers.after(delayMs, resolve))
}

const RETIRE_CHECK_MS = 50

/**
 * Drains and stops an actor once it has finished its accepted work, however long that takes. Unlike a drain alone, this covers
 * deferred replies, stashed asks, asks that children handle, and the messages in a thread.
 *
 * @returns false if the actor does not run in this node's runtime
 * @internal for the pools of `@troupe/strategies`
 */
export function retire(ref: AnyRef): boolean {
  if (!(ref instanceof LocalRef) || !(ref.target instanceof Cell)) return false
  const cell = ref.target
  const { timers, runtime } = cell.host
  const check = (): void => {
    if (!hasOpenWork(cell)) return void drainAndStop(cell)
    const timer = timers.after(RETIRE_CHECK_MS, () => retire(ref))
    threadLoadOf(ref).whenEmpty?.(() => {
      timer.cancel()
      retire(ref)
    })
  }
  // Children first have to begin the messages that were forwarded to them.
  afterQueued(cell, () => (cell.oldestChild === null ? check() : runtime.scheduler.yield(check)))
  return true
}

function hasOpenWork(cell: Cell): boolean {
  if (isAwaited(cell.currentOrigin) || cell.incarnation?.owesReplies || cell.waiting?.stash?.isAwaited()) return true
  return threadLoadOf(cell.ref).hasOpenWork || cell.children.some(hasOpenWork)
}

/**
 * Whether the node of a local actor is a member of a cluster, and so may be stopped on the losing side of a partition.
 *
 * @internal for the caches of `@troupe/strategies`
 */
export function mayBeDowned(ref: AnyRef): boolean {
  return ref instanceof LocalRef && ref.target instanceof Cell && ref.target.host.members.length > 0
}
