import type { ActorSystem } from '@troupe/core'
import { statusParts } from '@troupe/core/internal'

/** The report of a node about a keyspace. Older nodes leave out the optional fields. */
export interface KeyspaceView {
  /**
   * Whether this node has read its disk, and the keyspace has shards or waits for a rolling update. A later failure of the disk is a
   * `problem`.
   */
  readonly isReady: boolean
  /** The problem that keeps this node from its part of the work; null for none. */
  readonly problem?: string | null
  readonly missing: number
  /** Names of the nodes that a rolling update has yet to give the keyspace. */
  readonly waitingFor?: readonly string[]
  readonly moving: number
  readonly shards: readonly unknown[]
  /** Shards that one more lost node would stop. */
  readonly atRisk?: number
  /** Shards that answer no requests, as most of their copies are gone. */
  readonly withoutMajority?: number
  readonly nodes?: readonly KeyspaceNode[]
}

export interface KeyspaceNode {
  readonly id: string
  /** Null while it is not there. */
  readonly name: string | null
  /** Its name when it was there last. */
  readonly lastName?: string | null
  readonly copies: number
  readonly problem?: string | null
}

/** The keyspaces of a node, by name. Null stands for one that does not answer. */
export async function keyspacesOf(system: ActorSystem): Promise<ReadonlyMap<string, KeyspaceView | null>> {
  const parts = [...system.extension(statusParts)].filter(({ kind }) => kind === 'keyspace')
  const found = new Map<string, KeyspaceView | null>(parts.map(({ name }) => [name, null]))
  await Promise.allSettled(parts.map(async ({ name, read }) => found.set(name, (await read()) as KeyspaceView)))
  return found
}
