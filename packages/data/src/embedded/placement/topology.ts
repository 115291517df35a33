/** Tells which nodes fail together, so that the replicas of a group can be kept apart. */
import { overlapOf } from '@troupe/strategies/internal'
import { type Location, nodesOf, type Replica, type ShardMap } from '../../shards/shard-map.ts'

/** The facts of a host that `withLocations` reads. See `HostView`. */
interface LocatedHost extends Location {
  readonly isAvailable: boolean
  readonly isConnected: boolean
  readonly version: { readonly id: string } | null
}

/** The zones and machines of the nodes of a map. */
export class Topology {
  readonly #locations: ReadonlyMap<string, Location>

  constructor({ locations = [] }: Pick<ShardMap, 'locations'>) {
    this.#locations = new Map(locations.map((location) => [location.node, location]))
  }

  /** @returns null if the node has not named a zone */
  zoneOf(node: string): string | null {
    return this.#locations.get(node)?.zone ?? null
  }

  /** Measures how many other replicas would fail together with one on `node`. 0 is best. An unknown location shares nothing. */
  overlap(node: string, others: readonly { readonly node: string }[]): number {
    const location = this.#locations.get(node)
    if (location === undefined) return 0
    return overlapOf(
      location,
      others.flatMap((other) => this.#locations.get(other.node) ?? []),
    )
  }
}

/**
 * Records the locations that the hosts report. An offline node keeps its last location while it has replicas.
 *
 * @returns the same map if no location has changed
 */
export function withLocations(map: ShardMap, hosts: readonly LocatedHost[]): ShardMap {
  const stored = map.locations ?? []
  const locations = new Map(stored.map((location) => [location.node, location]))
  const holders = nodesOf(map)
  for (const node of locations.keys()) if (!holders.has(node)) locations.delete(node)
  for (const { node, zone = null, machine = null, isAvailable, isConnected, version } of hosts) {
    if (!isAvailable || version?.id !== map.id) continue
    // The earlier run of a restarted node is listed for some seconds, and must not overrule the new one.
    if (isConnected || !locations.has(node)) locations.set(node, { node, zone, machine })
  }
  const isStored = ({ node, zone, machine }: Location): boolean =>
    stored.some((old) => old.node === node && old.zone === zone && old.machine === machine)
  const next = [...locations.values()]
  return next.length === stored.length && next.every(isStored) ? map : { ...map, locations: next }
}

/**
 * Omits the nodes that have had one of these replicas under an earlier id. Such a node must replace that replica and no other, or its
 * disk would account for two members of one quorum.
 *
 * @param successors see `successorsOf`
 */
export function withoutSuccessors(
  nodes: readonly string[],
  replicas: readonly Replica[],
  successors: ReadonlyMap<string, string>,
): string[] {
  return nodes.filter((node) => replicas.every((replica) => successors.get(replica.node) !== node))
}
