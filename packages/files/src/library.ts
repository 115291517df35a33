import { Readable } from 'node:stream'
import { InvalidOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import type { FileSystem } from './file-system.ts'
import type { FileSystemStatus, ScrubResult } from './maintenance/status.ts'
import { FileSystemError } from './model/file-system-error.ts'
import { mediaTypeOf } from './model/media-type.ts'
import { isFolderName, nameFromPath, pathOfName } from './names/file-name.ts'
import type { Entry } from './names/names.ts'

/** A path such as `docs/a.txt` names a file, and `docs/` a folder. Methods fail with a {@link FileSystemError}, or an `InvalidOptionError`. */
export interface Files {
  /** Stores a file, and creates its folders. Readers see the old file until it resolves, and also if the content fails. */
  write(path: string, content: FileContent, options?: WriteOptions): Promise<FileInfo>
  /** Yields the bytes of one version of a file, from `start` to before `end`. */
  read(path: string, options?: ReadOptions): AsyncIterable<Uint8Array>
  stat(path: string): Promise<FileInfo>
  /** Yields the folders and then the files in a folder, each in the order of their names. Default: the root. */
  list(folder?: string): AsyncIterable<FileInfo | FolderInfo>
  /** Renames a file or a folder atomically. It replaces the target only with `overwrite`, and a folder only with `recursive` too. */
  move(
    from: string,
    to: string,
    options?: { readonly overwrite?: boolean; readonly recursive?: boolean },
  ): Promise<void>
  /** Deletes a file or a folder atomically. A folder with entries needs `recursive`. */
  delete(path: string, options: DeleteOptions): Promise<void>
  delete(path: string): Promise<void>
  status(): Promise<FileSystemStatus>
  /** Reads all replicas now. The nodes then replace the damaged ones. */
  scrub(): Promise<ScrubResult>
  /** Frees the blocks that the names do not know, within a few minutes instead of a week. */
  purge(): Promise<void>
  /** Starts to move all data off a storage node. Stop the node when `status` says `isDrained`. */
  drain(node: string): Promise<void>
  undrain(node: string): Promise<void>
}

/** A stream of Node or of the web is such an iterable. */
export type FileContent = string | Uint8Array | Blob | AsyncIterable<Uint8Array | string>

export interface WriteOptions {
  /** The media type. Default: by the extension of the path. */
  readonly type?: string | undefined
  /** Default true. With false, an existing file fails the write with `PRECONDITION_FAILED`. */
  readonly overwrite?: boolean
  /** That of a {@link FileInfo}. The write replaces only that version, and otherwise fails with `PRECONDITION_FAILED`. */
  readonly sha256?: string | undefined
}

export interface ReadOptions {
  readonly start?: number | undefined
  readonly end?: number | undefined
  /** That of a {@link FileInfo}. Another version fails the read with `PRECONDITION_FAILED`, so several ranges fit together. */
  readonly sha256?: string | undefined
}

export interface DeleteOptions {
  /** Deletes a folder with its contents. Default false: a folder with entries fails with `BAD_REQUEST`. */
  readonly recursive?: boolean | undefined
  /** That of a {@link FileInfo}. It deletes only that version of a file, and otherwise fails with `PRECONDITION_FAILED`. */
  readonly sha256?: string | undefined
}

export interface FileInfo {
  readonly kind: 'file'
  readonly path: string
  readonly sizeBytes: number
  /** In hex. */
  readonly sha256: string
  readonly type: string
  readonly modifiedMs: number
}

export interface FolderInfo {
  readonly kind: 'folder'
  /** It ends with a slash. */
  readonly path: string
  readonly modifiedMs: number
}

const PAGE = 500

export function filesOf(files: FileSystem): Files {
  return {
    async write(path, content, options = {}) {
      // After a refusal, nothing would listen. A read of the stream still gets its error.
      if (content instanceof Readable) content.on('error', () => {})
      checkOptions('files.write', options, { type: isMediaType, overwrite: is.boolean, sha256: is.string })
      const name = fileNameOf(path)
      const { type = mediaTypeOf(name), overwrite = true, sha256 } = options
      const only = (now: Entry | undefined): boolean =>
        (overwrite || now === undefined) && (sha256 === undefined || now?.sha256 === sha256)
      try {
        return infoOf(await files.put(name, chunksOf(content), type, { only, completeBytes: sizeOf(content) }))
      } catch (error) {
        // The caller gets the error of the write, which came first.
        if (content instanceof ReadableStream) content.cancel(error).catch(() => {})
        throw error
      }
    },
    async *read(path, options = {}) {
      checkOptions('files.read', options, { start: is.integer(0), end: is.integer(0), sha256: is.string })
      const file = await files.stat(fileNameOf(path))
      const { start = 0, end = file.sizeBytes, sha256 = file.sha256 } = options
      if (sha256 !== file.sha256) {
        const advice = 'Call stat, and read the file from its start.'
        throw new FileSystemError('PRECONDITION_FAILED', `${JSON.stringify(path)} has another SHA-256 now`, advice)
      }
      yield* files.read(file, start, Math.min(end, file.sizeBytes))
    },
    stat: async (path) => infoOf(await files.stat(fileNameOf(path))),
    async *list(path = '') {
      const name = nameOf(path)
      let after: string | undefined
      do {
        const page = await files.list(isFolderName(name) ? name : `${name}/`, { after, limit: PAGE })
        for (const { name, modifiedMs } of page.folders) yield { kind: 'folder', path: name, modifiedMs }
        yield* page.files.map(infoOf)
        after = page.next ?? undefined
      } while (after !== undefined)
    },
    async move(from, to, options = {}) {
      checkOptions('files.move', options, { overwrite: is.boolean, recursive: is.boolean })
      const { overwrite = false, recursive = false } = options
      await files.move(nameOf(from), nameOf(to), {
        overwrite: overwrite && (recursive || 'file'),
        keepsOtherKind: true,
      })
    },
    async delete(path: string, options?: DeleteOptions) {
      // As the callback of `map`, it gets an index.
      const given = typeof options === 'number' ? undefined : options
      checkOptions('files.delete', given, { sha256: is.string, recursive: is.boolean })
      const { sha256, recursive = false } = given ?? {}
      if (sha256 !== undefined)
        return void (await files.remove(fileNameOf(path), { only: (now) => now?.sha256 === sha256 }))
      const name = nameOf(path)
      await (isFolderName(name) ? files.removeFolder(name, recursive) : files.remove(name))
    },
    status: () => files.status(),
    scrub: () => files.scrub(),
    purge: () => files.purge(),
    drain: async (node) => void (await files.drain(node)),
    undrain: (node) => files.undrain(node),
  }
}

function infoOf({ name, sizeBytes, sha256, type, modifiedMs }: Entry): FileInfo {
  return { kind: 'file', path: name, sizeBytes, sha256, type, modifiedMs }
}

/** The rules are those of the gateway, so that it can serve each file. */
function nameOf(path: string): string {
  if (typeof path === 'string' && !/\p{Surrogate}/u.test(path)) return nameFromPath(pathOfName(path.replace(/^\//, '')))
  throw new FileSystemError('BAD_NAME', 'the path is no well-formed string', 'Use a path such as folder/file.txt.')
}

function fileNameOf(path: string): string {
  const name = nameOf(path)
  if (!isFolderName(name)) return name
  throw new FileSystemError(
    'BAD_NAME',
    `${JSON.stringify(path)} is a folder`,
    'Name a file, without a slash at the end.',
  )
}

/** The gateway sends it as a header. */
function isMediaType(value: unknown): string | null {
  const isValid =
    typeof value === 'string' && value.length <= 255 && /^[\w.+-]+\/[\w.+-]+(; ?[\w-]+=[\w.+-]+)*$/.test(value)
  return isValid ? null : 'a media type, such as text/plain; charset=utf-8'
}

/** @returns undefined for a stream */
function sizeOf(content: FileContent): number | undefined {
  if (content instanceof Blob) return content.size
  return typeof content === 'string' || content instanceof Uint8Array ? Buffer.byteLength(content) : undefined
}

/** A stream yields nothing the second time, so a retry would store an empty file. */
const usedStreams = new WeakSet<object>()

async function* chunksOf(content: FileContent): AsyncGenerator<Uint8Array> {
  if (content instanceof Blob) return yield* content.stream()
  const isStream = Symbol.asyncIterator in Object(content)
  if (usedStreams.has(content as object) || (content instanceof Readable && content.readableEnded))
    throw new InvalidOptionError('files.write', 'content', 'a new stream for each attempt', 'a used stream')
  if (isStream) usedStreams.add(content as object)
  // The iterator would cancel the stream without a reason.
  const source = content instanceof ReadableStream ? content.values({ preventCancel: true }) : content
  for await (const chunk of isStream ? (source as AsyncIterable<unknown>) : [content]) {
    if (typeof chunk === 'string') yield Buffer.from(chunk)
    else if (chunk instanceof Uint8Array) yield chunk
    else
      throw new InvalidOptionError(
        'files.write',
        'content',
        'a string, bytes, a stream of those, or a Blob',
        typeof chunk,
      )
  }
}
