import {
  type Clock,
  type Disk,
  DiskFailedError,
  type DiskFile,
  FileNotFoundError,
  type OpenOptions,
} from '@troupe/core'
import { isShortage } from '@troupe/core/internal/kernel'
import { RaftStorageDamagedError } from '@troupe/strategies/internal'
import { CorruptFolderError } from '../../rows/errors.ts'

/** The decisions that a `WatchedDisk` leaves to the owner of its folder. */
export interface DiskOwner {
  /** Why the folder must not be used; null if it may be. */
  obstacle(): string | null
  /** Makes and locks the folder again if it is gone. */
  regain(): Promise<void>
  /** Called instead of the removal of a file whose contents this node has not written, or cannot read. */
  setAside(file: string): Promise<void>
  /** Whether a quorum of other nodes could replace a file that stays unreadable. */
  hasPeers(): boolean
}

/** The files of logs and snapshots, also under their temporary name. */
const DATA = /^(?!aside-).*\.(?:groups|snapshot)\.(?:\d+|next)$/
/** A file counts as corrupt when one read has kept failing for this long. */
const UNREADABLE_MS = 20_000

/** Remembers the logs and snapshots that a node relies on. An open file keeps working when it is deleted, so only its name can tell. */
export class WatchedDisk implements Disk {
  readonly #disk: Disk
  readonly #clock: Clock
  readonly #owner: DiskOwner
  /** The latest handle of each file, which may be closed. A file is absent while it is renamed or removed. */
  readonly #files = new Map<string, DiskFile>()
  readonly #foreign = new Set<string>()
  /** The time of the first of a series of failures, by file and place. */
  readonly #failingSinceMs = new Map<string, number>()

  constructor(disk: Disk, clock: Clock, owner: DiskOwner) {
    this.#disk = disk
    this.#clock = clock
    this.#owner = owner
  }

  async open(name: string, options?: OpenOptions): Promise<DiskFile> {
    this.#requireUsable(name, 'open')
    const open = (): Promise<DiskFile> => this.#disk.open(name, options)
    const file = await (options?.create === false ? this.#reading(name, 'open', open()) : this.#inFolder(open))
    if (DATA.test(name)) this.#files.set(name, file)
    return {
      get sizeBytes(): number {
        return file.sizeBytes
      },
      append: (bytes, isBeforeSync) => {
        this.#requireUsable(name, 'append to')
        return file.append(bytes, isBeforeSync)
      },
      read: (offset, length) => this.#reading(name, `${offset}+${length}`, file.read(offset, length)),
      truncate: (sizeBytes) => file.truncate(sizeBytes),
      sync: () => file.sync(),
      prepareSpace: () => file.prepareSpace?.(),
      close: () => file.close(),
    }
  }

  list(): Promise<string[]> {
    return this.#inFolder(() => this.#disk.list())
  }

  sync(): Promise<void> {
    return this.#inFolder(() => this.#disk.sync())
  }

  async rename(from: string, to: string): Promise<void> {
    this.#requireUsable(from, 'rename')
    const file = this.#files.get(from)
    this.forget([from, to])
    await this.#disk.rename(from, to)
    this.#foreign.delete(from)
    if (file !== undefined && DATA.test(to)) this.#files.set(to, file)
  }

  /** A file that is gone counts as removed, so that a new one can replace it. */
  async remove(name: string): Promise<void> {
    this.#requireUsable(name, 'remove')
    this.forget([name])
    try {
      await (this.#foreign.has(name) ? this.#owner.setAside(name) : this.#disk.remove(name))
    } catch (error) {
      if (!(error instanceof FileNotFoundError)) throw error
    }
  }

  /** The logs and snapshots that are missing, replaced, truncated or unreadable. */
  async lost(): Promise<{ readonly files: ReadonlySet<string>; readonly lost: readonly string[] }> {
    const expected = [...this.#files].filter(([name]) => !name.endsWith('.next'))
    const files = new Set(await this.list())
    const lost: string[] = []
    for (const [name, file] of expected) {
      const isIntact = files.has(name) && (await this.#isInPlace(file))
      if (isIntact || this.#files.get(name) !== file) continue
      if (files.has(name)) this.#foreign.add(name)
      lost.push(name)
    }
    return { files, lost }
  }

  knows(name: string): boolean {
    return this.#files.has(name)
  }

  forget(names: readonly string[]): void {
    for (const name of names) this.#files.delete(name)
  }

  async #isInPlace(file: DiskFile): Promise<boolean> {
    try {
      return (await file.isInPlace?.()) ?? true
    } catch (error) {
      if (lacksResources(error)) throw error
      return false
    }
  }

  /** A failed write would restart the replicas, and close the last handles of their deleted files. */
  async #inFolder<T>(call: () => Promise<T>): Promise<T> {
    try {
      return await call()
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') throw error
      await this.#owner.regain()
      return call()
    }
  }

  async #reading<T>(name: string, place: string, read: Promise<T>): Promise<T> {
    const key = `${name} ${place}`
    try {
      const result = await read
      this.#failingSinceMs.delete(key)
      return result
    } catch (cause) {
      if (!(cause instanceof DiskFailedError) || isShortage(cause)) throw cause
      const sinceMs = this.#failingSinceMs.get(key) ?? this.#clock.now()
      this.#failingSinceMs.set(key, sinceMs)
      if (this.#clock.now() - sinceMs < UNREADABLE_MS || !this.#owner.hasPeers()) throw cause
      if (!DATA.test(name)) throw new CorruptFolderError(`the file ${name} cannot be read`, cause)
      throw Object.assign(new RaftStorageDamagedError(name, 'cannot be read', 0), { cause })
    }
  }

  #requireUsable(name: string, action: string): void {
    const obstacle = this.#owner.obstacle()
    if (obstacle !== null) throw new DiskFailedError(name, action, obstacle)
  }
}

/** Whether an error is that of a file which cannot be read. Unlike corruption, that may pass. */
export function isUnreadable(error: unknown): boolean {
  return error instanceof DiskFailedError || (error instanceof Error && isUnreadable(error.cause))
}

/** Whether the process lacked descriptors or memory, which says nothing about the folder. */
export function lacksResources(error: unknown): boolean {
  return isShortage(error) && codeOf(error) !== 'EACCES' && codeOf(error) !== 'EPERM'
}

/** The code of the operating system's error behind one of a disk. */
function codeOf(error: unknown): unknown {
  return (error as { readonly cause?: { readonly code?: unknown } } | null)?.cause?.code
}
