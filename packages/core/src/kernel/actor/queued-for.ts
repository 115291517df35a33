import { Cell } from '../cell/cell.ts'
import { LocalRef } from '../cell/local-ref.ts'
import type { AnyRef } from './ref.ts'

/**
 * How many messages an actor of this node still has to handle, the one whose handler is pending included. Costs two
 * comparisons and no message, so a balancer may check it for each request.
 *
 * @returns null for an actor of another node, which only that node knows, and 0 for one that has ended
 */
export function queuedFor(ref: AnyRef): number | null {
  if (!(ref instanceof LocalRef)) return null
  const { target } = ref
  if (!(target instanceof Cell)) return 0
  return target.busy ? target.queued + 1 : target.queued
}
