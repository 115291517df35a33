import type { ActorSystem } from '@troupe/core'
import { type DeleteRequest, type Keyspace, type PutRequest, RevisionConflictError } from '@troupe/data'
import { FileSystemError } from '../model/file-system-error.ts'
import { clusterMs, deletionOf, writeEvenIfFull } from './deletions.ts'
import {
  closedKey,
  DETACHED,
  type DetachedRow,
  endOf,
  type FileRow,
  type FolderRow,
  lengthOf,
  type NameRow,
  newId,
  ROOT,
} from './rows.ts'

/** Rows of a batch, and the bytes at which it ends earlier: one may have 2 MiB. */
const BATCH_ROWS = 200
const BATCH_BYTES = 512 * 1024
/** Each file of such a batch adds a record of up to 8 KiB. */
const DELETED_ROWS = 100
/** A copy that has not grown for so long was given up, in ms. */
const ABANDONED_MS = 3_600_000
const ASK = { timeoutMs: 8_000 }

/** Yields all files below the root. One that is moved meanwhile may be left out, or come twice. */
export async function* allFiles(
  rows: Keyspace<NameRow>,
): AsyncGenerator<{ readonly path: string; readonly row: FileRow }> {
  const folders = [{ id: ROOT, path: '' }]
  while (folders.length > 0) {
    const folder = folders.pop()!
    for await (const { key, value } of rows.list({ start: `${folder.id}/`, end: endOf(folder.id), ...ASK })) {
      const path = folder.path + key.slice(folder.id.length + 2)
      if ('id' in value) folders.push({ id: value.id, path: `${path}/` })
      else yield { path, row: value as FileRow }
    }
  }
}

/** A copy of a folder that has no name yet. */
export interface Copied {
  readonly id: string
  /** The revision of its row in the list of detached folders. */
  readonly revision: number
}

/** Copies what is in a folder, page by page. If that is cut short, {@link deleteDetached} deletes the copy. */
export async function copyTree(system: ActorSystem, rows: Keyspace<NameRow>, source: string): Promise<Copied> {
  const id = newId(system)
  const detached = { key: DETACHED + id, value: { detachedMs: clusterMs(system) } }
  let revision = await rows.put(detached.key, detached.value, { revision: 0, ...ASK })
  const copy = async (from: string, to: string): Promise<void> => {
    const below: [from: string, to: string][] = []
    let batch: PutRequest<NameRow>[] = []
    let bytes = 0
    const flush = async (): Promise<void> => {
      if (batch.length === 0) return
      // It also says that the copy grows. Rejects if others have begun to delete it.
      const growing = { key: detached.key, value: { detachedMs: clusterMs(system) }, revision }
      revision = await rows.batch([growing, ...batch], ASK)
      batch = []
      bytes = 0
    }
    for await (const { key, value } of rows.list({ start: `${from}/`, end: endOf(from), ...ASK })) {
      const row = value as FileRow | FolderRow
      const copied = 'id' in row ? { ...row, id: newId(system) } : row
      if ('id' in row && 'id' in copied) below.push([row.id, copied.id])
      batch.push({ key: to + key.slice(from.length), value: copied })
      bytes += sizeOf(row)
      if (batch.length === BATCH_ROWS || bytes > BATCH_BYTES) await flush()
    }
    // A deletion closes a folder before it removes the entries.
    if ((await rows.get(closedKey(from), ASK)) !== undefined)
      throw new FileSystemError(
        'UNAVAILABLE',
        'a folder was deleted while it was copied',
        'Nothing has changed. Try again.',
      )
    await flush()
    for (const [source, target] of below) await copy(source, target)
  }
  await copy(source, id)
  return { id, revision }
}

function sizeOf(row: FileRow | FolderRow): number {
  return 3 * lengthOf(row.properties) + ('id' in row ? 0 : row.blocks.length + (row.content?.length ?? 0))
}

/** Deletes the folders that no name leads to any more. Several nodes may do so at once. */
export async function deleteDetached(system: ActorSystem, rows: Keyspace<NameRow>): Promise<void> {
  for await (const { key, value, revision } of rows.list({ start: DETACHED, end: `${DETACHED}\uffff`, ...ASK })) {
    const row = value as DetachedRow
    if (row.detachedMs > clusterMs(system) - ABANDONED_MS) continue
    const deletedMs = row.deletedMs ?? (row.detachedMs === 0 ? clusterMs(system) : row.detachedMs)
    try {
      // A writer that still fills it notices.
      const taken = await writeEvenIfFull(rows, [{ key, value: { detachedMs: 0, deletedMs }, revision }])
      await deleteTree(system, rows, key.slice(DETACHED.length), deletedMs)
      await rows.delete(key, { revision: taken, ...ASK })
    } catch (error) {
      if (!(error instanceof RevisionConflictError)) throw error
    }
  }
}

async function deleteTree(system: ActorSystem, rows: Keyspace<NameRow>, id: string, deletedMs: number): Promise<void> {
  await writeEvenIfFull(rows, [{ key: closedKey(id), value: { closedMs: clusterMs(system) }, ttlMs: CLOSED_MS }])
  for (;;) {
    const changes: (PutRequest<NameRow> | DeleteRequest)[] = []
    for await (const { key, value } of rows.list({ start: `${id}/`, end: endOf(id), limit: DELETED_ROWS, ...ASK })) {
      if ('id' in value) await deleteTree(system, rows, value.id, deletedMs)
      changes.push({ key })
      if (!('blocks' in value)) continue
      for (const record of deletionOf(system, value)) changes.push({ ...record, value: { ...record.value, deletedMs } })
    }
    if (changes.length === 0) return
    await rows.batch(changes, ASK)
  }
}

/** How long a folder that is gone is known as such, in ms: far longer than any change of names takes. */
export const CLOSED_MS = 3_600_000
