import type { ActorSystem, MessageName, Payload, Ref, Reply } from '@troupe/core'
import type { ManualRuntime } from '@troupe/core/testing'
import type { Anything, Probe, ProbeAnswer } from '../probe.ts'
import type { Effect } from './effect.ts'

/** Messages that an actor has handled, and their effects. */
export interface Behaviour {
  /**
   * Handled messages, in order, including those it sent itself, timer messages and notices. A message that returns from
   * a stash is not repeated.
   */
  readonly handled: readonly { readonly name: string; readonly payload: unknown }[]
  /** Effects since the previous call, in order. */
  readonly effects: readonly Effect[]
}

/** Result of one message. */
export interface Handled<R> extends Behaviour {
  /**
   * `replied`: with `reply`. `failed`: the handler threw `error`, and the supervision has decided. `refused`: it
   * answered with `error` on purpose. `waiting`: its promise is pending, or it will answer later. `abandoned`: the
   * actor stopped or restarted before it answered.
   */
  readonly outcome: 'replied' | 'failed' | 'refused' | 'waiting' | 'abandoned'
  /** Its answer; undefined unless it replied. */
  readonly reply: R | undefined
  /** The error if it failed or refused; null otherwise. */
  readonly error: Error | null
  /** Resolves with its answer, even one that it gives later. Rejects like an `ask`. */
  readonly answer: Promise<R>
}

/** An actor that runs alone, under the control of a test. */
export interface Alone<P> extends AsyncDisposable {
  /**
   * Ref of the actor, to pass to others. Messages sent with it are recorded as effects of the actor, so the test sends
   * its own with `handle`.
   */
  readonly ref: Ref<P>
  readonly runtime: ManualRuntime
  /** The system around it, for rare needs such as `find`, `register` and `snapshot`. */
  readonly system: ActorSystem
  /** Messages and effects of its set-up. */
  readonly started: Behaviour
  /**
   * Sends it a request, and runs everything it causes without advancing time.
   *
   * @returns rejects with {@link AskError} when it has no such handler, or has stopped
   */
  handle<K extends MessageName<P>>(name: K, ...payload: Payload<P, K>): Promise<Handled<Reply<P, K>>>
  /** Advances time. Timers fire when they are due. */
  advance(ms: number): Promise<Behaviour>
  /**
   * Starts a probe below `/user` for the actor to talk to, and returns it; pass its ref on. The same name returns the
   * same probe.
   *
   * @param answer answers requests. Default: they wait for `reply`
   */
  standIn<Q = Anything>(name: string, answer?: ProbeAnswer): Probe<Q>
  /**
   * Returns the probe that replaces its latest child of that name.
   *
   * @throws {ProbeError} when it has started none
   */
  child<Q = Anything>(name: string): Probe<Q>
  /** Stops the actor and its system, as the end of `await using` does. @returns what it did in the meantime */
  stop(): Promise<Behaviour>
}

/** Starts a probe, as {@link Alone.standIn} does. */
export type StandIn = <Q = Anything>(name: string, answer?: ProbeAnswer) => Probe<Q>
