import type { ActorSystem, Clock, Random, Runtime } from '@troupe/core'
import type { ClientSystem } from '@troupe/core/client'
import type { OperationOptions, Operations } from './operations.ts'
import type { SimulatedNode } from './simulated-node.ts'

/** A client of a simulated cluster, on a machine of its own. */
export class SimulatedClient<System extends ClientSystem = ActorSystem> {
  readonly name: string
  /** A system that connects to all reachable nodes: that of a node, or with `realClients` that of a page. */
  readonly system: System
  readonly random: Random
  readonly runtime: Runtime
  /** Addresses of the cluster's nodes. */
  readonly addresses: readonly string[]
  readonly #operations: Operations
  readonly #unique: () => number
  readonly #node: SimulatedNode

  constructor(node: SimulatedNode, system: System, operations: Operations, unique: () => number) {
    this.name = node.name
    this.system = system
    this.random = node.random
    this.runtime = node.runtime
    this.addresses = node.others
    this.#operations = operations
    this.#unique = unique
    this.#node = node
  }

  /**
   * Runs an operation and records it: the invoke, and then `ok` with the result of `run`; `fail` if it certainly had no
   * effect, which is an error with outcome `not-sent` or any error of a read; otherwise `info`.
   *
   * @param f the operation as checkers know it, such as `read`, `write` or `cas`
   * @returns the result of `run`; undefined when it rejects
   */
  operation<T>(f: string, options: OperationOptions, run: () => Promise<T>): Promise<T | undefined> {
    return this.#operations.operation(f, options, run)
  }

  /** Adds a note to the history. See `SimulatedNode.note`. */
  note(f: string, value?: unknown): void {
    this.#node.note(f, value)
  }

  /** Returns an object that lives outside of all machines. Nodes and clients share it. See `SimulatedNode.outside`. */
  outside<T extends object>(make: (clock: Clock) => T): T {
    return this.#node.outside(make)
  }

  /** Returns a number that is unique in the run, from 1. Use it for values whose writer must be identifiable. */
  unique(): number {
    return this.#unique()
  }
}
