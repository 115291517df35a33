import { type ActorSystem, type AnyRef, type Ref, TroupeError } from '@troupe/core'
import { nodeOf } from '@troupe/core/internal/kernel'
import { copyState, type KeyedActor, type SavedActor } from '@troupe/core/internal/operations'
import type { ConsoleAgent } from './agent.ts'
import { type KnownPart, partsOf } from './parts.ts'

/** Entities in an answer. */
const MAX_ENTITIES = 50
const MAX_ALARMS = 50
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
  /** The earliest saved alarms and jobs; absent if there are none. */
  readonly alarms?: SavedActor['alarms']
  /** Absent if there are none. */
  readonly collections?: SavedActor['collections']
  /** True if the shard did not answer, so that alarms and collections are unknown. */
  readonly isPartial?: true
}

/** The first keys of saved entities, and the indexes of their type. */
export interface SavedKeys {
  readonly indexes: readonly string[]
  readonly keys: readonly string[]
}

/** The part of this node that has entities of that name; null if there is none. */
function partOf(system: ActorSystem, name: string): KnownPart | null {
  return partsOf(system).find((part) => part.keyed !== undefined && part.name === name) ?? null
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

/** Looks at an entity without starting it. @returns null if there is none with that key; undefined if its shard does not answer */
export async function viewEntity(
  system: ActorSystem,
  agents: readonly Ref<ConsoleAgent>[],
  { name, prefix: key }: EntityQuery,
): Promise<EntityView | null | undefined> {
  const keyed = partOf(system, name)?.keyed
  const [row] = await findEntities(agents, { name, prefix: key })
  const agent = row?.key === key ? agents.find((ref) => nodeOf(ref) === row.node) : undefined
  // It may have left the memory meanwhile.
  const actor = row?.path == null ? null : await agent?.ask('actor', row.path, { timeoutMs: FIND_MS })
  const copy = (value: unknown): unknown => copyState(value, {}, system.clock)
  const live =
    actor == null ? null : { key, node: row!.node, state: actor.error ?? (actor.state as { state?: unknown }).state }
  let saved: SavedActor | null
  try {
    saved = (await keyed?.saved(key, { timeoutMs: FIND_MS })) ?? null
  } catch (error) {
    if (!isUnavailable(error)) throw error
    return live === null ? undefined : { ...live, isPartial: true }
  }
  if (saved === null) return live
  const alarms = saved.alarms.slice(0, MAX_ALARMS).map((alarm) => ({ ...alarm, payload: copy(alarm.payload) }))
  const collections = saved.collections.map((collection) => ({
    name: collection.name,
    rows: collection.rows.map((one) => ({ key: one.key, value: copy(one.value) })),
  }))
  return {
    ...(live ?? { key, node: null, state: copy(saved.state ?? null) }),
    ...(alarms.length > 0 && { alarms }),
    ...(collections.length > 0 && { collections }),
  }
}

/**
 * Lists saved entities without starting them.
 *
 * @param value the value in that index, as text. It also matches the number or the boolean that it spells
 * @returns null if this node has no such entities or index; undefined if a shard does not answer
 */
export async function listEntities(
  system: ActorSystem,
  { name, prefix }: EntityQuery,
  index: string | null,
  value: string,
): Promise<SavedKeys | null | undefined> {
  const keyed = partOf(system, name)?.keyed
  if (keyed === undefined || (index !== null && !keyed.indexes.includes(index))) return null
  const values = [value, ...[Number(value), true, false].filter((one) => String(one) === value && isIndexValue(one))]
  const keys: string[] = []
  try {
    for (const filter of index === null ? [{}] : values.map((one) => ({ where: { [index]: one } })))
      for await (const { key } of keyed.list({ prefix, ...filter, limit: MAX_ENTITIES, timeoutMs: FIND_MS }))
        keys.push(key)
  } catch (error) {
    if (isUnavailable(error)) return undefined
    throw error
  }
  return { indexes: keyed.indexes, keys: keys.sort().slice(0, MAX_ENTITIES) }
}

function isIndexValue(value: number | boolean): boolean {
  return typeof value === 'boolean' || Number.isFinite(value)
}

function isUnavailable(error: unknown): boolean {
  return error instanceof TroupeError && error.code === 'KEYSPACE_UNAVAILABLE'
}
