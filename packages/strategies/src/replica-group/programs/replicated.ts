import {
  type Clock,
  type Forwarded,
  InvalidOptionError,
  type MessageName,
  type Payload,
  type Protocol,
  type Random,
} from '@troupe/core'
import type { OutputOwner } from '@troupe/core/internal/kernel'
import type { AlarmOptions, AlarmTime, PendingAlarm } from '../../time/alarms.ts'
import type { ReplicaGroupStatus } from '../status.ts'
import type { VersionOptions } from './versions.ts'

/** The definition of a replicated actor. Pass it to `replicaGroup`. */
export interface Replicated<P> extends Protocol<P> {
  readonly replicate: (context: AnyContext) => object
}

type AnyProtocol = Record<string, (payload: unknown) => unknown>
export type AnyContext = ReplicatedContext<AnyProtocol>

/** The context of a replicated actor. A write takes effect only through the state, alarms, outputs and its result. */
export interface ReplicatedContext<P = unknown> extends OutputOwner<P> {
  /**
   * The state, as plain data. Change it in place, in handlers that are no `query`. Call it once, in the setup.
   *
   * @param initial the state of a new group. It also supplies the fields that a saved state lacks
   */
  state<S extends object>(initial: S, options?: VersionOptions<S>): S
  /** The group's version. It is lower than that of this code until all nodes are updated. */
  readonly version: number
  /**
   * Both methods return the time at which the primary accepted the write, in ms since 1970. That time never goes back, and the other
   * nodes outvote a wrong clock. A query gets the time of its replica, if that is later.
   */
  readonly clock: Clock
  /** Repeats its numbers in a simulation. They are predictable, so use them for no secret. */
  readonly random: Random
  /**
   * Schedules a message to this actor, which takes effect once, on whichever replica is the primary by then. If its handler throws, it is
   * retried. It replaces an alarm with the same message and `id`. An alarm in the setup is set once, however often the setup runs.
   *
   * @throws {InvalidOptionError | UnknownOptionError | NotSerializableError}
   */
  alarm<K extends MessageName<P>>(
    name: K,
    time: AlarmTime & Omit<AlarmOptions<P, K>, 'timeoutMs'>,
    ...payload: Payload<P, K>
  ): void
  /** Deletes an alarm without an `id`. */
  alarm(name: MessageName<P>, time: null): void
  /** Deletes an alarm. @returns whether there was one */
  cancel(name: MessageName<P>, id?: string | null): boolean
  /** The alarms that are set, earliest first. */
  alarms(): PendingAlarm<P>[]
  /** A deep copy of a value that may contain parts of the state. Use it in place of `structuredClone`. */
  copy<T>(value: T): T
  /** Refuses the request on purpose, with an error that clients may read. Unlike a throw, it keeps the handler's changes, and is not logged. */
  replyError(error: unknown): Forwarded
}

/** The message that the ref of a replicated actor has beside its protocol. */
export interface ReplicatedStatus {
  $status: () => ReplicaGroupStatus
}

/** One synchronous function per message. */
type ReplicatedHandlers<P> = {
  [K in keyof P]: P[K] extends (...args: infer A) => infer R
    ? ((...args: A) => Awaited<R>) | ((...args: A) => Awaited<R> | Forwarded)
    : unknown
}

/**
 * Defines an actor whose state is replicated. A handler that is no `query` runs once, on the primary, and the replicas get its changes.
 * Handlers are synchronous. One that throws changes nothing.
 *
 * ```ts
 * const office = replicated(Office, (ctx) => {
 *   const state = ctx.state({ guests: new Map<string, string>() })
 *   return {
 *     sell: ({ seat, guest }) => void state.guests.set(seat, guest),
 *     guestOf: query((seat) => state.guests.get(seat)),
 *   }
 * })
 * ```
 * @param setup runs whenever a replica loads a state. It may take objects out of the state, but no values
 * @throws {InvalidOptionError}
 */
export function replicated<P>(
  protocol: Protocol<P>,
  setup: (context: ReplicatedContext<P>) => ReplicatedHandlers<NoInfer<P>>,
): Replicated<P> {
  const id: unknown = protocol?.id
  if (typeof id !== 'string')
    throw new InvalidOptionError('replicated', 'protocol', 'created by protocol(...)', protocol)
  if (typeof setup !== 'function')
    throw new InvalidOptionError(`replicated "${id}"`, 'setup', 'a function that returns the handlers', setup)
  return { id, replicate: setup as Replicated<P>['replicate'] }
}

export function isReplicated(value: unknown): value is Replicated<unknown> {
  return typeof value === 'object' && value !== null && 'replicate' in value && typeof value.replicate === 'function'
}
