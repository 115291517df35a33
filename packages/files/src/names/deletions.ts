/*
 * The record of the blocks that a change of the names has let go. Such a block may still belong to another file, so the collector
 * checks its references before it frees one.
 */
import type { ActorSystem } from '@troupe/core'
import { type DeleteRequest, type Keyspace, type PutRequest, store } from '@troupe/data'
import type { BlockList } from '../model/manifest.ts'
import { type DeletionRow, type NameRow, newId } from './rows.ts'

/**
 * - `deleted`: the blocks of a file that was deleted or replaced, or of an upload that has failed.
 * - `unknown`: blocks that a node has, although the names have no trace of them.
 */
export type DeletionKind = 'deleted' | 'unknown'

export interface Deletion extends DeletionRow {
  readonly key: string
}

const ID_BYTES = 32
const ROW_BYTES = 8_192 * ID_BYTES
const ASK = { timeoutMs: 8_000 }

/** The time of deletions. One node records them and another one carries them out, so both need the same clock. */
export function clusterMs(system: ActorSystem): number {
  return store(system).clock.wall()
}

/** The change that records the deletion of some blocks; none for a file without blocks. Make it in the batch that drops the file. */
export function deletionOf(
  system: ActorSystem,
  list: BlockList | undefined,
  kind: DeletionKind = 'deleted',
  atMs: number = clusterMs(system),
): readonly PutRequest<DeletionRow>[] {
  if (list === undefined || list.blocks.length === 0) return []
  const freed = { blocks: list.blocks, ...(list.isIndexed === true && { isIndexed: true }) }
  return [{ key: `${keyAt(kind, atMs)}:${newId(system)}`, value: { atMs, freed } }]
}

/** Records the deletion of any number of packed ids. */
export async function recordDeletion(
  system: ActorSystem,
  rows: Keyspace<NameRow>,
  ids: Uint8Array,
  kind: DeletionKind = 'deleted',
  atMs: number = clusterMs(system),
): Promise<void> {
  for (let at = 0; at < ids.length; at += ROW_BYTES)
    await writeEvenIfFull(rows, deletionOf(system, { blocks: ids.slice(at, at + ROW_BYTES) }, kind, atMs))
}

/** Yields the deletions of a kind that were recorded before a time of the wall clock, the oldest first. @param after a key */
export async function* deletionsOf(
  rows: Keyspace<NameRow>,
  kind: DeletionKind,
  beforeMs: number = Number.MAX_SAFE_INTEGER,
  after = `${kind}:`,
): AsyncGenerator<Deletion> {
  for await (const { key, value } of rows.list({ start: `${after}\0`, end: keyAt(kind, beforeMs), ...ASK }))
    yield { key, ...(value as DeletionRow) }
}

export async function countUnknownBlocks(rows: Keyspace<NameRow>): Promise<number> {
  let bytes = 0
  for await (const { freed } of deletionsOf(rows, 'unknown')) bytes += freed.blocks.length
  return bytes / ID_BYTES
}

/** For the writes by which space is freed. A full store takes only batches that delete a key, so this adds one that never exists. */
export function writeEvenIfFull(
  rows: Keyspace<NameRow>,
  changes: readonly (PutRequest<NameRow> | DeleteRequest)[],
): Promise<number> {
  return rows.batch([...changes, { key: 'none' }], ASK)
}

/** The keys of a kind sort by time. */
export function keyAt(kind: DeletionKind, atMs: number): string {
  return `${kind}:${String(Math.max(0, Math.floor(atMs))).padStart(16, '0')}`
}
