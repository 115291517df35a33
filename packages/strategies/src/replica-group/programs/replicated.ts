import { type Clock, InvalidOptionError, type Protocol, type Random } from '@troupe/core'
import type { ReplicaGroupStatus } from '../status.ts'
import type { VersionOptions } from './versions.ts'

/** The definition of a replicated actor. Pass it to `replicaGroup`. */
export interface Replicated<P> extends Protocol<P> {
  readonly replicate: (context: ReplicatedContext) => object
}

/** The context of a replicated actor. It has no effects, because each replica runs each write, and runs it again after a restart. */
export interface ReplicatedContext {
  /**
   * The state, as plain data. Change it in place, in handlers that are no `query`. Call it once, in the setup.
   *
   * @param initial the state of a new group. It also supplies the fields that a saved state lacks
   */
  state<S extends object>(initial: S, options?: VersionOptions<S>): S
  /** The group's version, which is the same for a write on all replicas. It is lower than that of this code until all nodes are updated. */
  readonly version: number
  /**
   * Both methods return the primary's time when it accepted the write, in ms since 1970. That time never goes back. A query gets the
   * time of its replica, if that is later.
   */
  readonly clock: Clock
  /** Gives a write the same numbers on all replicas. They are predictable, so use them for no secret. */
  readonly random: Random
}

/** The message that the ref of a replicated actor has beside its protocol. */
export interface ReplicatedStatus {
  $status: () => ReplicaGroupStatus
}

/** One synchronous function per message. */
type ReplicatedHandlers<P> = {
  [K in keyof P]: P[K] extends (...args: infer A) => infer R ? (...args: A) => Awaited<R> : unknown
}

/**
 * Defines an actor whose state is replicated. Each replica runs each handler that is no `query`, so handlers must be synchronous, and
 * depend only on their payload and their context. A handler that throws must do so before it changes the state.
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
 * @param setup runs whenever a replica loads a state
 * @throws {InvalidOptionError}
 */
export function replicated<P>(
  protocol: Protocol<P>,
  setup: (context: ReplicatedContext) => ReplicatedHandlers<NoInfer<P>>,
): Replicated<P> {
  const id: unknown = protocol?.id
  if (typeof id !== 'string')
    throw new InvalidOptionError('replicated', 'protocol', 'created by protocol(...)', protocol)
  if (typeof setup !== 'function')
    throw new InvalidOptionError(`replicated "${id}"`, 'setup', 'a function that returns the handlers', setup)
  return { id, replicate: setup }
}

export function isReplicated(value: unknown): value is Replicated<unknown> {
  return typeof value === 'object' && value !== null && 'replicate' in value && typeof value.replicate === 'function'
}
