import type { Member } from '@troupe/core'
import type { SlowMove } from './moves.ts'

export interface MapVersion {
  readonly id: string
  readonly epoch: number
}

/**
 * `loading`: the node has not read its disk yet. `waiting`: it compares the keyspace in its folder with that of the others.
 * `refused`: it takes no part until it is restarted. Only an `admitted` node runs replicas.
 */
export type Standing = 'loading' | 'waiting' | 'admitted' | 'refused'

/** The facts that the host of a keyspace tells the others about its node. Optional fields are absent in the first release. */
export interface HostFacts {
  /** The name of the node in shard maps. */
  readonly node: string
  /** The run of its system. */
  readonly uid: string
  /** The name of its system. */
  readonly name: string
  /** A host of the first release is admitted. */
  readonly standing?: Standing
  /** The id of the keyspace whose shards it has or knows; null for none. */
  readonly keyspace?: string | null
  /** Describes a file of the keyspace in another folder of the node, if its own folder was empty. */
  readonly elsewhere?: string | null
  readonly holdsCopies: boolean
  readonly hasDisk?: boolean
  /** The number of replicas that its program asks for. */
  readonly copies?: number
  /** See `LeaderOptions`. */
  readonly priority?: number
  /** Whether its replicas are still reading their rows from the disk. */
  readonly isStarting: boolean
  /** Whether the node is about to stop. */
  readonly isStopping?: boolean
  /** Numbers of the groups whose replica there has not caught up since its restart. */
  readonly behind?: readonly number[]
  /** Whether a write to its disk has been in progress for 5 s. Its replicas count as missing then. */
  readonly isStalled?: boolean
  /** The revisions of its replicas. */
  readonly revisions?: readonly (readonly [shard: number, revision: number])[]
  /** See `NodeStatus`. */
  readonly problem: string | null
  /** Empty unless it is the controller. */
  readonly moves?: readonly SlowMove[]
  /** The map that its replicas follow; null without one. */
  readonly version: MapVersion | null
}

/** A host as this node sees it, which may be its own one. */
export interface HostView extends HostFacts {
  /** A killed node stays known for some seconds, until it is down or has started again. Its connection is lost immediately. */
  readonly isConnected: boolean
  /** Whether the failure detector of the cluster hears from it. */
  readonly isReachable: boolean
  /** Whether it may get replicas: it holds some, and is not about to stop. */
  readonly isAvailable: boolean
}

export function versionOf(map: MapVersion | null): MapVersion | null {
  return map === null ? null : { id: map.id, epoch: map.epoch }
}

/**
 * Finds the nodes that have started again with an empty folder, and so under a new id. Names need not be unique, so a name counts only
 * if a single running node has it.
 *
 * @param names the last names of the nodes of a map, by id
 * @param running the nodes that are connected
 * @returns the new id by the old one
 */
export function successorsOf(
  names: Iterable<readonly [node: string, name: string]> | undefined,
  running: readonly Pick<HostFacts, 'node' | 'name' | 'holdsCopies'>[],
): ReadonlyMap<string, string> {
  const successors = new Map<string, string>()
  for (const [node, name] of names ?? []) {
    if (running.some((host) => host.node === node)) continue
    const [host, namesake] = running.filter((host) => host.name === name)
    if (host?.holdsCopies === true && namesake === undefined) successors.set(node, host.node)
  }
  return successors
}

/** The members that have not ended. */
export function liveMembers(members: readonly Member[]): readonly Member[] {
  return members.filter(({ state }) => state !== 'down' && state !== 'removed')
}

/** Whether so many nodes are more than half of a cluster. */
export function isMajority(nodes: number, members: readonly Member[]): boolean {
  return 2 * nodes > liveMembers(members).length
}

/** Whether the run of a system has ended. A node without a disk has the `uid` of its run as its name. */
export function hasEnded(uid: string, system: { readonly uid: string; readonly members: readonly Member[] }): boolean {
  return uid !== system.uid && liveMembers(system.members).every((member) => member.uid !== uid)
}
