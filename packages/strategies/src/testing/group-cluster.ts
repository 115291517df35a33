/** Simulated nodes that keep lists in replica groups, for the tests of placement and operations. */
import type { ActorSystem, Ref } from '@troupe/core'
import { type SimulatedNode, World } from '@troupe/testkit'
import {
  type ReplicaGroup,
  type ReplicaGroupOptions,
  type ReplicaGroupStatus,
  type ReplicaGroups,
  replicaGroup,
  replicaGroups,
} from '../replication/index.ts'

/** A query is the time for which it blocks its node, in ms. */
type List = Ref<ReplicaGroup<unknown, number, number, readonly unknown[]>>

export interface GroupClusterOptions {
  readonly seed?: number
  readonly hasDisks?: boolean
  readonly hasMembership?: boolean
  /** The names of the groups. Default: `list`. */
  readonly groups?: readonly string[]
  optionsOf?(node: SimulatedNode): ReplicaGroupOptions
}

export class GroupCluster {
  readonly world: World
  /** The warnings and errors of all nodes. */
  readonly logs: string[] = []
  /** The times at which queries have begun to block a node. */
  readonly blockedAtMs: number[] = []
  readonly #options: GroupClusterOptions
  readonly #refs = new Map<string, List>()

  constructor(names: Iterable<string>, options: GroupClusterOptions = {}) {
    this.world = new World({ seed: options.seed ?? 1 })
    this.#options = options
    for (const name of names) this.add(name)
  }

  static async started(names: Iterable<string>, options?: GroupClusterOptions): Promise<GroupCluster> {
    const cluster = new GroupCluster(names, options)
    await cluster.world.start()
    await cluster.world.advance(6_000)
    return cluster
  }

  add(name: string): void {
    const { hasDisks = false, hasMembership = true, groups = ['list'], optionsOf } = this.#options
    this.world.add(name, async (node) => {
      const system = await node.createSystem({
        seeds: node.others,
        ...(hasMembership && { membership: true }),
        log: (level, _path, line) => void ((level === 'warn' || level === 'error') && this.logs.push(line)),
      })
      const options = { ...(hasDisks && { disk: node.disk }), ...optionsOf?.(node) }
      for (const group of groups)
        this.#refs.set(
          `${name}/${group}`,
          replicaGroup(system, group, () => this.#list(node), options),
        )
    })
  }

  /** Runs the simulation until the work has ended. */
  during<T>(work: Promise<T>): Promise<T> {
    return this.world.during(work, 700_000)
  }

  async boot(...names: readonly string[]): Promise<void> {
    await this.during(Promise.all(names.map((name) => this.world.boot(name))))
  }

  system(node: string): ActorSystem {
    return this.world.nodes.get(node)!.system
  }

  ref(node: string, group = 'list'): List {
    return this.#refs.get(`${node}/${group}`)!
  }

  write(node: string, item: unknown): Promise<number> {
    return this.during(this.ref(node).ask('write', item))
  }

  read(node: string): Promise<readonly unknown[]> {
    return this.during(this.ref(node).ask('query', 0))
  }

  status(node: string, group = 'list'): Promise<ReplicaGroupStatus> {
    return this.during(this.ref(node, group).ask('status'))
  }

  operate<T>(node: string, action: (groups: ReplicaGroups) => Promise<T>): Promise<T> {
    return this.during(action(replicaGroups(this.system(node))))
  }

  /** The nodes with replicas, the primary first. */
  async holders(node: string, group = 'list'): Promise<readonly string[]> {
    const { primary, replicas } = await this.status(node, group)
    return replicas.map((replica) => replica.node).sort((a, b) => Number(b === primary) - Number(a === primary))
  }

  /** Cuts all links between these nodes and the other running ones. */
  partition(...side: readonly string[]): void {
    const others = [...this.world.nodes.keys()].filter((name) => !side.includes(name))
    for (const one of side)
      for (const other of others) {
        this.world.network.cut(one, other)
        this.world.network.cut(other, one)
      }
  }

  #list(node: SimulatedNode) {
    let items: unknown[] = []
    return {
      apply: (item: unknown): number => items.push(item),
      query: (blockMs: number): readonly unknown[] => {
        if (blockMs === 0) return items
        this.blockedAtMs.push(this.world.nowMs)
        node.compute(blockMs)
        return []
      },
      snapshot: (): unknown => [...items],
      restore: (saved: unknown): void => {
        items = saved as unknown[]
      },
    }
  }
}
