import { type ActorSystem, AskError, OfferError } from '@troupe/core'
import { ServiceNotFoundError } from '@troupe/core/internal/kernel'
import { crashClass, stackOf } from './crash-class.ts'
import { Operations } from './operations.ts'
import type { Scenario } from './scenario.ts'
import { SimulatedClient } from './simulated-client.ts'
import type { SimulatedNode } from './simulated-node.ts'
import type { Violation } from './violation.ts'
import type { World } from './world.ts'

/** Errors that are normal during faults. The client tries again. */
const EXPECTED_ERRORS = [AskError, OfferError, ServiceNotFoundError]
const DEFAULT_THINK_MS = 100
/** Grace period of a lost connection, in ms. It is longer than any run, so that clients never count a node as down. */
const CLIENT_GRACE_MS = 86_400_000

/** Limits for the clients of a run. */
export interface ClientLimits {
  /** Maximum number of operations of all clients together. */
  readonly operations: number
  /** Numbers of operations to skip, from 1 in the order in which they begin. */
  readonly leftOut: ReadonlySet<number>
}

/** The clients of a run. Each has a machine of its own, and calls the scenario's `client` in a loop. */
export class Clients {
  readonly names: readonly string[]
  readonly #world: World
  readonly #scenario: Scenario
  readonly #limits: ClientLimits
  readonly #violate: (violation: Omit<Violation, 'atMs'>) => void
  readonly #operations: Operations[] = []
  /** The recorders of the clients, without that of `settle`. */
  readonly #ofClients: Operations[] = []
  /** Message of the first rejection of the scenario's `client`. */
  rejection: string | null = null
  /** Whether a call of the scenario's `client` has resolved. */
  #hasResolved = false
  /** Whether new operations may begin. */
  #isOpen = true
  #begun = 0
  #parts = 0
  #unique = 0

  constructor(
    world: World,
    scenario: Scenario,
    names: readonly string[],
    limits: ClientLimits,
    violate: (violation: Omit<Violation, 'atMs'>) => void,
  ) {
    this.#world = world
    this.#scenario = scenario
    this.names = names
    this.#limits = limits
    this.#violate = violate
    for (const name of names) this.#add(name)
  }

  /** Number of operations begun so far, including skipped ones. */
  get count(): number {
    return this.#operations.reduce((sum, { count }) => sum + count, this.#parts)
  }

  /** Whether the clients have tried and got no answer. Without their operations, those of `settle` decide. */
  get isUnanswered(): boolean {
    if (this.#ofClients.some(({ count }) => count > 0)) return this.#ofClients.every(({ ok }) => ok === 0)
    if (this.rejection !== null && !this.#hasResolved) return true
    return this.count > 0 && this.#operations.every(({ ok }) => ok === 0)
  }

  /** Stops clients from beginning new operations. */
  close(): void {
    this.#isOpen = false
  }

  /** Returns a number that is unique in the run. */
  unique(): number {
    return ++this.#unique
  }

  /** Counts a part of a generated input as an operation. @returns whether the limits keep it */
  keepsPart(): boolean {
    this.#parts++
    return ++this.#begun <= this.#limits.operations && !this.#limits.leftOut.has(this.#begun)
  }

  /** Creates a recorder of operations under the given process name. */
  recorder(name: string, isLeftOut: () => boolean = () => false): Operations {
    const world = this.#world
    const operations = new Operations(
      name,
      () => world.nowMs,
      (event) => {
        world.history.push(event)
        world.trace.operation(world.nowUs, name, event)
      },
      isLeftOut,
    )
    this.#operations.push(operations)
    return operations
  }

  #add(name: string): void {
    const operations = this.recorder(name, () => this.#limits.leftOut.has(++this.#begun))
    this.#ofClients.push(operations)
    const program = async (node: SimulatedNode): Promise<void> => {
      const system = await this.#createSystem(node)
      const end = system.events.subscribe((event) => {
        if (event.type !== 'link-refused' || event.code !== 'quarantined') return
        end()
        this.#restart(name)
      })
      const client = new SimulatedClient(node, system, operations, () => this.unique())
      // Not awaited, as the start of the client would otherwise never end.
      void this.#work(client)
    }
    this.#world.add(name, program, true)
  }

  async #createSystem(node: SimulatedNode): Promise<ActorSystem> {
    const { realClients = false } = this.#scenario
    const seeds = node.others
    if (realClients === false) return node.createSystem({ seeds, disconnectGraceMs: CLIENT_GRACE_MS })
    const options = typeof realClients === 'function' ? realClients(node.name) : realClients
    // `scenario` gives the `client` of such a scenario the narrower type.
    return (await node.createClient({ seeds, ...(options === true ? {} : options) })) as ActorSystem
  }

  /** Restarts a client that was quarantined, as a page reloads. */
  #restart(name: string): void {
    this.#world.at(this.#world.nowMs, () => {
      this.#world.crash(name)
      void this.#world.boot(name)
    })
  }

  /** Calls the scenario's `client` until time is up. Errors that are not normal during faults are violations. */
  async #work(client: SimulatedClient): Promise<void> {
    const { thinkMs = DEFAULT_THINK_MS } = this.#scenario
    const { scheduler } = client.runtime
    const pause = (): Promise<void> =>
      new Promise((resolve) => void scheduler.after(client.random.below(2 * thinkMs + 1), resolve))
    for (await pause(); this.#isOpen && this.count < this.#limits.operations; await pause()) {
      try {
        await this.#scenario.client?.(client)
        this.#hasResolved = true
      } catch (error) {
        if (EXPECTED_ERRORS.some((ErrorClass) => error instanceof ErrorClass)) {
          this.rejection ??= (error as Error).message
          continue
        }
        const message = `${stackOf(error)}\na client may reject only with an AskError, an OfferError or a ServiceNotFoundError`
        this.#violate({ kind: 'crash', name: crashClass('client', error), message, node: client.name })
        return
      }
    }
  }
}
