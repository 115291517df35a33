import type { SimulatedNetwork } from '@troupe/transport-memory/simulated'
import type { HistoryEvent } from '../checkers/history.ts'
import type { Clients } from './clients.ts'
import type { OperationOptions, Operations } from './operations.ts'
import type { SimulatedNode } from './simulated-node.ts'
import type { World } from './world.ts'

/** A simulated cluster as a whole, for code that runs outside of its machines. */
export class SimulatedCluster {
  readonly world: World
  readonly #operations: Operations
  readonly #clients: Clients

  constructor(world: World, operations: Operations, clients: Clients) {
    this.world = world
    this.#operations = operations
    this.#clients = clients
  }

  /** The nodes that are up and have started. */
  get nodes(): ReadonlyMap<string, SimulatedNode> {
    return this.world.nodes
  }

  get network(): SimulatedNetwork {
    return this.world.network
  }

  get nowMs(): number {
    return this.world.nowMs
  }

  /** History of the client operations so far. */
  get history(): readonly HistoryEvent[] {
    return this.world.history
  }

  /** Runs and records an operation like a client, under the process name `final`. */
  operation<T>(f: string, options: OperationOptions, run: () => Promise<T>): Promise<T | undefined> {
    return this.#operations.operation(f, options, run)
  }

  /** Returns a number that is unique in the run. */
  unique(): number {
    return this.#clients.unique()
  }

  /**
   * Returns the parts of a generated input that this run uses: all of them, unless a failure is being shrunk. Each part
   * counts as an operation, so the shrinker leaves out those that the violation does not need.
   */
  shrinkable<T>(parts: readonly T[]): T[] {
    return parts.filter(() => this.#clients.keepsPart())
  }

  /** Resolves when `ms` of virtual time have passed. */
  sleep(ms: number): Promise<void> {
    return this.world.sleep(ms)
  }
}
