import type { Replication } from '../replication/replication.ts'
import { type HostFacts, successorsOf } from './hosts.ts'
import type { SlowMove } from './moves.ts'
import { controlCopies } from './placement.ts'
import { type Copy, type Group, groupsOf, type ShardMap } from './shard-map.ts'

/** A keyspace as one node sees it. */
export interface KeyspaceStatus {
  /** False until the first shards exist. Requests wait until then. */
  readonly isReady: boolean
  /** Number of shards. */
  readonly shards: number
  /**
   * Number of replicas that shards and the map of shards lack, because nodes are lost, unreachable, stalled, or still starting, catching
   * up or copying. A cluster with fewer nodes than `copies` needs one on each node.
   */
  readonly missing: number
  /**
   * Names of the nodes that a rolling update has yet to give this keyspace, while it needs them for its first shards or for further
   * replicas. Those replicas do not count as `missing`.
   */
  readonly waitingFor: readonly string[]
  /** Copies that are on the move to another node. With `multiWriter` also removed ones of this node that still hand over writes. */
  readonly moving: number
  /** The moves, splits and merges that have taken more than 10 s, with their phase and last error. */
  readonly moves: readonly SlowMove[]
  /**
   * Number of shards with too few copies on nodes that are there: a majority, or as many as the strategy needs. Requests to them wait
   * until enough nodes are back.
   */
  readonly withoutMajority: number
  /** Number of shards that have too few copies after the loss of one more node. */
  readonly atRisk: number
  readonly nodes: readonly NodeStatus[]
}

export interface NodeStatus {
  /** For `drain`. */
  readonly id: string
  /** The run of its system, as in `system.members`; null while it is not there. */
  readonly uid: string | null
  /** The name of its system; null while it is not there. */
  readonly name: string | null
  /** The same, also while it is away; null if the map of the shards does not have it. */
  readonly lastName: string | null
  /** Whether it is there and can hold replicas. */
  readonly holdsCopies: boolean
  /** Number of copies of shards. */
  readonly copies: number
  readonly isDraining: boolean
  /** Why copies there fail, or why it has none: its disk is full, say. Null if it is well. */
  readonly problem: string | null
}

export interface PresentNode {
  readonly uid?: string
  readonly name: string
  readonly holdsCopies: boolean
  readonly isStarting?: boolean
  readonly isDisconnected?: boolean
  readonly isStalled?: boolean
  /** Numbers of the groups whose copy there has not caught up since its restart. */
  readonly behind?: readonly number[]
  readonly problem?: string | null
  readonly moves?: readonly SlowMove[]
}

/**
 * @param present the nodes that are there, by id
 * @param names of nodes that were there before, by id
 * @param pending names of the members that a rolling update has yet to give the keyspace
 */
export function statusOf(
  map: ShardMap | null,
  { copies: wanted, neededCopies }: Pick<Replication, 'copies' | 'neededCopies'>,
  present: ReadonlyMap<string, PresentNode>,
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
  const isGood = (group: Group, { node, isJoining, isLeaving }: Copy): boolean =>
    !isJoining && !isLeaving && isCurrent(group, node)
  const isAtRisk = (group: Group): boolean =>
    !hasTooFew(group, neededCopies, isPresent) &&
    group.copies.some(({ node: lost }) =>
      hasTooFew(group, neededCopies, (node) => node !== lost && isCurrent(group, node)),
    )
  const missingOf = (group: Group, wanted: number): number =>
    Math.max(0, wanted - group.copies.filter((copy) => isGood(group, copy)).length)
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
  const successors = successorsOf(names, running)
  // The nodes that the map itself is placed on. One that has got a new id counts once.
  const usable = nodes.filter(
    ({ id, isDraining }) =>
      !successors.has(id) &&
      (map?.unreplaced?.includes(id) ||
        (!isDraining && (holding.includes(id) || present.get(id)?.holdsCopies !== false))),
  )
  const placesOf = ({ copies }: Group): number =>
    Math.max(1, usable.length, copies.filter(({ isJoining, isLeaving }) => !isJoining && !isLeaving).length)
  const wantedOf = (group: Group): number => (group === map?.control ? controlCopies(usable.length) : wanted)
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
    moving: copies.filter(({ isLeaving }) => isLeaving).length,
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

/** While copies move, either the old ones or the new ones may decide. @param needed undefined for a majority */
export function hasTooFew(
  { copies }: Group,
  needed: number | undefined,
  isPresent: (node: string) => boolean,
): boolean {
  const isLost = (voters: readonly Copy[]): boolean => {
    const present = voters.filter(({ node }) => isPresent(node)).length
    return needed === undefined ? 2 * present <= voters.length : present < Math.max(1, Math.min(needed, voters.length))
  }
  return isLost(copies.filter(({ isJoining }) => !isJoining)) && isLost(copies.filter(({ isLeaving }) => !isLeaving))
}

/** The number of revisions by which the replicas of the first host are behind those of the others, as far as it has heard. */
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
