import { type Disk, type DiskFullError, type DiskLock, FileInUseError } from '@troupe/core'
import { Serial } from '@troupe/core/internal/kernel'
import type { StorageHost } from '../storage.ts'
import { type LogNames, OpenLog } from './open-log.ts'
import { Scrubber } from './scrubbing.ts'

const ROOM_MS = 500

/**
 * A log for one or many groups. It is open, and its name locked, while it has a user, such as a group. After a failure it is read again for the
 * next group that asks; the others ask too once their next write has failed.
 */
export class DiskLog {
  readonly scrubber: Scrubber = new Scrubber()
  readonly #disk: Disk
  readonly #names: LogNames
  readonly #segmentBytes: number
  readonly #serial = new Serial()
  readonly #users = new Set<string>()
  /** The running members, by group. */
  readonly #hosts = new Map<string, StorageHost>()
  /** Warnings that wait for a member to log them. */
  readonly #warnings: string[] = []
  #isRecording = false
  #lock: DiskLock | null = null
  #open: OpenLog | null = null
  /** The last log that has read its files, even if it has failed since. Its memory has all that was acknowledged. */
  #lastRead: OpenLog | null = null
  /** Counts calls that need no group. */
  #visits = 0
  /** The attempt to open it, which all share that ask meanwhile. */
  #opening: Promise<OpenLog> | null = null

  constructor(disk: Disk, names: LogNames, segmentBytes: number) {
    this.#disk = disk
    this.#names = names
    this.#segmentBytes = segmentBytes
  }

  /** The latest log that has read its files. An idle group still has the one before it, if that has failed. */
  get current(): OpenLog | null {
    return this.#lastRead
  }

  /** @throws {FileInUseError | RaftStorageDamagedError | NewerFormatError} */
  async join(group: string): Promise<OpenLog> {
    this.#users.add(group)
    try {
      this.#opening ??= this.#serial.run(() => this.#opened()).finally(() => (this.#opening = null))
      return await this.#opening
    } catch (error) {
      await this.leave(group)
      throw error
    }
  }

  async #opened(): Promise<OpenLog> {
    if (this.#open !== null && !this.#open.hasFailed) return this.#open
    await this.#close()
    this.#lock ??= (await this.#disk.lock?.(this.#names.log)) ?? null
    const open = new OpenLog(this.#disk, this.#names, this.#segmentBytes, {
      written: () => this.#recordSoon(),
      warn: (message) => void this.#warnings.push(message),
      awaitRoom: (error) => this.#awaitRoom(error),
    })
    this.#open = open
    await open.read(this.#lastRead)
    this.#lastRead = open
    return open
  }

  async #awaitRoom(error: DiskFullError): Promise<void> {
    const [host] = this.#hosts.values()
    if (host?.diskFull === undefined) throw error
    host.diskFull(error)
    await host.sleep(ROOM_MS).catch(() => Promise.reject(error))
  }

  attach(group: string, host: StorageHost): void {
    this.#hosts.set(group, host)
    for (const warning of this.#warnings.splice(0)) host.warn(warning)
    this.#recordSoon()
  }

  #recordSoon(): void {
    if (!this.#isRecording) void this.#record()
  }

  /** Records the synced size until it is current, on the clock of any member. An idle log has no timer. */
  async #record(): Promise<void> {
    this.#isRecording = true
    for (const [group, host] of this.#hosts) {
      try {
        while (this.#open?.hasUnrecordedWrites === true) await this.#open.recordLater(host.sleep)
        break
      } catch {
        // That member has stopped.
        if (this.#hosts.get(group) === host) this.#hosts.delete(group)
      }
    }
    this.#isRecording = false
  }

  leave(group: string): Promise<void> {
    this.#hosts.delete(group)
    this.#users.delete(group)
    return this.#serial.run(async () => {
      if (this.#users.size > 0) return
      await this.#close()
      this.#lastRead = null
      const lock = this.#lock
      this.#lock = null
      await lock?.release()
    })
  }

  async #close(): Promise<void> {
    const open = this.#open
    this.#open = null
    await open?.close()
  }

  get lastFileBytes(): number {
    return this.#open?.lastFileBytes ?? 0
  }

  /** The groups that have data. */
  groups(): Promise<string[]> {
    return this.visit((open) => open.names())
  }

  /** Removes all data of a group. @throws {FileInUseError} while its storage is open */
  drop(group: string): Promise<void> {
    if (this.#users.has(group)) return Promise.reject(new FileInUseError(group, 'drop'))
    return this.visit((open) => open.drop(group))
  }

  /** Adds a user, without opening the log. @returns a function that removes this user */
  keepOpen(): () => Promise<void> {
    const user = this.#visitor()
    this.#users.add(user)
    return () => this.leave(user)
  }

  /** A user whose name no group can have. */
  #visitor(): string {
    return `${this.#names.log} ${++this.#visits}`
  }

  /** Opens the log for the duration of some work. */
  async visit<T>(work: (open: OpenLog) => Promise<T>): Promise<T> {
    const user = this.#visitor()
    const open = await this.join(user)
    try {
      return await work(open)
    } finally {
      await this.leave(user)
    }
  }
}
