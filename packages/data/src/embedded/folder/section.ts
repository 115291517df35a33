import { type ActorSystem, type Disk, DiskFullError, type Logger } from '@troupe/core'
import { Serial } from '@troupe/core/internal/kernel'
import { sharedRaftLog } from '@troupe/strategies/consensus'
import type { LogGroups } from '@troupe/strategies/internal'
import { assert, type Named, titleOf } from '../../rows/errors.ts'
import { groupsOf, type ShardMap } from '../../shards/shard-map.ts'
import type { Reason } from './aside.ts'
import { rangeIn } from './log-range.ts'
import { type Checked, incomplete, type NodeFolder, nodeFolderOf } from './node-folder.ts'
import type { NodeLog } from './node-log.ts'
import { isIntact } from './node-logs.ts'
import { type Compacted, MARKER, type NodeRecord, stemOf } from './node-record.ts'
import type { RecordFile } from './record-file.ts'
import { beginDiscard, setReplicaAside, sourceOf } from './repairs.ts'

/** The running replicas of a section. */
export interface Tenant {
  /**
   * Writes their lost snapshots and row files again. Rejects if one cannot be written.
   *
   * @param lost the lost logs and snapshots of the whole folder
   * @returns the names of the files that it has replaced
   */
  rewrite(lost: readonly string[]): Promise<readonly string[]>
}

/**
 * One keyspace's view of a `NodeFolder`: the node record, the snapshots of its replicas, and its section of the node's log. The record
 * proves that the section must exist. An empty marker file proves that of the record, because a single `rm keyspace-NAME.*` deletes it.
 *
 * Invariant: the record has a map before a replica has data.
 */
export class Section {
  readonly folder: NodeFolder
  readonly keyspace: string
  readonly title: string
  readonly file: RecordFile<NodeRecord>
  /** Whether no keyspace had data on this disk at `open`. */
  wasUnused = false
  tenant: Tenant | null = null
  readonly #logger: Logger
  /** Serializes the calls of `folder` and `file`. */
  readonly #serial = new Serial()
  /** Null until `open`, and after `close`. */
  #record: NodeRecord | null = null
  /** Null until `open`, and until `migrate` for a record of format 1. */
  #home: { readonly log: NodeLog; readonly groups: LogGroups } | null = null
  #hasMarker = false

  constructor(system: ActorSystem, disk: Disk, keyspace: string, kind: Named['kind'] = 'keyspace') {
    this.folder = nodeFolderOf(system, disk)
    this.#logger = system.log
    this.keyspace = keyspace
    this.title = titleOf({ name: keyspace, kind })
    this.file = this.folder.recordOf(keyspace)
  }

  /** The logs of the replicas. */
  get groups(): LogGroups {
    assert(this.#home !== null, 'a replica starts after its folder is open')
    return this.#home.groups
  }

  /** Null unless the section is open, and in the shared log. */
  get log(): NodeLog | null {
    return this.#record === null ? null : (this.#home?.log ?? null)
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
      const { files, ...checked } = await this.folder.open(this, node)
      this.wasUnused = !files.some((file) => file.startsWith(MARKER))
      this.#hasMarker = files.includes(this.#marker)
      await this.#mark(checked.record)
      this.#use(checked)
      return checked.record
    })
  }

  #use({ record, log }: Checked): void {
    this.#record = record
    if (log !== null && this.#home?.log !== log) this.#home = { log, groups: log.section(this.keyspace) }
  }

  /** The names of the replicas that have a log, even if `open` has rejected the record. @throws {RaftStorageDamagedError} */
  async replicas(): Promise<readonly string[]> {
    const record = this.#record
    if (record?.log !== undefined) return this.#home!.log.replicasOf(this.keyspace, record.node)
    const found = [
      ...(await this.folder.ownLogs.run(() => sharedRaftLog(this.folder.disk, { name: this.#stem }).groups())),
    ]
    if (record !== null) return found
    for (const log of this.folder.logs.heldBy(this))
      if (await isIntact(log)) found.push(...(await log.replicasOf(this.keyspace, null)))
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
    if (hasUnknownLogs) throw incomplete(this, `${what}, and contains logs that ${this.file.name} does not list`)
    // Format 1 has no exact list of its files.
    if (log !== undefined) return
    const found = rangeIn(this.#stem, await this.folder.disk.list())
    const isCut = logs === undefined ? found.last === 0 : found.first > Math.max(1, logs.first)
    if (isCut) throw incomplete(this, `${what}: files ${this.#stem}.groups.N are missing`)
  }

  get needsMigration(): boolean {
    return this.#record !== null && this.#record.log === undefined
  }

  /** See `NodeFolder.migrate`. */
  migrate(): Promise<void> {
    return this.#serial.run(async () => {
      if (this.needsMigration) this.#use(await this.folder.ownLogs.run(() => this.folder.migrate(this, this.#record!)))
    })
  }

  // Repairs

  /** See `beginDiscard`. */
  discard(node: string, cause: string): Promise<void> {
    return this.#serial.run(() => {
      this.#record = null
      return beginDiscard(this, node, cause)
    })
  }

  /** Records that a replica has acknowledged writes which its group lacks. `dropReplica` then keeps its files. */
  noteLoss(replica: string, cause: string): Promise<void> {
    return this.folder.asides.add(sourceOf(this, replica), { cause, isLoss: true })
  }

  /** Removes a stopped replica. @param doubt why it may have the only copy of a write; null if it has none */
  async dropReplica(replica: string, doubt: Reason | null): Promise<void> {
    const { asides } = this.folder
    const source = sourceOf(this, replica)
    const reason = asides.awaiting(source) ?? doubt
    if (reason === null) return this.groups.drop(replica)
    try {
      await setReplicaAside(this, this.#record!, this.#home!.log, replica, reason)
    } catch (error) {
      if (reason.isLoss || !(error instanceof DiskFullError)) throw error
      this.#logger.warn(
        `${reason.cause}, and is deleted: the disk has no room to set it aside, and its group works without it`,
      )
      await asides.remove((note) => note.source === source)
    }
    await this.groups.drop(replica)
    await asides.complete(source)
  }

  /**
   * Writes the record and the marker again if they are lost.
   *
   * @param files a recent listing of the folder
   * @returns the name of the record if it was lost
   */
  scrub(files: ReadonlySet<string>): Promise<readonly string[]> {
    return this.#serial.run(async () => {
      if (this.#record === null) return []
      const wasLost = await this.file.restore(this.#record)
      this.#hasMarker &&= files.has(this.#marker)
      await this.#mark(this.#record)
      return wasLost ? [this.file.name] : []
    })
  }

  /** The record, even if `open` has rejected the folder; null if it is corrupt. */
  peek(): Promise<NodeRecord | null> {
    return this.#serial.run(() => this.file.readIntact())
  }

  /** Whether a corrupt record is that of a keyspace. @param id the random uid of the process that created the keyspace */
  mentions(id: string): Promise<boolean> {
    return this.#serial.run(() => this.file.mentions(id))
  }

  /** Whether the bytes of a corrupt log, which cannot list its replicas, contain one of some names. */
  async corruptLogMentions(names: readonly string[]): Promise<boolean> {
    for (const log of this.folder.logs.heldBy(this))
      if (!(await isIntact(log)) && (await log.files.mention(names))) return true
    return false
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
      if (this.#record !== null) await this.#home?.log.dropFormer(this.keyspace, this.#record.node)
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
      await this.file.write(record)
      this.#record = record
      await this.#mark(record)
    })
  }

  /** Call it when the record is durable. */
  async #mark({ map }: NodeRecord): Promise<void> {
    if (this.#hasMarker || map === null || map.shards.length === 0) return
    await (await this.folder.disk.open(this.#marker)).close()
    await this.folder.disk.sync()
    this.#hasMarker = true
  }

  /** Unlocks the folder. Call it when the replicas have stopped. */
  close(): Promise<void> {
    return this.#serial.run(() => {
      this.#record = null
      return this.folder.release(this)
    })
  }

  get #marker(): string {
    return MARKER + this.keyspace
  }

  get #stem(): string {
    return stemOf(this.keyspace)
  }
}

function hasReplica(map: ShardMap, id: string): boolean {
  return groupsOf(map).some(({ copies }) => copies.some((replica) => replica.id === id))
}
