/** The nodes on which a generated program runs, and its load. */
import { actor, protocol, type Ref } from '@troupe/core'
import { entities, entity, memoryEngine, store } from '@troupe/data'
import { type SimulatedNode, World } from '@troupe/testkit'
import { Draw } from './draw.ts'

/** Longer than any program, in ms. */
export const FOREVER_MS = 100_000_000
/** Random arrivals are drawn in this many steps for each mean gap. */
const STEPS_PER_GAP = 8

/** The protocol of each service. The caller says how long its request takes. */
export interface Work {
  work(ms: number): void
}

export interface Layout {
  /** From the callers to the services; 0 on one node. */
  readonly latencyMs: number
  readonly hasEntities: boolean
  /** The number of nodes that run services, by default 1. More need a latency. */
  readonly servers?: number
}

/** Requests that arrive whether or not the earlier ones have been answered. */
export interface Arrivals {
  readonly gapMs: number
  readonly spacing: 'even' | 'random'
  readonly forMs: number
}

/** A seed draws the parameters of a program, which then runs on a site of its own. */
export interface Family<P extends Layout = Layout> {
  draw(draw: Draw): P
  /** @returns from 0 to 1, where 1 is the best that any runtime could do */
  score(site: Site, program: P): Promise<number>
}

export class Site {
  readonly world: World
  readonly servers: readonly SimulatedNode[]
  /** The first of `servers`. */
  readonly server: SimulatedNode
  /** The same node as `server` if there is no latency. */
  readonly caller: SimulatedNode
  readonly chance: Draw
  readonly #arrivals: Draw
  #names = 0

  static async start(seed: number, { latencyMs, hasEntities, servers = 1 }: Layout): Promise<Site> {
    const world = new World({ seed, mode: 'fifo', trap: false, turnLimitMs: 60_000 })
    if (latencyMs > 0) world.network.setModel({ minLatencyMs: latencyMs, meanLatencyMs: 1.2 * latencyMs })
    const names = Array.from({ length: servers }, (_, i) => `server-${i}`)
    for (const name of latencyMs === 0 ? names : [...names, 'caller'])
      world.add(name, async (node) => {
        const engine = hasEntities ? node.outside(memoryEngine) : null
        const joining = engine === null ? { seeds: node.others } : { membership: engine.membership }
        await node.createSystem({ ...joining, messages: 'by-reference', log: false })
        if (engine !== null) store(node.system, { engine })
      })
    await world.start()
    return new Site(seed, world)
  }

  private constructor(seed: number, world: World) {
    this.world = world
    this.servers = [...world.nodes.values()].filter(({ name }) => name !== 'caller')
    this.server = this.servers[0]!
    this.caller = world.nodes.get('caller') ?? this.server
    this.chance = new Draw(seed, 'chance')
    this.#arrivals = new Draw(seed, 'arrivals')
  }

  get nowMs(): number {
    return this.caller.runtime.clock.now()
  }

  sleep(ms: number, node: SimulatedNode = this.caller): Promise<void> {
    return new Promise((resolve) => node.runtime.scheduler.after(ms, resolve))
  }

  /** @returns the caller's refs for actors of a server */
  reach(refs: readonly Ref<Work>[], { system }: SimulatedNode = this.server): Promise<readonly Ref<Work>[]> {
    const Directory = protocol<{ list(): readonly Ref<Work>[] }>(`directory-${this.#names++}`)
    system.register(Directory, system.spawn(actor(Directory, () => ({ list: () => refs }))))
    return this.world.during(this.caller.system.find(Directory).then((directory) => directory.ask('list')))
  }

  /** @returns the caller's ref for an entity of a new type on the server */
  async entity(work: (ms: number) => Promise<void>): Promise<Ref<Work>> {
    const definition = entity(protocol<Work>(`stored-${this.#names++}`), () => ({ work }))
    const hosted = entities(this.server.system, definition)
    const all = this.caller === this.server ? hosted : entities(this.caller.system, definition, { runsEntities: false })
    // The shards are created at their first use.
    await this.world.during(all.get('one').ask('work', 0, { timeoutMs: 60_000 }))
    return all.get('one')
  }

  /** @returns whether each request has succeeded, and its time from the first one */
  async offer({ gapMs, spacing, forMs }: Arrivals, request: (atMs: number) => Promise<unknown>): Promise<Outcome[]> {
    const startMs = this.nowMs
    const stepMs = spacing === 'even' ? gapMs : gapMs / STEPS_PER_GAP
    const outcomes: Promise<Outcome>[] = []
    for (let atMs = 0; atMs < forMs; atMs += stepMs) {
      if (!this.#arrivals.happens(stepMs / gapMs)) continue
      if (startMs + atMs > this.nowMs) await this.sleep(startMs + atMs - this.nowMs)
      outcomes.push(succeeds(request(atMs)).then((isAnswered) => ({ atMs, isAnswered })))
    }
    return Promise.all(outcomes)
  }
}

export interface Outcome {
  readonly atMs: number
  readonly isAnswered: boolean
}

export function answersIn(outcomes: readonly Outcome[]): number {
  return outcomes.filter(({ isAnswered }) => isAnswered).length
}

export function succeeds(request: Promise<unknown>): Promise<boolean> {
  return request.then(
    () => true,
    () => false,
  )
}
