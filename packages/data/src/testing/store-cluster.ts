import type { ActorSystem, Disk, LogSink, Runtime } from '@troupe/core'
import { readinessOf, statusParts } from '@troupe/core/internal/operations'
import { World } from '@troupe/testkit'
import type { HostHealth } from '../embedded/host/protocol.ts'
import { type Keyspace, type KeyspaceOptions, keyspace, type Store, type StoreOptions, store } from '../index.ts'
import { ASK } from './simulated.ts'

/** The program of a node. */
export interface Program {
  /** Default: one called `rows`, with one shard. */
  readonly keyspaces?: Readonly<Record<string, KeyspaceOptions>>
  readonly copies?: number
  /** The zones of the nodes, by name. */
  readonly zones?: Readonly<Record<string, string>>
  /** The name of the system. Default: that of the machine. */
  readonly systemName?: string
  /** Default 2. */
  readonly minMembers?: number
  /** The names of the nodes that it dials. Default: all. */
  readonly seeds?: readonly string[]
  /** The time between the start of the system and the call of `store`. */
  readonly lateMs?: number
  /** The time between the call of `store` and those of `keyspace`. */
  readonly opensAfterMs?: number
  readonly disk?: (own: Disk, node: string) => Disk | undefined
  /** Further options of `store`. */
  readonly store?: (node: string, system: ActorSystem) => StoreOptions
  readonly memory?: (node: string) => Runtime['memory']
}

/** Nodes with a store on virtual time, whose programs and files a test changes between their runs. */
export class StoreCluster {
  readonly world: World
  /** The warnings and errors, each as `NODE: MESSAGE`. */
  readonly log: string[] = []
  /** The lines of the level `info`, in the same form. */
  readonly infos: string[] = []
  readonly #programs = new Map<string, Program>()
  readonly #keyspaces = new Map<string, Keyspace<number>>()
  readonly #disks = new Map<string, Disk>()

  constructor(seed = 1) {
    this.world = new World({ seed })
  }

  /** Starts nodes, and waits until all their replicas are in place. */
  static async start(names: string, program: Program = {}): Promise<StoreCluster> {
    const cluster = new StoreCluster()
    await cluster.start(names, { minMembers: Math.min(2, names.length), ...program })
    await cluster.settle()
    return cluster
  }

  /** Starts nodes together. @param names a letter for each */
  async start(names: string, program: Program = {}): Promise<void> {
    const { world } = this
    for (const name of names) {
      this.#programs.set(name, program)
      if (world.has(name)) continue
      world.add(name, async (node) => {
        const {
          keyspaces = { rows: {} },
          copies = 3,
          minMembers = 2,
          seeds,
          zones,
          lateMs = 0,
          opensAfterMs = 0,
          disk,
          systemName = name,
        } = this.#programs.get(name)!
        const log: LogSink = (level, _path, text) => {
          if (level !== 'debug') this[level === 'info' ? 'infos' : 'log'].push(`${name}: ${text}`)
        }
        const dialled = node.others.filter((address) => seeds?.some((seed) => address.includes(`//${seed}`)) ?? true)
        const membership = { minMembers, foundAfterMs: 100 }
        const memory = this.#programs.get(name)!.memory?.(name)
        const runtime = { ...node.runtime, ...(memory !== undefined && { memory }) }
        const system = await node.createSystem({ name: systemName, seeds: dialled, membership, log, runtime })
        this.#disks.set(name, node.disk)
        const open = (): void => {
          for (const [one, options] of Object.entries(keyspaces))
            this.#keyspaces.set(`${name}/${one}`, keyspace(system, one, { shards: 1, ...options }))
        }
        const join = (): void => {
          const own = disk === undefined ? node.disk : disk(node.disk, name)
          const more = this.#programs.get(name)!.store?.(name, system)
          store(system, { copies, zone: zones?.[name], ...more, ...(own !== undefined && { disk: own }) })
          if (opensAfterMs === 0) open()
          else system.after(opensAfterMs, open)
        }
        if (lateMs === 0) join()
        else system.after(lateMs, join)
      })
    }
    await this.during(Promise.all([...names].map((name) => world.boot(name))))
  }

  /** Stops nodes gracefully, at the same moment. */
  async stop(names: string): Promise<void> {
    await this.during(Promise.all([...names].map((name) => this.system(name).stop())))
    for (const name of names) this.world.crash(name)
  }

  async restart(names: string, program: Program = {}): Promise<void> {
    await this.stop(names)
    await this.start(names, program)
  }

  during<T>(work: Promise<T>): Promise<T> {
    return this.world.during(work, 300_000)
  }

  system(node: string): ActorSystem {
    return this.world.nodes.get(node)!.system
  }

  store(node: string): Store {
    return store(this.system(node))
  }

  on(node: string, name = 'rows'): Keyspace<number> {
    return this.#keyspaces.get(`${node}/${name}`)!
  }

  /** The disk of a running node. */
  disk(node: string): Disk {
    return this.#disks.get(node)!
  }

  async fill(node: string, count: number, name = 'rows'): Promise<void> {
    await this.during(Promise.all(Array.from({ length: count }, (_, i) => this.on(node, name).put(`k${i}`, i, ASK))))
  }

  /** The number of rows. */
  count(node: string, name = 'rows', timeoutMs: number = ASK.timeoutMs): Promise<number> {
    const count = async (): Promise<number> => {
      let rows = 0
      for await (const _ of this.on(node, name).list({ timeoutMs })) rows++
      return rows
    }
    return this.during(count())
  }

  /** The keyspaces of a node, as `/readyz` reads them. */
  async health(node: string): Promise<Pick<HostHealth, 'isReady' | 'problem'>> {
    const parts = [...this.system(node).extension(statusParts)]
    const all = (await this.during(Promise.all(parts.map(({ read }) => read())))) as readonly HostHealth[]
    return {
      isReady: all.every(({ isReady }) => isReady),
      problem: all.find(({ problem }) => problem)?.problem ?? null,
    }
  }

  /** The answer of `/readyz`. */
  async isReady(node: string): Promise<boolean> {
    return (await this.during(readinessOf(this.system(node), {}))).every(({ isReady }) => isReady)
  }

  /** Probes a node as a platform does. @returns the time until it was ready */
  async untilReady(node: string, withinMs = 200_000): Promise<number> {
    const startMs = this.world.nowMs
    for (; !(await this.isReady(node)); await this.world.advance(500))
      if (this.world.nowMs > startMs + withinMs) throw new Error(`${node} is not ready after ${withinMs} ms`)
    return this.world.nowMs - startMs
  }

  /** Waits until all running nodes are ready, and no replica is rebalancing or catching up. */
  async settle(withinMs = 30_000): Promise<void> {
    const isSettled = async (): Promise<boolean> => {
      for (const node of this.world.nodes.keys()) {
        const { isReady, problem } = await this.health(node)
        if (!isReady || problem !== null || (await this.during(this.store(node).status())).moving > 0) return false
      }
      return true
    }
    const untilMs = this.world.nowMs + withinMs
    do {
      if (this.world.nowMs > untilMs) throw new Error(`the cluster has not settled: ${this.log.join('\n')}`)
      await this.world.advance(1_500)
    } while (!(await isSettled()))
  }
}
