/** The measurements of the bench `scale` on virtual time, where each node has a core of its own. */
import { memoryEngine, store } from '@troupe/data'
import { type SimulatedNode, World } from '@troupe/testkit'
import { Meter, type Time } from './meter.ts'
import { type Figures, idealOf, type Member, openCounters, openProgram, type Request, type Setup } from './work.ts'

export type Experiment = 'nodes' | 'load' | 'doubling' | 'rush' | 'quiet' | 'placement' | 'cheap'

const FRONT = 'front'
/** All requests of a closed loop gather at its slowest node, so their handlers together must fit in the timeout of an ask. */
const IN_FLIGHT_MS = 3_000
const BATCH = 1_000
const TYPES = 50
const CHEAP_PER_SECOND = 2_000

export const experiments: Readonly<Record<Experiment, (setup: Setup) => Promise<readonly Figures[]>>> = {
  async nodes(setup) {
    const { meter } = await startProgram(setup)
    return [await meter.settle(idealOf(setup), idealOf(setup))]
  },

  async load(setup) {
    const { meter } = await startProgram(setup)
    return (await meter.overload(idealOf(setup))).slice(1)
  },

  /** A closed loop saturates both sizes without overloading the first, so no request has a reason to fail. */
  async doubling(setup) {
    const half = { ...setup, nodes: Math.ceil(setup.nodes / 2) }
    const { cluster, meter } = await startProgram(half)
    meter.keepInFlight(Math.ceil(IN_FLIGHT_MS / setup.handlerMs))
    await meter.settle(idealOf(half), null)
    const failedBefore = meter.failed
    await cluster.growTo(setup.nodes)
    const figures = await meter.settle(idealOf(setup), null)
    return [{ ...figures, failed: meter.failed - failedBefore }]
  },

  async rush(setup) {
    const { meter } = await startProgram(setup)
    return meter.rush(idealOf(setup))
  },

  async quiet(setup) {
    const cluster = new Cluster(setup, (member) => ({
      busy: openProgram(setup.kind, member),
      quiet: openCounters('quiet', { ...member, compute() {} }),
    }))
    const { busy, quiet } = await cluster.start()
    const request = (index: number): Promise<number> => quiet.get(`key-${index % 20}`).ask('add')
    await cluster.world.during(Promise.all([busy(), request(0)]))
    void Promise.allSettled(Array.from({ length: BATCH * setup.nodes }, busy))
    const forMs = BATCH * setup.handlerMs
    const { p50Ms, p99Ms, offered, answered } = await cluster.world.offer({ perSecond: 50, forMs, request })
    return [{ p50Ms, p99Ms, failed: offered - answered }]
  },

  async placement(setup) {
    const cluster = new Cluster(setup, (member) =>
      Array.from({ length: TYPES }, (_, i) => openCounters(`type-${i}`, member)),
    )
    const types = await cluster.start()
    const request = (index: number): Promise<number> => types[index % TYPES]!.get(`key-${index % 10_000}`).ask('add')
    const perSecond = idealOf(setup) / 2
    await cluster.world.offer({ perSecond, forMs: 60_000, request })
    const busyMs = cluster.counter(({ runtime }) => runtime.clock.busyMs!())
    await cluster.world.offer({ perSecond, forMs: 10_000, request })
    const busiestOverMean = largestOverMean(busyMs())
    const statuses = await cluster.world.during(Promise.all(types.map((type) => type.status())))
    const replicas = new Map(cluster.workers.map(({ name }) => [name, 0]))
    for (const { name, copies } of statuses.flatMap(({ nodes }) => nodes))
      if (name !== null && replicas.has(name)) replicas.set(name, replicas.get(name)! + copies)
    return [{ busiestOverMean, fullestOverMean: largestOverMean([...replicas.values()]) }]
  },

  async cheap(setup) {
    const { cluster, meter } = await startProgram(setup)
    for (let i = 0; i < 4; i++) await meter.window(CHEAP_PER_SECOND)
    const messages = cluster.counter(({ system }) => system.stats().messagesHandled)
    const startMs = cluster.world.nowMs
    const perSecond = await meter.window(CHEAP_PER_SECOND)
    const answers = (perSecond * (cluster.world.nowMs - startMs)) / 1_000
    return [{ busiestMessagesPerAnswer: Math.max(...messages()) / answers }]
  },
}

async function startProgram(setup: Setup): Promise<{ cluster: Cluster<Request>; meter: Meter }> {
  const cluster = new Cluster(setup, (member) => openProgram(setup.kind, member))
  const request = await cluster.start()
  const { world } = cluster
  const time: Time = {
    now: () => world.nowMs,
    at: (atMs, task) => world.at(atMs, task),
    advance: (ms) => world.advance(ms),
  }
  await world.during(request())
  return { cluster, meter: new Meter(time, request) }
}

class Cluster<Opened> {
  readonly world = new World({ mode: 'fifo', trap: false, turnLimitMs: 600_000 })
  readonly #setup: Setup
  readonly #open: (member: Member) => Opened
  readonly #opened = new Map<string, Opened>()

  constructor(setup: Setup, open: (member: Member) => Opened) {
    this.#setup = setup
    this.#open = open
  }

  get workers(): readonly SimulatedNode[] {
    return [...this.world.nodes.values()].filter(({ name }) => name !== FRONT)
  }

  /** @returns what the front has opened */
  async start(): Promise<Opened> {
    await this.growTo(this.#setup.nodes)
    this.world.add(FRONT, (node) => this.#run(node))
    await this.world.start()
    await this.world.advance(12_000)
    return this.#opened.get(FRONT)!
  }

  growTo(nodes: number): Promise<void> {
    for (let i = this.workers.length; i < nodes; i++) this.world.add(`n${i}`, (node) => this.#run(node))
    return this.world.start()
  }

  /** @returns returns the growth of a count on each worker since this call */
  counter(read: (node: SimulatedNode) => number): () => readonly number[] {
    const before = this.workers.map(read)
    return () => this.workers.map((node, i) => read(node) - before[i]!)
  }

  async #run(node: SimulatedNode): Promise<void> {
    const { nodes, handlerMs } = this.#setup
    const engine = this.#setup.store === 'engine' ? node.outside(memoryEngine) : null
    const system = await node.createSystem(
      engine === null
        ? { seeds: node.others.slice(0, 3), membership: { minMembers: nodes } }
        : { membership: engine.membership },
    )
    store(system, engine === null ? { disk: node.disk } : { engine })
    const member = { system, isFront: node.name === FRONT, compute: () => node.compute(handlerMs) }
    this.#opened.set(node.name, this.#open(member))
  }
}

function largestOverMean(values: readonly number[]): number {
  return (Math.max(...values) * values.length) / values.reduce((sum, value) => sum + value, 0)
}
