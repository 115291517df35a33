import type { ActorSystem, AnyRef, Ref } from '@troupe/core'
import { copyState, type KeyedActor, type StatusPart, statusParts } from '@troupe/core/internal'
import type { ConsoleAgent } from './agent.ts'
import { nodeOf } from './report.ts'

/** Entities in an answer. */
const MAX_ENTITIES = 50
/** How long a node may take for its part, in ms. */
const FIND_MS = 1_500

/** A search for entities of that name whose keys begin with `prefix`. */
export interface EntityQuery {
  readonly name: string
  readonly prefix: string
}

/** An entity in the memory of a node. */
export interface EntityRow extends KeyedActor {
  /** The uid of the node that runs it. */
  readonly node: string
}

/** One entity with its state. */
export interface EntityView {
  readonly key: string
  /** Null while it is not in memory: then `state` is the saved state. */
  readonly node: string | null
  /** As plain data, within the limits of `system.snapshot`. */
  readonly state: unknown
}

/** The part of this node that has entities of that name; null if there is none. */
function partOf(system: ActorSystem, name: string): StatusPart | null {
  return [...system.extension(statusParts)].find((part) => part.keyed !== undefined && part.name === name) ?? null
}

/** The entity with a path such as `/entities/carts/ada`; null for another path, or if this node has not joined these entities. */
export function entityAt(system: ActorSystem, path: string): AnyRef | null {
  const [, name = '', key = ''] = /^\/entities\/([^/]+)\/(.*)$/s.exec(path) ?? []
  return partOf(system, name)?.keyed?.refOf(key) ?? null
}

/** The entities of this node that a query means. */
export function ownEntities(system: ActorSystem, { name, prefix }: EntityQuery): Promise<readonly KeyedActor[]> {
  return partOf(system, name)?.keyed?.find(prefix, MAX_ENTITIES) ?? Promise.resolve([])
}

/** The entities of all nodes that a query means: the one with that key, and then the most recently used ones. */
export async function findEntities(
  agents: readonly Ref<ConsoleAgent>[],
  query: EntityQuery,
): Promise<readonly EntityRow[]> {
  const found = await Promise.allSettled(
    agents.map(async (agent) => {
      const entities = await agent.ask('entities', query, { timeoutMs: FIND_MS })
      return entities.map((entity) => ({ ...entity, node: nodeOf(agent) }))
    }),
  )
  const rows = found.flatMap((part) => (part.status === 'fulfilled' ? part.value : []))
  const isExact = ({ key }: EntityRow): number => Number(key === query.prefix)
  return rows.sort((a, b) => isExact(b) - isExact(a) || a.idleMs - b.idleMs).slice(0, MAX_ENTITIES)
}

/** Looks at an entity without starting it. @returns null if there is none with that key */
export async function viewEntity(
  system: ActorSystem,
  agents: readonly Ref<ConsoleAgent>[],
  { name, prefix: key }: EntityQuery,
): Promise<EntityView | null> {
  const [row] = await findEntities(agents, { name, prefix: key })
  if (row?.key === key && row.path !== null) {
    const agent = agents.find((ref) => nodeOf(ref) === row.node)
    const actor = await agent?.ask('actor', row.path, { timeoutMs: FIND_MS })
    // It may have left the memory meanwhile.
    if (actor != null) return { key, node: row.node, state: actor.error ?? (actor.state as { state?: unknown }).state }
  }
  const saved = await partOf(system, name)?.keyed?.saved(key)
  return saved === undefined ? null : { key, node: null, state: copyState(saved, {}, system.clock) }
}
