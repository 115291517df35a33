import type { ActorSystem } from '@troupe/core'
import { type FileSystemOptions, joinFileSystem } from './join.ts'
import { type Files, filesOf } from './library.ts'
import type { FileSystemStatus, ScrubResult } from './maintenance/status.ts'

export type { ScrubReport } from './blocks/scrubber.ts'
export type { DeleteOptions, FileContent, FileInfo, Files, FolderInfo, ReadOptions, WriteOptions } from './library.ts'
export type { AffectedFiles, Audit } from './maintenance/auditor.ts'
export type { StorageStatus } from './maintenance/status.ts'
export { FileSystemError, type FileSystemErrorCode } from './model/file-system-error.ts'
export type { FileSystemOptions, FileSystemStatus, ScrubResult }

/**
 * Joins the replicated file system of a cluster. Call it once on each node that stores or uses files.
 *
 * ```ts
 * const files = await fileSystem(system, { folder: 'data/blocks' })
 * await files.write('photos/cat.jpg', createReadStream('cat.jpg'))
 * await pipeline(files.read('photos/cat.jpg'), response)
 * ```
 * @returns rejects with `InvalidOptionError`, `UnknownOptionError` or `FileInUseError`
 */
export async function fileSystem(system: ActorSystem, options: FileSystemOptions = {}): Promise<Files> {
  return filesOf(await joinFileSystem(system, options))
}
