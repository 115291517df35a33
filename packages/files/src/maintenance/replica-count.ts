import type { ActorSystem } from '@troupe/core'
import { blocksOf } from '../blocks/block-list.ts'
import { BlockReader } from '../blocks/block-reader.ts'
import type { LivingStores } from '../blocks/living-stores.ts'
import { type BlockId, COPIES } from '../model/block.ts'
import { FileSystemError } from '../model/file-system-error.ts'
import type { BlockList } from '../model/manifest.ts'
import { packIds, unpackIds } from '../model/packed-ids.ts'

/** The blocks that one request to each node asks for. */
const BATCH = 5_000

export interface NamedFile {
  readonly path: string
  readonly row: BlockList
}

interface CountedFile extends NamedFile {
  /** Those of its worst block. */
  replicas: number
}

/** Yields each file that has blocks. The nodes are asked after its name was read, so an upload never looks like a loss. */
export async function* countReplicas(
  system: ActorSystem,
  stores: LivingStores,
  files: AsyncIterable<NamedFile> | Iterable<NamedFile>,
): AsyncGenerator<CountedFile> {
  const reader = new BlockReader(system)
  let blocks: { readonly id: BlockId; readonly file: CountedFile }[] = []
  const finished: CountedFile[] = []
  const count = async (): Promise<void> => {
    if (blocks.length === 0) return
    const ids = packIds(blocks.map(({ id }) => id))
    const answers = await Promise.all(stores.nodes.map((node) => stores.ref(node).ask('has', ids)))
    for (const [i, { file }] of blocks.entries())
      file.replicas = Math.min(file.replicas, answers.filter((has) => has[i] === 1).length)
    blocks = []
  }
  for await (const { path, row } of files) {
    if (row.blocks.length === 0) continue
    const file = { path, row, replicas: COPIES }
    for await (const id of idsOf(row, reader)) {
      if (id === null) file.replicas = 0
      else blocks.push({ id, file })
      if (blocks.length < BATCH) continue
      await count()
      yield* finished.splice(0)
    }
    finished.push(file)
  }
  await count()
  yield* finished
}

/** The blocks of a file, with those that list its blocks. It ends with null if such a list cannot be read. */
async function* idsOf(row: BlockList, reader: BlockReader): AsyncGenerator<BlockId | null> {
  if (row.isIndexed) yield* unpackIds(row.blocks)
  try {
    yield* blocksOf(row, (id) => reader.get(id))
  } catch (error) {
    if (!(error instanceof FileSystemError)) throw error
    yield null
  }
}
