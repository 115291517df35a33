import { type Group, groupsOf, isVoter, type Replica, type ShardMap } from '../../shards/shard-map.ts'
import type { KeyspaceStatus, SetAsideStatus, SlowMove, ZoneStatus } from '../../shards/status.ts'
import { controlReplicas } from '../placement/rules/replicas.ts'
import { Topology } from '../placement/topology.ts'
import type { Replication } from '../replication/replication.ts'
import { type HostFacts, type LaggingReplica, type Standing, successorsOf } from './hosts.ts'

export interface LiveNode {
  readonly uid?: string
  readonly name: string
  readonly holdsCopies: boolean
  readonly isStarting?: boolean
  readonly isDisconnected?: boolean
  readonly isStalled?: boolean
  readonly standing?: Standing
  readonly broken?: readonly number[]
  /** The numbers of the groups whose replica on that node has not caught up since the restart. */
  readonly behind?: readonly number[]
  readonly leading?: readonly number[]
  readonly leaderless?: readonly number[]
  readonly lagging?: readonly LaggingReplica[]
  readonly problem?: string | null
  readonly setAside?: SetAsideStatus | null
  readonly moves?: readonly SlowMove[]
}

/**
 * @param present the live nodes, by id
 * @param names the last known names of nodes, by id
 * @param pending the names of the members that a rolling update has not yet given the keyspace
 * @param arriving the number of nodes that will hold replicas once they are admitted. Some may be offline nodes that return
 */
export function statusOf(
  map: ShardMap | null,
  { copies: wanted, neededCopies }: Pick<Replication, 'copies' | 'neededCopies'>,
  present: ReadonlyMap<string, LiveNode>,
  names: ReadonlyMap<string, string> = new Map(),
  pending: readonly string[] = [],
  arriving = 0,
): KeyspaceStatus {
  const isPresent = (node: string): boolean => {
    const host = present.get(node)
    return host !== undefined && !host.isDisconnected && !host.isStalled
  }
  /** A node that cannot load its folder is online, but runs no replica. */
  const runs = ({ number }: Group, node: string): boolean => {
    const host = present.get(node)
    return isPresent(node) && host?.standing !== 'loading' && !host?.broken?.includes(number)
  }
  /** The map does not show the voters of a group during a move, nor whether its replicas work. A missing leader shows both. */
  const lacksLeader = (group: Group): boolean => {
    const hosts = group.copies.flatMap(({ node }) => (runs(group, node) ? present.get(node)! : []))
    if (hosts.some(({ leading }) => leading?.includes(group.number))) return false
    return hosts.some(({ leaderless }) => leaderless?.includes(group.number))
  }
  const lacksQuorum = (group: Group): boolean =>
    hasTooFew(group, neededCopies, (node) => runs(group, node)) || lacksLeader(group)
  // The report of a leader that is offline is outdated.
  const lagging = new Set(
    [...present].flatMap(([node, host]) => (isPresent(node) ? (host.lagging ?? []) : []).map(([, id]) => id)),
  )
  /** Whether the replica of a group on a node is online, and has the data. */
  const isCurrent = (group: Group, node: string): boolean => {
    const { number, copies } = group
    const host = present.get(node)
    const hasData = copies.some((replica) => replica.node === node && !replica.isJoining && !lagging.has(replica.id))
    return hasData && runs(group, node) && !host?.isStarting && !host?.behind?.includes(number)
  }
  const isGood = (group: Group, { node, isLeaving }: Replica): boolean => !isLeaving && isCurrent(group, node)
  const isUnreplicated = (group: Group): boolean => group.copies.filter(({ node }) => isCurrent(group, node)).length < 2
  const isAtRisk = (group: Group): boolean =>
    !lacksQuorum(group) &&
    group.copies.some(({ node: lost }) =>
      hasTooFew(group, neededCopies, (node) => node !== lost && isCurrent(group, node)),
    )
  const missingOf = (group: Group, wanted: number): number =>
    Math.max(0, wanted - group.copies.filter((replica) => isGood(group, replica)).length)
  const topology = new Topology(map ?? {})
  const copies = map === null ? [] : map.shards.flatMap((shard) => shard.copies)
  const holding = map === null ? [] : groupsOf(map).flatMap((group) => group.copies.map(({ node }) => node))
  const nodes = [...new Set([...present.keys(), ...holding, ...(map?.draining ?? []), ...(map?.unreplaced ?? [])])].map(
    (id) => ({
      id,
      uid: present.get(id)?.uid ?? null,
      name: present.get(id)?.name ?? null,
      lastName: present.get(id)?.name ?? names.get(id) ?? null,
      zone: topology.zoneOf(id),
      copies: copies.filter(({ node }) => node === id).length,
      lagging: copies.filter((replica) => replica.node === id && lagging.has(replica.id)).length,
      holdsCopies: isPresent(id) && present.get(id)?.holdsCopies === true,
      isDraining: map?.draining.includes(id) === true,
      problem: present.get(id)?.problem ?? null,
      ...(present.get(id)?.setAside != null && { setAside: present.get(id)!.setAside! }),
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
  const places = Math.max(1, usable.length, usable.filter(({ holdsCopies }) => holdsCopies).length + arriving)
  const placesOf = ({ copies }: Group): number =>
    Math.max(places, copies.filter(({ isJoining, isLeaving }) => !isJoining && !isLeaving).length)
  const wantedOf = (group: Group): number => (group === map?.control ? controlReplicas(usable.length) : wanted)
  const deferredOf = (group: Group): number => Math.min(pending.length, neverPlaced(group, wantedOf(group)))
  const groups = map === null ? [] : groupsOf(map)
  const isReady = map !== null && map.shards.length > 0
  const zoneStatusOf = (name: string): ZoneStatus => {
    const shards = map?.shards ?? []
    const isOutside = (node: string): boolean => topology.zoneOf(node) !== name
    const voters = nodes.filter(({ holdsCopies }) => holdsCopies)
    const keepsMajority = 2 * voters.filter(({ id }) => isOutside(id)).length > voters.length
    const stops = (shard: Group): boolean =>
      !keepsMajority || hasTooFew(shard, neededCopies, (node) => isOutside(node) && isCurrent(shard, node))
    return { name, atRisk: shards.filter(stops).length }
  }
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
    withoutMajority: map?.shards.filter(lacksQuorum).length ?? 0,
    atRisk: map?.shards.filter(isAtRisk).length ?? 0,
    unreplicated: map?.shards.filter(isUnreplicated).length ?? 0,
    zones: [...new Set(nodes.flatMap(({ zone }) => zone ?? []))].sort().map(zoneStatusOf),
    nodes: nodes.sort((a, b) => (a.id < b.id ? -1 : 1)),
  }
}

/** The number of replicas that a group has lacked since its bootstrap; 0 once it has lost an initial member. */
function neverPlaced({ founders, copies }: Group, wanted: number): number {
  const hasFounders = founders.every((founder) => copies.some(({ id }) => id === founder))
  return hasFounders ? Math.max(0, wanted - copies.length) : 0
}

/**
 * While replicas move, either the old or the new ones may form the quorum. A joining replica may have no data, so it never helps.
 *
 * @param needed undefined for a majority
 */
export function hasTooFew(
  { copies }: Group,
  needed: number | undefined,
  isPresent: (node: string) => boolean,
): boolean {
  const isLost = (voters: readonly Replica[]): boolean => {
    const present = voters.filter((replica) => isVoter(replica) && isPresent(replica.node)).length
    return needed === undefined ? 2 * present <= voters.length : present < Math.max(1, Math.min(needed, voters.length))
  }
  return isLost(copies.filter(isVoter)) && isLost(copies.filter(({ isLeaving }) => !isLeaving))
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
