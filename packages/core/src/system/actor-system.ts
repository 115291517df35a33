/// <reference lib="esnext.disposable" preserve="true" />

import type { Cancellable, Clock } from '../host/runtime.ts'
import type { Actor, FindOptions, SpawnArgs } from '../kernel/actor/context.ts'
import type { Logger } from '../kernel/actor/logger.ts'
import type { Protocol } from '../kernel/actor/protocol.ts'
import type { AnyRef, Ref } from '../kernel/actor/ref.ts'
import type { Revoked } from '../kernel/ask/caller.ts'
import type { StopOptions } from '../kernel/cell/life.ts'
import type { SystemEvents } from './events.ts'
import type { ActorSnapshot, Inspection, InspectOptions, StateLimits } from './inspector.ts'
import type { Member } from './members.ts'
import type { Peer } from './peers.ts'
import type { ReadyOptions } from './ready.ts'
import type { SystemStats } from './reports.ts'
import type { StopPhase } from './stop-phases.ts'

/** Options of {@link ActorSystem.connect}. */
export interface ConnectOptions {
  /** How long to try, in ms. Default: the system's `askTimeoutMs`, 5,000. */
  readonly timeoutMs?: number
}

/** An object that each system has once, defined by {@link extension}. */
export interface Extension<T> {
  readonly id: string
  create(system: ActorSystem): T
  readonly close: ((instance: T) => void | Promise<void>) | null
}

/** One node: actors, their names, and connections to other nodes. Made by {@link createSystem}. */
export interface ActorSystem {
  readonly name: string
  /** Identity of this run, 21 random characters. It changes when the node rejoins after it was marked as down. */
  readonly uid: string
  /** The address of this node; an empty string if it does not listen. */
  readonly address: string
  readonly clock: Clock
  readonly events: SystemEvents
  /** Writes to the same log as the actors, under the path `/`. */
  readonly log: Logger
  /** The nodes that are connected now. */
  readonly peers: readonly Peer[]
  /** The members of the cluster as this node sees it, including itself, the oldest first. Empty without `membership`. */
  readonly members: readonly Member[]
  /** Whether {@link stop} has completed. The event `system-stopped` marks that moment. */
  readonly stopped: boolean

  /** Starts an actor below `/user`. @throws {NameTakenError | SystemStoppedError} */
  spawn<P, A, Given = never>(actor: Actor<P, A>, ...options: SpawnArgs<A, Given>): Ref<P>
  /**
   * Registers an actor of this node under a protocol until it ends. All connected nodes can find it.
   *
   * @throws {InvalidOptionError} for a ref to an actor of another node
   */
  register<P>(protocol: Protocol<P>, ref: Ref<P>): void
  /**
   * Finds an actor registered under a protocol, one of this node if there is one. Waits until there is one.
   *
   * @returns rejects with {@link ServiceNotFoundError} at the timeout, and with {@link SystemStoppedError} when the system
   *   stops before
   */
  find<P>(protocol: Protocol<P>, options?: FindOptions): Promise<Ref<P>>
  /** All known actors registered under a protocol, those of this node first. */
  findAll<P>(protocol: Protocol<P>): readonly Ref<P>[]
  /**
   * Connects to the node at `address`. Tries again until it answers or the timeout is reached. A client connects there again after
   * each lost connection, as with `seeds`.
   *
   * @throws {DialError} when no node has answered; {@link RefusedError} or {@link ProtocolMismatchError} at once
   */
  connect(address: string, options?: ConnectOptions): Promise<Peer>
  /**
   * Waits for a number of nodes, including this one. With `membership` it counts the members that are up and can be reached;
   * without it, this node and those it is connected to.
   *
   * @returns rejects with {@link NotReadyError} at the timeout, and with {@link SystemStoppedError} when the system stops; both
   *   name the nodes that are there
   */
  ready(options?: ReadyOptions): Promise<void>
  /**
   * Disconnects the clients of a caller, or of one of its sessions, on all nodes, and marks them as down. Invalidate their
   * credentials first, because `admit` alone decides on new clients. Nodes that join within 10 minutes also apply the revocation.
   *
   * @returns resolves when each known node has confirmed it or is down, and not while this node rejoins; rejects with
   *   {@link SystemStoppedError} if this node stops first
   */
  revoke(caller: Revoked): Promise<void>
  /**
   * Runs `task` once, `delayMs` from now, unless the system has stopped by then. Its errors go to the log. In an actor use
   * `ctx.after`, which ends with the actor.
   *
   * @param delayMs a negative one counts as 0; Infinity is never. A delay of 0 does not wait for fake timers
   * @throws {InvalidOptionError} unless `delayMs` is a number
   */
  after(delayMs: number, task: () => void): Cancellable
  /** Resolves once all pending promise reactions, timers and I/O have had a turn, like `setImmediate`. A simulation controls it. */
  yield(): Promise<void>
  /** Stops an actor of this node below `/user`. Resolves when it has ended. @throws {InvalidOptionError} for any other */
  stop(ref: AnyRef, options?: StopOptions): Promise<void>
  /**
   * Stops the system in this order: the HTTP requests of `startServer`; tasks `before-stop`; workers, jobs and shards; all actors
   * below `/user`, the last one started first; tasks `actors-stopped`; the connections; tasks `connections-closed`; the
   * extensions. Never rejects: a step that fails or exceeds its time limit is reported, and the stop continues. Later calls join the same stop.
   */
  stop(): Promise<void>
  /** Stops the system, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
  /**
   * Runs `task` in a phase of the stop, concurrently with the others of that phase. If it fails or exceeds
   * `stopPhaseTimeoutMs`, that is reported as the event `stop-task-failed`, and the stop continues.
   *
   * @param name for reports
   * @param options `timeoutMs` replaces `stopPhaseTimeoutMs` for this task. A node that is marked as down ignores a longer one
   * @returns removes the task
   * @throws {SystemStoppedError} when that phase is over
   */
  onStop(
    phase: StopPhase,
    name: string,
    task: () => void | Promise<void>,
    options?: { readonly timeoutMs?: number },
  ): () => void

  /** The system's instance of an extension. The first call makes it. @throws the errors of its `create` */
  extension<T>(extension: Extension<T>): T

  /**
   * Lists the actors of this node in pages of 100 by default, and 1,000 at most. It sends no messages, so no actor can delay it.
   * It takes about 1 us per listed actor, and 10 ns for each sibling before the first one.
   */
  inspect(options?: InspectOptions): Inspection
  /**
   * Shows one actor of this node and its state: the result of its method `[inspect]`, or the public fields of its handlers.
   *
   * @param limits for the size of the state
   * @returns null if the actor has ended
   * @throws {InvalidOptionError} for a ref to an actor of another node
   */
  snapshot(ref: AnyRef, limits?: StateLimits): ActorSnapshot | null
  /**
   * Suspends an actor of this node: its messages wait, beginning with the next one. The running handler continues. The actor can
   * be stopped, and stays suspended over restarts.
   *
   * @returns false if the actor has ended
   * @throws {InvalidOptionError} for a ref to an actor of another node
   */
  suspend(ref: AnyRef): boolean
  /** Resumes a suspended actor. Does nothing to any other. @returns false if the actor has ended */
  resume(ref: AnyRef): boolean
  /** Counts of this node since its start. */
  stats(): SystemStats
}
