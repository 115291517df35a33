import { type ActorSystem, type Clock, type Disk, DiskFullError, type Logger, Serial } from '@troupe/core'
import { sharedRaftLog } from '@troupe/strategies/consensus'
import type { LogGroups } from '@troupe/strategies/internal'
import { assert, CorruptFolderError, KeyspaceFolderError, type Named, titleOf } from '../../rows/errors.ts'
import { groupsOf, type ShardMap } from '../../shards/shard-map.ts'
import { Claim } from './claim.ts'
import { defectIn, type LogDefect, NO_FILES, numberIn, rangeIn } from './log-range.ts'
import type { NodeLog } from './node-log.ts'
import { isIntact, type NodeLogs, nodeLogsOf } from './node-logs.ts'
import { type Compacted, MARKER, type NodeRecord, stemOf } from './node-record.ts'
import type { RecordFile } from './record-file.ts'
import { dataIn } from './traces.ts'

/**
 * The files of one keyspace on a disk: the node record, the snapshots of its replicas, and its section of the node's log. The record
 * proves that the section must exist. An empty marker file proves that of the record, because a single `rm keyspace-NAME.*` deletes it.
 *
 * Invariants: the section exists before the record names its log, and the record has a map before a replica has data.
 */
export class Folder {
  /** The logs in the same folder. */
  readonly logs: NodeLogs
  /** Whether no keyspace had data on this disk at `open`. */
  wasUnused = false
  readonly #disk: Disk
  readonly #room: Disk['room']
  readonly #logger: Logger
  readonly #clock: Clock
  readonly #keyspace: string
  readonly #title: string
  readonly #claim: Claim
  readonly #file: RecordFile<NodeRecord>
  /** Serializes the calls of `#claim` and `#file`. */
  readonly #serial = new Serial()
  /** Null until `open`, and after `close`. */
  #record: NodeRecord | null = null
  /** Null until `open`, and until `migrate` for a record of format 1. */
  #home: { readonly log: NodeLog; readonly groups: LogGroups } | null = null
  #hasMarker = false

  constructor(system: ActorSystem, disk: Disk, keyspace: string, kind: Named['kind'] = 'keyspace') {
    this.logs = nodeLogsOf(system, disk)
    this.#disk = this.logs.disk
    this.#room = disk.room?.bind(disk)
    this.#logger = system.log
    this.#clock = system.clock
    this.#keyspace = keyspace
    this.#title = titleOf({ name: keyspace, kind })
    this.#claim = new Claim(this.logs, keyspace)
    this.#file = this.logs.recordOf(keyspace)
  }

  /** The logs of the replicas. */
  get groups(): LogGroups {
    assert(this.#home !== null, 'a replica starts after its folder is open')
    return this.#home.groups
  }

  /** The size of the log's last file, which a start needs as free space. */
  get lastFileBytes(): number {
    return this.#home?.log.lastFileBytes ?? 0
  }

  // Opening

  /**
   * Locks the folder until `close`, and reads the record. An empty folder gets a new record. Replicas need `migrate` first.
   *
   * @param node the id of this node if the folder is empty
   * @throws {KeyspaceFolderError | RaftStorageDamagedError | FileInUseError | NewerFormatError}
   */
  open(node: string): Promise<NodeRecord> {
    return this.#serial.run(async () => {
      try {
        return await this.#open(node)
      } finally {
        await this.#claim.endCreation()
      }
    })
  }

  async #open(node: string): Promise<NodeRecord> {
    const stored = await this.#claim.take()
    if (stored?.isDiscarding === true) await this.#removeFiles(/\.(groups|snapshot)\.\w+$/, this.#marker)
    const files = await this.#disk.list()
    const record = stored?.map == null ? await this.#create(stored, node, files) : await this.#check(stored, files)
    this.wasUnused = !files.some((file) => file.startsWith(MARKER))
    this.#hasMarker = files.includes(this.#marker)
    await this.#mark(record)
    this.#record = record
    return record
  }

  /** Gives a keyspace without data its section of a log. */
  async #create(stored: NodeRecord | null, ownId: string, files: readonly string[]): Promise<NodeRecord> {
    const data = dataIn(this.#keyspace, files)
    const advice = data === this.#marker ? ` (to discard this data on this node, delete ${data} too)` : ''
    if (data !== undefined)
      throw this.#incomplete(`contains ${data}, but the matching file ${this.#file.name} is missing${advice}`)
    const log = await this.#claim.choose(stored?.log)
    if (stored?.isDiscarding === true) await log.dropAll(this.#keyspace)
    if (stored === null) await this.#warnIfRemoved(log)
    const record = { node: stored?.node ?? ownId, map: null, ...this.#firstIn(log) }
    await log.add(this.#keyspace, record.node)
    // Save the id before other nodes learn it. If the node came back under another id, replicas placed on it would be lost.
    await this.#file.write(record)
    await this.#settleIn(log)
    if (stored?.isDiscarding === true && stored.log !== undefined) await this.logs.removeIfUnused(stored.log)
    return record
  }

  #firstIn(log: NodeLog): Pick<NodeRecord, 'log' | 'compacted'> {
    return { log: log.name, compacted: { atMs: this.#clock.wall(), replicas: [] } }
  }

  async #warnIfRemoved(log: NodeLog): Promise<void> {
    if ((await log.replicasOf(this.#keyspace, null)).length === 0) return
    this.#logger.warn(
      `the files of ${this.#title} were deleted, so this node starts it without data. ` +
        'If that was a mistake, stop the node and put them back: the log keeps the rest of that data until the next compaction',
    )
  }

  async #check(record: NodeRecord, files: readonly string[]): Promise<NodeRecord> {
    const log = this.#claim.logs.find(({ name }) => name === record.log)
    if (log === undefined) {
      const listed = { ...(record.logs ?? NO_FILES), first: 0 }
      this.#refuse(await defectIn(this.#disk, this.#stem, listed, files))
      return record
    }
    this.#refuse(await log.files.check())
    if (!(await log.has(this.#keyspace, record.node)))
      throw this.#incomplete(`has no log ${log.name}.groups.N that belongs to ${this.#file.name}`)
    // A migration may have ended before it removed them.
    if (files.some((file) => file.startsWith(`${this.#stem}.groups.`))) await this.#removeFiles(/\.groups\.\w+$/)
    await this.#settleIn(log)
    return record
  }

  #refuse(defect: LogDefect | null): void {
    if (defect === null) return
    const { file, sizes } = defect
    if (sizes === null) throw this.#incomplete(`is missing the file ${file}`)
    throw new CorruptFolderError(`the data folder of ${this.#title} contains a truncated file ${file} (${sizes})`)
  }

  #settleIn(log: NodeLog): Promise<void> {
    if (this.#home?.log !== log) this.#home = { log, groups: log.section(this.#keyspace) }
    return this.#claim.keepOnly(log)
  }

  /** The names of the replicas that have a log, even if `open` has rejected the record. @throws {RaftStorageDamagedError} */
  async replicas(): Promise<readonly string[]> {
    const record = this.#record
    if (record?.log !== undefined) return this.#home!.log.replicasOf(this.#keyspace, record.node)
    const found = [...(await sharedRaftLog(this.#disk, { name: this.#stem }).groups())]
    if (record !== null) return found
    for (const log of this.#claim.logs)
      if (await isIntact(log)) found.push(...(await log.replicasOf(this.#keyspace, null)))
    return found
  }

  /**
   * Checks replicas that the record's map has on this node, but the log lacks. A crash before their first write explains that only
   * if no log file can have been lost.
   *
   * @param hasUnknownLogs whether the log has replicas that the record does not know
   * @throws {KeyspaceFolderError}
   */
  async checkAbsent(groups: readonly number[], hasUnknownLogs: boolean): Promise<void> {
    const { log, logs, map } = this.#record!
    if (groups.length === 0 || map?.shards.length === 0) return
    const what = `is missing the log of ${groups.map((group) => (group === 0 ? 'the shard map' : `shard ${group}`)).join(', ')}`
    if (hasUnknownLogs) throw this.#incomplete(`${what}, and contains logs that ${this.#file.name} does not list`)
    // Format 1 has no exact list of its files.
    if (log !== undefined) return
    const found = rangeIn(this.#stem, await this.#disk.list())
    const isCut = logs === undefined ? found.last === 0 : found.first > Math.max(1, logs.first)
    if (isCut) throw this.#incomplete(`${what}: files ${this.#stem}.groups.N are missing`)
  }

  get needsMigration(): boolean {
    return this.#record !== null && this.#record.log === undefined
  }

  /** Moves a keyspace of format 1 into the node's log. The new record ends the migration; a crash before that leaves the old files valid. */
  migrate(): Promise<void> {
    return this.#serial.run(async () => {
      if (this.#record === null || this.#record.log !== undefined) return
      const { logs, ...kept } = this.#record
      await this.#checkRoom()
      const log = await this.#claim.choose(undefined)
      await log.migrate(this.#keyspace, kept.node)
      const record = { ...kept, ...this.#firstIn(log) }
      await this.#file.write(record)
      this.#record = record
      await this.#settleIn(log)
      await this.#removeFiles(/\.groups\.\w+$/)
    })
  }

  /** A copy that fills the disk would fail the writes of all keyspaces. @throws {DiskFullError} */
  async #checkRoom(): Promise<void> {
    let neededBytes = 0
    for (const name of (await this.#disk.list()).filter((file) => numberIn(this.#stem, file) > 0)) {
      const file = await this.#disk.open(name, { create: false })
      neededBytes += file.sizeBytes
      await file.close()
    }
    const room = await this.#room?.()
    // A file system without a size reports no blocks.
    if (room !== undefined && room.totalBytes > 0 && room.freeBytes < neededBytes)
      throw new DiskFullError(`${this.#stem}.groups.N`, 'copy')
  }

  // Repairs

  /** Gives this node a new id, and makes the next `open` delete all data of the keyspace. A crash cannot leave a part of it in use. */
  discard(node: string): Promise<void> {
    return this.#serial.run(async () => {
      this.#record = null
      const [log] = this.#claim.logs
      await this.#file.write({ node, map: null, isDiscarding: true, ...(log && { log: log.name }) })
    })
  }

  async #removeFiles(ending: RegExp, other?: string): Promise<void> {
    const isMeant = (file: string): boolean =>
      file === other || (file.startsWith(`${this.#stem}.`) && ending.test(file))
    for (const file of (await this.#disk.list()).filter(isMeant)) await this.#disk.remove(file)
    await this.#disk.sync()
  }

  /** Writes the record and the list of the log's files again if they are corrupt or missing. @returns the names of those that were */
  scrub(): Promise<readonly string[]> {
    return this.#serial.run(async () => {
      if (this.#record === null) return []
      const list = (await this.#home?.log.files.scrub()) ?? null
      const repaired = list === null ? [] : [list]
      if ((await this.#file.readIntact()) !== null) return repaired
      await this.#file.write(this.#record)
      return [...repaired, this.#file.name]
    })
  }

  /** The record, even if `open` has rejected the folder; null if it is corrupt. */
  peek(): Promise<NodeRecord | null> {
    return this.#serial.run(() => this.#file.readIntact())
  }

  /** Whether a corrupt record is that of a keyspace. @param id the random uid of the process that created the keyspace */
  mentions(id: string): Promise<boolean> {
    return this.#serial.run(() => this.#file.mentions(id))
  }

  // Changes of the record

  async save(map: ShardMap): Promise<void> {
    // A log that is cut back to an earlier map would pass for one whose new replicas have yet to write.
    if (map.shards.length > 0) await this.#home?.log.files.saveSize()
    await this.#update((record) => {
      const outdated = record.outdated?.filter((id) => hasReplica(map, id))
      return { ...record, map, ...(outdated !== undefined && { outdated }) }
    })
  }

  /** Null unless the folder is open, and in format 2. */
  get compacted(): Compacted | null {
    return this.#record?.compacted ?? null
  }

  saveCompacted(compacted: Compacted): Promise<void> {
    return this.#update((record) => ({ ...record, compacted }))
  }

  /** Drops the replicas of a keyspace of this name whose files an operator has deleted. */
  dropFormer(): Promise<void> {
    return this.#serial.run(async () => {
      if (this.#record !== null) await this.#home?.log.dropFormer(this.#keyspace, this.#record.node)
    })
  }

  isOutdated(replica: string): boolean {
    return this.#record?.outdated?.includes(replica) === true
  }

  /** Records that a replica lacks acknowledged entries. Only another node can notice that, and it may be away at the next start. */
  markOutdated(replica: string): Promise<void> {
    return this.#update((record) => ({ ...record, outdated: [...(record.outdated ?? []), replica] }))
  }

  #update(change: (record: NodeRecord) => NodeRecord): Promise<void> {
    return this.#serial.run(async () => {
      if (this.#record === null) return
      const record = change(this.#record)
      await this.#file.write(record)
      this.#record = record
      await this.#mark(record)
    })
  }

  /** Call it when the record is durable. */
  async #mark({ map }: NodeRecord): Promise<void> {
    if (this.#hasMarker || map === null || map.shards.length === 0) return
    await (await this.#disk.open(this.#marker)).close()
    await this.#disk.sync()
    this.#hasMarker = true
  }

  /** Unlocks the folder. Call it when the replicas have stopped. */
  close(): Promise<void> {
    return this.#serial.run(() => {
      this.#record = null
      return this.#claim.release()
    })
  }

  get #marker(): string {
    return MARKER + this.#keyspace
  }

  get #stem(): string {
    return stemOf(this.#keyspace)
  }

  #incomplete(what: string): KeyspaceFolderError {
    return new KeyspaceFolderError('incomplete', `the data folder of ${this.#title} ${what}`)
  }
}

function hasReplica(map: ShardMap, id: string): boolean {
  return groupsOf(map).some(({ copies }) => copies.some((replica) => replica.id === id))
}
