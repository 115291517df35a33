import { type ActorSystem, type Disk, extension, FileInUseError, type Logger, Serial } from '@troupe/core'
import { RaftStorageDamagedError } from '@troupe/strategies/consensus'
import { CorruptFolderError } from '../../rows/errors.ts'
import { type DiskMeter, diskMeterOf } from '../../shards/meters.ts'
import { NodeLog } from './node-log.ts'
import { keyspacesIn, type NodeRecord, nodeRecordFile } from './node-record.ts'
import type { RecordFile } from './record-file.ts'
import { type Release, SharedLock } from './shared-lock.ts'

/** A log whose lock the receiver holds. */
export interface HeldLog {
  readonly log: NodeLog
  readonly release: Release
}

const FIRST = 'store-log'

const folders = /* @__PURE__ */ extension('node-logs', () => new Map<DiskMeter, NodeLogs>())

export function nodeLogsOf(system: ActorSystem, disk: Disk): NodeLogs {
  const all = system.extension(folders)
  const meter = diskMeterOf(system, disk)
  const logs = all.get(meter) ?? new NodeLogs(meter.timed(disk), system.log)
  all.set(meter, logs)
  return logs
}

/** The names of the logs that have files in a folder, the oldest first. */
export function logsIn(files: readonly string[]): readonly string[] {
  return [...new Set(files.flatMap((file) => logOf(file) ?? []))].sort()
}

function logOf(file: string): string | undefined {
  return /^(store-log(?:-\d+)?)\.(?:files|groups\.\w+)$/.exec(file)?.[1]
}

/**
 * The logs in one data folder. That is one, `store-log`, unless a keyspace has found it corrupt or in use by another owner, and has
 * created `store-log-2`. The record of each keyspace names its log.
 */
export class NodeLogs {
  /** Times its writes. */
  readonly disk: Disk
  /** Guards the keyspaces that have no record yet. */
  readonly creationLock: SharedLock
  /** The keyspaces whose files a part of this system has claimed. */
  readonly claimed: Set<string> = new Set()
  readonly #logger: Logger
  readonly #logs = new Map<string, NodeLog>()
  readonly #records = new Map<string, RecordFile<NodeRecord>>()
  /** Serializes choices and removals. */
  readonly #serial = new Serial()

  constructor(disk: Disk, logger: Logger) {
    this.disk = disk
    this.#logger = logger
    this.creationLock = new SharedLock(async () => {
      const lock = await disk.lock?.(`${FIRST}.new`)
      return async () => lock?.release()
    })
  }

  recordOf(keyspace: string): RecordFile<NodeRecord> {
    const file = this.#records.get(keyspace) ?? nodeRecordFile(this.disk, keyspace)
    this.#records.set(keyspace, file)
    return file
  }

  /** @throws {FileInUseError} */
  async hold(name: string): Promise<HeldLog> {
    const log = this.#named(name)
    return { log, release: await log.lock.hold() }
  }

  #named(name: string): NodeLog {
    const log = this.#logs.get(name) ?? new NodeLog(this.disk, name, this.#logger)
    this.#logs.set(name, log)
    return log
  }

  /** Finds an intact log for a keyspace that has no data in one, or creates one. @param preferred the log that its record names */
  choose(preferred: string | undefined): Promise<HeldLog> {
    return this.#serial.run(async () => {
      const open = [...this.#logs.values()].filter(({ lock }) => lock.holders > 0).map(({ name }) => name)
      for (const name of open.toSorted((a, b) => Number(b === preferred) - Number(a === preferred))) {
        const held = await this.#holdIf(name, isComplete)
        if (held !== null) return held
      }
      const existing = logsIn(await this.disk.list())
      for (const name of existing.filter((one) => !open.includes(one))) {
        const held = await this.#holdIf(name, async (log) => (await isComplete(log)) && (await this.#isOwn(log)))
        if (held !== null) return held
      }
      return this.#create(new Set([...open, ...existing, ...(await this.#namedByRecords())]))
    })
  }

  /** A log of keyspaces that this system does not use may belong to another process, which is stopped now. */
  async #isOwn(log: NodeLog): Promise<boolean> {
    const kept = keyspacesIn(await this.disk.list())
    const keyspaces = (await log.keyspaces()).filter((keyspace) => kept.includes(keyspace))
    return keyspaces.length === 0 || keyspaces.some((keyspace) => this.claimed.has(keyspace))
  }

  /** @param taken includes the logs whose files are lost, because an operator may put those back */
  async #create(taken: ReadonlySet<string | null>): Promise<HeldLog> {
    const create = async (log: NodeLog): Promise<boolean> => {
      // Another process may have created it meanwhile.
      if (!(await isIntact(log)) || log.files.exists) return false
      await log.files.create()
      return true
    }
    for (let number = 1; ; number++) {
      const name = number === 1 ? FIRST : `${FIRST}-${number}`
      const held = taken.has(name) ? null : await this.#holdIf(name, create)
      if (held !== null) return held
    }
  }

  /** @returns null if the log is locked by another owner, or is not accepted */
  async #holdIf(name: string, accepts: (log: NodeLog) => Promise<boolean>): Promise<HeldLog | null> {
    const held = await this.#holdIfFree(name)
    let isAccepted = false
    try {
      isAccepted = held !== null && (await accepts(held.log))
      return isAccepted ? held : null
    } finally {
      if (!isAccepted) await held?.release()
    }
  }

  #holdIfFree(name: string): Promise<HeldLog | null> {
    return this.hold(name).catch((error: unknown) => {
      if (error instanceof FileInUseError) return null
      throw error
    })
  }

  /** Replaces the files of the logs by new ones. Those lack what was compacted, and the keyspaces whose files were deleted. */
  async rewrite(): Promise<void> {
    for (const name of logsIn(await this.disk.list())) {
      if (this.#named(name).lock.holders === 0) await this.removeIfUnused(name)
      else await this.#rewrite(name)
    }
  }

  async #rewrite(name: string): Promise<void> {
    const { log, release } = await this.hold(name)
    try {
      // The keyspaces of a corrupt log report that themselves.
      if (!(await isComplete(log))) return
      const kept = keyspacesIn(await this.disk.list())
      for (const keyspace of await log.keyspaces())
        if (!kept.includes(keyspace)) await log.dropAll(keyspace, () => this.#isDeleted(keyspace))
      await log.rewrite()
    } finally {
      await release()
    }
  }

  /** A new keyspace is claimed before it has groups, and has its record before it is released. */
  async #isDeleted(keyspace: string): Promise<boolean> {
    return !this.claimed.has(keyspace) && !keyspacesIn(await this.disk.list()).includes(keyspace)
  }

  /** Deletes a log, unless it is in use, or a keyspace may have data in it. */
  removeIfUnused(name: string): Promise<void> {
    return this.#serial.run(async () => {
      const held = await this.#holdIfFree(name)
      if (held === null) return
      try {
        const named = await this.#namedByRecords()
        if (held.log.lock.holders > 1 || named.has(name) || named.has(null)) return
        const files = (await this.disk.list()).filter((file) => logOf(file) === name)
        // The list goes last, so that the rest of the log never passes for all of it.
        for (const file of files.reverse()) await this.disk.remove(file)
        await this.disk.sync()
      } finally {
        await held.release()
      }
    })
  }

  /** The logs of all keyspaces in the folder. It has null if the record of a keyspace is missing or cannot be read. */
  async #namedByRecords(): Promise<ReadonlySet<string | null>> {
    const names = new Set<string | null>()
    for (const keyspace of keyspacesIn(await this.disk.list())) {
      const record = await this.recordOf(keyspace)
        .read()
        .catch(() => null)
      if (record === null) names.add(null)
      else if (record.log !== undefined) names.add(record.log)
    }
    return names
  }
}

/** Whether a log has been created, and is intact. */
async function isComplete(log: NodeLog): Promise<boolean> {
  return (await isIntact(log)) && log.files.exists
}

/** Whether a log has all its files, and can be read. */
export async function isIntact(log: NodeLog): Promise<boolean> {
  try {
    if ((await log.files.check()) !== null) return false
    await log.keyspaces()
    return true
  } catch (error) {
    if (error instanceof CorruptFolderError || error instanceof RaftStorageDamagedError) return false
    throw error
  }
}
