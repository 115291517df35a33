import type { Member } from '@troupe/core'
import { controlCopies } from './placement.ts'
import type { ShardMap } from './shard-map.ts'

/*
 * A keyspace is founded once, although messages are lost and nodes crash meanwhile:
 *
 * 1. The oldest member proposes a map without shards. Each node that has none takes it over, and keeps it.
 * 2. The first shards are made when more than half of the members have the same map. So no second map gets that far.
 * 3. A map without shards gives way to one with shards: nothing has been stored in it.
 */

/** A node that has answered. */
export interface Candidate {
  readonly uid: string
  readonly node: string
  readonly holdsCopies: boolean
}

/**
 * Decides whether this node founds the keyspace.
 *
 * @param members of the cluster; none if this node is alone
 * @param hosts nodes that take part, this one included, none of which has a map
 * @param hasWaited whether the others had time to start
 * @returns the nodes that are to hold the control group; null if another node is to found it, or others are missing
 */
export function foundersOf(
  uid: string,
  members: readonly Member[],
  hosts: readonly Candidate[],
  hasWaited: boolean,
): readonly string[] | null {
  if (members.length === 0) return hosts.filter((host) => host.uid === uid && host.holdsCopies).map(({ node }) => node)
  const counted = members.filter(({ state }) => state === 'up' || state === 'leaving')
  const taking = counted.flatMap((member) => hosts.filter((host) => host.uid === member.uid))
  const holders = taking.filter(({ holdsCopies }) => holdsCopies)
  if (holders[0]?.uid !== uid) return null
  const isComplete = taking.length === counted.length
  if (!isComplete && !(hasWaited && isMajority(taking.length, members))) return null
  return holders.slice(0, controlCopies(holders.length)).map(({ node }) => node)
}

/** Whether so many nodes are more than half of a cluster. */
export function isMajority(nodes: number, members: readonly Member[]): boolean {
  return 2 * nodes > members.filter(({ state }) => state !== 'down' && state !== 'removed').length
}

/** Whether a node that has the map `old` takes over `next`. */
export function replaces(next: ShardMap, old: ShardMap | null): boolean {
  if (old === null) return true
  if (next.id === old.id) return next.epoch > old.epoch
  return old.shards.length === 0 && next.shards.length > 0
}
