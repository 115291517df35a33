import type { Member } from '@troupe/core'
import { firstUidOf } from '@troupe/core/internal/network'
import { nodesOf, type ShardMap } from '../../shards/shard-map.ts'
import type { SetAsideStatus, SlowMove } from '../../shards/status.ts'
import type { Shortage } from '../capacity/capacity.ts'
import type { CpuLoad } from '../placement/spread-need.ts'

export interface MapVersion {
  readonly id: string
  readonly epoch: number
}

/**
 * `loading`: the node has not read its disk yet. `waiting`: it is comparing the keyspace in its folder with that of the other
 * nodes. `refused`: it is excluded until it is restarted. Only an `admitted` node runs replicas.
 */
export type Standing = 'loading' | 'waiting' | 'admitted' | 'refused'

/** A replica that has lacked writes of its leader for 5 s. */
export type LaggingReplica = readonly [group: number, id: string]

/** The facts about its node that the host of a keyspace shares with its peers. */
export interface HostFacts {
  /** The id of the node in shard maps. */
  readonly node: string
  /** The uid of its system. */
  readonly uid: string
  /** The name of its system. */
  readonly name: string
  readonly standing: Standing
  /** The id of the keyspace whose shards it has or knows; null for none. */
  readonly keyspace: string | null
  /** Describes a file of the keyspace in another folder of the node, if the configured folder was empty. */
  readonly elsewhere: string | null
  /** Whether its catalog lists the keyspace as created. */
  readonly isListed: boolean
  /** Whether its program does not open the keyspace. */
  readonly isKept: boolean
  /** Such a host of 0.5.0 sends this as the real value of `holdsCopies`. */
  readonly standsBy?: boolean
  /** Whether its program opens no type at all, and it has not just arrived to replace a node. See `withStandIns`. */
  readonly isBystander: boolean
  readonly holdsCopies: boolean
  /** Whether it will hold replicas once it is admitted, and nothing has gone wrong so far. */
  readonly isArriving: boolean
  readonly hasDisk: boolean
  /** See `Location`. */
  readonly zone: string | null
  /** See `Location`. */
  readonly machine: string | null
  /** A stopping node of 0.5.0 gives up its votes only if all hosts send this. */
  readonly keepsDemotions: true
  /** See `ClusterRelease.accepted`. */
  readonly release: number
  /** The release that its saved map requires. */
  readonly savedRelease: number
  /** Whether any keyspace of its node waits for a node to accept the release. */
  readonly awaitsRelease: boolean
  /** The number of replicas that its program requests. */
  readonly copies: number
  /** See `LeaderOptions`. */
  readonly priority: number
  /** Whether its replicas are still reading their rows from the disk. */
  readonly isStarting: boolean
  /** The absent nodes whose replicas must be rebuilt before this new node is ready. */
  readonly replaces: readonly string[]
  /** Whether the node is about to stop. */
  readonly isStopping: boolean
  /** The numbers of the groups whose replica on that node has not caught up since the restart. */
  readonly behind: readonly number[]
  /** The numbers of the groups whose replica on that node has stopped itself. */
  readonly broken: readonly number[]
  /** The numbers of the groups whose replica on that node is their leader. */
  readonly leading: readonly number[]
  /** The numbers of the groups whose replica on that node has known no leader for 10 s. */
  readonly leaderless: readonly number[]
  /** The replicas on other nodes that lag behind its leaders. */
  readonly lagging: readonly LaggingReplica[]
  /** Whether a write to its disk has been pending for 5 s. Its replicas then count as missing. */
  readonly isStalled: boolean
  /** The revisions of its replicas. */
  readonly revisions: readonly (readonly [shard: number, revision: number])[]
  /** See `NodeStatus`. */
  readonly problem: string | null
  /** See `NodeStatus`. */
  readonly setAside: SetAsideStatus | null
  readonly shortage: Shortage | null
  /** The same for the disk of the keyspace. */
  readonly diskShortage: Shortage | null
  /** Describes a step of its controller that keeps failing. Unlike `problem`, it does not affect its replicas. */
  readonly controllerProblem: string | null
  /** Empty unless it is the controller. */
  readonly moves: readonly SlowMove[]
  /** Null if its runtime does not measure the load. */
  readonly cpu: CpuLoad | null
  /** The map that its replicas have applied; null without one. */
  readonly version: MapVersion | null
}

/** A host as this node sees it, which may be the local one. */
export interface HostView extends HostFacts {
  /** A killed node stays a member for some seconds, until it is down or has restarted. Its connection is lost immediately. */
  readonly isConnected: boolean
  /** Whether the cluster's failure detector considers it reachable. */
  readonly isReachable: boolean
  /** Whether it may get replicas: it has `holdsCopies`, and is not about to stop. */
  readonly isAvailable: boolean
  /** The replicas for which it is not needed: those of the shards, or also that of the map. See `withStandIns` and `withDisksOnly`. */
  readonly spared?: 'shards' | 'all'
}

export function versionOf(map: MapVersion | null): MapVersion | null {
  return map === null ? null : { id: map.id, epoch: map.epoch }
}

/**
 * Finds the nodes that have restarted with an empty folder, and therefore under a new id. Names need not be unique, so a name counts
 * only if it has always belonged to a single running node.
 *
 * @param running the nodes that are connected
 * @returns the new id by the old one
 */
export function successorsOf(
  { names = [], sharedNames = [] }: Pick<ShardMap, 'names' | 'sharedNames'>,
  running: readonly Pick<HostFacts, 'node' | 'name' | 'holdsCopies'>[],
): ReadonlyMap<string, string> {
  const successors = new Map<string, string>()
  for (const [node, name] of names) {
    if (sharedNames.includes(name) || running.some((host) => host.node === node)) continue
    const [host, namesake] = running.filter((host) => host.name === name)
    if (host?.holdsCopies === true && namesake === undefined) successors.set(node, host.node)
  }
  return successors
}

/**
 * Keeps the replicas of a type on disks, if any node opens it with one. A replica in memory ends with its process, and would take the
 * quorum of the others along. A node without a disk gives up those that it has.
 */
export function withDisksOnly(map: ShardMap | null, hosts: readonly HostView[]): readonly HostView[] {
  const isOnDisk = (host: HostView): boolean => host.hasDisk && !host.isKept && (host.holdsCopies || host.isArriving)
  if (hosts.every(({ hasDisk }) => hasDisk) || !hosts.some(isOnDisk)) return hosts
  const holders = map === null ? new Set() : nodesOf(map)
  return hosts.map((host) => {
    if (host.hasDisk) return host
    if (holders.has(host.node)) return { ...host, spared: 'all' }
    return { ...host, holdsCopies: false, isAvailable: false, isArriving: false }
  })
}

/** The members that are neither down nor removed. */
export function liveMembers(members: readonly Member[]): readonly Member[] {
  return members.filter(({ state }) => state !== 'down' && state !== 'removed')
}

/** Whether this many nodes are a majority of the cluster. */
export function isMajority(nodes: number, members: readonly Member[]): boolean {
  return 2 * nodes > liveMembers(members).length
}

/** Whether the system with this first uid has left the cluster. A node without a disk uses that uid as its id. */
export function hasEnded(uid: string, system: { readonly uid: string; readonly members: readonly Member[] }): boolean {
  return [system, ...liveMembers(system.members)].every((member) => firstUidOf(member.uid) !== uid)
}
