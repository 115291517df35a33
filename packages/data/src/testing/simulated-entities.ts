import { type SimulatedNode, World } from '@troupe/testkit'
import { type Entities, type EntitiesOptions, type Entity, entities } from '../index.ts'

/** Nodes that share entities on virtual time. */
export interface SimulatedEntities<P> {
  readonly world: World
  /** The entities of a node, since its last start. */
  on(name: string): Entities<P>
  /** Awaits work while virtual time advances. */
  during<T>(work: Promise<T>): Promise<T>
}

/** @param definitionOf the entity definition of a node at each start */
export async function simulatedEntities<P>(
  names: readonly string[],
  definitionOf: (name: string) => Entity<P>,
  options: EntitiesOptions = {},
): Promise<SimulatedEntities<P>> {
  const world = new World({ seed: 1 })
  const nodes = new Map<string, Entities<P>>()
  for (const name of names)
    world.add(name, async (node: SimulatedNode) => {
      const membership = { minMembers: Math.min(2, names.length), foundAfterMs: 100 }
      const system = await node.createSystem({ seeds: node.others, membership, log: false })
      nodes.set(name, entities(system, definitionOf(name), { shards: 1, disk: node.disk, ...options }))
    })
  await world.start()
  return { world, on: (name) => nodes.get(name)!, during: (work) => world.during(work, 120_000) }
}
