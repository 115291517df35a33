import { STOPPING } from '../supervision/states.ts'
import { Cell } from './cell/cell.ts'
import { LocalRef } from './cell/local-ref.ts'
import type { AnyRef } from './ref.ts'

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
