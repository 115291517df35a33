import { type ActorSystem, type Disk, DiskFullError, extension, FileInUseError } from '@troupe/core'
import { Serial } from '@troupe/core/internal/kernel'
import { CorruptFolderError, KeyspaceFolderError } from '../../rows/errors.ts'
import { type DiskMeter, diskMeterOf } from '../../shards/meters.ts'
import { Asides } from './aside.ts'
import { FolderWatch } from './folder-watch.ts'
import { Locks } from './locks.ts'
import { defectIn, type LogDefect, NO_FILES, numberIn } from './log-range.ts'
import type { NodeLog } from './node-log.ts'
import { isIntact, logsIn, NodeLogs } from './node-logs.ts'
import { MARKER, type NodeRecord, nodeRecordFile, stemOf } from './node-record.ts'
import type { RecordFile } from './record-file.ts'
import { finishDiscard } from './repairs.ts'
import type { Section } from './section.ts'
import { dataIn } from './traces.ts'

/** The files of a keyspace, once they are locked and checked. */
export interface Checked {
  readonly record: NodeRecord
  /** Null in format 1, where the keyspace has a log of its own. */
  readonly log: NodeLog | null
}

/** Guards the keyspaces that have no record yet. */
const CREATION_LOCK = 'store-log.new'

const folders = /* @__PURE__ */ extension('node-folders', () => new Map<DiskMeter, NodeFolder>())

export function nodeFolderOf(system: ActorSystem, disk: Disk): NodeFolder {
  const all = system.extension(folders)
  const meter = diskMeterOf(system, disk)
  return all.getOrInsertComputed(meter, () => new NodeFolder(system, disk, meter))
}

/**
 * The one owner of a data folder. It takes the `Section` of each keyspace through these steps: lock, repair, check or create,
 * migrate, watch, and release. All sections share the lock and the check of their log.
 *
 * Invariant: a log has the section of a keyspace before the record names that log.
 */
export class NodeFolder {
  /** Times its writes. */
  readonly disk: Disk
  readonly logs: NodeLogs
  readonly asides: Asides
  /** Serializes the uses of logs of format 1, each of which needs room for a copy. */
  readonly ownLogs: Serial = new Serial()
  readonly watch: FolderWatch
  readonly #system: ActorSystem
  readonly #real: Disk
  readonly #locks: Locks
  /** By keyspace, from the first attempt to open it until its release. */
  readonly #sections = new Map<string, Section>()
  readonly #records = new Map<string, RecordFile<NodeRecord>>()

  constructor(system: ActorSystem, disk: Disk, meter: DiskMeter) {
    this.#system = system
    this.#real = disk
    this.#locks = new Locks(disk)
    this.watch = new FolderWatch(system, this, this.#locks, disk)
    this.disk = meter.timed(this.watch.disk)
    this.asides = new Asides(this.disk, system.clock)
    this.logs = new NodeLogs(this, this.#locks, system.log)
  }

  /** The sections that have passed their check, and are in the shared log. */
  get openSections(): readonly Section[] {
    return [...this.#sections.values()].filter(({ log }) => log !== null)
  }

  /** All parts of a system share this object, because a file that one reads cannot be opened, replaced or removed by another. */
  recordOf(keyspace: string): RecordFile<NodeRecord> {
    return this.#records.getOrInsertComputed(keyspace, () => nodeRecordFile(this.disk, keyspace))
  }

  /** Whether a part of this system uses the files of a keyspace. */
  isClaimed(keyspace: string): boolean {
    return this.#sections.has(keyspace)
  }

  /**
   * Locks and checks the files of a keyspace. Call `release` afterwards, also if it rejects.
   *
   * @param node the id of this node if the keyspace is new
   * @throws {KeyspaceFolderError | RaftStorageDamagedError | FileInUseError | NewerFormatError}
   */
  async open(section: Section, node: string): Promise<Checked & { readonly files: readonly string[] }> {
    try {
      await this.asides.load()
      const stored = await this.#lock(section)
      if (stored?.isDiscarding === true) await finishDiscard(section, stored)
      const files = await this.disk.list()
      if (stored?.map == null) return { files, ...(await this.#create(section, stored, node, files)) }
      return { files, ...(await this.#check(section, stored, files)) }
    } finally {
      await this.#locks.release(section, (name) => name === CREATION_LOCK)
    }
  }

  async release(section: Section): Promise<void> {
    try {
      await this.#locks.release(section)
    } finally {
      if (this.#sections.get(section.keyspace) === section) this.#sections.delete(section.keyspace)
    }
  }

  /** Deletes a keyspace that is not open, whatever the state of its files. @throws {FileInUseError} */
  async erase(section: Section): Promise<void> {
    const { keyspace, file } = section
    const removeAll = async (isMeant: (name: string) => boolean): Promise<void> =>
      this.#remove((await this.disk.list()).filter(isMeant))
    try {
      await this.#lock(section).catch((error: unknown) => {
        if (!(error instanceof CorruptFolderError)) throw error
      })
      // After a crash, a marker without its record keeps the rest from being served, and lets the status list it.
      await file.remove()
      for (const log of this.logs.heldBy(section)) if (await isIntact(log)) await log.dropAll(keyspace)
      await removeAll((name) => name.startsWith(`${stemOf(keyspace)}.`))
      for (const rows of this.asides.rowFolders) await rows.remove((replica) => replica.startsWith(`${keyspace}/`))
      await removeAll((name) => name === MARKER + keyspace)
    } finally {
      await this.release(section)
    }
  }

  // Locking

  /** Keeps a second process from acting as this node in a keyspace. @returns the record, read under its lock; null if there is none */
  async #lock(section: Section): Promise<NodeRecord | null> {
    const { keyspace, file } = section
    if ((this.#sections.get(keyspace) ?? section) !== section) throw new FileInUseError(file.name, 'open')
    this.#sections.set(keyspace, section)
    try {
      let record = await file.read()
      // Only a lock that was taken before the read protects what it has found.
      while (await this.#lockFor(section, record)) record = await file.read()
      return record
    } catch (error) {
      if (!(error instanceof CorruptFolderError)) throw error
      // A corrupt record may have needed any lock.
      await this.#locks.hold(file.name, section)
      for (const name of logsIn(await this.disk.list())) await this.logs.hold(name, section)
      throw error
    }
  }

  /** Processes of earlier releases take the same locks. @returns whether it has taken a further one */
  #lockFor(section: Section, record: NodeRecord | null): Promise<boolean> {
    if (record?.log !== undefined) return this.logs.hold(record.log, section)
    return this.#locks.hold(record === null ? CREATION_LOCK : section.file.name, section)
  }

  /** Call it when the record names a log. */
  #keepOnly(section: Section, log: NodeLog): Promise<void> {
    return this.#locks.release(section, (name) => name !== log.lockName)
  }

  // Checking and creating

  async #check(section: Section, record: NodeRecord, files: readonly string[]): Promise<Checked> {
    const { keyspace, file } = section
    if (record.log === undefined) {
      const listed = { ...(record.logs ?? NO_FILES), first: 0 }
      refuse(section, await defectIn(this.disk, stemOf(keyspace), listed, files))
      return { record, log: null }
    }
    const log = this.logs.named(record.log)
    refuse(section, await log.files.check())
    if (!(await log.has(keyspace, record.node)))
      throw incomplete(section, `has no log ${log.name}.groups.N that belongs to ${file.name}`)
    // A migration may have ended before it removed them.
    await this.#remove(ownLogIn(keyspace, files))
    await this.#keepOnly(section, log)
    return { record, log }
  }

  /** Gives a keyspace without data its section of a log. */
  async #create(section: Section, stored: NodeRecord | null, node: string, files: readonly string[]): Promise<Checked> {
    const { keyspace, file } = section
    const data = dataIn(keyspace, files)
    const advice = data === MARKER + keyspace ? ` (to discard this data on this node, delete ${data} too)` : ''
    if (data !== undefined)
      throw incomplete(section, `contains ${data}, but the matching file ${file.name} is missing${advice}`)
    const log = await this.logs.choose(section, stored?.log)
    if (stored?.isDiscarding === true) await log.dropAll(keyspace)
    if (stored === null) await this.#warnIfRemoved(section, log)
    const record = { node: stored?.node ?? node, map: null, ...this.#firstIn(log) }
    await log.add(keyspace, record.node)
    // Save the id before other nodes learn it. If the node came back under another id, replicas placed on it would be lost.
    await file.write(record)
    await this.#keepOnly(section, log)
    if (stored?.isDiscarding === true && stored.log !== undefined) await this.logs.removeIfUnused(stored.log)
    return { record, log }
  }

  #firstIn(log: NodeLog): Pick<NodeRecord, 'log' | 'compacted'> {
    return { log: log.name, compacted: { atMs: this.#system.clock.wall(), replicas: [] } }
  }

  async #warnIfRemoved({ keyspace, title }: Section, log: NodeLog): Promise<void> {
    if ((await log.replicasOf(keyspace, null)).length === 0) return
    this.#system.log.warn(
      `the files of ${title} were deleted, so this node starts it without data. ` +
        'If that was a mistake, stop the node and put them back: the log keeps the rest of that data until the next compaction',
    )
  }

  // Migrating

  /** Moves a keyspace of format 1 into the node's log. The new record ends the migration; a crash before that leaves the old files valid. */
  async migrate(section: Section, { logs, ...kept }: NodeRecord): Promise<Checked> {
    const { keyspace, file } = section
    let record = await file.read()
    // An earlier attempt may have failed after it had written the record.
    if (record?.log === undefined) {
      await this.checkRoom(keyspace, await this.#ownLogBytes(keyspace))
      const log = await this.logs.choose(section, undefined)
      await log.migrate(keyspace, kept.node)
      record = { ...kept, ...this.#firstIn(log) }
    }
    await file.write(record)
    return this.#check(section, record, await this.disk.list())
  }

  async #ownLogBytes(keyspace: string): Promise<number> {
    let neededBytes = 0
    for (const name of (await this.disk.list()).filter((file) => numberIn(stemOf(keyspace), file) > 0)) {
      const file = await this.disk.open(name, { create: false })
      neededBytes += file.sizeBytes
      await file.close()
    }
    return neededBytes
  }

  /** Call it before a log is copied: a copy that fills the disk would fail the writes of all keyspaces. @throws {DiskFullError} */
  async checkRoom(keyspace: string, neededBytes: number): Promise<void> {
    const room = await this.#real.room?.()
    // A file system without a size reports no blocks.
    if (room === undefined || room.totalBytes === 0 || room.freeBytes >= neededBytes) return
    throw new DiskFullError(`${stemOf(keyspace)}.groups.N`, `copy the ${Math.ceil(neededBytes / 1024)} KiB of`)
  }

  async #remove(files: readonly string[]): Promise<void> {
    for (const file of files) await this.disk.remove(file)
    if (files.length > 0) await this.disk.sync()
  }
}

export function incomplete({ title }: Section, what: string): KeyspaceFolderError {
  return new KeyspaceFolderError('incomplete', `the data folder of ${title} ${what}`)
}

function refuse(section: Section, defect: LogDefect | null): void {
  if (defect === null) return
  const { file, sizes } = defect
  if (sizes === null) throw incomplete(section, `is missing the file ${file}`)
  throw new CorruptFolderError(`the data folder of ${section.title} contains a truncated file ${file} (${sizes})`)
}

/** The files of a keyspace's log of format 1. */
function ownLogIn(keyspace: string, files: readonly string[]): readonly string[] {
  return files.filter((file) => file.startsWith(`${stemOf(keyspace)}.groups.`))
}
