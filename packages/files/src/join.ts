import { type ActorSystem, InvalidOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { nodeDisk } from '@troupe/core/node-disk'
import { store } from '@troupe/data'
import { BlockDisk } from './blocks/block-disk.ts'
import { type Blocks, MemoryBlocks } from './blocks/blocks.ts'
import { FileSystem } from './file-system.ts'
import { type HealingTiming, reportMissingStorage, startStorage } from './maintenance/storage.ts'
import { COPIES } from './model/block.ts'
import { joinStoredNames } from './names/rows.ts'

/** A node with `folder` or `inMemory` is a storage node. Any other node uses the files of those. */
export interface FileSystemOptions {
  /** The folder for the blocks of this node, which needs it for itself. The names are in the node's `store`. */
  readonly folder?: string | undefined
  /** Keeps the blocks of this node in memory, for tests. */
  readonly inMemory?: boolean | undefined
  /** The replicas of a block go to different zones. Default: the host name in the node's address. */
  readonly zone?: string | undefined
  /** A write needs this many storage nodes, and uses three if they are up. Default 2, and 1 for a system without a transport. */
  readonly minCopies?: number | undefined
}

interface Tuning {
  /** The number of replicas of the names. Default: `copies` of the store. */
  readonly nameCopies?: number | undefined
  /** For tests. */
  readonly timing?: Partial<HealingTiming> | undefined
}

/** Joins the file system. @throws {InvalidOptionError | UnknownOptionError | FileInUseError} */
export async function joinFileSystem(
  system: ActorSystem,
  options: FileSystemOptions,
  { nameCopies, timing }: Tuning = {},
): Promise<FileSystem> {
  checkOptions('fileSystem', options, {
    folder: is.string,
    inMemory: is.boolean,
    zone: is.string,
    minCopies: is.integer(1, COPIES),
  })
  const { folder, inMemory = false, zone, minCopies = system.members.length === 0 ? 1 : undefined } = options
  if (inMemory && folder !== undefined)
    throw new InvalidOptionError('fileSystem', 'folder', 'omitted with "inMemory"', folder)
  const isStorage = inMemory || folder !== undefined
  if (!isStorage && system.members.length === 0)
    throw new InvalidOptionError('fileSystem', 'folder', 'set outside a cluster, or "inMemory" in a test', folder)
  const { isDurable } = store(system)
  if (folder !== undefined && !isDurable) {
    const expected = 'a system whose store has a disk or an engine, because the names would be lost at a restart'
    throw new InvalidOptionError('fileSystem', 'system', expected, system.name)
  }
  const names = joinStoredNames(system, isStorage, nameCopies, inMemory && !isDurable)
  if (inMemory && process.env.NODE_ENV === 'production')
    system.log.warn('fileSystem has "inMemory", so this node loses its blocks when it stops; set "folder" instead')
  if (isStorage) {
    const blocks = folder === undefined ? new MemoryBlocks(system.clock) : await openFolder(system, folder)
    startStorage(system, { names, blocks, zone, minCopies, timing })
  } else reportMissingStorage(system)
  return new FileSystem({ system, names }, minCopies)
}

/** Two nodes with one folder would count one replica twice. */
async function openFolder(system: ActorSystem, folder: string): Promise<Blocks> {
  const lock = await nodeDisk(folder).lock!('blocks')
  system.onStop('connections-closed', 'folder of blocks', () => lock.release())
  return BlockDisk.open(folder)
}
