import type { AskOptions } from '@troupe/core'
import { type Group, groupsOf, type Replica, type ShardMap } from '../../shards/shard-map.ts'
import type { Replication } from '../replication/replication.ts'
import { type HostFacts, successorsOf } from './hosts.ts'
import type { SlowMove } from './moves.ts'
import { controlReplicas } from './placement.ts'

/** A keyspace as one node sees it. */
export interface KeyspaceStatus {
  /** False until the first shards exist. Requests wait until then. */
  readonly isReady: boolean
  /** The number of shards. */
  readonly shards: number
  /**
   * The number of replicas that the shards and the shard map lack, because nodes are lost, unreachable, stalled, starting, catching
   * up or copying. A cluster with fewer nodes than `copies` needs one replica on each node.
   *
   * If a lost or stopped node cannot be replaced, its replicas stay missing until you add a node, or `drain` or `remove` the lost
   * node.
   */
  readonly missing: number
  /**
   * The names of the nodes that a rolling update has not yet given this keyspace, while it needs them for its first shards or for
   * more replicas. Those replicas do not count as `missing`. Nodes that confirm the new keyspace record it in their data folders.
   * If the node that created the keyspace is offline, other updated nodes become ready, but their requests wait for that node.
   */
  readonly waitingFor: readonly string[]
  /**
   * The number of replicas of shards and of the shard map that are moving to another node. With `multiWriter` it includes removed
   * local replicas that still hand over writes.
   */
  readonly moving: number
  /**
   * The moves, splits and merges that have taken more than 10 s, with their phase and last error. A failing move is also logged
   * after 30 s.
   */
  readonly moves: readonly SlowMove[]
  /**
   * The number of shards without a quorum on live nodes: a majority, or as many replicas as the strategy needs. Requests to them
   * wait until enough nodes are back.
   *
   * `primaryBackup` needs `acks` + 1 replicas. `synchronous`, `asynchronous` and `multiWriter` need one replica.
   */
  readonly withoutMajority: number
  /** The number of shards that would lose their quorum with one more node. */
  readonly atRisk: number
  readonly nodes: readonly NodeStatus[]
}

/** The operations on the storage of a keyspace or an entity type. */
export interface Operations {
  status(options: AskOptions): Promise<KeyspaceStatus>
  drain(node: string, options: AskOptions): Promise<void>
  undrain(node: string, options: AskOptions): Promise<void>
}

export interface NodeStatus {
  /** The id to pass to `drain`. */
  readonly id: string
  /** The uid of its system, as in `system.members`; null while it is offline. */
  readonly uid: string | null
  /** The name of its system; null while it is offline. */
  readonly name: string | null
  /** The last known name, also while it is offline; null if the shard map does not have it. */
  readonly lastName: string | null
  /** Whether it is online and can hold replicas. */
  readonly holdsCopies: boolean
  /** The number of shard replicas. */
  readonly copies: number
  readonly isDraining: boolean
  /**
   * The reason why its replicas fail, or why it has none, such as a full disk. Null if it is healthy.
   *
   * If another process has locked the node's data folder, the node can use the keyspace, but stores no replicas until the lock is
   * released.
   *
   * A slow disk is reported until 10 s after its last slow write. During that time, the node serves watches only for shards that
   * it leads. A slow commit is still acknowledged if it completes within the request's timeout. After a 5 s stall, the node gives
   * up leadership of the shard map and, with `consensus`, of its idle shards.
   */
  readonly problem: string | null
}

export interface LiveNode {
  readonly uid?: string
  readonly name: string
  readonly holdsCopies: boolean
  readonly isStarting?: boolean
  readonly isDisconnected?: boolean
  readonly isStalled?: boolean
  /** The numbers of the groups whose replica on that node has not caught up since the restart. */
  readonly behind?: readonly number[]
  readonly problem?: string | null
  readonly moves?: readonly SlowMove[]
}

/**
 * @param present the live nodes, by id
 * @param names the last known names of nodes, by id
 * @param pending the names of the members that a rolling update has not yet given the keyspace
 */
export function statusOf(
  map: ShardMap | null,
  { copies: wanted, neededCopies }: Pick<Replication, 'copies' | 'neededCopies'>,
  present: ReadonlyMap<string, LiveNode>,
  names: ReadonlyMap<string, string> = new Map(),
  pending: readonly string[] = [],
): KeyspaceStatus {
  const isPresent = (node: string): boolean => {
    const host = present.get(node)
    return host !== undefined && !host.isDisconnected && !host.isStalled
  }
  const isCurrent = ({ number }: Group, node: string): boolean => {
    const host = present.get(node)
    return isPresent(node) && !host?.isStarting && !host?.behind?.includes(number)
  }
  const isGood = (group: Group, { node, isJoining, isLeaving }: Replica): boolean =>
    !isJoining && !isLeaving && isCurrent(group, node)
  const isAtRisk = (group: Group): boolean =>
    !hasTooFew(group, neededCopies, isPresent) &&
    group.copies.some(({ node: lost }) =>
      hasTooFew(group, neededCopies, (node) => node !== lost && isCurrent(group, node)),
    )
  const missingOf = (group: Group, wanted: number): number =>
    Math.max(0, wanted - group.copies.filter((replica) => isGood(group, replica)).length)
  const copies = map === null ? [] : map.shards.flatMap((shard) => shard.copies)
  const holding = map === null ? [] : groupsOf(map).flatMap((group) => group.copies.map(({ node }) => node))
  const nodes = [...new Set([...present.keys(), ...holding, ...(map?.draining ?? []), ...(map?.unreplaced ?? [])])].map(
    (id) => ({
      id,
      uid: present.get(id)?.uid ?? null,
      name: present.get(id)?.name ?? null,
      lastName: present.get(id)?.name ?? names.get(id) ?? null,
      copies: copies.filter(({ node }) => node === id).length,
      holdsCopies: isPresent(id) && present.get(id)?.holdsCopies === true,
      isDraining: map?.draining.includes(id) === true,
      problem: present.get(id)?.problem ?? null,
    }),
  )
  const running = [...present].flatMap(([node, host]) => (host.isDisconnected ? [] : { ...host, node }))
  const successors = successorsOf(map ?? {}, running)
  // The nodes on which the map itself is placed. A node with a new id counts once.
  const usable = nodes.filter(
    ({ id, isDraining }) =>
      !successors.has(id) &&
      (map?.unreplaced?.includes(id) ||
        (!isDraining && (holding.includes(id) || present.get(id)?.holdsCopies !== false))),
  )
  const placesOf = ({ copies }: Group): number =>
    Math.max(1, usable.length, copies.filter(({ isJoining, isLeaving }) => !isJoining && !isLeaving).length)
  const wantedOf = (group: Group): number => (group === map?.control ? controlReplicas(usable.length) : wanted)
  const deferredOf = (group: Group): number => Math.min(pending.length, neverPlaced(group, wantedOf(group)))
  const groups = map === null ? [] : groupsOf(map)
  const isReady = map !== null && map.shards.length > 0
  return {
    isReady,
    shards: map?.shards.length ?? 0,
    missing: groups.reduce(
      (sum, group) => sum + missingOf(group, Math.min(placesOf(group), wantedOf(group) - deferredOf(group))),
      0,
    ),
    waitingFor: !isReady || groups.some((group) => deferredOf(group) > 0) ? pending : [],
    moving: groups.flatMap((group) => group.copies).filter(({ isLeaving }) => isLeaving).length,
    moves: [...present].flatMap(([node, { moves = [] }]) => (isPresent(node) ? moves : [])),
    withoutMajority: map?.shards.filter((shard) => hasTooFew(shard, neededCopies, isPresent)).length ?? 0,
    atRisk: map?.shards.filter(isAtRisk).length ?? 0,
    nodes: nodes.sort((a, b) => (a.id < b.id ? -1 : 1)),
  }
}

/** The number of replicas that a group has lacked since its bootstrap; 0 once it has lost an initial member. */
function neverPlaced({ founders, copies }: Group, wanted: number): number {
  const hasFounders = founders.every((founder) => copies.some(({ id }) => id === founder))
  return hasFounders ? Math.max(0, wanted - copies.length) : 0
}

/** While replicas move, either the old or the new ones may form the quorum. @param needed undefined for a majority */
export function hasTooFew(
  { copies }: Group,
  needed: number | undefined,
  isPresent: (node: string) => boolean,
): boolean {
  const isLost = (voters: readonly Replica[]): boolean => {
    const present = voters.filter(({ node }) => isPresent(node)).length
    return needed === undefined ? 2 * present <= voters.length : present < Math.max(1, Math.min(needed, voters.length))
  }
  return isLost(copies.filter(({ isJoining }) => !isJoining)) && isLost(copies.filter(({ isLeaving }) => !isLeaving))
}

/** The number of revisions by which the first host's replicas lag behind the others, as far as it knows. */
export function lagOf([own, ...others]: readonly HostFacts[]): number {
  const highest = new Map<number, number>()
  for (const { revisions = [], version } of others)
    if (version?.id === own?.version?.id)
      for (const [shard, revision] of revisions) highest.set(shard, Math.max(revision, highest.get(shard) ?? 0))
  return (own?.revisions ?? []).reduce(
    (sum, [shard, revision]) => sum + Math.max(0, (highest.get(shard) ?? 0) - revision),
    0,
  )
}
