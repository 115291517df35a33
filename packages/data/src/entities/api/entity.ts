import {
  type Actor,
  type ActorOptions,
  actor,
  type Caller,
  type Clock,
  type Context,
  type Handlers,
  type MessageName,
  type Payload,
  type Protocol,
  type Ref,
  type Reply,
} from '@troupe/core'
import type { AlarmOptions, AlarmTime, PendingAlarm } from '@troupe/strategies/internal'
import type { Call, CallKind } from '../../engine/outbox.ts'
import type { EntityAskOptions } from '../live/live.ts'
import { checkIndexes, type Indexes } from '../row/indexes.ts'
import type { EntityRef } from './entity-ref.ts'

/** Options of an entity's `ctx.ask`. */
export interface ContextAskOptions extends EntityAskOptions {
  /** Declares that the ask may be repeated, as a read may. It then does not use up the `Idempotency-Key` of the current request. */
  readonly idempotent?: boolean
}

/** The context of an entity: an actor's context plus durable state. */
export interface EntityContext<P> extends Context<P> {
  /** The key of this entity. */
  readonly key: string
  /**
   * A fencing token that increases whenever the entity may have moved. An external system that rejects a lower token than the last
   * one is safe from a replaced entity.
   */
  readonly fence: number
  /** `wall()` is the cluster's time, by which alarms are due, even if this node's clock is wrong. */
  readonly clock: Clock
  /**
   * The state of the entity, as plain data. Mutate it in place. It is saved when a handler ends, before the answer is sent. Call it
   * once, in the setup.
   *
   * Defaults are saved with the next change, so a read creates no row. The state is the same after a load, with its shared objects
   * and cycles. A turn fails if it stores a value that would not be, such as an instance of a class.
   *
   * @param initial the state of a new entity. It also supplies the fields that a saved state lacks
   * @throws {NewerFormatError} for a state saved by a newer version of the program
   */
  state<S extends object>(initial: S, options?: StateOptions<S>): S
  /**
   * An event-sourced state. Each event is saved together with the state, and can be read later. Call it in the setup,
   * instead of `state`.
   *
   * @param apply applies an event to the state
   */
  events<S extends object, E>(
    initial: S,
    apply: (state: S, event: E) => void,
    options?: EventOptions<S>,
  ): EntityEvents<S, E>
  /**
   * A collection of rows, ordered by key. Changes are saved with the turn, and rows are read on demand, so their number does not
   * affect the cost of a turn.
   *
   * @param name 1 to 64 characters
   * @throws {InvalidOptionError}
   */
  rows<V, K extends string | number = string | number>(name: string): EntityRows<V, K>
  /**
   * The entity with a protocol and a key. It may be of this entity's own type.
   *
   * @param protocol the protocol of a type that this node has joined, or `{ id: name }` for a type with a `name`
   * @throws {InvalidOptionError | KeyspaceLimitError}
   */
  entity<Q>(protocol: Protocol<Q>, key: string): EntityRef<Q>
  /**
   * As for an actor, but the ask is sent only after earlier turns are saved. An ask to an entity takes effect once, also if this
   * handler runs again after a failover.
   */
  ask<Q, K extends MessageName<Q>>(
    ref: Ref<Q>,
    name: K,
    ...payloadAndOptions: [...payload: Payload<Q, K>, options?: ContextAskOptions]
  ): Promise<Reply<Q, K>>
  /**
   * Sends a message when the current turn is saved, and not at all if it fails. A message to an entity is saved with the turn, and
   * arrives once and in order. One to an actor arrives at most once.
   *
   * While its receiver throws, a message to an entity is retried. If the receiver refuses it, `deadLetters` lists it.
   *
   * @throws {NotSerializableError}
   */
  tell<Q, K extends MessageName<Q>>(ref: Ref<Q>, name: K, ...payload: Payload<Q, K>): void
  /**
   * Schedules a message to this entity, wherever it runs by then. Delivery is at least once, and by default is retried every
   * second until the handler succeeds. An alarm replaces an earlier one with the same message and `id`, and is saved with the
   * current turn. An alarm in the setup takes effect once, however often the entity starts.
   *
   * A one-time alarm in the setup never replaces a due alarm, or a one-time alarm that a handler has set.
   *
   * If the entities are exposed without `admit` and rules, start the names of alarm and `onGiveUp` handlers with `$`, so that
   * clients cannot call them. Otherwise this method throws if it gets any `AlarmOptions`, and logs a warning if it gets none.
   *
   * @throws {InvalidOptionError | UnknownOptionError} also for a message that the `expose` of any node lists
   */
  alarm<K extends MessageName<P>>(name: K, time: AlarmTime & AlarmOptions<P, K>, ...payload: Payload<P, K>): void
  /** Deletes an alarm without an `id` when the current handler ends. */
  alarm(name: MessageName<P>, time: null): void
  /**
   * Starts a handler that `job` has declared, once the current turn is saved. It replaces a job or an alarm with the same message and
   * `id`. For a later or a repeated start, use `alarm`.
   *
   * @throws {InvalidOptionError | UnknownOptionError}
   */
  job<K extends MessageName<P>>(
    name: K,
    ...payloadAndOptions: [...payload: Payload<P, K>, options?: AlarmOptions<P, K>]
  ): void
  /** Deletes an alarm or a job with the current turn. A running job is aborted, and can commit nothing more. @returns whether there was one */
  cancel(name: MessageName<P>, id?: string | null): boolean
  /** The alarms and jobs of this entity, including the changes of the current turn, earliest first. */
  alarms(): PendingAlarm<P>[]
  /**
   * Deletes the state, the rows, the jobs and the alarms when the current handler has ended. The next message finds a new entity.
   *
   * The rows are deleted atomically, and their space is freed in the background, 1,000 rows per write. Existing followers see the
   * initial state, but their queries do not recreate the alarms that the setup sets.
   */
  forget(): void
  /**
   * One entry for each `follow` or `stream` of this entity, in the order of their arrival. A followed message that reads it is
   * evaluated again when it changes. It is not saved: after a move, the followers appear again.
   *
   * Presence costs no turns unless the entity uses `followers` or `onFollow`. Each node with followers sends the entity a message
   * every 10 s.
   *
   * One page can have several followers.
   */
  readonly followers: readonly EntityFollower[]
  /**
   * Runs `listener` as a turn when a follower comes or goes. Call it in the setup. After a move each follower comes again, and one
   * that left during the move is not reported.
   *
   * @throws {InvalidOptionError}
   */
  onFollow(listener: (follower: EntityFollower, isPresent: boolean) => unknown): void
  /**
   * Evaluates the followed messages again after this turn, and saves nothing for that. Call it when their answers depend on a variable of
   * the setup, such as the positions of cursors. A restart or a move loses such variables.
   */
  notifyFollowers(): void
}

/** A subscription to an entity, from a page or a node. */
export interface EntityFollower {
  /** Identifies the subscription, also after a reconnect, a change of server or a move. */
  readonly id: string
  /** Null for a node, and without `admit`. */
  readonly caller: Caller | null
}

/** Versioning and migration of the state. */
export interface StateOptions<S> {
  /** The schema version of the state: an increasing integer. Default 1. */
  readonly version?: number
  /** Converts an older state to this version. Default: the state is used unchanged. */
  readonly migrate?: (saved: unknown, version: number) => S
}

export interface EventOptions<S> extends StateOptions<S> {
  /** The number of latest events that are kept. Default: all. */
  readonly keep?: number
}

/** The events of an entity. */
export interface EntityEvents<S, E> {
  /** The result of all events. Change it only with `add`. */
  readonly state: Readonly<S>
  /** Applies an event now, and saves it when the current handler ends. */
  add(event: E): void
  /**
   * The events of earlier turns after that number, at most 1,000. Default: from the oldest one that is kept.
   *
   * @returns rejects with the code `EVENTS_DELETED` if `keep` has deleted an event after that number
   */
  read(after?: number): Promise<readonly NumberedEvent<E>[]>
}

export interface NumberedEvent<E> {
  /** Starts at 1, without gaps. */
  readonly number: number
  readonly event: E
}

/**
 * A collection of an entity. A key is a string of at most 1,024 characters, or a non-negative integer. Numbers sort before strings.
 * A read sees all earlier changes, including those of the current turn. A wrong key or value throws immediately.
 */
export interface EntityRows<V, K extends string | number = string | number> {
  /** @returns a copy of the value; undefined if there is no such row */
  readonly get: (key: K) => Promise<V | undefined>
  /** Copies the value, which has at most 15 MiB. @throws {KeyspaceLimitError | NotSerializableError} */
  readonly put: (key: K, value: V) => void
  readonly delete: (key: K) => void
  /** Adds a row after the highest number that the collection has ever had. @returns its key; the first is 1 */
  readonly append: number extends K ? (value: V) => number : never
  /** The rows of a range, in the order of their keys. There are fewer than `limit` only at the end of the range. */
  readonly list: (range?: RowRange<K>) => Promise<{ key: K; value: V }[]>
}

export interface RowRange<K extends string | number = string | number> {
  /** Only keys that start with this prefix. Cannot be combined with `start` or `end`. */
  readonly prefix?: string | undefined
  /** The lowest key, inclusive. Default: unbounded. */
  readonly start?: K | undefined
  /** The end key, exclusive. Default: unbounded. */
  readonly end?: K | undefined
  /** Lists the highest key first. Default false. */
  readonly reverse?: boolean | undefined
  /** The maximum number of rows. Default: all. */
  readonly limit?: number | undefined
  /** The list ends before the row that would exceed this size, unless that is its first row. Default: no limit. */
  readonly maxBytes?: number | undefined
}

/** An entity definition: a protocol, and a setup that returns the handlers. */
export interface Entity<P> {
  /** The id of the protocol. */
  readonly id: string
  readonly setup: (context: EntityContext<P>) => Handlers<P>
  readonly options: Actor<P>['options']
  readonly index?: EntityOptions<P>['index']
  /** For the packages of Troupe: the entity limits its users' values itself, and stores and returns them with fields of its own. */
  readonly wrapsValues?: true
  /** For the packages of Troupe: replaces the default number of shards. */
  readonly defaultShards?: number
  /** For the packages of Troupe: the type takes these calls of an engine's outbox, instead of messages. */
  readonly calls?: {
    readonly kind: Exclude<CallKind, 'message'>
    /** The id of the run or job that a request is about, or null. The request waits for the committed calls with that id. */
    idOf(key: string, name: string, payload: unknown): string | null
    /** The messages that must take effect in the order of their requests, although some wait for calls. */
    readonly ordered?: ReadonlySet<string>
    /** Converts a call to a message. It throws if the call is invalid. */
    messageOf(
      call: Pick<Call, 'key' | 'job'>,
      payload: unknown,
      wallMs: number,
    ): { readonly key: string; readonly name: string; readonly payload: unknown }
  }
}

/**
 * The options of an actor except `interleave`, because the state is saved between handlers. `supervise` defaults to
 * `alwaysRestart`. An entity never resumes: it restarts from its last state instead, as by default.
 */
export type EntityOptions<P> = Omit<ActorOptions<P>, 'interleave'> & {
  /**
   * The indexes for `list`, by name: `{ status: (state: Order) => state.status }`. Each is saved together with the state. An index
   * omits an entity for which it returns null or undefined. For ranges and an order, declare a sorted index, whose function may also
   * return an array: `{ newest: { sortBy: (state: Order) => [state.status, state.createdAt] } }`.
   *
   * A new or changed index is filled in the background, by activating the entities that it lacks.
   *
   * If an index function fails for a saved state, Troupe logs a warning. Reads still work, but the next change must fix the value.
   */
  readonly index?: Indexes | undefined
}

/**
 * Defines an entity: an actor with durable state, of which the cluster has one instance per key.
 *
 * If a node lacks the code that an entity needs, Troupe looks for a suitable node. To do so, it runs `setup` on each node with a
 * context that has no effects.
 *
 * @param setup runs when an entity starts on a node, and again at each restart
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function entity<P>(
  protocol: Protocol<P>,
  setup: (context: EntityContext<P>) => Handlers<P>,
  options?: EntityOptions<P>,
): Entity<P> {
  const { index, ...ofActor } = options ?? {}
  // `actor` takes the other arguments, and validates them.
  const { id, options: checked } = actor<P>(
    protocol,
    setup as (context: Context<P>) => never,
    typeof options === 'object' && options !== null ? ofActor : options,
  )
  if (index === undefined) return { id, setup, options: checked }
  checkIndexes(index)
  return { id, setup, options: checked, index }
}
