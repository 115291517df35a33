import type { Disk } from '@troupe/core'
import type { ShardMap } from '../../shards/shard-map.ts'
import { CURRENT, UNNAMED } from '../../shards/versions.ts'
import type { LogRange } from './log-range.ts'
import { RecordFile } from './record-file.ts'

/** The facts about one keyspace that a node needs at a restart, before it has reached any other node. */
export interface NodeRecord {
  /** The permanent id of the node. */
  readonly node: string
  /** Null until the node has one. */
  readonly map: ShardMap | null
  /** The name of the `NodeLog` that has its replicas. In format 1 it is absent, and the keyspace has a log of its own. */
  readonly log?: string
  /** The files of that log of format 1; `first` was the oldest one when the map was saved. Absent in records of preview 2. */
  readonly logs?: LogRange
  /** The ids of the replicas in this folder that have stopped with a `HistoryLostError`. */
  readonly outdated?: readonly string[]
  /** Absent in format 1. */
  readonly compacted?: Compacted
  /** Whether the other files of the keyspace belong to a former id of this node, and are being set aside. */
  readonly isDiscarding?: boolean
}

/** The last complete compaction of a keyspace on this node, or else the creation of its record. */
export interface Compacted {
  /** By the wall clock. */
  readonly atMs: number
  readonly replicas: readonly CompactedReplica[]
}

export interface CompactedReplica {
  readonly id: string
  readonly atMs: number
  readonly revision: number
}

/** The prefix of a keyspace's marker file. The keyspace's name follows. */
export const MARKER = 'store-has.'

/** The start of the names of a keyspace's files, and the name of its section in a log. */
export function stemOf(keyspace: string): string {
  return `keyspace-${keyspace}`
}

/**
 * For a folder that no system uses; otherwise call `NodeFolder.recordOf`.
 *
 * From 2 on, the format of a record is the release that its map requires, so that no older version opens the folder.
 */
export function nodeRecordFile(disk: Disk, keyspace: string): RecordFile<NodeRecord> {
  return new RecordFile(disk, `${stemOf(keyspace)}.node`, CURRENT, ({ map }) => map?.release?.required ?? UNNAMED)
}

/** The names of the keyspaces and entity types that have files in a folder. */
export function keyspacesIn(files: readonly string[]): readonly string[] {
  const nameIn = (file: string): string | undefined =>
    file.startsWith(MARKER)
      ? /^[\w-]+$/.exec(file.slice(MARKER.length))?.[0]
      : /^keyspace-([\w-]+)\.(?:node|(?:groups|.+\.snapshot)\.\d+)$/.exec(file)?.[1]
  return [...new Set(files.flatMap((file) => nameIn(file) ?? []))]
}
