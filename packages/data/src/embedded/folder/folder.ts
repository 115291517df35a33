import { type Disk, type DiskFile, type Logger, Serial } from '@troupe/core'
import { CorruptFolderError, KeyspaceFolderError, type Named, titleOf } from '../../rows/errors.ts'
import { groupsOf, type ShardMap } from '../../shards/shard-map.ts'
import { type LogRange, type NodeRecord, NodeRecordFile } from './node-record.ts'

/** The prefix of a keyspace's marker file. The keyspace's name follows. */
export const MARKER = 'store-has.'
const NO_LOGS: LogRange = { first: 0, last: 0 }

/** The evidence of a keyspace on one node. */
export interface Trace {
  readonly keyspace: string
  /** Whether it has had shards, or the node cannot tell. */
  readonly mayHaveData: boolean
  /** The id of the keyspace in a folder that the node has rejected. */
  readonly rejected?: string | null
  /** The id of the node in the keyspace; null if it is unknown. */
  readonly node: string | null
  /** The nodes with replicas of its shard map. Only these can create the first shards. */
  readonly founders: readonly string[]
}

/** The names of the keyspaces and entity types that have files in a folder. */
export function keyspacesIn(files: readonly string[]): readonly string[] {
  const nameIn = (file: string): string | undefined =>
    file.startsWith(MARKER)
      ? /^[\w-]+$/.exec(file.slice(MARKER.length))?.[0]
      : /^keyspace-([\w-]+)\.(?:node|(?:groups|.+\.snapshot)\.\d+)$/.exec(file)?.[1]
  return [...new Set(files.flatMap((file) => nameIn(file) ?? []))]
}

/**
 * The files of one keyspace on a disk: the node record, and the log of its replicas. Each proves that the other must exist. An
 * empty marker file proves it of both, because a single `rm keyspace-NAME.*` deletes them together.
 *
 * Invariants: the record has a map before the first log file exists, and it lists a log file before a write to that file is
 * durable.
 */
export class Folder {
  /** The disk for the log. */
  readonly logDisk: Disk
  readonly #disk: Disk
  readonly #keyspace: string
  readonly #title: string
  readonly #file: NodeRecordFile
  /** Serializes the calls of `#file`. */
  readonly #serial = new Serial()
  /** Null until `open`, and after `close`. */
  #record: NodeRecord | null = null
  #found: LogRange = NO_LOGS
  #hasMarker = false
  /** The log file that was synced last. Its number is NaN while it has a temporary name. */
  #synced = { number: Number.NaN, bytes: 0 }
  /** The number that the file got by a rename that is not durable yet. */
  #renamed: number | null = null

  constructor(disk: Disk, keyspace: string, kind: Named['kind'] = 'keyspace') {
    this.#title = titleOf({ name: keyspace, kind })
    this.#disk = disk
    this.#keyspace = keyspace
    this.#file = new NodeRecordFile(disk, `keyspace-${keyspace}.node`)
    this.logDisk = {
      open: async (name, options) => this.#measured(name, await disk.open(name, options)),
      list: () => disk.list(),
      rename: async (from, to) => {
        await disk.rename(from, to)
        if (to.startsWith(this.#logPrefix)) this.#renamed = this.#numberOf(to)
      },
      remove: (name) => disk.remove(name),
      // The log syncs the folder before it relies on a new file.
      sync: () => this.#syncLogs(),
      ...(disk.lock !== undefined && { lock: disk.lock.bind(disk) }),
    }
  }

  /**
   * Locks the folder until `close`, and reads the record. An empty folder gets a new record.
   *
   * @param node the id of this node if the folder is empty
   * @throws {KeyspaceFolderError | FileInUseError | NewerFormatError}
   */
  open(node: string): Promise<NodeRecord> {
    return this.#serial.run(async () => {
      const found = await this.#file.open()
      const stored = found?.isDiscarding === true ? await this.#removeData(found) : found
      const files = await this.#disk.list()
      this.#found = this.#logsIn(files)
      const data = stored?.map == null ? this.#dataIn(files) : undefined
      const advice = data === this.#marker ? ` (to discard this data on this node, delete ${data} too)` : ''
      if (data !== undefined)
        throw this.#incomplete(
          `contains ${data}, but the matching file keyspace-${this.#keyspace}.node is missing${advice}`,
        )
      const last = stored?.logs?.last ?? 0
      if (this.#found.last < last) throw this.#incomplete(`is missing the file ${this.#logPrefix}${last}`)
      await this.#checkSize(stored?.logs ?? NO_LOGS, files)
      const record = stored ?? { node, map: null, logs: NO_LOGS }
      // Save the id before other nodes learn it. If the node came back under another id, replicas placed on it would be lost.
      if (stored === null) await this.#file.write(record)
      this.#hasMarker = files.includes(this.#marker)
      await this.#mark(record)
      this.#record = record
      return record
    })
  }

  /** Gives this node a new id, and makes the next `open` delete all data of the keyspace. A crash cannot leave a part of it in use. */
  discard(node: string): Promise<void> {
    return this.#serial.run(async () => {
      this.#record = null
      await this.#file.write({ node, map: null, logs: NO_LOGS, isDiscarding: true })
    })
  }

  async #removeData({ node }: NodeRecord): Promise<NodeRecord> {
    const isData = (file: string): boolean =>
      file === this.#marker ||
      (file.startsWith(`keyspace-${this.#keyspace}.`) && /\.(groups|snapshot)\.\w+$/.test(file))
    for (const file of (await this.#disk.list()).filter(isData)) await this.#disk.remove(file)
    await this.#disk.sync()
    const record = { node, map: null, logs: NO_LOGS }
    await this.#file.write(record)
    return record
  }

  /** Writes the record again if its file is corrupt or missing. @returns whether it was */
  scrub(): Promise<boolean> {
    return this.#serial.run(async () => {
      if (this.#record === null) return false
      const stored = await this.#intactRecord()
      if (stored === null) await this.#file.write(this.#record)
      return stored === null
    })
  }

  async #checkSize({ last, lastBytes = 0 }: LogRange, files: readonly string[]): Promise<void> {
    const name = `${this.#logPrefix}${last}`
    if (lastBytes === 0 || !files.includes(name)) return
    const file = await this.#disk.open(name, { create: false })
    const { sizeBytes } = file
    await file.close()
    if (sizeBytes < lastBytes)
      throw new CorruptFolderError(
        `the data folder of ${this.#title} contains a truncated file ${name} (${sizeBytes} bytes, expected at least ${lastBytes})`,
      )
  }

  /** Tracks the durable size of a log file. */
  #measured(name: string, file: DiskFile): DiskFile {
    if (!name.startsWith(this.#logPrefix)) return file
    const synced = { number: this.#numberOf(name), bytes: 0 }
    return {
      get sizeBytes(): number {
        return file.sizeBytes
      },
      append: (bytes, isBeforeSync) => file.append(bytes, isBeforeSync),
      read: (offset, length) => file.read(offset, length),
      truncate: (sizeBytes) => file.truncate(sizeBytes),
      close: () => file.close(),
      sync: async () => {
        const { sizeBytes } = file
        await file.sync()
        synced.bytes = sizeBytes
        this.#synced = synced
      },
    }
  }

  /** @returns the same range unless more of its last file is durable */
  #withSize(logs: LogRange): LogRange {
    const { number, bytes } = this.#synced
    return number === logs.last && bytes > (logs.lastBytes ?? 0) ? { ...logs, lastBytes: bytes } : logs
  }

  /**
   * Checks replicas that the record's map has on this node, but the log lacks. A crash before their first write explains that only
   * if no log file can have been lost.
   *
   * @param hasUnknownLogs whether the log has replicas that the record does not know
   * @throws {KeyspaceFolderError}
   */
  checkAbsent(groups: readonly number[], hasUnknownLogs: boolean): void {
    const { logs, map } = this.#record!
    if (groups.length === 0 || map?.shards.length === 0) return
    const what = `is missing the log of ${groups.map((group) => (group === 0 ? 'the shard map' : `shard ${group}`)).join(', ')}`
    if (hasUnknownLogs)
      throw this.#incomplete(`${what}, and contains logs that keyspace-${this.#keyspace}.node does not list`)
    const isCut = logs === undefined ? this.#found.last === 0 : this.#found.first > Math.max(1, logs.first)
    if (isCut) throw this.#incomplete(`${what}: files ${this.#logPrefix}N are missing`)
  }

  save(map: ShardMap): Promise<void> {
    return this.#update(async (record) => {
      const { first } = this.#logsIn(await this.#disk.list())
      const logs = this.#withSize({ ...(record.logs ?? NO_LOGS), first })
      const outdated = record.outdated?.filter((id) => hasReplica(map, id))
      return { ...record, map, logs, ...(outdated !== undefined && { outdated }) }
    })
  }

  isOutdated(replica: string): boolean {
    return this.#record?.outdated?.includes(replica) === true
  }

  /** Records that a replica lacks acknowledged entries. Only another node can notice that, and it may be away at the next start. */
  markOutdated(replica: string): Promise<void> {
    return this.#update((record) => ({ ...record, outdated: [...(record.outdated ?? []), replica] }))
  }

  async #syncLogs(): Promise<void> {
    const logs = this.#logsIn(await this.#disk.list())
    const synced = this.#synced
    const renamed = this.#renamed
    await this.#disk.sync()
    if (renamed !== null && Number.isNaN(synced.number)) synced.number = renamed
    if (renamed === this.#renamed) this.#renamed = null
    await this.#update((record) =>
      logs.last > (record.logs?.last ?? 0) ? { ...record, logs: this.#withSize(logs) } : record,
    )
  }

  #update(change: (record: NodeRecord) => NodeRecord | Promise<NodeRecord>): Promise<void> {
    return this.#serial.run(async () => {
      if (this.#record === null) return
      const record = await change(this.#record)
      if (record !== this.#record) await this.#file.write(record)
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

  /**
   * Checks for the keyspace without opening the folder.
   *
   * @param except the id of a map to ignore
   * @returns the name of a file that shows that the keyspace exists or was proposed; null if there is none
   */
  async evidence(except?: string): Promise<string | null> {
    const file = this.#dataIn(await this.#disk.list())
    if (file !== undefined) return file
    const map = (await this.#file.read())?.map ?? null
    return map === null || map.id === except ? null : `keyspace-${this.#keyspace}.node`
  }

  /** The record, even if `open` has rejected the folder; null if it is corrupt. */
  peek(): Promise<NodeRecord | null> {
    return this.#serial.run(() => this.#intactRecord())
  }

  #intactRecord(): Promise<NodeRecord | null> {
    return this.#file.read().catch((error: unknown) => {
      if (error instanceof CorruptFolderError) return null
      throw error
    })
  }

  /** Whether a corrupt record is that of a keyspace. */
  mentions(id: string): Promise<boolean> {
    return this.#serial.run(() => this.#file.mentions(id))
  }

  /** Reads the record without opening the folder. */
  async trace(): Promise<Trace> {
    const files = await this.#disk.list()
    const unknown = { keyspace: this.#keyspace, mayHaveData: true, node: null, founders: [] }
    if (files.includes(this.#marker)) return unknown
    // A record that cannot be read may have shards. Nodes of bd99a459 wrote no marker.
    const record = await this.#file.read().catch(() => null)
    if (record === null) return unknown
    const { node, map } = record
    const mayHaveData = map === null ? this.#dataIn(files) !== undefined : map.shards.length > 0
    return { ...unknown, mayHaveData, node, founders: map?.control.copies.map(({ node }) => node) ?? [] }
  }

  /** Records the size of the log, so that truncation after a graceful stop is detected, and unlocks the folder. */
  async close(log: Logger): Promise<void> {
    const sized = (record: NodeRecord): NodeRecord => {
      const logs = record.logs && this.#withSize(record.logs)
      return logs === undefined || logs === record.logs ? record : { ...record, logs }
    }
    await this.#update(sized).catch((error) => {
      const what = `keyspace-${this.#keyspace}.node cannot be written during shutdown`
      log.warn(`${what}; no data is lost, but the next start cannot verify the size of the log`, error)
    })
    await this.#serial.run(() => {
      this.#record = null
      return this.#file.close()
    })
  }

  #numberOf(file: string): number {
    return Number(file.slice(this.#logPrefix.length))
  }

  get #marker(): string {
    return MARKER + this.#keyspace
  }

  get #logPrefix(): string {
    return `keyspace-${this.#keyspace}.groups.`
  }

  #logsIn(files: readonly string[]): LogRange {
    const numbers = files.filter((file) => file.startsWith(this.#logPrefix)).map((file) => this.#numberOf(file))
    const sorted = numbers.filter(Number.isSafeInteger).sort((a, b) => a - b)
    return { first: sorted[0] ?? 0, last: sorted.at(-1) ?? 0 }
  }

  /** One of the log or snapshot files, or else the marker. */
  #dataIn(files: readonly string[]): string | undefined {
    const isData = (file: string): boolean =>
      file.startsWith(`keyspace-${this.#keyspace}.`) && /\.(groups|snapshot)\.\d+$/.test(file)
    return files.find(isData) ?? files.find((file) => file === this.#marker)
  }

  #incomplete(what: string): KeyspaceFolderError {
    return new KeyspaceFolderError('incomplete', `the data folder of ${this.#title} ${what}`)
  }
}

function hasReplica(map: ShardMap, id: string): boolean {
  return groupsOf(map).some(({ copies }) => copies.some((replica) => replica.id === id))
}
