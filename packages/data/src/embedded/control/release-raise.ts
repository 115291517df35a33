/*
 * The controller raises the release of a keyspace in two changes of the shard map:
 *
 * 1. When all data nodes of the cluster accept the release, the map requires it. An older node that sees this map refuses itself,
 *    and cannot open a folder that has it.
 * 2. When all nodes of the keyspace have saved that map, the new formats are enabled.
 *
 * So a node that was rolled back just before step 1 never gets a format that it cannot read, whichever peers it reaches.
 */
import type { ActorSystem } from '@troupe/core'
import { type ClusterRelease, clusterRelease } from '../../shards/cluster-release.ts'
import { nodesOf, releaseOf, type ShardMap, withRelease } from '../../shards/shard-map.ts'
import { CURRENT } from '../../shards/versions.ts'
import { membersBehind } from '../folder/witness.ts'
import type { HostView } from './hosts.ts'

/** All nodes must accept the release for this long. No map lists a node without replicas, so its restart must not look like its end. */
const AGREED_MS = 10_000

/** Reports the release of one keyspace to its node, and decides when the controller raises it. */
export class ReleaseRaise {
  readonly #system: ActorSystem
  readonly #keyspace: string
  readonly #cluster: ClusterRelease
  /** The time since which all nodes have accepted the release; null while one does not. */
  #agreedMs: number | null = null
  /** The time at which this node has given the keyspace its first shards. */
  #createdMs = Number.NEGATIVE_INFINITY
  #isPending = false

  constructor(system: ActorSystem, keyspace: string) {
    this.#system = system
    this.#keyspace = keyspace
    this.#cluster = system.extension(clusterRelease)
  }

  /** Whether the next step may only lack time, or fresh facts of the other hosts. */
  get isBusy(): boolean {
    return this.#isPending && this.#cluster.waitingFor.length === 0
  }

  /** Call it on each tick of each node. @param hostsOf returns this node first */
  observe(map: ShardMap | null, hostsOf: () => readonly HostView[]): void {
    const stored = map === null || map.shards.length === 0 ? null : releaseOf(map)
    this.#isPending = stored !== null && stored.enabled < CURRENT
    if (stored?.required === CURRENT) return void this.#cluster.report(this.#keyspace, { stored, waitingFor: [] })
    const hosts = hostsOf()
    const waitingFor = this.#nodesBehind(map, hosts)
    this.#cluster.report(this.#keyspace, { stored, waitingFor, isLoading: hosts[0]!.standing === 'loading' })
    // One raised keyspace ends the rollback of its nodes, so the first one also waits for the nodes of all others.
    const isFirst = this.#cluster.required !== CURRENT
    const isHeldBack = isFirst && hosts.some(({ isConnected, awaitsRelease }) => isConnected && awaitsRelease)
    if (waitingFor.length > 0 || isHeldBack) this.#agreedMs = null
    else this.#agreedMs ??= this.#system.clock.now()
  }

  /** @param isNew whether the map gets its first shards @returns the same map unless a step is due */
  step(map: ShardMap, hosts: readonly HostView[], isNew: boolean): ShardMap {
    const { required, enabled } = releaseOf(map)
    if (enabled === CURRENT || map.shards.length === 0) return map
    if (required === CURRENT) {
      const isSaved = namesWithout(map, hosts, ({ savedRelease }) => savedRelease === CURRENT).length === 0
      return isSaved ? withRelease(map, { required, enabled: CURRENT }) : map
    }
    const nowMs = this.#system.clock.now()
    if (isNew) this.#createdMs = nowMs
    if (this.#agreedMs === null) return map
    // A node saves this map before it starts any shard.
    if (isNew) return withRelease(map, { required: CURRENT, enabled: CURRENT })
    // In a new cluster, other keyspaces may have been loading when this one got its shards.
    const isYoung = nowMs - this.#createdMs < AGREED_MS
    const isDue = isYoung || this.#cluster.required === CURRENT || nowMs - this.#agreedMs >= AGREED_MS
    return isDue ? withRelease(map, { required: CURRENT, enabled }) : map
  }

  #nodesBehind(map: ShardMap | null, hosts: readonly HostView[]): readonly string[] {
    // A node that cannot start its replicas with this release may need the rollback.
    const hasShards = map !== null && map.shards.length > 0
    const accepts = ({ release, isStarting }: HostView): boolean => release >= CURRENT && !(hasShards && isStarting)
    const others = this.#cluster.required === CURRENT ? [] : membersBehind(this.#system)
    return [...namesWithout(map, hosts, accepts), ...others]
  }
}

/** The names of the hosts that fail a test, and of the map's nodes that are offline or refused. */
function namesWithout(
  map: ShardMap | null,
  hosts: readonly HostView[],
  passes: (host: HostView) => boolean,
): readonly string[] {
  const active = hosts.filter(({ standing }) => standing !== 'refused')
  const failing = active.filter((host) => !host.isConnected || !passes(host)).map(({ name }) => name)
  const listed = map === null ? [] : [...nodesOf(map), ...(map.unreplaced ?? [])]
  const present = new Set(active.map(({ node }) => node))
  const names = new Map(map?.names)
  return [...failing, ...listed.filter((node) => !present.has(node)).map((node) => names.get(node) ?? node)]
}
