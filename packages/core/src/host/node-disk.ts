import { constants, type Dirent, fdatasync, fsync } from 'node:fs'
import { type FileHandle, mkdir, open, readdir, rename, stat, statfs, unlink } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import {
  checkExtent,
  checkFileName,
  type Disk,
  DiskFailedError,
  type DiskFile,
  DiskFullError,
  type DiskLock,
  diskFolders,
  FileClosedError,
  FileInUseError,
  FileNotFoundError,
  type OpenOptions,
  Serial,
} from './disk.ts'
import { InvalidOptionError, toError } from './errors.ts'
import { lockFile, unlockFile } from './file-lock.ts'
import { checkOptions, is } from './options.ts'
import { fileMode, folderMode, makeFolderPrivate, makePrivate } from './private-files.ts'

/**
 * Keeps files in `folder` on the host's disk, and makes that folder when first needed. Storages lock their names in it, so a
 * second process that starts with the same folder is rejected. Files that you open yourself are not locked.
 *
 * The folder and its files are private to the user of the process. With `TROUPE_GROUP_READS=yes`, its group may read them.
 *
 * A storage holds its lock from `load` until `close`. It refuses a file system without locks. An NFS 4
 * server keeps a failed machine's locks for about 90 s. An NFS 3 server keeps them until that machine restarts.
 *
 * ```ts
 * const runtime = { ...realRuntime(), disk: nodeDisk('/var/lib/store') }
 * ```
 * A sync is an `fdatasync`; on macOS it is a full one. On Linux, an append before a sync may use `O_DSYNC` instead. Windows cannot
 * sync folders, so there the file system decides when names are durable.
 *
 * @throws {InvalidOptionError} for an empty path
 */
export function nodeDisk(folder: string): Disk {
  if (typeof folder !== 'string' || folder === '') throw new InvalidOptionError('nodeDisk', 'folder', 'a path', folder)
  const disk = new NodeDisk(folder)
  diskFolders.set(disk, resolve(folder))
  return disk
}

/** Calls that open different files, and share one place in the queue of a disk. */
interface Opens {
  readonly calls: Map<string, Promise<DiskFile>>
  /** Resolves when that place is reached. */
  readonly turn: Promise<void>
}

class NodeDisk implements Disk {
  readonly #folder: string
  readonly #names = new Serial()
  /** The calls that have not started, and after which no change of a name is queued. */
  readonly #waiting = new Map<'list' | 'sync', Promise<unknown>>()
  /** The opens at the end of the queue, until they start. */
  #opens: Opens | null = null
  readonly #open = new Map<string, NodeFile>()
  #made = false
  #isPrivate = false

  constructor(folder: string) {
    this.#folder = resolve(folder)
  }

  open(name: string, options?: OpenOptions): Promise<DiskFile> {
    return this.#withOtherOpens(name, async () => {
      checkFileName('open', name)
      checkOptions('disk.open', options, { create: is.boolean })
      if (this.#open.has(name)) throw new FileInUseError(name, 'open')
      const create = options?.create === false ? 0 : constants.O_CREAT
      await this.#makePrivateFolder()
      const path = join(this.#folder, name)
      const handle = await attempt('open', name, () => open(path, constants.O_RDWR | create, fileMode()))
      const { size, ino, mode } = await attempt('open', name, () => handle.stat()).catch(async (error: unknown) => {
        await handle.close()
        throw error
      })
      if ((mode & 0o777) !== fileMode()) makePrivate(path)
      const file = new NodeFile(name, handle, size, { folder: this.#folder, ino }, () => this.#open.delete(file.name))
      this.#open.set(name, file)
      return file
    })
  }

  async list(): Promise<string[]> {
    const names = await this.#shared('list', async () => {
      await this.#makePrivateFolder()
      const entries = await attempt<Dirent[]>('list', null, () => readdir(this.#folder, { withFileTypes: true }))
      return entries
        .filter((entry) => entry.isFile() && isFileName(entry.name))
        .map(({ name }) => name)
        .sort()
    })
    return [...names]
  }

  rename(from: string, to: string): Promise<void> {
    return this.#change(async () => {
      checkFileName('rename', from)
      checkFileName('rename', to)
      // First, so that all disks give the same error if the file is missing and `to` is open.
      await attempt('rename', from, () => stat(join(this.#folder, from)))
      if (from === to) return
      if (this.#open.has(to)) throw new FileInUseError(to, 'replace')
      await attempt('rename', from, () => rename(join(this.#folder, from), join(this.#folder, to)))
      const file = this.#open.get(from)
      if (file === undefined) return
      file.name = to
      this.#open.delete(from)
      this.#open.set(to, file)
    })
  }

  remove(name: string): Promise<void> {
    return this.#change(async () => {
      checkFileName('remove', name)
      if (this.#open.has(name)) throw new FileInUseError(name, 'remove')
      await attempt('remove', name, () => unlink(join(this.#folder, name)))
    })
  }

  sync(): Promise<void> {
    return this.#shared('sync', async () => {
      await this.#makeFolder()
      if (process.platform === 'win32') return
      await attempt('sync', null, () => syncFolder(this.#folder))
    })
  }

  async room(): Promise<{ readonly freeBytes: number; readonly totalBytes: number }> {
    const { bavail, blocks, bsize } = await attempt('measure', null, () => statfs(this.#folder))
    return { freeBytes: bavail * bsize, totalBytes: blocks * bsize }
  }

  async lock(name: string, handOver?: () => Promise<void>): Promise<DiskLock> {
    checkFileName('lock', name)
    await this.#names.run(() => {
      // The folder may have been deleted since it was made.
      this.#made = false
      return this.#makePrivateFolder()
    })
    const path = join(this.#folder, `.${name}.lock`)
    await handOvers.get(path)?.()
    const locked = await attempt('lock', name, () => lockFile(path))
    if (typeof locked === 'string') throw new FileInUseError(name, `use ${this.#folder} for`, locked)
    if (handOver !== undefined) handOvers.set(path, handOver)
    let released: Promise<void> | null = null
    const release = (): Promise<void> => {
      handOvers.delete(path)
      return unlockFile(locked)
    }
    const isInPlace = (): Promise<boolean> =>
      attempt('check', name, async () => (await locked.stat()).ino === (await stat(path).catch(nullIfMissing))?.ino)
    return { release: () => (released ??= release()), isInPlace }
  }

  /** Queues a call that may change the names. */
  #change<T>(work: () => Promise<T>): Promise<T> {
    this.#waiting.clear()
    this.#opens = null
    return this.#names.run(work)
  }

  /** Runs an open beside those that were queued just before it. The replicas of a starting node then share their listings and syncs. */
  #withOtherOpens(name: string, work: () => Promise<DiskFile>): Promise<DiskFile> {
    if (this.#opens === null || this.#opens.calls.has(name)) this.#opens = this.#queueOpens()
    const call = this.#opens.turn.then(work)
    this.#opens.calls.set(name, call)
    return call
  }

  #queueOpens(): Opens {
    const calls: Opens['calls'] = new Map()
    const turn = new Promise<void>((begin) => {
      void this.#change(async () => {
        if (this.#opens?.calls === calls) this.#opens = null
        begin()
        await Promise.allSettled(calls.values())
      })
    })
    return { calls, turn }
  }

  /** Joins a waiting call of the same kind. Dozens of keyspaces may start together in one folder, and would queue up for a second. */
  #shared<T>(kind: 'list' | 'sync', work: () => Promise<T>): Promise<T> {
    const waiting = this.#waiting.get(kind)
    if (waiting !== undefined) return waiting as Promise<T>
    this.#opens = null
    const call: Promise<T> = this.#names.run(() => {
      if (this.#waiting.get(kind) === call) this.#waiting.delete(kind)
      return work()
    })
    this.#waiting.set(kind, call)
    return call
  }

  /** A mere `sync` does without this, because its folder may be any folder of the user. */
  async #makePrivateFolder(): Promise<void> {
    await this.#makeFolder()
    if (this.#isPrivate) return
    await attempt('make', null, async () => makeFolderPrivate(this.#folder))
    this.#isPrivate = true
  }

  async #makeFolder(): Promise<void> {
    if (this.#made) return
    const made = await attempt('make', null, () => makeFolder(this.#folder, folderMode()))
    this.#made = true
    if (made === undefined || process.platform === 'win32') return
    // Names in a folder are durable only if the folder's own name is.
    for (let path = this.#folder; path.length >= made.length; path = dirname(path))
      await attempt('sync', null, () => syncFolder(dirname(path)))
  }
}

/** The size of a write that prepares space. */
const PREPARED_BYTES = 128 * 1024

/** Identifies a file, whatever has its name later. */
interface Place {
  readonly folder: string
  readonly ino: number
}

class NodeFile implements DiskFile {
  name: string
  sizeBytes: number
  readonly #handle: FileHandle
  readonly #place: Place
  readonly #calls = new Serial()
  readonly #onClose: () => void
  #closed: Promise<void> | null = null
  /** The failure after which the contents of the file are unknown. */
  #broken: Error | null = null
  /** Whether all of the file is known to be durable. */
  #isSynced = false
  /** A second handle, whose writes are durable when they return. Undefined until it is needed, and null if there is none. */
  #syncing: FileHandle | null | undefined
  /** The end of the zeros after `sizeBytes`, if it is greater. Null unless space is prepared. */
  #preparedBytes: number | null = null
  /**
   * For a file with prepared space, the offset of the last byte that is not zero in each append since the last check, and in the one
   * before. After another program has truncated the file, the next write restores its length, and only zeros here show the loss.
   */
  #appendEnds: number[] = []

  constructor(name: string, handle: FileHandle, sizeBytes: number, place: Place, onClose: () => void) {
    this.name = name
    this.#handle = handle
    this.sizeBytes = sizeBytes
    this.#place = place
    this.#onClose = onClose
  }

  append(bytes: Uint8Array, isBeforeSync = false): Promise<void> {
    return this.#call('append to', true, async () => {
      // `O_DSYNC` covers only the bytes of its own write.
      const maySync = isBeforeSync && this.#isSynced
      if (maySync && this.#syncing === undefined) this.#syncing = await reopenSyncing(this.#handle)
      const syncing = maySync ? this.#syncing : null
      this.#isSynced = false
      try {
        await this.#writePrepared(syncing ?? this.#handle, bytes, isBeforeSync)
      } catch (error) {
        // The part that has failed may be the sync.
        if (syncing && error instanceof DiskFailedError) this.#broken = error
        // A part may have been written.
        await this.#cut(this.sizeBytes).catch((failure: Error) => {
          this.#broken = failure
        })
        throw error
      }
      const end = this.#preparedBytes === null ? -1 : bytes.findLastIndex((byte) => byte !== 0)
      if (end >= 0) this.#appendEnds.push(this.sizeBytes + end)
      this.sizeBytes += bytes.byteLength
      if (syncing) this.#isSynced = true
    })
  }

  prepareSpace(): void {
    this.#preparedBytes ??= 0
  }

  /** Writes zeros after a small append that would lengthen the file (`npm run bench -- entities --only=lone`). */
  #writePrepared(handle: FileHandle, bytes: Uint8Array, isBeforeSync: boolean): Promise<void> {
    const fits = this.sizeBytes + bytes.length <= (this.#preparedBytes ?? Number.POSITIVE_INFINITY)
    if (fits || !isBeforeSync || bytes.length > PREPARED_BYTES / 8) return this.#write(handle, bytes)
    const padded = new Uint8Array(PREPARED_BYTES)
    padded.set(bytes)
    this.#preparedBytes = this.sizeBytes + PREPARED_BYTES
    return this.#write(handle, padded).catch((error: unknown) => {
      if (!(error instanceof DiskFullError)) throw error
      return this.#write(handle, bytes)
    })
  }

  async #cut(sizeBytes: number): Promise<void> {
    await attempt('truncate', this.name, () => this.#handle.truncate(sizeBytes))
    this.#preparedBytes &&= 0
  }

  async #write(handle: FileHandle, bytes: Uint8Array): Promise<void> {
    for (let written = 0; written < bytes.byteLength;) {
      const at = this.sizeBytes + written
      const { bytesWritten } = await attempt('append to', this.name, () =>
        handle.write(bytes, written, bytes.byteLength - written, at),
      )
      written += bytesWritten
    }
  }

  read(offset: number, length: number): Promise<Uint8Array> {
    return this.#call('read', false, async () => {
      checkExtent('read', 'offset', offset)
      checkExtent('read', 'length', length)
      const bytes = new Uint8Array(Math.max(0, Math.min(length, this.sizeBytes - offset)))
      let read = 0
      while (read < bytes.byteLength) {
        const { bytesRead } = await attempt('read', this.name, () =>
          this.#handle.read(bytes, read, bytes.byteLength - read, offset + read),
        )
        // Another process has truncated the file.
        if (bytesRead === 0) break
        read += bytesRead
      }
      return bytes.subarray(0, read)
    })
  }

  truncate(sizeBytes: number): Promise<void> {
    return this.#call('truncate', true, async () => {
      checkExtent('truncate', 'sizeBytes', sizeBytes, this.sizeBytes)
      this.#isSynced = false
      await this.#cut(sizeBytes)
      this.sizeBytes = sizeBytes
      this.#appendEnds = this.#appendEnds.filter((end) => end < sizeBytes)
    })
  }

  sync(): Promise<void> {
    return this.#call('sync', true, async () => {
      if (this.#isSynced && this.#syncing) return
      await attempt('sync', this.name, () => syncHandle(this.#handle, 'datasync')).catch((failure: Error) => {
        this.#broken = failure
        throw failure
      })
      this.#isSynced = true
    })
  }

  isInPlace(): Promise<boolean> {
    const check = async (): Promise<boolean> => {
      const named = await open(join(this.#place.folder, this.name), constants.O_RDONLY).catch(nullIfMissing)
      if (named === null) return false
      try {
        const { ino, size } = await named.stat()
        if (ino !== this.#place.ino || size < this.sizeBytes) return false
        const ends = this.#appendEnds
        const first = ends[0] ?? 0
        const bytes = new Uint8Array((ends.at(-1) ?? 0) + 1 - first)
        await named.read(bytes, 0, bytes.length, first)
        if (ends.some((end) => bytes[end - first] === 0)) return false
        this.#appendEnds = ends.slice(-1)
        return true
      } finally {
        await named.close()
      }
    }
    return this.#calls.run(() => attempt('check', this.name, check))
  }

  close(): Promise<void> {
    this.#closed ??= this.#calls.run(async () => {
      // Zeros that stay are as harmless as after a crash.
      if ((this.#preparedBytes ?? 0) > this.sizeBytes) await this.#cut(this.sizeBytes).catch(() => {})
      this.#onClose()
      await attempt('close', this.name, () => Promise.all([this.#handle.close(), this.#syncing?.close()]))
    })
    return this.#closed
  }

  #call<T>(action: string, changes: boolean, work: () => Promise<T>): Promise<T> {
    if (this.#closed !== null) return Promise.reject(new FileClosedError(this.name, action))
    return this.#calls.run(() => {
      if (changes && this.#broken !== null)
        throw new DiskFailedError(this.name, action, 'an earlier operation on the file failed', { cause: this.#broken })
      return work()
    })
  }
}

/**
 * Opens a file again with `O_DSYNC`, so that a write and its sync take one trip to the thread pool instead of two
 * (`npm run bench -- entities --only=lone`). The descriptor's link in /proc finds the file even while it is renamed.
 * On macOS this flag does not flush the cache of the drive, as Node's `datasync` does.
 *
 * @returns null if that is not possible; then syncs are separate calls
 * @see open(2): "as though each write(2) was followed by a call to fdatasync(2)"
 */
async function reopenSyncing({ fd }: FileHandle): Promise<FileHandle | null> {
  if (process.platform !== 'linux') return null
  return open(`/proc/self/fd/${fd}`, constants.O_WRONLY | constants.O_DSYNC).catch(() => null)
}

/**
 * Makes a folder and its parents, if they do not exist. Node's option `recursive` never ends in folders such as /proc, which
 * take no new folder and say that the path does not exist.
 *
 * @param mode that of the folder itself. Those above it get the default, because they may hold the folders of other users
 * @returns the topmost folder that was made
 */
export async function makeFolder(folder: string, mode?: number): Promise<string | undefined> {
  if (await isFolder(folder)) return undefined
  const above = dirname(folder)
  const made = above === folder ? undefined : await makeFolder(above)
  try {
    await mkdir(folder, mode)
    return made ?? folder
  } catch (error) {
    // Another process may have made it meanwhile.
    if (await isFolder(folder)) return made
    throw error
  }
}

async function isFolder(path: string): Promise<boolean> {
  return stat(path).then(
    (found) => found.isDirectory(),
    () => false,
  )
}

async function syncFolder(folder: string): Promise<void> {
  const handle = await open(folder, constants.O_RDONLY)
  try {
    await syncHandle(handle, 'sync')
  } finally {
    await handle.close()
  }
}

/** The handles of Yarn's Plug'n'Play cannot sync, but their descriptors are real. */
function syncHandle(handle: FileHandle, kind: 'sync' | 'datasync'): Promise<void> {
  if (process.versions.pnp === undefined) return handle[kind]()
  return promisify(kind === 'sync' ? fsync : fdatasync)(handle.fd)
}

function isFileName(name: string): boolean {
  try {
    checkFileName('list', name)
    return true
  } catch {
    return false
  }
}

/** Runs `work`, and converts its errors into those of {@link Disk}. */
async function attempt<T>(action: string, file: string | null, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (thrown) {
    const cause = toError(thrown)
    const { code } = cause as { readonly code?: unknown }
    if (file !== null && code === 'ENOENT') throw new FileNotFoundError(file, action, { cause })
    // EFBIG: the limit of the process, `ulimit -f`, or of the file system.
    if (code === 'ENOSPC' || code === 'EDQUOT' || code === 'EFBIG') throw new DiskFullError(file, action, { cause })
    throw new DiskFailedError(file, action, cause.message, { cause })
  }
}

/** How to get the locks of this process that give way, by the path of their file. */
const handOvers = new Map<string, () => Promise<void>>()

function nullIfMissing(error: unknown): null {
  if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
  throw error
}
