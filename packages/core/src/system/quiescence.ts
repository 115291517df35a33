// Before any actor of a system stops, all get time for their open work. It may need an actor that would stop earlier.

import { threadLoadOf } from '../kernel/actor/threading.ts'
import { countPending } from '../kernel/cell/answering.ts'
import type { Cell } from '../kernel/cell/cell.ts'
import { hasTellsToFinish, mayFinish } from '../kernel/cell/finishing.ts'
import { CHECK_REQUESTS_MS, COMMON_TIME_SHARE } from '../kernel/cell/life.ts'
import { afterQueued } from '../kernel/cell/lifecycle.ts'
import { RUNNING } from '../kernel/supervision/states.ts'

/** @returns resolves when no actor below `user` has open work, or the time is over; null if none has */
export function quiescence(user: Cell): Promise<void> | null {
  const { timers, stopTimeoutMs } = user.host
  const dueMs = timers.nowMs() + COMMON_TIME_SHARE * stopTimeoutMs
  const wait = async (first: Cell): Promise<void> => {
    let working: Cell | null = first
    while (working !== null && timers.nowMs() < dueMs) {
      await progressOf(working, Math.min(CHECK_REQUESTS_MS, dueMs - timers.nowMs()))
      // The last message of its queue may still be running.
      if (!hasOpenWork(working) && !isHandling(working)) working = findWorking(user)
    }
  }
  const first = findWorking(user)
  return first === null ? null : wait(first)
}

function findWorking(cell: Cell): Cell | null {
  if (hasOpenWork(cell)) return cell
  for (let child = cell.oldestChild; child !== null; child = child.younger) {
    const found = findWorking(child)
    if (found !== null) return found
  }
  return null
}

function hasOpenWork(cell: Cell): boolean {
  const { incarnation, waiting } = cell
  if (cell.state !== RUNNING || incarnation === null || waiting?.suspended === true) return false
  if (waiting !== null && cell.inRing === 0 && hasTellsToFinish(cell)) return true
  if (cell.stashed > 0 && incarnation.hasBackgroundWork && mayFinish(cell)) return true
  const hasRequests = isHandling(cell) || incarnation.owesReplies || threadLoadOf(cell.ref).hasOpenWork
  // An actor that has taken its signal may be waiting for the abort.
  return hasRequests === true && incarnation.ownSignal === null && mayFinish(cell)
}

function isHandling(cell: Cell): boolean {
  return cell.state === RUNNING && countPending(cell) > 0
}

/** Resolves when the actor may have finished. On virtual time that must need no timer. */
function progressOf(cell: Cell, limitMs: number): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  const check = cell.host.timers.after(limitMs, resolve)
  const life = cell.ownLife
  life.onProgress = resolve
  if (cell.queued > 0 || cell.pendingOwn !== null) afterQueued(cell, resolve)
  else threadLoadOf(cell.ref).whenEmpty?.(resolve)
  return promise.then(() => {
    check.cancel()
    life.onProgress = null
  })
}
