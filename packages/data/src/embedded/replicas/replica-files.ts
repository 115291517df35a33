import { hash32 } from '@troupe/core'
import type { RaftStorage } from '@troupe/strategies/consensus'
import { type Group, groupsOf, type ShardMap } from '../../shards/shard-map.ts'
import type { Section } from '../folder/section.ts'

/** The name of a replica on its node's disk, short enough for every disk. */
export function fileOf({ id: keyspace }: ShardMap, number: number, id: string): string {
  return `${hash32(keyspace).toString(36)}-${number}-${id}`
}

/** Whether a name from `fileOf` is of the keyspace of a map, rather than of an earlier one with the same name. */
export function isFileOf(map: ShardMap, file: string): boolean {
  const { number, id } = replicaIn(file)
  return file === fileOf(map, number, id)
}

/** The number of the group and the id of the replica in a name from `fileOf`. The number is NaN for any other name. */
export function replicaIn(file: string): { readonly number: number; readonly id: string } {
  const { number, id = '' } = /^\w+-(?<number>\d+)-(?<id>.+)$/.exec(file)?.groups ?? {}
  return { number: Number(number), id }
}

export function filesOf(map: ShardMap): ReadonlySet<string> {
  return new Set(groupsOf(map).flatMap(({ number, copies }) => copies.map(({ id }) => fileOf(map, number, id))))
}

/** The differences between a node's log and its map. */
export interface Inventory {
  /** The groups whose replica on this node has no log. */
  readonly absent: readonly number[]
  /** The logs of shards that the map does not account for. */
  readonly unknownLogs: readonly string[]
  /** The logs of replicas that the map has removed. The node crashed before it could delete them. */
  readonly removed: readonly string[]
}

/** The logs of the replicas of one keyspace on a node's disk. */
export class ReplicaFiles {
  readonly #section: Section

  constructor(section: Section) {
    this.#section = section
  }

  storage(file: string): RaftStorage {
    return this.#section.groups.storage(file)
  }

  /** Whether the log has replicas, and all of them are of the keyspace of a map. Rejects if a log of format 1 is corrupt. */
  async belongTo(map: ShardMap): Promise<boolean> {
    const shards = (await this.#section.replicas()).filter((file) => replicaIn(file).number !== 0)
    if (shards.length > 0) return shards.every((file) => isFileOf(map, file))
    return this.#section.corruptLogMentions(map.shards.map(({ number }) => fileOf(map, number, '')))
  }

  async inventory(map: ShardMap, node: string): Promise<Inventory> {
    const stored = await this.#section.replicas()
    const kept = filesOf(map)
    const isAbsent = ({ number, copies }: Group): boolean =>
      copies.some((one) => one.node === node && !one.isJoining && !stored.includes(fileOf(map, number, one.id)))
    return {
      absent: groupsOf(map)
        .filter(isAbsent)
        .map(({ number }) => number),
      // An abandoned proposal leaves the log of a control group, which has no rows.
      unknownLogs: stored.filter((file) => !isKnown(map, node, file) && replicaIn(file).number !== 0),
      removed: stored.filter((file) => isKnown(map, node, file) && !kept.has(file)),
    }
  }
}

/** Whether the map, or an earlier one, has had the replica with that file on a node. */
function isKnown(map: ShardMap, node: string, file: string): boolean {
  const { number, id } = replicaIn(file)
  const { owner, serial } = /^(?<owner>.+)\.(?<serial>\d+)$/.exec(id)?.groups ?? {}
  return owner === node && Number(serial) <= map.lastNumber && file === fileOf(map, number, id)
}
