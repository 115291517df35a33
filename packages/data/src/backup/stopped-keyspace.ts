import { type Disk, FileInUseError, NewerFormatError } from '@troupe/core'
import { toError } from '@troupe/core/internal'
import {
  type EntryId,
  type RaftStorage,
  RaftStorageDamagedError,
  replayRaft,
  sharedRaftLog,
} from '@troupe/strategies/consensus'
import { type LogGroups, SectionedRaftLog } from '@troupe/strategies/internal'
import { defectIn, defectOfListed, type LogDefect, NO_FILES, rangeFile, rangeIn } from '../embedded/folder/log-range.ts'
import { replicasIn } from '../embedded/folder/node-log.ts'
import { logsIn } from '../embedded/folder/node-logs.ts'
import { keyspacesIn, type NodeRecord, nodeRecordFile, stemOf } from '../embedded/folder/node-record.ts'
import { fileOf, replicaIn } from '../embedded/replicas/replica-files.ts'
import { MultiWriterRows, type Rows } from '../embedded/replication/multi-writer/machine.ts'
import { counters, lastWriter, sets } from '../embedded/replication/multi-writer/merge.ts'
import { VotingRows } from '../embedded/replication/voting/machine.ts'
import { byEntity } from '../entities/format/row-keys.ts'
import { byColumn } from '../keyspace/columns/by-column.ts'
import { columnGroups } from '../keyspace/columns/column-groups.ts'
import { BackupError } from '../rows/errors.ts'
import { RowsMachine } from '../rows/machine/machine.ts'
import { byHash, byRange, type Partition, type Terms } from '../rows/partition.ts'
import { MapMachine, plainTerms, type ShardMap } from '../shards/shard-map.ts'
import { ScratchDisk } from './scratch-disk.ts'

/** A replica in the folder of a stopped node. */
interface Replica {
  readonly folder: string
  /** The name of its data in the log. */
  readonly file: string
  /** The number of its group. */
  readonly number: number
  readonly id: string
  readonly storage: RaftStorage
  readonly last: EntryId
}

/** The rows of a shard, from its most advanced replica that can be read. */
export interface StoppedShard {
  readonly number: number
  readonly machine: RowsMachine
  /** The ids of the intact replicas that were compared. */
  readonly replicas: readonly string[]
}

/** Reads one keyspace from the folders of stopped nodes, without changing them. */
export class StoppedKeyspace {
  /** Files that could not be used, and assumptions. */
  readonly warnings: Set<string> = new Set()
  readonly #name: string
  readonly #replicas: Replica[] = []
  /** By folder. */
  readonly #maps = new Map<string, ShardMap>()
  /** The folders whose log is outdated, was truncated, or was read up to a corrupt part. */
  readonly #cut = new Set<string>()

  constructor(name: string) {
    this.#name = name
  }

  /** Call `close` afterwards, also if it rejects. @throws {FileInUseError | NewerFormatError} */
  async open(folders: Readonly<Record<string, Disk>>): Promise<void> {
    for (const [folder, real] of Object.entries(folders)) {
      const files = await real.list()
      if (!keyspacesIn(files).includes(this.#name)) continue
      const disk = new ScratchDisk(real, files)
      const record = await this.#attempt(folder, () => this.#readRecord(folder, disk))
      if (record === null ? rangeIn(this.#stem, files).last > 0 : record.log === undefined)
        await this.#readOwnLog(folder, disk, record)
      else
        for (const log of record?.log === undefined ? logsIn(files) : [record.log])
          await this.#readNodeLog(folder, disk, log, record)
      if (!this.#maps.has(folder)) await this.#attempt(folder, () => this.#readControlGroup(folder))
    }
  }

  async close(): Promise<void> {
    for (const { storage } of this.#replicas.splice(0)) await storage.close()
  }

  /** The start of a corrupt log has the shards as of an earlier moment, which may be all that is left of them. */
  async #groupsIn(folder: string, disk: ScratchDisk, log: LogGroups): Promise<readonly string[]> {
    try {
      return await log.groups()
    } catch (error) {
      if (!(error instanceof RaftStorageDamagedError) || error.intactBytes === null) throw error
      const { file, intactBytes } = error
      this.#cut.add(folder)
      this.warnings.add(
        `${file} in ${folder} is corrupt from byte ${intactBytes} onward: later writes in this file are skipped`,
      )
      const prefix = file.replace(/\d+$/, '')
      const numberOf = (name: string): number => (name.startsWith(prefix) ? Number(name.slice(prefix.length)) : 0)
      for (const name of await disk.list()) if (numberOf(name) > numberOf(file)) await disk.remove(name)
      const segment = await disk.open(file)
      await segment.truncate(intactBytes)
      await segment.close()
      return log.groups()
    }
  }

  async #readRecord(folder: string, disk: ScratchDisk): Promise<NodeRecord | null> {
    const record = await nodeRecordFile(disk, this.#name).read()
    if (record?.map != null) this.#maps.set(folder, record.map)
    if ((record?.outdated?.length ?? 0) === 0) return record
    this.#cut.add(folder)
    this.warnings.add(`${folder} has replicas of "${this.#name}" that may lack acknowledged writes`)
    return record
  }

  /** Reads a folder of format 1. @param record null if it is missing or corrupt */
  async #readOwnLog(folder: string, disk: ScratchDisk, record: NodeRecord | null): Promise<void> {
    // A running node holds this lock, even if it has no replica.
    await (await disk.lock(`${this.#stem}.node`)).release()
    const listed = { ...(record?.logs ?? NO_FILES), first: 0 }
    await this.#checkLog(folder, async () => defectIn(disk, this.#stem, listed, await disk.list()))
    await this.#load(folder, disk, sharedRaftLog(disk, { name: this.#stem }), null)
  }

  async #readNodeLog(folder: string, disk: ScratchDisk, name: string, record: NodeRecord | null): Promise<void> {
    // The check must not read the files of a running node.
    await (await disk.lock(`${name}.groups`)).release()
    await this.#checkLog(folder, async () =>
      defectOfListed(disk, name, await rangeFile(disk, name).read(), await disk.list()),
    )
    const log = new SectionedRaftLog(disk, name)
    const close = log.keepOpen()
    await this.#load(folder, disk, log.section(this.#stem), record?.node ?? null).finally(close)
  }

  async #checkLog(folder: string, check: () => Promise<LogDefect | null>): Promise<void> {
    const defect = await this.#attempt(folder, check)
    if (defect === null) return
    const problem = defect.sizes === null ? 'is missing' : `is truncated (${defect.sizes})`
    this.#cut.add(folder)
    this.warnings.add(`${defect.file} in ${folder} ${problem}: this folder lacks its latest writes`)
  }

  async #load(folder: string, disk: ScratchDisk, log: LogGroups, node: string | null): Promise<void> {
    const files = (await this.#attempt(folder, () => this.#groupsIn(folder, disk, log))) ?? []
    for (const file of replicasIn(files, node)) {
      const storage = log.storage(file)
      const stored = await this.#attempt(folder, () => storage.load())
      const last = stored?.entries.at(-1) ?? stored?.snapshot
      if (last === undefined) await storage.close()
      else this.#replicas.push({ folder, file, ...replicaIn(file), storage, last })
    }
  }

  get #stem(): string {
    return stemOf(this.#name)
  }

  async #readControlGroup(folder: string): Promise<void> {
    const replica = this.#replicas.find((one) => one.folder === folder && one.number === 0)
    if (replica === undefined) return
    // The snapshot replaces the first map.
    const machine = (): MapMachine => new MapMachine({} as ShardMap, (map) => void this.#maps.set(folder, map))
    await replayRaft(replica.storage, machine)
  }

  /** @returns null if files are corrupt, because other folders may have the same data */
  async #attempt<T>(folder: string, read: () => Promise<T>): Promise<T | null> {
    try {
      return await read()
    } catch (error) {
      if (error instanceof FileInUseError || error instanceof NewerFormatError) throw error
      // The original message advises deleting the files, which is right only for a cluster with other replicas.
      const why =
        error instanceof RaftStorageDamagedError
          ? `${error.file} is corrupt or missing`
          : toError(error).message.split(';')[0]
      this.warnings.add(`${folder} has files of "${this.#name}" that cannot be used: ${why}`)
      return null
    }
  }

  /** The latest map in any folder; null if none has one with shards. @throws {BackupError} for folders of two clusters */
  get map(): ShardMap | null {
    const found = Array.from(this.#maps, ([folder, map]) => ({ folder, map }))
    const [latest, ...others] = found
      .filter(({ map }) => map.shards.length > 0)
      .sort((a, b) => b.map.epoch - a.map.epoch)
    if (latest === undefined) return null
    const foreign = others.find(({ map }) => map.id !== latest.map.id)
    if (foreign === undefined) return latest.map
    const what = `${latest.folder} and ${foreign.folder} contain "${this.#name}" from different clusters`
    throw new BackupError('mismatch', `${what}; pass only the folders of one cluster`)
  }

  /** Replays the shards one by one, including those that are not yet, or no longer, in the map. */
  async *shards(map: ShardMap, partition: Partition): AsyncGenerator<StoppedShard, void, undefined> {
    const byShard = new Map<number, Replica[]>()
    for (const replica of this.#replicas) {
      const { number } = replica
      if (replica.file !== fileOf(map, number, replica.id))
        this.warnings.add(
          `${replica.folder} contains replicas of "${this.#name}" from another cluster, which are skipped`,
        )
      else if (number !== 0) byShard.set(number, [...(byShard.get(number) ?? []), replica])
    }
    for (const [number, replicas] of byShard) {
      // Raft's election order: the first replica of a majority has all committed entries.
      replicas.sort(({ last: a }, { last: b }) => b.term - a.term || b.index - a.index)
      for (const [i, replica] of replicas.entries()) {
        let machine!: RowsMachine
        const make = (): Rows => {
          machine = new RowsMachine(partition, [])
          return this.#replicated(plainTerms(map), machine, replica.id)
        }
        if ((await this.#attempt(replica.folder, () => replayRaft(replica.storage, make))) !== true) continue
        const intact = replicas.slice(i).filter(({ folder }) => !this.#cut.has(folder))
        yield { number, machine, replicas: intact.map(({ id }) => id) }
        break
      }
    }
  }

  /** The state machine for the operations in a strategy's log. Folders store no functions, and not all options. */
  #replicated({ replicate, copies }: Terms, rows: RowsMachine, id: string): Rows {
    const unchanged = (): void => {}
    if (replicate === 'voting') {
      this.warnings.add(`the latest votes on "${this.#name}" are counted with the default threshold`)
      return new VotingRows(rows, { copies, threshold: Math.floor(copies / 2) + 1 }, unchanged) as Rows
    }
    if (!replicate.startsWith('multi-writer/')) return rows
    const rule = [lastWriter(), counters(), sets()].find(({ name }) => replicate === `multi-writer/${name}`)
    if (rule === undefined)
      this.warnings.add(
        `the latest conflicts in "${this.#name}" are resolved by last writer wins, not by your merge function`,
      )
    return new MultiWriterRows(rows, id, rule ?? lastWriter(), unchanged) as Rows
  }
}

/** @param custom partitions that are not built in @returns undefined for an unknown one */
export function partitionNamed(name: string, custom: readonly Partition[]): Partition | undefined {
  const known = [...custom, byHash(), byRange(), byEntity].find((partition) => partition.name === name)
  if (known !== undefined) return known
  if (name.startsWith('column ')) return byColumn(name.slice('column '.length))
  if (name.startsWith('columns ')) return columnGroups(Object.fromEntries(JSON.parse(name.slice('columns '.length))))
  return undefined
}
