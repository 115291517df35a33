import { InvalidOptionError } from '@troupe/core'
import type { ClientOptions, ClientSystem } from '@troupe/core/client'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import type { LinkModel } from '@troupe/transport-memory/simulated'
import type { Checker } from '../checkers/checker.ts'
import type { HistoryEvent } from '../checkers/history.ts'
import { FAULT_KINDS, type FaultOptions } from '../nemesis/fault-options.ts'
import type { SimulatedClient } from './simulated-client.ts'
import type { SimulatedCluster } from './simulated-cluster.ts'
import type { SimulatedNode } from './simulated-node.ts'

/**
 * A cluster, its clients, and the properties that must hold. Together with a seed it determines a run of `simulate`.
 */
export interface Scenario {
  /** Used in reports and file names. */
  readonly name: string
  /**
   * Number of nodes, which are called n1, n2, ...; or a range from which the seed chooses; or their names. Default 3.
   */
  readonly nodes?: number | readonly string[] | NodeRange
  /** Duration of the phase in which faults occur and clients work, in virtual ms. Default 30,000. */
  readonly durationMs?: number
  /** Maximum time to converge after all faults are healed, and then for `settle`, in virtual ms. Default 30,000. */
  readonly convergeMs?: number
  /**
   * The program of a node, called at each start: at the beginning, and after a crash, a wipe or an upgrade. If it
   * rejects because its disk fails, the process ends and starts again a second later. Any other rejection is a
   * violation.
   */
  start(node: SimulatedNode): unknown
  /**
   * Number of clients, which are called c1, c2, ... Each has a machine of its own, which can be cut off too. Default 0.
   */
  readonly clients?: number
  /**
   * Runs the clients as web pages do, on the runtime of `troupe/client`: they reach only what the nodes have in `expose`.
   * An object holds options of their `createSystem`, such as `secret`. A function returns them for a client's name.
   * Default false: each client is a node.
   */
  readonly realClients?: boolean | Partial<ClientOptions> | ((name: string) => Partial<ClientOptions>)
  /**
   * One or a few operations of a client. Called in a loop with pauses, until the phase with faults ends. It may reject
   * with an `AskError`, an `OfferError` or a `ServiceNotFoundError`; any other error is a violation.
   */
  client?(client: SimulatedClient): Promise<void>
  /** Mean pause of a client between two calls, in virtual ms. Default 100. */
  readonly thinkMs?: number
  /** The faults that a seed may choose. Default: those of networks, processes and honest disks. `false`: none. */
  readonly faults?: FaultOptions | false
  /**
   * Work of an operator, by name, such as a backup or a change of the cluster's size. The fault `procedure` runs one at a time, amid
   * the other faults. It must not reject, and must end within `convergeMs` after all faults are healed. A procedure never overlaps with
   * a `wipe`, or with a mistake such as `lost-files`. It can use `stop`, `boot`, `files` and `setFiles` of `cluster.world`.
   */
  readonly procedures?: Readonly<Record<string, (cluster: SimulatedCluster) => Promise<void>>>
  /** Model of the links. Default: drawn from the seed. */
  readonly network?: LinkModel
  /**
   * Nodes that start again at the end of the faults: `all`, or a `majority` chosen by the seed, while the others stay
   * down. `converged` and `settle` then see only that majority. Default `all`.
   */
  readonly heals?: 'all' | 'majority'
  /** Returns the name of the current leader, or null, so that a partition can isolate it. */
  leader?(cluster: SimulatedCluster): string | null
  /**
   * Checks a property that must always hold. Called after each fault and every 100 ms. Returns null, or the problem as
   * a text or {@link Wrong}.
   *
   * ```ts
   * invariant({ history }) {
   *   const tickets = history.flatMap(({ type, value }) => (type === 'ok' ? [value] : []))
   *   return new Set(tickets).size === tickets.length ? null : 'a ticket was issued twice'
   * }
   * ```
   */
  invariant?(cluster: SimulatedCluster): string | Wrong | null
  /** Must return true some time after all faults are healed. Called every 100 ms, once all nodes have started. */
  converged?(cluster: SimulatedCluster): boolean | Promise<boolean>
  /** Check the history of the clients at the end. */
  readonly checkers?: readonly Checker[]
  /** Uses the cluster after it has converged, with new operations and final reads. It must not reject. */
  settle?(cluster: SimulatedCluster): Promise<void>
}

/** A scenario whose clients have the system of a page. */
interface WithRealClients extends Omit<Scenario, 'client'> {
  readonly realClients: Exclude<Scenario['realClients'], false | undefined>
  client?(client: SimulatedClient<ClientSystem>): Promise<void>
}

/** A violated invariant. */
export interface Wrong {
  /** Description of the problem. */
  readonly message: string
  /** Events of the history that show it, invokes and ends. Timelines and diagrams highlight these operations. */
  readonly conflict: readonly HistoryEvent[]
}

/** A range of cluster sizes, both ends included. */
export interface NodeRange {
  readonly min: number
  readonly max: number
}

/**
 * Checks a scenario, and returns it.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function scenario(options: WithRealClients): Scenario
export function scenario(options: Scenario): Scenario
export function scenario(options: Scenario): Scenario {
  for (const option of ['name', 'start'] as const) {
    if (options?.[option] === undefined) throw new InvalidOptionError('scenario', option, 'given', undefined)
  }
  checkOptions('scenario', options, {
    name: is.string,
    nodes: checkNodes,
    durationMs: is.integer(1),
    convergeMs: is.integer(1),
    start: is.function,
    clients: is.integer(0),
    realClients: (value) =>
      ['boolean', 'function'].includes(typeof value) || is.object(value) === null
        ? null
        : 'true, false, or client options, or a function that returns them',
    client: is.function,
    thinkMs: is.integer(0),
    faults: (value) => (value === false ? null : is.object(value)),
    procedures: (value) =>
      is.object(value) === null && Object.values(value as object).every((each) => typeof each === 'function')
        ? null
        : 'an object of functions',
    network: is.object,
    heals: is.oneOf('all', 'majority'),
    leader: is.function,
    invariant: is.function,
    converged: is.function,
    checkers: checkCheckers,
    settle: is.function,
  })
  if (options.faults !== false) {
    checkOptions('faults', options.faults, {
      kinds: kindsOf(FAULT_KINDS),
      maxDown: is.integer(0),
      meanGapMs: is.integer(1),
      afterMs: is.integer(0),
      versions: is.array,
      messages: is.array,
    })
  }
  if (options.client !== undefined && options.clients === undefined) {
    throw new InvalidOptionError('scenario', 'clients', 'the number of clients when "client" is set', undefined)
  }
  if ((options.clients ?? 0) > 0 && options.client === undefined) {
    throw new InvalidOptionError('scenario', 'client', 'set when "clients" is set', undefined)
  }
  return options
}

function checkNodes(value: unknown): string | null {
  const expected = 'a number of at least 1, a list of unique names, or { min, max }'
  if (typeof value === 'number') return is.integer(1)(value) === null ? null : expected
  if (Array.isArray(value)) {
    const names = value.every((name) => is.string(name) === null) && new Set(value).size === value.length
    return names && value.length > 0 ? null : expected
  }
  const { min, max } = (value ?? {}) as Partial<Record<string, unknown>>
  return is.integer(1)(min) === null && is.integer(Number(min))(max) === null ? null : expected
}

function checkCheckers(value: unknown): string | null {
  const isChecker = (each: unknown): boolean => is.objectWith('a checker', 'check')(each) === null
  if (Array.isArray(value) && value.every(isChecker)) return null
  return 'a list of checkers (objects with a check method), such as [linearizable(registerModel())] or [sessions()]'
}

function kindsOf(known: readonly string[]): (value: unknown) => string | null {
  return (value) => {
    const expected = `a subset of ${known.join(', ')}`
    if (!Array.isArray(value)) return expected
    const unknown = value.find((kind) => !known.includes(kind))
    return unknown === undefined ? null : `${expected} ("${String(unknown)}" is unknown)`
  }
}
