import type { Inbound } from '../region/inbound.ts'
import type { Alarm } from '../storage/entity-row.ts'
import type { DurableMessage } from '../storage/outbox.ts'
import type { Outcome } from '../storage/outcome.ts'

/** How a turn leaves a message: with its outcome, to be answered later, or to be handled again. */
export type Result = Outcome | 'deferred' | 'forwarded' | 'stashed'

/** All effects of one turn. None of them happens before `commit` has accepted the whole. Lists are null while they are empty. */
export class Turn {
  /** The encoded state after the turn, and its version; null if the entity has not called `ctx.state`. */
  state: Uint8Array | null = null
  stateVersion = 1
  isStateChanged = false
  /** The fields of the initial state that the state lacks; null if the turn saves no state. */
  deleted: readonly string[] | null = null
  /** By name; null deletes an alarm. */
  alarms: Map<string, Alarm | null> | null = null
  /** Replaces the declarations of the set-up that have taken effect. */
  declared: readonly string[] | null = null
  /** Encoded. */
  events: Uint8Array[] | null = null
  keptEvents = 0
  /** Messages to entities. */
  messages: DurableMessage[] | null = null
  /** Each sends a message to an actor, at most once. */
  tells: (() => void)[] | null = null
  /** Passes the request of the turn on. */
  forward: (() => void) | null = null
  /** For the message of the turn, and for those whose deferred replies it has settled. */
  readonly results: Map<Inbound, Result> = new Map()
  isForgotten = false
  /** Whether the actor stops after the turn. */
  isStopping = false
  /** Fails the turn, though nothing was thrown in its handler. */
  error: Error | null = null

  /** Whether it has changed or sent anything. */
  get hasEffects(): boolean {
    const { isStateChanged, isForgotten, alarms, declared, events, messages, tells } = this
    return isStateChanged || isForgotten || (alarms ?? declared ?? events ?? messages ?? tells) !== null
  }
}
