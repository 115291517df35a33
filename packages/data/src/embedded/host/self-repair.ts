import { type Group, groupName, groupsOf, type ShardMap } from '../../shards/shard-map.ts'
import { CONTROL } from '../control/control-group.ts'
import type { HostNode } from './host-node.ts'

/**
 * Decides whether a node may discard the corrupt files of a keyspace, and join it again as an empty node. That is safe once every group
 * works without this node, because its other replicas then have all that was acknowledged.
 */
export class SelfRepair {
  readonly #node: HostNode

  constructor(node: HostNode) {
    this.#node = node
  }

  /** Whether a repair may become safe. @param map that of the cluster, or else that of the folder; null if neither is known */
  isPossible(map: ShardMap | null): boolean {
    const { system, options, identity } = this.#node
    // With a handover, a replica may have acknowledged writes that no other one has.
    if (system.members.length === 0 || options.replicate.handOver !== undefined) return false
    const hasEnough = (group: Group): boolean =>
      group.copies.filter(({ node }) => node !== identity.node).length >= this.#neededOf(group)
    return map === null || groupsOf(map).every(hasEnough)
  }

  /** Whether enough replicas of each group are current. No replica of this node runs, so none of them counts. */
  async isSafe(map: ShardMap): Promise<boolean> {
    const { system, options } = this.#node
    for (const group of groupsOf(map)) {
      const strategy = group.number === 0 ? CONTROL : options.replicate
      const name = groupName(options.name, map, group.number)
      const answers = await Promise.all(group.copies.map(({ id }) => strategy.hasCaughtUp?.(system, name, id)))
      if (answers.filter((isCurrent) => isCurrent === true).length < this.#neededOf(group)) return false
    }
    return map.shards.length > 0
  }

  #neededOf({ number, copies }: Group): number {
    const majority = Math.floor(copies.filter(({ isJoining }) => !isJoining).length / 2) + 1
    return number === 0 ? majority : (this.#node.options.replicate.neededCopies ?? majority)
  }
}
