// Looks for a keyspace in a folder without opening it.
import type { NodeFolder } from './node-folder.ts'
import { MARKER, stemOf } from './node-record.ts'

/** The evidence of a keyspace on one node. */
export interface Trace {
  readonly keyspace: string
  /** Whether it has had shards, or the node cannot tell. */
  readonly mayHaveData: boolean
  /** The id of the keyspace in a folder that the node has rejected. */
  readonly rejected?: string | null
  /** The id of the node in the keyspace; null if it is unknown. */
  readonly node: string | null
  /** The nodes with replicas of its shard map. Only these can create the first shards. */
  readonly founders: readonly string[]
}

export async function traceOf(folder: NodeFolder, keyspace: string): Promise<Trace> {
  const files = await folder.disk.list()
  const unknown = { keyspace, mayHaveData: true, node: null, founders: [] }
  if (files.includes(MARKER + keyspace)) return unknown
  // A record that cannot be read may have shards. The oldest folders have no marker.
  const record = await folder
    .recordOf(keyspace)
    .read()
    .catch(() => null)
  if (record === null) return unknown
  const { node, map } = record
  const mayHaveData = map === null ? dataIn(keyspace, files) !== undefined : map.shards.length > 0
  return { ...unknown, mayHaveData, node, founders: map?.control.copies.map(({ node }) => node) ?? [] }
}

/**
 * @param except the id of a map to ignore
 * @returns the name of a file that shows that the keyspace exists or was proposed; null if there is none
 */
export async function evidenceOf(folder: NodeFolder, keyspace: string, except?: string): Promise<string | null> {
  const data = dataIn(keyspace, await folder.disk.list())
  if (data !== undefined) return data
  const file = folder.recordOf(keyspace)
  const map = (await file.read())?.map ?? null
  return map === null || map.id === except ? null : file.name
}

/** One of the snapshot files of a keyspace or of its log files of format 1, or else its marker. */
export function dataIn(keyspace: string, files: readonly string[]): string | undefined {
  const prefix = `${stemOf(keyspace)}.`
  const isData = (file: string): boolean => file.startsWith(prefix) && /\.(groups|snapshot)\.\d+$/.test(file)
  return files.find(isData) ?? files.find((file) => file === MARKER + keyspace)
}
