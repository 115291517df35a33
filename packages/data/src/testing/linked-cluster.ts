import { type ActorSystem, type LogSink, protocol } from '@troupe/core'
import { Asynchronous, Majority, PrimaryBackup, Synchronous } from '@troupe/strategies/replication'
import { type SimulatedNode, World, type WorldOptions } from '@troupe/testkit'
import {
  type Entities,
  entities,
  entity,
  type Keyspace,
  type KeyspaceOptions,
  keyspace,
  MultiWriter,
  memoryEngine,
  query,
  store,
} from '../index.ts'

type Replication = NonNullable<KeyspaceOptions['replicate']>
type LinkModel = NonNullable<WorldOptions['network']>

export const STRATEGIES: Readonly<Record<string, () => Replication>> = {
  consensus: () => new Majority(),
  primaryBackup: () => new PrimaryBackup(),
  synchronous: () => new Synchronous({ copies: 3 }),
  asynchronous: () => new Asynchronous({ copies: 3 }),
  multiWriter: () => new MultiWriter(),
}

/** A link with that round trip, and that bandwidth in Mbit/s. */
export function link(roundTripMs: number, megabits = 1_000): LinkModel {
  return { minLatencyMs: roundTripMs / 2, meanLatencyMs: roundTripMs / 2 + 0.2, bytesPerSecond: megabits * 125_000 }
}

interface Cell {
  add: () => number
  count: () => number
  /** Counts like `add`. */
  keep: (photo: Uint8Array) => number
  size: () => number
  photo: () => Uint8Array | null
}

const cell = entity(protocol<Cell>('cell'), (ctx) => {
  const state = ctx.state<{ count: number; photo: Uint8Array | null }>({ count: 0, photo: null })
  return {
    add: () => ++state.count,
    count: query(() => state.count),
    keep: (photo) => {
      state.photo = photo
      return ++state.count
    },
    size: query(() => state.photo?.length ?? 0),
    photo: query(() => state.photo),
  }
})

interface LinkedOptions {
  readonly seed?: number
  /** A letter for each node. Default `abc`. */
  readonly names?: string
  /** `engine` has its members by gossip, and `table` has them in the engine. Default `embedded`. */
  readonly storage?: 'embedded' | 'engine' | 'table'
  readonly replicate?: () => Replication
  /** Default 2, for the rows and for the entities. */
  readonly shards?: number
}

interface LinkedNode {
  readonly system: ActorSystem
  readonly rows: Keyspace<unknown>
  readonly cells: Entities<Cell>
}

/** Nodes with a keyspace and entities, whose links a test slows down or breaks. It counts what must not follow from that. */
export class LinkedCluster {
  readonly world: World
  readonly nodes: Record<string, LinkedNode> = {}
  sentBytes = 0
  /** The log lines of Raft members that became candidates or leaders. */
  readonly elections: string[] = []
  /** Members that became unreachable or down, as `NODE: EVENT MEMBER`. */
  readonly losses: string[] = []
  /** The warnings and errors, each as `NODE: MESSAGE`. */
  readonly warnings: string[] = []
  readonly #options: LinkedOptions

  constructor(options: LinkedOptions = {}) {
    const { seed = 1, names = 'abc' } = options
    this.#options = options
    const observe: WorldOptions['observe'] = (event) => {
      if (event.kind === 'sent') this.sentBytes += event.sizeBytes
    }
    this.world = new World({ seed, mode: 'fifo', turnLimitMs: 60_000, network: link(2), observe })
    for (const name of names) this.world.add(name, (node) => this.#run(node))
  }

  async #run(node: SimulatedNode): Promise<void> {
    const { names = 'abc', storage = 'embedded', replicate, shards = 2 } = this.#options
    const log: LogSink = (level, path, line) => {
      if (level === 'warn' || level === 'error') this.warnings.push(`${node.name}: ${line}`)
      if (/^(candidate|leader) in term/.test(line)) this.elections.push(`${node.name}: ${path}: ${line}`)
    }
    const engine = storage === 'embedded' ? null : node.outside(memoryEngine)
    const gossip = { seeds: node.others, membership: { minMembers: (names.length >> 1) + 1, foundAfterMs: 100 } }
    const cluster = engine !== null && storage === 'table' ? { membership: engine.membership } : gossip
    const system = await node.createSystem({ ...cluster, messages: 'by-reference', log })
    system.events.subscribe((event) => {
      if (event.type === 'member-unreachable' || event.type === 'member-down')
        this.losses.push(`${node.name}: ${event.type} ${event.member.name}`)
    })
    store(system, engine === null ? { disk: node.disk } : { engine })
    const rows = keyspace(system, 'rows', { shards, ...(replicate !== undefined && { replicate: replicate() }) })
    this.nodes[node.name] = { system, rows, cells: entities(system, cell, { shards }) }
  }

  async start(settleMs = 8_000): Promise<this> {
    await this.world.start()
    await this.world.advance(settleMs)
    this.forget()
    return this
  }

  /** Starts all counts again. */
  forget(): void {
    this.sentBytes = 0
    for (const list of [this.elections, this.losses, this.warnings]) list.length = 0
  }

  /** Sets the links of one node in both directions, or all links. */
  setLinks(model: LinkModel, node?: string): void {
    this.world.network.setModel(model, node)
    if (node !== undefined) this.world.network.setModel(model, undefined, node)
  }

  during<T>(work: Promise<T>): Promise<T> {
    return this.world.during(work, 600_000)
  }

  /**
   * Sends small requests with the default timeout from each running node in each round: a put, a get, and an ask of an entity.
   *
   * @param until the number of rounds, or work that ends them
   * @returns the messages of the errors
   */
  async load(until: number | Promise<unknown>, roundMs = 500): Promise<readonly string[]> {
    const failures: string[] = []
    const requests: Promise<unknown>[] = []
    let rounds = typeof until === 'number' ? until : Number.POSITIVE_INFINITY
    if (typeof until !== 'number') void Promise.allSettled([until]).then(() => (rounds = 0))
    for (let round = 0; round < rounds; round++) {
      for (const name of this.world.nodes.keys()) {
        const { rows, cells } = this.nodes[name]!
        const key = `${name}${round % 8}`
        for (const request of [rows.put(key, round), rows.get(key), cells.get(key).ask('add')])
          requests.push(request.catch((error: Error) => failures.push(`${name}: ${error.message}`)))
      }
      await this.world.advance(roundMs)
    }
    await this.during(Promise.all(requests))
    return failures
  }
}
