import { FileInUseError } from '@troupe/core'
import { CorruptFolderError } from '../../rows/errors.ts'
import type { NodeLog } from './node-log.ts'
import { logsIn, type NodeLogs } from './node-logs.ts'
import type { NodeRecord } from './node-record.ts'
import type { RecordFile } from './record-file.ts'
import type { Release } from './shared-lock.ts'

/** Keys of the locks that are not those of a log. */
const CREATION = 'creation'
const RECORD = 'record'

/**
 * The locks that keep a second process from acting as this node in one keyspace. The record decides which lock that takes: the
 * lock of the log that it names, its own lock in format 1, or the creation lock of the folder while there is no record.
 */
export class Claim {
  readonly #logs: NodeLogs
  readonly #keyspace: string
  readonly #file: RecordFile<NodeRecord>
  readonly #locks = new Map<NodeLog | typeof CREATION | typeof RECORD, Release>()
  #isClaimed = false

  constructor(logs: NodeLogs, keyspace: string) {
    this.#logs = logs
    this.#keyspace = keyspace
    this.#file = logs.recordOf(keyspace)
  }

  /** The logs whose locks it holds. */
  get logs(): readonly NodeLog[] {
    return [...this.#locks.keys()].filter((key) => typeof key !== 'string')
  }

  /**
   * Reads the record under its lock. For a corrupt record, it takes each lock that the record may have needed.
   *
   * @returns null if there is none; call `endCreation` then
   * @throws {FileInUseError | NewerFormatError | CorruptFolderError}
   */
  async take(): Promise<NodeRecord | null> {
    if (!this.#isClaimed && this.#logs.claimed.has(this.#keyspace)) throw new FileInUseError(this.#file.name, 'open')
    this.#isClaimed = true
    this.#logs.claimed.add(this.#keyspace)
    for (;;) {
      const record = await this.#read()
      // A lock that was taken before the read protects what it has found.
      if (!(await this.#lockFor(record))) return record
    }
  }

  async #read(): Promise<NodeRecord | null> {
    try {
      return await this.#file.read()
    } catch (error) {
      if (!(error instanceof CorruptFolderError)) throw error
      await this.#lockRecord()
      for (const name of logsIn(await this.#logs.disk.list())) await this.#lockLog(name)
      throw error
    }
  }

  /** @returns whether it has taken a further lock, as do the two methods below */
  async #lockFor(record: NodeRecord | null): Promise<boolean> {
    if (record !== null) return record.log === undefined ? this.#lockRecord() : this.#lockLog(record.log)
    if (this.#locks.has(CREATION)) return false
    this.#locks.set(CREATION, await this.#logs.creationLock.hold())
    return true
  }

  async #lockRecord(): Promise<boolean> {
    if (this.#locks.has(RECORD)) return false
    const lock = await this.#logs.disk.lock?.(this.#file.name)
    this.#locks.set(RECORD, async () => lock?.release())
    return true
  }

  async #lockLog(name: string): Promise<boolean> {
    if (this.logs.some((log) => log.name === name)) return false
    const { log, release } = await this.#logs.hold(name)
    this.#locks.set(log, release)
    return true
  }

  /** Locks an intact log. See `NodeLogs.choose`. */
  async choose(preferred: string | undefined): Promise<NodeLog> {
    const { log, release } = await this.#logs.choose(preferred)
    if (this.#locks.has(log)) await release()
    else this.#locks.set(log, release)
    return log
  }

  endCreation(): Promise<void> {
    return this.#releaseIf((key) => key === CREATION)
  }

  /** Call it when the record names a log. */
  keepOnly(log: NodeLog): Promise<void> {
    return this.#releaseIf((key) => key !== log)
  }

  async release(): Promise<void> {
    try {
      await this.#releaseIf(() => true)
    } finally {
      if (this.#isClaimed) this.#logs.claimed.delete(this.#keyspace)
      this.#isClaimed = false
    }
  }

  async #releaseIf(isMeant: (key: NodeLog | string) => boolean): Promise<void> {
    const meant = [...this.#locks].filter(([key]) => isMeant(key))
    for (const [key] of meant) this.#locks.delete(key)
    await Promise.all(meant.map(([, release]) => release()))
  }
}
