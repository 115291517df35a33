import { AddressInUseError, type Clock, InvalidOptionError, type Random, type Transport } from '@troupe/core'
import { is, requireOptions } from '@troupe/core/internal/kernel'
import { type Conditions, conditionsOf, type LinkModel } from './link-model.ts'
import { type MessageFault, type NetworkEvent, NetworkLog } from './network-event.ts'
import { type PartitionOptions, partitionOf } from './partition.ts'
import { Route } from './route.ts'
import { SimulatedTransport } from './simulated-transport.ts'

/** Options of {@link simulatedNetwork}. */
export interface SimulatedNetworkOptions {
  /**
   * Source of all random draws, in a stream `net:a>b` for each direction. The same seed repeats the run. The draws for a frame depend
   * only on the seed, the direction and the frame's number, so removing one fault leaves the other draws unchanged.
   */
  readonly random: Random
  /** How links behave. Default: ordered, with 0.5 ms latency and 1.5 ms more on average, without faults. */
  readonly model?: LinkModel
  /** Clock for all frames on their way. Default: the clock of each receiver. */
  readonly clock?: Clock
  /** Called at once for each event. It must not throw, nor call the network. */
  readonly observe?: (event: NetworkEvent) => void
  /** Returns the fault of the n-th frame from one node to another. Called once for each frame. */
  readonly faults?: (from: string, to: string, n: number) => MessageFault | null
}

/**
 * A network inside one process that simulates failures. Nodes have names: `a` listens at `sim://a`. A change of a
 * direction holds until its opposite is called, also for later links.
 */
export interface SimulatedNetwork {
  /**
   * Creates a transport of the node `name`, with the address `sim://NAME`. Each belongs to one system.
   *
   * @throws {InvalidOptionError} unless `name` is made of letters, digits, `.`, `_` and `-`
   */
  transport(name: string): Transport
  /**
   * Ends the process of a node, with all its unsent frames. The others learn that their links are lost after a latency
   * and the model's `detectMs`, but not while the way to them is cut. A new transport may take the address.
   */
  crash(name: string): void
  /**
   * Cuts one direction without telling either node. On ordered links frames wait, and so does the news of their end.
   * Datagrams are lost. Dials between the two time out, whichever node dials.
   */
  cut(from: string, to: string): void
  /** Opens the direction. Waiting frames arrive in order, after a latency and up to 0.2 s, as with TCP. */
  restore(from: string, to: string): void
  /** Cuts all directions between different groups. Nodes in no group keep all their connections. */
  partition(groups: readonly (readonly string[])[], options?: PartitionOptions): void
  /** Restores, releases and unclogs all directions. Models stay. */
  heal(): void
  /** Makes frames from one node to another take the model's `clogMs` longer, on average. */
  clog(from: string, to: string): void
  /** Ends a {@link clog}. Frames on their way keep their latency. */
  unclog(from: string, to: string): void
  /** Delays all frames until {@link release}. Then they arrive at once, in order. */
  hold(from: string, to: string): void
  release(from: string, to: string): void
  /**
   * Breaks the connections between two nodes. Frames on their way are lost, and the nodes learn of it at different
   * times.
   */
  reset(a: string, b: string): void
  /**
   * Replaces the whole model, for frames that are sent from now on.
   *
   * @param from default: every node
   * @param to default: every node
   * @throws {UnknownOptionError | InvalidOptionError}
   */
  setModel(model: LinkModel, from?: string, to?: string): void
  /** Number of frames on their way. O(links). */
  readonly inFlight: number
}

/**
 * Creates an empty network.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function simulatedNetwork(options: SimulatedNetworkOptions): SimulatedNetwork {
  const required = { random: is.objectWith('a random number generator', 'next', 'below', 'stream') }
  requireOptions('simulatedNetwork', options, required, {
    model: is.object,
    clock: is.objectWith('a clock', 'now'),
    observe: is.function,
    faults: is.function,
  })
  return new Network(options)
}

/** Where a model applies. The last rule that fits wins. */
interface Rule {
  readonly from: string | undefined
  readonly to: string | undefined
  readonly conditions: Conditions
}

/** The network behind {@link simulatedNetwork}, as its transports use it. */
export class Network implements SimulatedNetwork {
  readonly log: NetworkLog
  readonly clock: Clock | null
  readonly #random: Random
  readonly #transports = new Map<string, SimulatedTransport[]>()
  readonly #routes = new Map<string, Map<string, Route>>()
  #rules: Rule[]
  #links = 0

  constructor({ random, model, clock, observe, faults }: SimulatedNetworkOptions) {
    this.#random = random
    this.clock = clock ?? null
    this.log = new NetworkLog(observe ?? null, faults ?? null)
    this.#rules = [{ from: undefined, to: undefined, conditions: conditionsOf(model) }]
  }

  get inFlight(): number {
    let frames = 0
    for (const route of this.#everyRoute()) for (const end of route.ends) frames += end.inFlight
    return frames
  }

  transport(name: string): Transport {
    const transport = new SimulatedTransport(this, checkName(name))
    const transports = this.#transports.get(name)
    if (transports === undefined) this.#transports.set(name, [transport])
    else transports.push(transport)
    return transport
  }

  crash(name: string): void {
    for (const transport of this.#transports.get(checkName(name)) ?? []) transport.crash()
    this.#transports.delete(name)
  }

  cut(from: string, to: string): void {
    this.route(from, to).cut()
  }

  restore(from: string, to: string): void {
    this.route(from, to).restore()
  }

  partition(groups: readonly (readonly string[])[], options: PartitionOptions = {}): void {
    for (const [from, to] of partitionOf(groups, options)) this.cut(from, to)
  }

  heal(): void {
    for (const route of this.#everyRoute()) {
      route.isClogged = false
      route.restore()
      route.release()
    }
  }

  clog(from: string, to: string): void {
    this.route(from, to).isClogged = true
  }

  unclog(from: string, to: string): void {
    this.route(from, to).isClogged = false
  }

  hold(from: string, to: string): void {
    this.route(from, to).hold()
  }

  release(from: string, to: string): void {
    this.route(from, to).release()
  }

  reset(a: string, b: string): void {
    // Each link has one end on this route, which breaks both.
    for (const end of [...this.route(a, b).ends]) end.reset()
  }

  setModel(model: LinkModel, from?: string, to?: string): void {
    const rule = { from, to, conditions: conditionsOf(model) }
    if (from === undefined && to === undefined) this.#rules = []
    this.#rules.push(rule)
    for (const route of this.#everyRoute()) if (fits(rule, route)) route.conditions = rule.conditions
  }

  route(from: string, to: string): Route {
    return this.#routes.get(from)?.get(to) ?? this.#newRoute(checkName(from), checkName(to))
  }

  /** @throws {AddressInUseError} */
  claim(transport: SimulatedTransport): void {
    if (this.listener(transport.node) !== null) throw new AddressInUseError(transport.address)
  }

  listener(name: string): SimulatedTransport | null {
    return this.#transports.get(name)?.find((transport) => transport.isListening) ?? null
  }

  nextLink(): number {
    return ++this.#links
  }

  #newRoute(from: string, to: string): Route {
    const { conditions } = this.#rules.findLast((rule) => fits(rule, { from, to }))!
    const route = new Route(from, to, conditions, this.#random)
    const routes = this.#routes.get(from)
    if (routes === undefined) this.#routes.set(from, new Map([[to, route]]))
    else routes.set(to, route)
    return route
  }

  *#everyRoute(): Iterable<Route> {
    for (const routes of this.#routes.values()) yield* routes.values()
  }
}

function fits(rule: Rule, { from, to }: { readonly from: string; readonly to: string }): boolean {
  return (rule.from ?? from) === from && (rule.to ?? to) === to
}

function checkName(name: string): string {
  if (typeof name === 'string' && /^[\w.-]+$/.test(name)) return name
  throw new InvalidOptionError('simulated network', 'name', 'the name of a node, such as "a" for sim://a', name)
}
