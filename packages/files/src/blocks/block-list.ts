import type { BlockId } from '../model/block.ts'
import type { BlockList, Manifest } from '../model/manifest.ts'
import { packIds, unpackIds } from '../model/packed-ids.ts'

/** Ids that stand in a manifest itself. More are in blocks of their own, so that listings of folders stay small. */
const MAX_INLINE = 256
const IDS_OF_LIST = 32_768
const ID_BYTES = 32
/** The size of blocks in manifests that do not say it. */
const FIRST_BLOCK_BYTES = 256 * 1024

/** Ids of blocks as a manifest has them. @param put stores a block */
export async function listBlocks(
  ids: readonly BlockId[],
  put: (block: Uint8Array) => Promise<BlockId>,
): Promise<BlockList> {
  if (ids.length <= MAX_INLINE) return { blocks: packIds(ids) }
  const lists: BlockId[] = []
  for (let at = 0; at < ids.length; at += IDS_OF_LIST) lists.push(await put(packIds(ids.slice(at, at + IDS_OF_LIST))))
  return { blocks: packIds(lists), isIndexed: true }
}

/** Ids of some blocks of a file, by their place in it. @param get reads a block */
export async function* blocksOf(
  { blocks, isIndexed }: BlockList,
  get: (id: BlockId) => Promise<Uint8Array>,
  first = 0,
  end: number = Infinity,
): AsyncGenerator<BlockId> {
  if (isIndexed !== true) return yield* unpackIds(blocks.subarray(ID_BYTES * first, ID_BYTES * end))
  const lists = unpackIds(blocks)
  for (let i = Math.floor(first / IDS_OF_LIST); i < Math.min(lists.length, end / IDS_OF_LIST); i++) {
    const offset = i * IDS_OF_LIST
    const list = await get(lists[i]!)
    const ids = list.subarray(ID_BYTES * Math.max(0, first - offset), ID_BYTES * (end - offset))
    // As strings, a whole list would take 3 MiB in each download.
    for (let at = 0; at < ids.length; at += ID_BYTES) yield* unpackIds(ids.subarray(at, at + ID_BYTES))
  }
}

export function blockBytesOf({ blockBytes = FIRST_BLOCK_BYTES }: Manifest): number {
  return blockBytes
}
