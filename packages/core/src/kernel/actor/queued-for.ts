import { askIn, originOf } from '../ask/origin.ts'
import { Cell } from '../cell/cell.ts'
import { isAnyRestarting } from '../cell/life.ts'
import { LocalRef } from '../cell/local-ref.ts'
import type { Overload } from '../overload/overload.ts'
import type { AnyRef } from './ref.ts'
import { threadLoadOf } from './threading.ts'

/**
 * How many messages an actor of this node still has to handle, the one whose handler is pending included. Costs two
 * comparisons and no message, so a balancer may look at it for each request.
 *
 * @returns null for an actor of another node, which only that node knows, and 0 for one that has ended
 */
export function queuedFor(ref: AnyRef): number | null {
  if (!(ref instanceof LocalRef)) return null
  const { target } = ref
  if (!(target instanceof Cell)) return 0
  return target.busy ? target.queued + 1 : target.queued
}

/**
 * Whether an actor of this node waits for its restart, so that a message would wait with it. As cheap as {@link queuedFor}.
 *
 * @param service name of the first child of an actor that stands for that child
 * @returns false for an actor of another node, which only that node knows
 * @internal for the routers of `@troupe/strategies`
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

/** The admission control of the node of a running local actor, and the actor's kind. @internal for the routers of `@troupe/strategies` */
export function overloadOf(self: AnyRef): {
  readonly overload: Overload
  readonly kind: string
  /** The round trip to the caller of the current message. */
  roundTripMs(): number
} {
  const cell = (self as LocalRef<never>).target as Cell
  const roundTripMs = (): number => {
    const origin = originOf(cell.current ?? '')
    return origin === null ? 0 : (askIn(origin).roundTripMs ?? 0)
  }
  return { overload: cell.host.overload, kind: cell.actor.id, roundTripMs }
}
