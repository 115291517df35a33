import type { AnyRef, CreateSystemOptions, Ref } from '@troupe/core'
import { type SimulatedNode, World } from '@troupe/testkit'
import type { ReplicaGroupStatus } from '../replication/index.ts'

type Loose = Ref<Record<string, (payload?: unknown) => unknown>>

/** Simulated nodes, each of which joins one replica group. */
export class GroupSite {
  readonly world: World
  readonly refs: Record<string, Loose> = {}
  /** The warnings and errors of all nodes. */
  readonly logs: string[] = []
  readonly #names: readonly string[]

  /** @param names one letter for each node @param join called once the node has its system */
  constructor(
    names: string,
    join: (node: SimulatedNode) => AnyRef,
    seed = 1,
    options: Partial<CreateSystemOptions> = {},
  ) {
    this.world = new World({ seed })
    this.#names = [...names]
    const log = (level: string, _path: string, line: string): void => {
      if (level === 'warn' || level === 'error') this.logs.push(line)
    }
    for (const name of names)
      this.world.add(name, async (node) => {
        await node.createSystem({ seeds: node.others, log, ...options })
        this.refs[name] = join(node) as Loose
      })
  }

  /** Starts all nodes, and lets the group form. */
  async start(): Promise<this> {
    await this.world.start()
    await this.world.advance(4_000)
    return this
  }

  ask(node: string, message: string, payload?: unknown): Promise<unknown> {
    return this.world.during(this.refs[node]!.ask(message, payload))
  }

  status(node: string): Promise<ReplicaGroupStatus> {
    const ref = this.refs[node]!
    return this.world.during(ref.ask('$status').catch(() => ref.ask('status'))) as Promise<ReplicaGroupStatus>
  }

  /** The primary, and then the other nodes. */
  async roles(): Promise<readonly string[]> {
    const { primary } = await this.status(this.#names[0]!)
    return [primary!, ...this.#names.filter((name) => name !== primary)]
  }

  isolate(node: string): void {
    for (const other of this.#names.filter((name) => name !== node)) {
      this.world.network.cut(node, other)
      this.world.network.cut(other, node)
    }
  }

  /** Restarts nodes gracefully, one after the other. */
  async deploy(version: string, names: Iterable<string> = this.#names): Promise<void> {
    for (const name of names) {
      await this.world.during(this.world.stop(name))
      await this.world.during(this.world.boot(name, version))
      await this.world.advance(3_000)
    }
  }
}
