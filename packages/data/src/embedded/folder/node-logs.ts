import { FileInUseError, type Logger } from '@troupe/core'
import { Serial } from '@troupe/core/internal/kernel'
import { RaftStorageDamagedError } from '@troupe/strategies/internal'
import { CorruptFolderError } from '../../rows/errors.ts'
import type { Locks } from './locks.ts'
import type { NodeFolder } from './node-folder.ts'
import { NodeLog } from './node-log.ts'
import { keyspacesIn } from './node-record.ts'

const FIRST = 'store-log'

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
  readonly #folder: NodeFolder
  readonly #locks: Locks
  readonly #logger: Logger
  readonly #logs = new Map<string, NodeLog>()
  /** Serializes choices and removals. */
  readonly #serial = new Serial()

  constructor(folder: NodeFolder, locks: Locks, logger: Logger) {
    this.#folder = folder
    this.#locks = locks
    this.#logger = logger
  }

  named(name: string): NodeLog {
    return this.#logs.getOrInsertComputed(name, () => new NodeLog(this.#folder.disk, name, this.#logger))
  }

  /** See `Locks.hold`. */
  hold(name: string, holder: object): Promise<boolean> {
    const log = this.named(name)
    return this.#locks.hold(log.lockName, holder, () => log.keepOpen())
  }

  heldBy(holder: object): readonly NodeLog[] {
    return this.#held.filter(({ lockName }) => this.#locks.holdersOf(lockName).has(holder))
  }

  get #held(): readonly NodeLog[] {
    return [...this.#logs.values()].filter(({ lockName }) => this.#locks.holdersOf(lockName).size > 0)
  }

  /** Locks an intact log for a keyspace that has no data in one, or creates one. @param preferred the log that its record names */
  choose(holder: object, preferred: string | undefined): Promise<NodeLog> {
    return this.#serial.run(async () => {
      const open = this.#held.map(({ name }) => name)
      for (const name of open.toSorted((a, b) => Number(b === preferred) - Number(a === preferred)))
        if (await this.#holdIf(name, holder, isComplete)) return this.named(name)
      const existing = logsIn(await this.#folder.disk.list())
      const isUsable = async (log: NodeLog): Promise<boolean> => (await isComplete(log)) && (await this.#isOwn(log))
      for (const name of existing.filter((one) => !open.includes(one)))
        if (await this.#holdIf(name, holder, isUsable)) return this.named(name)
      return this.#create(holder, new Set([...open, ...existing, ...(await this.#namedByRecords())]))
    })
  }

  /** A log of keyspaces that this system does not use may belong to another process, which is stopped now. */
  async #isOwn(log: NodeLog): Promise<boolean> {
    const kept = keyspacesIn(await this.#folder.disk.list())
    const keyspaces = (await log.keyspaces()).filter((keyspace) => kept.includes(keyspace))
    return keyspaces.length === 0 || keyspaces.some((keyspace) => this.#folder.isClaimed(keyspace))
  }

  /** @param taken includes the logs whose files are lost, because an operator may put those back */
  async #create(holder: object, taken: ReadonlySet<string | null>): Promise<NodeLog> {
    const create = async (log: NodeLog): Promise<boolean> => {
      // Another process may have created it meanwhile.
      if (!(await isIntact(log)) || log.files.exists) return false
      await log.files.create()
      return true
    }
    for (let number = 1; ; number++) {
      const name = number === 1 ? FIRST : `${FIRST}-${number}`
      if (!taken.has(name) && (await this.#holdIf(name, holder, create))) return this.named(name)
    }
  }

  /** @returns false if another process has the log, or it is not accepted */
  async #holdIf(name: string, holder: object, accepts: (log: NodeLog) => Promise<boolean>): Promise<boolean> {
    // A log that was unreadable may work again, but it is about to be set aside.
    if (this.#folder.asides.awaiting(name) !== undefined) return false
    let isAccepted = false
    await this.#visit(name, async (log) => {
      isAccepted = await accepts(log)
      if (isAccepted) await this.hold(name, holder)
    })
    return isAccepted
  }

  /** Locks a log for some work. It skips the work if another process has the log. */
  async #visit(name: string, work: (log: NodeLog) => Promise<void>): Promise<void> {
    const visitor = {}
    try {
      await this.hold(name, visitor)
    } catch (error) {
      if (error instanceof FileInUseError) return
      throw error
    }
    try {
      await work(this.named(name))
    } finally {
      await this.#locks.release(visitor)
    }
  }

  /** Replaces the files of the logs by new ones. Those lack what was compacted, and the keyspaces whose files were deleted. */
  async rewrite(): Promise<void> {
    for (const name of logsIn(await this.#folder.disk.list())) {
      if (this.#held.includes(this.named(name))) await this.#visit(name, (log) => this.#rewrite(log))
      else await this.removeIfUnused(name)
    }
  }

  async #rewrite(log: NodeLog): Promise<void> {
    // The keyspaces of a corrupt log report that themselves.
    if (!(await isComplete(log))) return
    const kept = keyspacesIn(await this.#folder.disk.list())
    for (const keyspace of await log.keyspaces())
      if (!kept.includes(keyspace)) await log.dropAll(keyspace, () => this.#isDeleted(keyspace))
    await log.rewrite()
  }

  /** A new keyspace is claimed before it has groups, and has its record before it is released. */
  async #isDeleted(keyspace: string): Promise<boolean> {
    return !this.#folder.isClaimed(keyspace) && !keyspacesIn(await this.#folder.disk.list()).includes(keyspace)
  }

  /** Deletes a log, unless it is in use, or a keyspace may have data in it. A log that a repair has given up is set aside instead. */
  removeIfUnused(name: string): Promise<void> {
    return this.#serial.run(() =>
      this.#visit(name, async ({ lockName }) => {
        const named = await this.#namedByRecords()
        if (this.#locks.holdersOf(lockName).size > 1 || named.has(name) || named.has(null)) return
        const files = (await this.#folder.disk.list()).filter((file) => logOf(file) === name)
        const { asides } = this.#folder
        const note = asides.awaiting(name)
        if (note !== undefined) {
          await asides.add(name, note, (aside) => asides.move(aside, files.reverse()))
          return asides.complete(name)
        }
        // The list goes last, so that the rest of the log never passes for all of it.
        for (const file of files.reverse()) await this.#folder.disk.remove(file)
        await this.#folder.disk.sync()
      }),
    )
  }

  /** The logs of all keyspaces in the folder. It has null if the record of a keyspace is missing or cannot be read. */
  async #namedByRecords(): Promise<ReadonlySet<string | null>> {
    const names = new Set<string | null>()
    for (const keyspace of keyspacesIn(await this.#folder.disk.list())) {
      const record = await this.#folder
        .recordOf(keyspace)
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
