import { type ActorSystem, type CreateSystemOptions, protocol, type Ref, type SystemEvent } from '@troupe/core'
import type { ClientOptions, ClientSystem } from '@troupe/core/client'
import { internalsOf } from '@troupe/core/internal/operations'
import { type SimulatedNode, World } from '@troupe/testkit'
import { entityTypesOf } from '../entities/api/types.ts'
import type { RegionNode } from '../entities/region/region.ts'
import {
  type Entities,
  type EntitiesOptions,
  type EntityContext,
  type EntityOptions,
  entities,
  entity,
} from '../index.ts'
import type { Load } from '../rows/operations.ts'
import type { RowsClient } from '../shards/group-client.ts'

type AnyProtocol = Record<string, (payload?: unknown) => unknown>
type SetUp = (ctx: EntityContext<AnyProtocol>, node: string) => object

/** The node that only sends messages, in a cluster with several nodes. */
export const FRONT = 'front'
const PATIENT = { timeoutMs: 60_000 } as const

export interface ClusterOptions extends Omit<EntitiesOptions, 'inMemory'> {
  /** The nodes that run entities. Default: one, which is alone. */
  readonly nodes?: readonly string[]
  /** The types without a disk. */
  readonly inMemory?: readonly string[]
  readonly actor?: EntityOptions<AnyProtocol>
  /** false lets a library such as React use the host's clock. */
  readonly trap?: boolean
  /** Further options of each node. */
  readonly system?: Partial<CreateSystemOptions> | ((node: string) => Partial<CreateSystemOptions>)
}

/**
 * Nodes with several types of entities on virtual time. Entities are named `type/key`, or by a key of the first type.
 * `spread` is true by default, so that messages between types cross the network.
 */
export class EntityCluster {
  readonly world: World
  /** The warnings and errors of all nodes. */
  readonly log: string[] = []
  readonly events: SystemEvent[] = []
  readonly systems: Map<string, ActorSystem> = new Map()
  readonly #joined = new Map<string, ReadonlyMap<string, Entities<AnyProtocol>>>()
  #sender = 'a'

  private constructor(trap: boolean) {
    this.world = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000, trap })
  }

  /** @param program the setups by type; a function is called at each start of a node */
  static async start(
    program: Record<string, SetUp> | ((node: string) => Record<string, SetUp>),
    { nodes = ['a'], actor, inMemory = [], trap = true, system: systemOptions, ...options }: ClusterOptions = {},
  ): Promise<EntityCluster> {
    const cluster = new EntityCluster(trap)
    if (nodes.length > 1) cluster.#sender = FRONT
    const run = async (node: SimulatedNode): Promise<void> => {
      const system = await node.createSystem({
        seeds: node.others,
        membership: { minMembers: nodes.length, foundAfterMs: 100 },
        disconnectGraceMs: 60_000,
        ...(typeof systemOptions === 'function' ? systemOptions(node.name) : systemOptions),
        log: (level, path, line) => void (['warn', 'error'].includes(level) && cluster.log.push(`${path} ${line}`)),
      })
      system.events.subscribe((event) => void cluster.events.push(event))
      const types = Object.entries(typeof program === 'function' ? program(node.name) : program).map(
        ([type, setUp]) => {
          const definition = entity(protocol<AnyProtocol>(type), (ctx) => setUp(ctx, node.name) as never, actor)
          const own =
            node.name === FRONT
              ? { runsEntities: false }
              : inMemory.includes(type)
                ? { inMemory: true }
                : { disk: node.disk }
          return [type, entities(system, definition, { shards: 1, spread: true, ...own, ...options })] as const
        },
      )
      cluster.systems.set(node.name, system)
      cluster.#joined.set(node.name, new Map(types))
    }
    for (const name of new Set([...nodes, cluster.#sender])) cluster.world.add(name, run)
    await cluster.world.start()
    // A lone member creates no type in its first 3 s.
    await cluster.world.advance(4_000)
    return cluster
  }

  /** The system that sends the messages of the test. */
  get system(): ActorSystem {
    return this.systems.get(this.#sender)!
  }

  /** Starts a page that connects to one node. */
  async page(name: string, options: Partial<ClientOptions> = {}, node: string = this.#sender): Promise<ClientSystem> {
    const seeds = [this.systems.get(node)!.address]
    const created = new Promise<ClientSystem>((resolve) =>
      this.world.add(name, (machine) => machine.createClient({ seeds, ...options }).then(resolve), true),
    )
    await this.during(this.world.boot(name))
    return created
  }

  entitiesOf(type?: string, node: string = this.#sender): Entities<AnyProtocol> {
    const types = this.#joined.get(node)!
    return type === undefined ? types.values().next().value! : types.get(type)!
  }

  ref(name: string, node?: string): ReturnType<Entities<AnyProtocol>['get']> {
    const [key, type] = name.split('/').reverse()
    return this.entitiesOf(type, node).get(key!)
  }

  /** The region of the first type on a node. */
  regionOf(node = 'a'): RegionNode {
    return entityTypesOf(this.systems.get(node)!).joined.get(this.entitiesOf().name)!.region as RegionNode
  }

  /** Sends a request, and lets no time pass. @returns the answer, or the error */
  send(name: string, message: string, payload?: unknown, options: object = {}): Promise<unknown> {
    return this.ref(name)
      .ask(message, payload, { ...PATIENT, ...options })
      .catch((error) => error)
  }

  /** Like `send`, but advances time until the request has ended. */
  ask(name: string, message: string, payload?: unknown, options: object = {}): Promise<unknown> {
    return this.during(this.send(name, message, payload, options))
  }

  during<T>(work: Promise<T>): Promise<T> {
    return this.world.during(work, 300_000)
  }

  /** Kills nodes, and restarts them. */
  async restart(nodes: readonly string[] = ['a'], downMs = 0): Promise<void> {
    for (const node of nodes) this.world.crash(node)
    await this.world.advance(downMs)
    await this.during(Promise.all(nodes.map((node) => this.world.boot(node))))
  }

  /** Lets a node handle what `send` sends, and drops all its answers to the front. @param isKilled whether the node is killed too */
  async loseAnswers<T>(node: string, send: () => Promise<T>, isKilled = false): Promise<T> {
    const { network } = this.world
    network.hold(node, FRONT)
    const outcome = send()
    await this.world.advance(300)
    if (isKilled) this.world.crash(node)
    network.reset(node, FRONT)
    network.release(node, FRONT)
    return this.during(outcome)
  }

  /** The number of stored rows of a type, as the replicas of the first node have them. */
  async rows(type?: string): Promise<number> {
    return (await this.#loads(type)).reduce((sum, { rows }) => sum + rows, 0)
  }

  /** Their size. */
  async bytes(type?: string): Promise<number> {
    return (await this.#loads(type)).reduce((sum, { bytes }) => sum + bytes, 0)
  }

  async #loads(type: string | undefined): Promise<readonly Load[]> {
    const { name } = this.entitiesOf(type)
    const system = this.systems.get('a')!
    const { actors } = system.inspect({ below: `/user/keyspace-host-${name}`, depth: 1 })
    const replicas = actors.filter(({ path }) => /\/copy-(?!0\b)/.test(path))
    const refs = replicas.map(({ path }) => internalsOf(system).actorAt(path) as Ref<RowsClient>)
    return (await this.during(Promise.all(refs.map((ref) => ref.ask('staleRead', { kind: 'load' }))))) as Load[]
  }

  /** The dead letters for entities, as `reason message path`. */
  get deadLetters(): readonly string[] {
    return this.events.flatMap((event) =>
      event.type === 'dead-letter' && event.target.startsWith('/entities/')
        ? `${event.reason} ${event.message} ${event.target}`
        : [],
    )
  }
}
