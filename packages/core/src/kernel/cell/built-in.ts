// Tells Troupe's own actors from those of the program.

import type { Origin } from '../ask/origin.ts'
import type { Cell } from './cell.ts'

/** A handler passes an ask on, or answers with the failure of another. If the handler is the user's, the ask is no longer `not-sent`. */
export function markHandledBy(cell: Cell, origin: Origin | null): void {
  if (origin !== null && !isBuiltIn(cell)) origin.markHandled?.()
}

/** See `builtIn`. */
export function isBuiltIn(cell: Cell): boolean {
  return cell.actor.isBuiltIn === true || cell.actor.isRouter === true || isInfrastructure(cell)
}

/** A protocol in Troupe's namespace exempts no children, because those of a singleton's manager are the program's. */
export function isInfrastructure(cell: Cell): boolean {
  for (let above: Cell | null = cell; above !== null; above = above.parent)
    if (above.actor.isNeverRefused === true) return true
  return cell.kind === null || cell.actor.id.startsWith('troupe.') || cell.actor.id.startsWith('troupe/')
}
