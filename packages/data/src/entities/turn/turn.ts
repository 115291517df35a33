import type { Inbound } from '../activation/inbound.ts'
import type { Outcome } from '../format/outcome.ts'
import type { Alarm } from '../format/row-format.ts'
import type { RowChanges } from '../row/collections.ts'
import type { DurableMessage } from '../shard/outbox.ts'

/** The result of a turn for a message: an outcome, a later answer, or another turn. */
export type Result = Outcome | 'deferred' | 'forwarded' | 'stashed'

/** All effects of one turn. None of them happens before `commit` has accepted them all. Empty lists are null. */
export class Turn {
  /** The encoded state after the turn, and its version; null if the entity has not called `ctx.state`. */
  state: Uint8Array | null = null
  stateVersion = 1
  isStateChanged = false
  /** The fields of the initial state that the state lacks; null if the turn saves no state. */
  deleted: readonly string[] | null = null
  /** The values of the state in the declared indexes; null if the turn saves no state. */
  terms: readonly string[] | null = null
  rows: RowChanges | null = null
  /** By slot; null deletes an alarm. */
  alarms: Map<string, Alarm | null> | null = null
  /** Replaces the declarations of the setup that have taken effect. */
  declared: readonly string[] | null = null
  /** Encoded. */
  events: Uint8Array[] | null = null
  keptEvents = 0
  /** Messages to entities. */
  messages: DurableMessage[] | null = null
  /** Each sends a message to an actor, at most once. */
  tells: (() => void)[] | null = null
  /** Forwards the request of the turn. */
  forward: (() => void) | null = null
  /** The results for the turn's message, and for the messages whose deferred replies it has settled. */
  readonly results: Map<Inbound, Result> = new Map()
  isForgotten = false
  /** Whether the actor stops after the turn. */
  isStopping = false
  /** Fails the turn even though its handler did not throw. */
  error: Error | null = null

  /** Whether the turn has changed or sent anything. */
  get hasEffects(): boolean {
    const { isStateChanged, isForgotten, terms, rows, alarms, declared, events, messages, tells } = this
    return (
      isStateChanged || isForgotten || (terms ?? rows ?? alarms ?? declared ?? events ?? messages ?? tells) !== null
    )
  }
}
