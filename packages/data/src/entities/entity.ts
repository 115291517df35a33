import {
  type Actor,
  type ActorOptions,
  actor,
  type Context,
  type Handlers,
  type MessageName,
  type Payload,
  type Protocol,
  type Ref,
  type Reply,
} from '@troupe/core'
import type { EntityAskOptions } from './clients/live.ts'
import type { EntityRef } from './entity-ref.ts'

/** The functions that an entity may call: those of an actor, and its durable state. */
export interface EntityContext<P> extends Context<P> {
  /** The key of this entity. */
  readonly key: string
  /**
   * Grows each time that the entity may have moved. Systems outside of the cluster that refuse a lower number than the last one
   * are safe from an entity that was replaced.
   */
  readonly fence: number
  /**
   * The state of the entity, as plain data. Change it in place. It is saved when a handler ends, before its answer leaves. Call it
   * once, in the set-up.
   *
   * @param initial the state of a new entity. Fields that a saved state lacks are taken from here
   * @throws {NewerFormatError} for a state that a newer version of the program has saved
   */
  state<S extends object>(initial: S, options?: StateOptions<S>): S
  /**
   * A state that changes by events only. Each event is saved together with the state, and the latest ones can be read. Call it in the
   * set-up, in place of `state`.
   *
   * @param apply changes the state as the event says
   */
  events<S extends object, E>(
    initial: S,
    apply: (state: S, event: E) => void,
    options?: EventOptions<S>,
  ): EntityEvents<S, E>
  /**
   * The entity of a protocol and a key, which may be of this type too.
   *
   * @param protocol that of entities which this node has joined; for entities with a `name` also `{ id: name }`
   * @throws {InvalidOptionError | KeyspaceLimitError}
   */
  entity<Q>(protocol: Protocol<Q>, key: string): EntityRef<Q>
  /** As for an actor. The ask leaves when earlier turns are saved. One to an entity may have an `id`. */
  ask<Q, K extends MessageName<Q>>(
    ref: Ref<Q>,
    name: K,
    ...payloadAndOptions: [...payload: Payload<Q, K>, options?: EntityAskOptions]
  ): Promise<Reply<Q, K>>
  /**
   * Sends a message when the current turn is saved, and not at all if it fails. A message to an entity is saved with the turn, and
   * arrives once and in order. One to an actor arrives at most once.
   *
   * @throws {NotSerializableError}
   */
  tell<Q, K extends MessageName<Q>>(ref: Ref<Q>, name: K, ...payload: Payload<Q, K>): void
  /**
   * Sends this entity a message later, wherever it is then: at least once, and again each second until its handler ends well. An
   * alarm replaces an earlier one with the same message. It is saved with the current turn. One in the set-up takes effect once,
   * however often the entity starts.
   *
   * @throws {InvalidOptionError | UnknownOptionError}
   */
  alarm<K extends MessageName<P>>(name: K, time: AlarmTime, ...payload: Payload<P, K>): void
  /** Deletes an alarm when the current handler ends. */
  alarm(name: MessageName<P>, time: null): void
  /** Deletes the state and the alarms when the current handler has ended. The next message finds a new entity. */
  forget(): void
}

/** How states change from one version of a program to the next. */
export interface StateOptions<S> {
  /** The version of this form of the state: an integer that grows. Default 1. */
  readonly version?: number
  /** Makes a state of this version from an older one. Default: it stays as it is. */
  readonly migrate?: (saved: unknown, version: number) => S
}

export interface EventOptions<S> extends StateOptions<S> {
  /** Number of the latest events that are kept, at most 10,000. Default 1,000. */
  readonly keep?: number
}

/** The events of an entity. */
export interface EntityEvents<S, E> {
  /** Made of all events. Change it by `add` only. */
  readonly state: Readonly<S>
  /** Applies an event now, and saves it when the current handler ends. */
  add(event: E): void
  /** The kept events after that number, at most 1,000. Default: from the first one. */
  read(after?: number): Promise<readonly NumberedEvent<E>[]>
}

export interface NumberedEvent<E> {
  /** From 1 on, without gaps. */
  readonly number: number
  readonly event: E
}

/** When an alarm is due. One of the three. */
export type AlarmTime =
  | { readonly afterMs: number }
  /** A date, or a time in ms as of `Date.now()`. The wall clocks of the nodes decide. */
  | { readonly at: Date | number }
  /** Again and again, by a pattern such as `0 8 * * mon-fri`. The time zone is `UTC` by default, and one like `Europe/Berlin`. */
  | { readonly cron: string; readonly timeZone?: string }

/** An entity as a value: a protocol, and a set-up that returns the handlers. */
export interface Entity<P> {
  /** Id of the protocol. */
  readonly id: string
  readonly setup: (context: EntityContext<P>) => Handlers<P>
  readonly options: Actor<P>['options']
}

/**
 * The options of an actor, but `interleave`: the state is saved between two handlers. `supervise` is `alwaysRestart` by default.
 * An entity never resumes: it restarts as by default instead, from its last state.
 */
export type EntityOptions<P> = Omit<ActorOptions<P>, 'interleave'>

/**
 * Defines an actor of which each key has one in the cluster, with a durable state.
 *
 * @param setup runs when an entity starts on a node, and again at each restart
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function entity<P>(
  protocol: Protocol<P>,
  setup: (context: EntityContext<P>) => Handlers<P>,
  options?: EntityOptions<P>,
): Entity<P> {
  // An actor has the same arguments, and checks them.
  const { id, options: checked } = actor<P>(protocol, setup as (context: Context<P>) => never, options)
  return { id, setup, options: checked }
}
