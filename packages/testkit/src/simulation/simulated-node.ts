import type { ActorSystem, Clock, CreateSystemOptions, Disk, LogSink, Random, Runtime, Transport } from '@troupe/core'
import { type ClientOptions, type ClientSystem, createSystem as createClient } from '@troupe/core/client'
import { is, requireOptions } from '@troupe/core/internal/kernel'
import type { Dialect, WorkAtHand } from '@troupe/core/testing'
import { createSystemSpeaking, DIALECT, workAtHand } from '@troupe/core/testing/internal'
import type { Mistake } from '../nemesis/fault-options.ts'
import { NoNodeError } from './simulation-error.ts'

/** The parts of a {@link SimulatedNode}. */
export interface NodeParts {
  readonly name: string
  readonly runtime: Runtime
  readonly transport: Transport
  readonly address: string
  readonly others: readonly string[]
  readonly disk: Disk
  readonly random: Random
  readonly version: string
  readonly incarnation: number
  readonly mistake: Mistake | null
  readonly log: LogSink
  readonly compute: (ms: number) => void
  readonly exit: (why: string) => void
  readonly record: (f: string, value: unknown) => void
  readonly outside: <T extends object>(make: (clock: Clock) => T) => T
}

/** A node of a simulated cluster, from its start to its crash. */
export class SimulatedNode {
  readonly name: string
  readonly runtime: Runtime
  /** Its transport in the simulated network, for one system. */
  readonly transport: Transport
  readonly address: string
  /** Addresses of the other nodes, without clients. */
  readonly others: readonly string[]
  /** Its durable content survives a crash, but not a wipe. */
  readonly disk: Disk
  /** Random numbers for the program, different in each incarnation. */
  readonly random: Random
  /** Version of the last upgrade; `1` before the first. */
  readonly version: string
  /** Number of starts of the node, including this one. */
  readonly incarnation: number
  /** The fault of the operator that this process was started with. With `wrong-options` the program has to choose some. */
  readonly mistake: Mistake | null
  readonly #log: LogSink
  readonly #compute: (ms: number) => void
  readonly #exit: (why: string) => void
  readonly #record: (f: string, value: unknown) => void
  readonly #outside: <T extends object>(make: (clock: Clock) => T) => T
  #system: ActorSystem | null = null

  constructor(parts: NodeParts) {
    this.name = parts.name
    this.runtime = parts.runtime
    this.transport = parts.transport
    this.address = parts.address
    this.others = parts.others
    this.disk = parts.disk
    this.random = parts.random
    this.version = parts.version
    this.incarnation = parts.incarnation
    this.mistake = parts.mistake
    this.#log = parts.log
    this.#compute = parts.compute
    this.#exit = parts.exit
    this.#record = parts.record
    this.#outside = parts.outside
  }

  /**
   * Creates a system on this node: `createSystem` of core with `name`, `runtime`, `transport`, `log` and `messages:
   * 'encoded'` preset. Its log goes to the trace of the run.
   *
   * @param dialect version of the wire protocol, for clusters of several versions. Default: the current one
   */
  async createSystem(options: Partial<CreateSystemOptions> = {}, dialect: Dialect = DIALECT): Promise<ActorSystem> {
    const filled: CreateSystemOptions = {
      name: this.name,
      runtime: this.runtime,
      transport: this.transport,
      messages: 'encoded',
      log: this.#log,
      ...options,
    }
    this.#system = await createSystemSpeaking(filled, dialect)
    return this.#system
  }

  /**
   * Creates the system of a web page on this machine: `createSystem` of `troupe/client` with `name`, `runtime`,
   * `transport` and `log` preset. It reaches only what nodes have in `expose`.
   */
  createClient(options: Partial<ClientOptions> = {}): Promise<ClientSystem> {
    const { name, runtime, transport } = this
    return createClient({ name, runtime, transport, log: this.#log, ...options })
  }

  /**
   * Spends virtual CPU time on the single core of this node, in place of a computation. The node's clock advances by `ms`, and its
   * other work waits. Other nodes run meanwhile.
   *
   * @throws {InvalidOptionError} unless `ms` is a finite number, 0 or more
   */
  compute(ms: number): void {
    requireOptions('compute', { ms }, { ms: is.number(0) })
    this.#compute(ms)
  }

  /**
   * Ends the process, for example because its disk fails. It counts as a crash. A `simulate` run starts the process
   * again a second later, as a process manager would.
   *
   * @param why shown in the trace
   */
  exit(why: string): void {
    this.#exit(why)
  }

  /**
   * Adds a note to the history of the run, for a checker that knows it: an event `info` of the process `NAME:notes`. It
   * is stored outside of the node, and so survives a crash.
   *
   * @param value must not be changed afterwards
   */
  note(f: string, value?: unknown): void {
    this.#record(f, value)
  }

  /**
   * Returns an object that lives outside of all machines and is shared by the whole run, such as a database that no
   * fault affects. Latency and failures on the way to it are up to the program.
   *
   * @param make creates the object at the first call, with the clock of the run. The function itself identifies the
   *   object
   */
  outside<T extends object>(make: (clock: Clock) => T): T {
    return this.#outside(make)
  }

  /** The current work of its actors; null if it has no system yet. */
  get work(): WorkAtHand | null {
    return this.#system === null ? null : workAtHand(this.#system)
  }

  /** The latest system of this node. @throws {NoNodeError} when it has none yet */
  get system(): ActorSystem {
    if (this.#system === null)
      throw new NoNodeError(`node ${this.name} has no system: its program has not created one yet`)
    return this.#system
  }
}
