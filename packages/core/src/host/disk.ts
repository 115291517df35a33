import { InvalidOptionError, TroupeError } from './errors.ts'

/**
 * The files of one node, in one folder, for data that must survive a crash.
 *
 * **Order.** Calls for names (`open`, `list`, `rename`, `remove`, `sync` of the disk) run one after another, in the order
 * they were made. So do the calls of one file. Files do not wait for each other.
 *
 * **Durability.** Appended bytes are durable once a later {@link DiskFile.sync} has resolved. Until then a crash keeps or
 * loses each page of 4 KiB, or tears it: parts of 512 bytes are kept or lost. Changes of names are durable once a later
 * {@link Disk.sync} has resolved. Until then a crash undoes any number of the latest ones. So a new file needs both.
 *
 * **Names** have 1 to 128 characters of A-Z, a-z, 0-9 and `._~-`, and do not begin with a dot. Names should not differ in
 * case only.
 *
 * All calls may reject with {@link DiskFullError} or {@link DiskFailedError}.
 */
export interface Disk {
  /**
   * Opens a file, or makes an empty one. A file can be open only once at a time.
   *
   * @returns rejects with {@link FileInUseError} while it is open; with {@link FileNotFoundError} if `create` is false and
   *   there is no such file; with {@link InvalidOptionError} for an invalid name
   */
  open(name: string, options?: OpenOptions): Promise<DiskFile>
  /** The names of all files, in the order of their code units. */
  list(): Promise<string[]>
  /**
   * Renames a file in one atomic step, and replaces the file that had the new name. An open file stays open.
   *
   * @returns rejects with {@link FileNotFoundError}; with {@link FileInUseError} while a file called `to` is open
   */
  rename(from: string, to: string): Promise<void>
  /**
   * Removes a file.
   *
   * @returns rejects with {@link FileNotFoundError}; with {@link FileInUseError} while it is open
   */
  remove(name: string): Promise<void>
  /** Makes durable which files exist and their names, but not their contents. */
  sync(): Promise<void>
  /**
   * Reserves a name for one owner, so that two programs cannot write the same files. It is no file: `list` does not show it,
   * and `open` does not need it. A disk without this method has one user only.
   *
   * The lock ends with `release`, or with the process of its owner, however that ends.
   *
   * @param handOver for an owner that gives way within its process: called when the name is locked there again, and has to
   *   release the lock. It never gives way to another process
   * @returns rejects with {@link FileInUseError} while somebody has the lock, in this process or another one
   */
  lock?(name: string, handOver?: () => Promise<void>): Promise<DiskLock>
  /** The room on the file system of the folder, for metrics. It waits for no other call. */
  room?(): Promise<{ readonly freeBytes: number; readonly totalBytes: number }>
}

/**
 * The folders of the disks from `nodeDisk`, for an engine that opens its own files there. A wrapper has none: it may encrypt or
 * redirect the files, which that engine would bypass.
 */
export const diskFolders: WeakMap<Disk, string> = /* @__PURE__ */ new WeakMap()

/** A name that is reserved, see {@link Disk.lock}. */
export interface DiskLock {
  /** Later calls do nothing. */
  release(): Promise<void>
  /** Whether it still excludes other owners. It does not once its folder was deleted or replaced; lock the name again then. */
  isInPlace?(): Promise<boolean>
}

/** Options of {@link Disk.open}. */
export interface OpenOptions {
  /** Makes the file if it does not exist. Default true. */
  readonly create?: boolean
}

/**
 * An open file. It can be read anywhere, and written at its end only. After `close` every call rejects with
 * {@link FileClosedError}.
 */
export interface DiskFile {
  /** The length after all completed calls, in bytes. */
  readonly sizeBytes: number
  /**
   * Appends `bytes`. Do not change them before the call has settled.
   *
   * @param isBeforeSync a hint that `sync` is called next, so that the disk may do both in one step. It guarantees nothing
   * @returns rejects with {@link DiskFullError} or {@link DiskFailedError}; then the file keeps its length
   */
  append(bytes: Uint8Array, isBeforeSync?: boolean): Promise<void>
  /**
   * Reads `length` bytes from `offset`, or fewer at the end of the file.
   *
   * @returns a new array; rejects with {@link InvalidOptionError} unless both are integers of at least 0
   */
  read(offset: number, length: number): Promise<Uint8Array>
  /**
   * Shortens the file. Until the next sync, a crash may bring back the removed bytes or parts of them, also between bytes
   * that were appended since.
   *
   * @returns rejects with {@link InvalidOptionError} unless `sizeBytes` is an integer from 0 to the present length
   */
  truncate(sizeBytes: number): Promise<void>
  /**
   * Makes the contents and the length of the file durable.
   *
   * If it rejects, do not trust any change since the last successful sync, even if it reads well and another sync resolves:
   * hosts forget what they could not write. From then on `append`, `truncate` and `sync` of this file reject with
   * {@link DiskFailedError}. Write the data to another file, or stop the node.
   */
  sync(): Promise<void>
  /**
   * Lets later appends write zeros after the end of the file. Most syncs then change no length on the drive, which makes them faster.
   * A crash may leave those zeros as the end of the file. `truncate` and `close` remove them.
   */
  prepareSpace?(): void
  /**
   * Whether its name still leads to this file, at its full length. Another program may have deleted, replaced or truncated it,
   * which no other call shows. It also works after `close`.
   *
   * @returns rejects with {@link DiskFailedError} if the file cannot be opened or read
   */
  isInPlace?(): Promise<boolean>
  /** Closes the file after all earlier calls. It makes nothing durable. Later calls do nothing. */
  close(): Promise<void>
}

/** For implementations of {@link Disk}. @throws {InvalidOptionError} for an invalid name */
export function checkFileName(action: string, name: unknown): void {
  if (typeof name !== 'string' || !/^[A-Za-z0-9_~-][A-Za-z0-9._~-]{0,127}$/.test(name))
    throw new InvalidOptionError(
      `disk.${action}`,
      'name',
      '1 to 128 characters of A-Za-z0-9._~- that do not start with a dot',
      name,
    )
}

/** For implementations of {@link Disk}. @throws {InvalidOptionError} unless `value` is an integer from 0 to `max` */
export function checkExtent(
  action: string,
  option: string,
  value: unknown,
  max: number = Number.MAX_SAFE_INTEGER,
): void {
  if (!Number.isSafeInteger(value) || Number(value) < 0 || Number(value) > max) {
    const range = max === Number.MAX_SAFE_INTEGER ? 'of at least 0' : `from 0 to ${max}`
    throw new InvalidOptionError(`file.${action}`, option, `an integer ${range}`, value)
  }
}

/** The disk has no room for the data. The file is unchanged. */
export class DiskFullError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.DiskFullError')
  override readonly name = 'DiskFullError'
  readonly code = 'DISK_FULL'
  override readonly retryable = true
  /** The name of the file; null for the folder. */
  readonly file: string | null

  constructor(file: string | null, action: string, options?: ErrorOptions) {
    super(`not enough disk space to ${action} ${named(file)}; free some space, or use another disk`, options)
    this.file = file
  }
}

/** A call of the disk failed because of the hardware, the file system or a missing permission. `cause` says which. */
export class DiskFailedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.DiskFailedError')
  override readonly name = 'DiskFailedError'
  readonly code = 'DISK_FAILED'
  /** The name of the file; null for the folder. */
  readonly file: string | null

  constructor(file: string | null, action: string, why: string, options?: ErrorOptions) {
    super(`the disk failed to ${action} ${named(file)}: ${why}`, options)
    this.file = file
  }
}

/** Whether the process lacked descriptors, memory or a permission. Such an error says nothing about the contents of a file. */
export function isShortage(error: unknown): boolean {
  if (typeof error !== 'object' || error === null) return false
  const { code, cause } = error as { readonly code?: unknown; readonly cause?: unknown }
  return ['EMFILE', 'ENFILE', 'ENOMEM', 'EAGAIN', 'EACCES', 'EPERM'].includes(String(code)) || isShortage(cause)
}

/** There is no file with that name. */
export class FileNotFoundError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.FileNotFoundError')
  override readonly name = 'FileNotFoundError'
  readonly code = 'FILE_NOT_FOUND'
  readonly file: string

  constructor(file: string, action: string, options?: ErrorOptions) {
    super(`cannot ${action} "${file}": there is no such file`, options)
    this.file = file
  }
}

/** The file is open, or its name is locked. `owner` says by whom if it may be another process. */
export class FileInUseError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.FileInUseError')
  override readonly name = 'FileInUseError'
  readonly code = 'FILE_IN_USE'
  readonly file: string
  /** For a lock: its owner, such as "process 4242 on db-1". Else null. */
  readonly owner: string | null

  constructor(file: string, action: string, owner: string | null = null) {
    super(
      owner === null
        ? `cannot ${action} "${file}": the file is open; close it first`
        : `cannot ${action} "${file}": the file is in use by ${owner}; stop it first, or use another folder`,
    )
    this.file = file
    this.owner = owner
  }
}

/** The file was closed before the call. */
export class FileClosedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.FileClosedError')
  override readonly name = 'FileClosedError'
  readonly code = 'FILE_CLOSED'
  readonly file: string

  constructor(file: string, action: string) {
    super(`cannot ${action} "${file}": the file is closed; open it again`)
    this.file = file
  }
}

/** A newer version of Troupe has written the file. It is sound, and was not changed. */
export class NewerFormatError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NewerFormatError')
  override readonly name = 'NewerFormatError'
  readonly code = 'NEWER_FORMAT'
  readonly file: string
  readonly format: number

  constructor(file: string, format: number, known: number) {
    super(
      `"${file}" was written by a newer version of Troupe in format ${format}, but this version reads formats ` +
        `up to ${known}; the file is intact, so run the newer version again`,
    )
    this.file = file
    this.format = format
  }
}

/**
 * For everything that writes files. A file says its format where each later format says it too. Without one it is of preview 1 or
 * older, which is format 1.
 *
 * @param known the highest format that can be read
 * @throws {NewerFormatError}
 */
export function checkFormat(file: string, format: unknown, known: number): void {
  if (typeof format === 'number' && format > known) throw new NewerFormatError(file, format, known)
}

function named(file: string | null): string {
  return file === null ? 'the folder' : `"${file}"`
}

/** Runs asynchronous functions one after another, in order. One that fails does not stop the next. */
export class Serial {
  #last: Promise<unknown> = Promise.resolve()

  /** Runs `work` after all earlier ones. @returns its result */
  run<T>(work: () => T | Promise<T>): Promise<T> {
    const done = this.#last.then(work)
    this.#last = done.catch(ignore)
    return done
  }
}

function ignore(): void {}
