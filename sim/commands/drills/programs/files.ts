import { store } from '@troupe/data'
import type { DrillOptions, SimulatedNode } from '@troupe/testkit'
import type { Age } from '../../../../packages/files/src/blocks/blocks.ts'
import { FileSystem } from '../../../../packages/files/src/file-system.ts'
import { type Files, filesOf } from '../../../../packages/files/src/library.ts'
import { startStorage } from '../../../../packages/files/src/maintenance/storage.ts'
import type { BlockId } from '../../../../packages/files/src/model/block.ts'
import { FileSystemError } from '../../../../packages/files/src/model/file-system-error.ts'
import { joinStoredNames } from '../../../../packages/files/src/names/rows.ts'
import { Drive } from '../../../scenarios/files/drive.ts'
import { type AnyEvent, countMissing, DATA, joinCluster, limited, range, untilFailover } from '../program.ts'

/** Too large to be stored with its name. */
const UPLOAD_BYTES = 50_000
/** A link carries these in under two seconds. */
const UPLOADS_IN_FLIGHT = 4

/** The file system on three hosts. Half of the requests upload a file, and half download one. The batch downloads the archive. */
export function files(event: AnyEvent): DrillOptions<Files> {
  const uploadOneIn = event === 'overload' ? 1 : 2
  const isUpload = (index: number): boolean => index % uploadOneIn === 0
  const nodes = new Map<string, SimulatedNode>()
  const drives = new Map<string, Drive>()
  const archive = range(DATA.values).map((i) => `archive/${i}`)
  const thumbnails = range(20).map((i) => `thumbnails/${i}`)
  return {
    // This is `fileSystem` with a `folder`, whose real files a simulation cannot have.
    async start(node) {
      const system = await joinCluster(node)
      store(system, { disk: node.disk })
      nodes.set(node.name, node)
      const blocks = drives.getOrInsertComputed(node.name, () => new SharedDrive(() => nodes.get(node.name)!))
      const names = joinStoredNames(system, true)
      startStorage(system, { names, blocks })
      const files = filesOf(new FileSystem({ system, names }))
      if (event !== 'overload') return files
      // As docs/files.md teaches for more uploads than the links carry.
      const write = limited(system, UPLOADS_IN_FLIGHT, (args: Parameters<Files['write']>) => files.write(...args))
      return { ...files, write: (...args) => write(args) }
    },
    async prepare(files) {
      for (const path of [...archive, ...thumbnails]) await upload(files, path)
    },
    request: (files, index) =>
      isUpload(index)
        ? upload(files, `uploads/${index}`)
        : download(files, thumbnails[(index >> 1) % thumbnails.length]!),
    async countLost(files, answered) {
      const paths = [...archive, ...answered.filter(isUpload).map((index) => `uploads/${index}`)]
      return countMissing(paths, (path) => isStored(files, path))
    },
    perSecond: 1,
    // Each host sends its uploads over each of its links.
    capacity: (uploadOneIn * 3 * DATA.bytesPerSecond) / UPLOAD_BYTES,
    bytesPerSecond: DATA.bytesPerSecond,
    batch: { size: archive.length, inFlight: 100, request: (files, index) => download(files, archive[index]!) },
    mayFail: untilFailover,
  }
}

function contentOf(path: string): Buffer {
  return Buffer.alloc(path.startsWith('archive/') ? DATA.valueBytes : UPLOAD_BYTES, `${path} `)
}

function upload(files: Files, path: string): Promise<unknown> {
  return files.write(path, contentOf(path))
}

async function download(files: Files, path: string): Promise<void> {
  const chunks: Uint8Array[] = []
  for await (const chunk of files.read(path)) chunks.push(chunk)
  if (!Buffer.concat(chunks).equals(contentOf(path))) throw new Error(`${path} has wrong bytes`)
}

async function isStored(files: Files, path: string): Promise<boolean> {
  try {
    await download(files, path)
    return true
  } catch (error) {
    if (error instanceof FileSystemError && (error.code === 'NOT_FOUND' || error.message.includes('intact replica')))
      return false
    throw error
  }
}

/** Blocks that share their space with the disk of their node. */
class SharedDrive extends Drive {
  readonly #node: () => SimulatedNode

  constructor(node: () => SimulatedNode) {
    super(node)
    this.#node = node
  }

  override async write(id: BlockId, bytes: Uint8Array, age?: Age): Promise<boolean> {
    const { freeBytes } = await this.#node().disk.room!()
    this.isFull = freeBytes < bytes.length
    return super.write(id, bytes, age)
  }
}
