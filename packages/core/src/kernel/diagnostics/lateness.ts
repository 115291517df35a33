// The causes that an actor gives for the timeout of an ask.
import { describe, textsOf } from '../../host/errors.ts'
import type { AnyRef } from '../actor/ref.ts'
import { CHECK_WHY_BUSY } from '../ask/ask.ts'
import { askIn, nameOf, type Origin } from '../ask/origin.ts'
import type { Cell } from '../cell/cell.ts'
import { cellOf } from '../cell/children.ts'
import { RUNNING } from '../supervision/states.ts'

/** The state of an actor that keeps it from answering. Null if it is free to handle messages. */
export function whyLateAt(cell: Cell): string | null {
  const setup = setupTrouble(cell)
  if (setup !== null) return setup
  if (cell.isRestarting) return 'the actor is restarting; see the log for the failure'
  if (cell.waiting?.suspended === true) return 'the actor is suspended; call system.resume'
  const turn = cell.pendingOwn
  if (turn?.envelope == null) return null
  const pending = `its handler of ${describe(nameOf(turn.envelope))} has been pending for ${msSince(cell, turn.sinceMs)} ms`
  return `${pending}; ${CHECK_WHY_BUSY}`
}

/** Tells a queued ask that a setup holds it up. Its caller may have asked another actor, such as a router, or be on another node. */
export function noteSetupTrouble(cell: Cell, origin: Origin): void {
  if (hasSetupTrouble(cell)) askIn(origin).heldUp?.(() => setupTrouble(cell))
}

/** Names the cause for a timeout of the ask that an actor is handling. @param why called at the timeout; null for an unknown cause */
export function explainTimeout(ctx: { readonly self: AnyRef }, why: () => string | null): void {
  currentAsk(ctx)?.heldUp?.(why)
}

/** The ask that an actor is handling, for a cause that it learns later. Null for a plain tell. */
export function currentAsk(ctx: { readonly self: AnyRef }): Pick<Origin, 'heldUp' | 'requestId'> | null {
  const origin = cellOf(ctx.self)?.currentOrigin ?? null
  return origin === null ? null : askIn(origin)
}

function hasSetupTrouble({ life, state }: Cell): boolean {
  return life !== null && (life.setup !== null || (life.setupError !== null && state !== RUNNING))
}

function setupTrouble(cell: Cell): string | null {
  if (!hasSetupTrouble(cell)) return null
  const { setup, setupError } = cell.ownLife
  if (setupError !== null)
    return `the setup of ${cell.path} has failed, and is being retried: ${textsOf(setupError).message}`
  return `the setup of ${cell.path} has been pending for ${msSince(cell, setup!.sinceMs)} ms; check what it awaits, or raise timeoutMs`
}

function msSince({ host }: Cell, sinceMs: number): number {
  return Math.round(host.runtime.clock.now() - sinceMs)
}
