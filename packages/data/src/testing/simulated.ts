import type { LogSink, MembershipOptions } from '@troupe/core'
import { type SimulatedNode, World } from '@troupe/testkit'
import { type Keyspace, type KeyspaceOptions, keyspace } from '../index.ts'

/** Nodes that share a keyspace on virtual time. */
export interface SimulatedKeyspace<V> {
  readonly world: World
  /** The keyspace of a node, since its last start. */
  on(name: string): Keyspace<V>
  /** The warnings and errors of all nodes, each after the name of its node. */
  readonly log: readonly string[]
  /** Awaits work while virtual time advances. */
  during<T>(work: Promise<T>): Promise<T>
  /** Adds a node, and starts it. */
  add(name: string): Promise<void>
}

/** Longer than anything here takes. */
export const ASK = { timeoutMs: 60_000 } as const

/**
 * @param optionsOf the options of a node
 * @param hasDisk whether replicas survive a crash of their node
 * @param more additional membership options
 */
export async function simulated<V>(
  names: readonly string[],
  optionsOf: (name: string) => KeyspaceOptions,
  hasDisk = true,
  more: MembershipOptions = {},
): Promise<SimulatedKeyspace<V>> {
  const world = new World({ seed: 1 })
  const spaces = new Map<string, Keyspace<V>>()
  const lines: string[] = []
  const start = async (node: SimulatedNode): Promise<void> => {
    const membership = { minMembers: Math.min(2, names.length), foundAfterMs: 100, ...more }
    const log: LogSink = (level, _, line) =>
      void (['warn', 'error'].includes(level) && lines.push(`${node.name}: ${line}`))
    // Partitions must heal, so they must not count as node failures.
    const system = await node.createSystem({ seeds: node.others, membership, disconnectGraceMs: 60_000, log })
    spaces.set(
      node.name,
      keyspace<V>(system, 'rows', { shards: 1, ...optionsOf(node.name), ...(hasDisk && { disk: node.disk }) }),
    )
  }
  for (const name of names) world.add(name, start)
  await world.start()
  return {
    world,
    log: lines,
    on: (name) => spaces.get(name)!,
    during: (work) => world.during(work, 120_000),
    add: async (name) => {
      world.add(name, start)
      await world.during(world.boot(name))
    },
  }
}
