import type { Change } from '../../rows/operations.ts'
import type { Alarm } from '../format/alarm.ts'
import type { DurableMessage, EncodedMessage, Source } from '../format/durable-message.ts'
import type { Failure, Outcome } from '../format/outcome.ts'
import type { RequestId } from '../format/request-ids.ts'
import type { RowChanges } from '../row/collections.ts'
import type { RequestRecord } from '../row/deduplication.ts'

/** The result of a turn for a message: an outcome, a later answer, or another turn. */
export type Result = Outcome | 'deferred' | 'forwarded' | 'stashed'

export function isFailure(result: Result | null): result is Failure {
  return typeof result === 'object' && result !== null && !(result instanceof Uint8Array)
}

/** A message that a turn has a result for. */
export interface Handled {
  /** Null if the message is never repeated, so that the row need not record it. */
  readonly receipt: Receipt | null
}

/** The facts by which the row recognizes a message that it has handled. */
export type Receipt = RequestReceipt | DeliveryReceipt | AlarmReceipt

export interface RequestReceipt {
  readonly kind: 'request'
  readonly name: string
  readonly sender: string
  readonly number: number
  readonly id: RequestId | null
  /** With an id, a deferred reply can be settled until this time, even if no caller waits. In ms of the system's clock. */
  readonly idKeptUntilMs: number
  /** How long its sender may retry it. */
  readonly repeatedMs: number
  /** Created by its first applied turn. */
  record: RequestRecord | null
}

export interface DeliveryReceipt {
  readonly kind: 'delivery'
  readonly message: EncodedMessage
  /** Null once the inbox has the message in its stash. */
  readonly source: Source | null
  /** Null unless it is a call from the outbox of an engine, and likewise once it is in the stash. */
  readonly call: CallReceipt | null
}

export interface CallReceipt {
  readonly token: string
  /** The change that records the call as handled, and settles it in the outbox. */
  change(result: Result, wallMs: number): Change
}

/** The turn of an alarm, or the last turn of a job. */
export interface AlarmReceipt {
  readonly kind: 'alarm'
  readonly alarm: Alarm
}

/** All effects of one turn. None of them happens before `planWrite` has accepted them all. Empty lists are null. */
export class Turn<M extends Handled = Handled> {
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
  /** Changes to rows that are not the user's data, such as dead letters. */
  changes: Change[] | null = null
  /** Each sends a message to an actor, at most once. */
  tells: (() => void)[] | null = null
  /** Forwards the request of the turn. */
  forward: { readonly path: string | undefined; readonly send: () => void } | null = null
  /** Whether it is saved even without effects, so that the next owner does not repeat its deferred request. */
  recordsDeferral = false
  /** The results for the turn's message, and for the messages whose deferred replies it has settled. */
  readonly results: Map<M, Result> = new Map()
  isForgotten = false
  /** Whether it has only run a handler that is declared with `query`. */
  isQuery = false
  /** Whether the followed messages are evaluated again, even if the turn saves nothing. */
  notifiesFollowers = false
  /** Set by a restore: the turn applies to an empty entity, whose next event follows this number. */
  replacement: { readonly eventsBefore: number } | null = null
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

  /** Whether a query may have this turn. */
  get isReadOnly(): boolean {
    return !this.hasEffects && !this.notifiesFollowers
  }

  /** @param alarm null to delete it */
  setAlarm(slot: string, alarm: Alarm | null): void {
    this.alarms ??= new Map()
    this.alarms.set(slot, alarm)
  }

  change(change: Change): void {
    this.changes ??= []
    this.changes.push(change)
  }

  send(message: DurableMessage): void {
    this.messages ??= []
    this.messages.push(message)
  }
}
