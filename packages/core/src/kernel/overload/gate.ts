/*
 * The one entry from a cell into overload control. A cell calls it at three moments of an ask: `onQueued`, `onTurn` and `onExpired`. It
 * tests a flag before each, so that a node without overload pays no more than that. The dispatcher owns the lanes.
 */

import type { AnyRef } from '../actor/ref.ts'
import { askIn, type Envelope, loadOf, type Origin, originOf } from '../ask/origin.ts'
import { isInfrastructure } from '../cell/built-in.ts'
import type { Cell } from '../cell/cell.ts'
import type { LocalRef } from '../cell/local-ref.ts'
import { type DueAsk, hasWaited } from './admission.ts'
import type { AskLoad } from './ask-load.ts'
import { isMarker } from './lane.ts'
import { dueAskOf, inScopeOf, type Overload } from './overload.ts'

export { Slots } from './slots.ts'

/**
 * A message is about to be queued while the node has lanes. See `Overload.limitWait`: a local caller needs no such refusal, because its
 * timeout says that no handler has started.
 */
export function onQueued(cell: Cell, envelope: Envelope): void {
  if (cell.waiting !== null) cell.waiting.endsWithMarker = isMarker(envelope)
  if (typeof envelope === 'string') return
  const load = loadOf(envelope)
  if (load?.waitLimit === null && cell.host.overload.hasLane(cell.actor)) limitWait(cell, envelope, load)
}

function limitWait(cell: Cell, origin: Origin, load: AskLoad): void {
  const { overload } = cell.host
  const ask = refusableAsk(cell, origin)
  if (ask !== null) load.waitLimit = overload.limitWait(cell.actor, ask, () => overload.refuse(cell.actor.id, origin))
}

/** Whether a message must pass `onTurn`. False for most asks, whose handlers are then called directly. */
export function needsAdmission(cell: Cell, origin: Origin): boolean {
  const load = loadOf(origin)
  if (load?.isRefusable !== true) return false
  if (cell.dispatcher.hasLanes || cell.admission !== null || cell.waiting?.slots != null) return true
  if (load.heldLimits?.length) return true
  return cell.waiting !== null && hasWaited(askIn(origin).remainingMs() ?? Number.POSITIVE_INFINITY, load.timeoutMs!)
}

type Handle = (cell: Cell, origin: Origin, payload: unknown) => void

/** An ask has its turn. Refuses it, or calls `handle` and times the handler until it ends. */
export function onTurn(cell: Cell, origin: Origin, payload: unknown, handle: Handle): void {
  const { overload } = cell.host
  if (isInfrastructure(cell)) return void handle(cell, origin, payload)
  const ask = refusableAsk(cell, origin)
  if (ask?.remainingMs === 0) {
    overload.count(cell.actor.id, 'expired')
    return void handle(cell, origin, payload)
  }
  if (ask !== null && overload.refuses(cell.actor, cell, ask)) return void overload.refuse(cell.actor.id, origin)

  const onEnd = ask === null ? null : overload.time(cell.actor, cell, ask)
  if (onEnd === null && !loadOf(origin)?.heldLimits?.length) handle(cell, origin, payload)
  else handleObserved(cell, origin, payload, handle, onEnd)
}

/** A function of its own, so that `onTurn` allocates nothing for these closures: see "Closures" in CONTRIBUTING.md. */
function handleObserved(
  cell: Cell,
  origin: Origin,
  payload: unknown,
  handle: Handle,
  onEnd: (() => void) | null,
): void {
  const promise = cell.dispatcher.promiseOfTurn(() => inScopeOf(origin, () => handle(cell, origin, payload)))
  if (onEnd === null) return
  if (promise === null) onEnd()
  else promise.then(onEnd, onEnd)
}

/** A handler has ended, and its ask has run out of time while it awaited something. */
export function onExpired(cell: Cell, origin: Origin): void {
  if (refusableAsk(cell, origin) !== null) cell.host.overload.count(cell.actor.id, 'expired-in-handler')
}

// For actors that keep a queue of their own

/** Null for any message but an ask, for Troupe's own actors, and for names that begin with `$`. */
export function refusableAsk(cell: Cell, origin: Origin): DueAsk | null {
  const isRefusable = loadOf(origin)?.isRefusable === true && !origin.message.startsWith('$')
  return isRefusable && !isInfrastructure(cell) ? dueAskOf(origin, origin.message) : null
}

/** The admission control of the node of a running local actor, and the actor's kind. */
export function overloadOf(self: AnyRef): {
  readonly overload: Overload
  readonly kind: string
  /** The round trip to the caller of the current message. */
  roundTripMs(): number
} {
  const cell = (self as LocalRef<never>).target as Cell
  const roundTripMs = (): number => {
    const origin = originOf(cell.current ?? '')
    return origin === null ? 0 : (loadOf(origin)?.roundTripMs ?? 0)
  }
  return { overload: cell.host.overload, kind: cell.actor.id, roundTripMs }
}
