import type { TerminationReason } from '../../host/errors.ts'
import type { AnyRef } from './ref.ts'

/** Is told when an actor ends: an actor of this node, or a node that watches for one of its own. */
export interface Watcher {
  /** The uid of the watching actor, if it is one. */
  readonly uid?: number
  terminated(reason: TerminationReason): void
}

/** The end of a watched actor. After it, nothing of that actor arrives any more. */
export interface Terminated {
  readonly ref: AnyRef
  readonly reason: TerminationReason
}
