import { hash } from 'node:crypto'
import { type ActorSystem, extension, InvalidOptionError } from '@troupe/core'
import { type Keyspace, keyspace, type Partition, RevisionConflictError } from '@troupe/data'
import { Majority } from '@troupe/strategies/replication'
import type { Manifest } from '../model/manifest.ts'

/** Short texts that users attach to a file or a folder, by name: pairs, because any text may be a name. */
export type Properties = readonly (readonly [name: string, text: string])[]

/** Characters of all names and texts. */
export function lengthOf(properties: Properties = []): number {
  return properties.reduce((sum, [name, text]) => sum + name.length + text.length, 0)
}

export interface FileRow extends Manifest {
  readonly properties?: Properties
}

export interface FolderRow {
  /** Never used again. The entries of the folder lie under it, so that a renamed folder keeps them. */
  readonly id: string
  readonly modifiedMs: number
  /** Somebody made the folder by itself: it stays without files. Others go with their last entry. */
  readonly isLasting?: boolean
  readonly properties?: Properties
}

export function newFolder(system: ActorSystem): FolderRow {
  return { id: newId(system), modifiedMs: system.clock.wall() }
}

const ids = extension('files-ids', () => ({ count: 0 }))

/** Each run of a node has a uid of its own. The hash gives all ids one length and one alphabet. */
export function newId(system: ActorSystem): string {
  const unique = `${system.uid} ${++system.extension(ids).count}`
  return hash('sha256', unique, 'base64url').slice(0, 16)
}

/** Says that a folder takes no entries: it is gone, or about to go because it is empty. */
export interface ClosedRow {
  readonly closedMs: number
}

/** A folder that no name leads to. Its rows are deleted later. */
export interface DetachedRow {
  readonly detachedMs: number
  /** When it was deleted or given up. Absent while it is a copy that may still get a name, and in the rows of 0.3.0. */
  readonly deletedMs?: number
}

/** A lock of WebDAV on a name, which may belong to nobody. */
export interface Lock {
  readonly token: string
  /** Without a slash at the end. */
  readonly name: string
  /** Others may have the same lock if it is not exclusive. */
  readonly isExclusive: boolean
  /** Covers all that is in the folder. */
  readonly isDeep: boolean
  /** An element of XML that tells people whose it is, or nothing. */
  readonly owner: string
  readonly timeoutMs: number
  readonly expiresAtMs: number
}

/** All locks lie in one row: whether a new one excludes another is decided with its change. */
export interface LocksRow {
  readonly locks: readonly Lock[]
}

export const LOCKS = 'locks'

/** Blocks that may be freed. They stand under `freed`, because a row with `blocks` protects them. */
export interface DeletionRow {
  readonly atMs: number
  /** When the blocks were let go, if that was earlier: the files of a deleted folder are recorded later, and so are expired unknown blocks. */
  readonly deletedMs?: number
  readonly freed: Pick<Manifest, 'blocks' | 'isIndexed'>
}

/** The collector's mark, by which it notices restores and pauses. The times are those of the cluster's clock. */
export interface RetentionRow {
  /** Higher than that of each earlier mark, also of other names that these blocks were stored under. */
  readonly serial: number
  readonly markedMs: number
  /** When the collector first found these names, after their creation or their last restore. */
  readonly restoredMs: number
  /** The last time of over a day in which no collector wrote a mark. */
  readonly pause?: { readonly fromMs: number; readonly toMs: number }
}

export const RETENTION = 'retention'

export type NameRow = FileRow | FolderRow | ClosedRow | DetachedRow | LocksRow | DeletionRow | RetentionRow

export const ROOT = 'root'

/** Folders come before files. */
export function folderKey(parent: string, part: string): string {
  return `${parent}/d${part}`
}

export function fileKey(parent: string, part: string): string {
  return `${parent}/f${part}`
}

/** The first key after the entries of a folder. */
export function endOf(folder: string): string {
  return `${folder}0`
}

export function closedKey(id: string): string {
  return `closed:${id}`
}

export const DETACHED = 'detached:'
/**
 * The key of the row which says that no names of an earlier version are missing. The row holds the time at which the names were created.
 * Storage nodes store that time too, and so notice when the cluster has other names than those that their blocks belong to.
 */
export const COMPLETE = 'complete'
/** Comes after all other keys. */
export const LAST_KEY = '~'

/** The blocks of an upload that takes long, so that nobody deletes them. */
export function uploadKey(id: string): string {
  return `upload:${id}`
}

/**
 * All names lie in one shard, in the order of their keys: a change of several names is one batch, made as a whole or not at all.
 * The shard is never split, so that its leader takes all changes of names.
 */
const TOGETHER: Partition = { name: 'together', isOrdered: true, positionOf: () => '', starts: () => [''] }

/** Joins names that lie in the node's `store`, like its other data. @param copies default: that of the store */
export function joinStoredNames(
  system: ActorSystem,
  holdsCopies: boolean,
  copies?: number,
  inMemory = false,
): Keyspace<NameRow> {
  const replication = copies === undefined ? {} : { replicate: new Majority({ copies }) }
  const options = { partition: TOGETHER, shards: 1, holdsCopies, ...replication, ...(inMemory && { inMemory }) }
  try {
    return keyspace<NameRow>(system, 'files', { ...options, maxShardBytes: Number.MAX_SAFE_INTEGER })
  } catch (error) {
    // An engine splits no keyspace, and refuses that option. Any other cause fails this call too.
    if (error instanceof InvalidOptionError) return keyspace<NameRow>(system, 'files', options)
    throw error
  }
}

/** @returns null before the first block is stored */
export async function createdMsOf(names: Keyspace<NameRow>): Promise<number | null> {
  const row = await names.get(COMPLETE)
  return row === undefined ? null : (row.value as ClosedRow).closedMs
}

/** The start of a node must not call it, because a restore needs an empty keyspace. @returns the creation time of the names */
export async function markCreated(system: ActorSystem, names: Keyspace<NameRow>): Promise<number> {
  const known = await createdMsOf(names)
  if (known !== null) return known
  await names.put(COMPLETE, { closedMs: system.clock.wall() }, { revision: 0 }).catch((error: unknown) => {
    if (!(error instanceof RevisionConflictError)) throw error
  })
  return (await createdMsOf(names))!
}
