import { type Disk, DiskFailedError, type DiskLock, FileInUseError } from '@troupe/core'
import { NewerFormatError, toError } from '@troupe/core/internal/kernel'
import {
  type Damage,
  historyOf,
  replayHistory,
  type SalvagedHistory,
  SalvagedLog,
  type SalvagedMember,
  salvageMember,
} from '@troupe/strategies/internal'
import { type LogRange, NO_FILES, rangeFile, rangeIn } from '../embedded/folder/log-range.ts'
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
import type { Span } from '../rows/operations.ts'
import { byHash, byRange, type Partition, type Terms } from '../rows/partition.ts'
import { MapMachine, plainTerms, type ShardMap } from '../shards/shard-map.ts'
import type { FolderSources } from './folder-sources.ts'
import { GapReplay } from './gap-replay.ts'

/** A replica in the folder of a stopped node. */
interface Replica {
  readonly folder: string
  /** The name of its data in the log. */
  readonly file: string
  /** The number of its group. */
  readonly number: number
  readonly id: string
  /** Whether it may have had later entries than those that are found. */
  readonly mayLackEnd: boolean
  /** Reads its archive, so call it for one shard at a time. */
  readonly read: () => Promise<SalvagedMember>
}

/** A folder, by its name in messages. */
interface Source {
  readonly folder: string
  readonly disk: Disk
  readonly files: readonly string[]
}

/** The rows of a shard, from the intact data of all its replicas. */
export interface StoppedShard {
  readonly number: number
  readonly machine: RowsMachine
  /** The ids of the replicas whose acknowledged writes the machine certainly has. */
  readonly replicas: readonly string[]
  /** Whether rows of its snapshot are lost. */
  readonly isPartial: boolean
}

/** Reads one keyspace from the folders of stopped nodes, without changing them. */
export class StoppedKeyspace {
  /** Files that could not be used, and assumptions. */
  readonly warnings: Set<string> = new Set()
  /** The shards that `shards` has taken from a preferred aside. */
  readonly preferred: Set<number> = new Set()
  readonly #name: string
  readonly #sources: FolderSources
  readonly #replicas: Replica[] = []
  /** By folder. */
  readonly #maps = new Map<string, ShardMap>()
  readonly #locks: DiskLock[] = []
  /** The folders whose log is outdated, or may lack whole files. */
  readonly #cut = new Set<string>()

  constructor(name: string, sources: FolderSources) {
    this.#sources = sources
    this.#name = name
  }

  /** Call `close` afterwards, also if it rejects. @throws {FileInUseError | NewerFormatError} */
  async open(): Promise<void> {
    for (const [folder, disk] of Object.entries(this.#sources.disks)) {
      const files = await disk.list()
      const isAside = this.#sources.asides.has(folder)
      const keyspaces = keyspacesIn(files)
      // A log that was replaced under a running node is set aside without a record.
      if (!keyspaces.includes(this.#name) && !(isAside && keyspaces.length === 0)) continue
      if (isAside) this.#cut.add(folder)
      const source = { folder, disk, files }
      const record = await this.#attempt(folder, () => this.#readRecord(folder, disk))
      if (record === null ? rangeIn(this.#stem, files).last > 0 : record.log === undefined)
        await this.#readOwnLog(source, record)
      else await this.#readNodeLogs(source, record)
      if (!this.#maps.has(folder)) await this.#attempt(folder, () => this.#readControlGroup(folder))
    }
  }

  async close(): Promise<void> {
    for (const lock of this.#locks.splice(0)) await lock.release()
  }

  /** Takes a lock that a running node would hold. */
  async #lock(disk: Disk, name: string): Promise<void> {
    try {
      const lock = await disk.lock?.(name)
      if (lock !== undefined) this.#locks.push(lock)
    } catch (error) {
      // A folder that is mounted read-only has no locks, and no running node.
      if (!(error instanceof DiskFailedError)) throw error
    }
  }

  async #readRecord(folder: string, disk: Disk): Promise<NodeRecord | null> {
    const record = await nodeRecordFile(disk, this.#name).read()
    if (record?.map != null) this.#maps.set(folder, record.map)
    if ((record?.outdated?.length ?? 0) === 0) return record
    this.#cut.add(folder)
    this.warnings.add(`${folder} has replicas of "${this.#name}" that may lack acknowledged writes`)
    return record
  }

  /** Reads a folder of format 1. @param record null if it is missing or corrupt */
  async #readOwnLog(source: Source, record: NodeRecord | null): Promise<void> {
    await this.#lock(source.disk, `${this.#stem}.node`)
    await this.#lock(source.disk, `${this.#stem}.groups`)
    const log = await this.#readLog(source, this.#stem, '', { ...(record?.logs ?? NO_FILES), first: 0 })
    this.#addReplicas(source, [log], null)
  }

  async #readNodeLogs(source: Source, record: NodeRecord | null): Promise<void> {
    const { folder, disk, files } = source
    const logs: SalvagedLog[] = []
    for (const name of record?.log === undefined ? logsIn(files) : [record.log]) {
      await this.#lock(disk, `${name}.groups`)
      const list = rangeFile(disk, name)
      if (!files.includes(list.name)) this.#lacks(folder, list.name)
      const listed = await this.#attempt(folder, () => list.read())
      logs.push(await this.#readLog(source, name, `${this.#stem}/`, listed ?? NO_FILES))
    }
    this.#addReplicas(source, logs, record?.node ?? null)
  }

  /** @param prefix begins the names of this keyspace's groups in the log */
  async #readLog(
    { folder, disk, files }: Source,
    name: string,
    prefix: string,
    listed: LogRange,
  ): Promise<SalvagedLog> {
    const { first, last, lastBytes = 0 } = listed
    if (first > 0 && rangeIn(name, files).first > first) this.#lacks(folder, `${name}.groups.${first}`)
    const log = new SalvagedLog(prefix)
    const read = (): Promise<void> => log.read(disk, `${name}.groups`, files, { segment: last, bytes: lastBytes })
    if ((await this.#attempt(folder, read)) === null) this.#cut.add(folder)
    for (const damage of log.damage) this.#report(folder, damage)
    return log
  }

  #lacks(folder: string, file: string): void {
    this.#cut.add(folder)
    this.#report(folder, { file, what: 'is missing' })
  }

  #report(folder: string, { file, what, isAtEnd }: Damage): void {
    const effect = isAtEnd === true ? 'this folder lacks its latest writes' : 'the intact data is used'
    this.warnings.add(`${file} in ${folder} ${what}: ${effect}`)
  }

  /** Adds the replicas in the logs, and those of which only snapshot files are left. */
  #addReplicas({ folder, disk, files }: Source, logs: readonly SalvagedLog[], node: string | null): void {
    const groups = new Map(logs.flatMap((log) => [...log.groups]))
    const ownFiles = files.filter((file) => file.startsWith(`${this.#stem}.`))
    const inFiles = ownFiles.flatMap((file) => /^[^.]+\.(.+)\.snapshot\.\d+$/.exec(file)?.[1] ?? [])
    const names = [...new Set([...groups.keys(), ...inFiles])].filter((name) => groups.get(name) !== null)
    const report = (damage: Damage): void => this.#report(folder, damage)
    for (const file of replicasIn(names, node)) {
      const group = groups.get(file) ?? undefined
      const place = { disk, files: ownFiles, name: `${this.#stem}.${file}.snapshot`, report }
      const mayLackEnd = this.#cut.has(folder) || group?.mayLackEnd !== false
      this.#replicas.push({ folder, file, ...replicaIn(file), mayLackEnd, read: () => salvageMember(place, group) })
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
    const history = await historyOf([await replica.read()])
    if (history.state !== null) await replayHistory(history, machine, () => false)
  }

  /** @returns null if files are corrupt, because other folders may have the same data */
  async #attempt<T>(folder: string, read: () => Promise<T>): Promise<T | null> {
    try {
      return await read()
    } catch (error) {
      if (error instanceof FileInUseError || error instanceof NewerFormatError) throw error
      // The rest of the message advises deleting the files, which is right only for a cluster with other replicas.
      const why = toError(error).message.split(';')[0]
      this.warnings.add(`${folder} has files of "${this.#name}" that cannot be used: ${why}`)
      return null
    }
  }

  /** The latest map in any folder; null if none has one with shards. @throws {BackupError} for folders of two clusters */
  get map(): ShardMap | null {
    const { asides } = this.#sources
    const found = Array.from(this.#maps, ([folder, map]) => ({ folder, map }))
    const [latest, ...others] = found
      .filter(({ map }) => map.shards.length > 0)
      .sort((a, b) => Number(asides.has(a.folder)) - Number(asides.has(b.folder)) || b.map.epoch - a.map.epoch)
    if (latest === undefined) return null
    const foreign = others.find(({ folder, map }) => map.id !== latest.map.id && !asides.has(folder))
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
      else if (number !== 0) byShard.getOrInsert(number, []).push(replica)
    }
    for (const replicas of byShard.values()) {
      const shard = await this.#chosenShard(map, partition, replicas)
      if (shard !== null) yield shard
    }
  }

  /** Replicas of different histories cannot be combined, so this tries the preferred asides, the current history, and the rest. */
  async #chosenShard(map: ShardMap, partition: Partition, replicas: readonly Replica[]): Promise<StoppedShard | null> {
    const { asides } = this.#sources
    const hasOneLog = !map.terms.replicate.startsWith('multi-writer/')
    const historyIn = ({ folder }: Replica): string => {
      const aside = asides.get(folder)
      if (aside?.isPreferred === true) return aside.isLoss ? 'preferred loss' : 'preferred'
      return aside === undefined || (hasOneLog && !aside.isLoss) ? 'current' : 'other'
    }
    const hasLoss = replicas.some(({ folder }) => asides.get(folder)?.isLoss === true)
    for (const history of ['preferred loss', 'preferred', 'current', 'other']) {
      const shard = await this.#shardOf(
        map,
        partition,
        replicas.filter((replica) => historyIn(replica) === history),
      )
      if (shard === null) continue
      if (history.startsWith('preferred')) this.preferred.add(shard.number)
      return hasLoss ? { ...shard, replicas: [] } : shard
    }
    return null
  }

  async #shardOf(map: ShardMap, partition: Partition, stored: readonly Replica[]): Promise<StoppedShard | null> {
    const replicas: (Replica & SalvagedMember)[] = []
    for (const replica of stored) {
      const member = await this.#attempt(replica.folder, replica.read)
      if (member !== null) replicas.push({ ...replica, ...member })
    }
    // Raft's election order: the first replica of a majority has all committed entries.
    replicas.sort(({ last: a }, { last: b }) => b.term - a.term || b.index - a.index)
    // Each multi-writer replica has a log of its own, so it cannot fill the gaps of another.
    const hasOneLog = !map.terms.replicate.startsWith('multi-writer/')
    for (const [i, replica] of replicas.entries()) {
      const { folder, number, last } = replica
      const rest = replicas.slice(i)
      const history = await this.#attempt(folder, () => historyOf(hasOneLog ? rest : [replica]))
      if (history === null || last.index === 0) continue
      const isPartial = history.state === null ? history.missing > 0 : !history.state.isWhole
      const isComplete = !isPartial && history.missing === 0
      if (!hasOneLog && !isComplete && rest.length > 1) continue
      const machine = await this.#attempt(folder, () => this.#replay(map, partition, replica, history))
      if (machine === null) continue
      const covered = isComplete ? rest.filter(({ mayLackEnd }) => !mayLackEnd) : []
      return { number, machine, isPartial, replicas: covered.map(({ id }) => id) }
    }
    return null
  }

  async #replay(
    map: ShardMap,
    partition: Partition,
    { number, id }: Replica,
    history: SalvagedHistory,
  ): Promise<RowsMachine> {
    const terms = plainTerms(map)
    const replay = new GapReplay()
    let machine!: RowsMachine
    const make = (): Rows => {
      machine = new RowsMachine(partition, firstSpansOf(map, number, history))
      return replay.around(this.#replicated(terms, machine, id))
    }
    // Votes name their proposals by a count, which a gap shifts.
    const continues = terms.replicate !== 'voting'
    await replayHistory(history, make, () => {
      replay.isAfterGap = true
      return continues
    })
    const losses: string[] = []
    if (history.state?.isWhole === false) losses.push('the rows in a corrupt part of its snapshot')
    if (history.missing > 0) losses.push(`${history.missing} of its log entries`)
    if (replay.isAfterGap && !continues) losses.push('all later writes')
    if (replay.skipped > 0) losses.push(`${replay.skipped} of the later writes, whose conditions cannot be checked`)
    const effect = partition === byEntity ? '; the entities concerned may be inconsistent' : ''
    if (losses.length > 0)
      this.warnings.add(`shard ${number} of "${this.#name}" lacks ${losses.join(', and ')}${effect}`)
    return machine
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

/** The spans of a shard at the start of a history, unless a snapshot has them. */
function firstSpansOf(
  { shards, ranges }: ShardMap,
  number: number,
  { state, missing }: SalvagedHistory,
): readonly Span[] {
  if (state !== null) return []
  if (missing === 0) return shards.flatMap((shard) => (shard.number === number ? (shard.first ?? []) : []))
  return ranges.flatMap(({ from, shard }, i) => (shard === number ? [{ from, to: ranges[i + 1]?.from ?? null }] : []))
}

/** That of the names of the file system. */
const FILE_NAMES: Partition = { name: 'together', isOrdered: true, positionOf: () => '', starts: () => [''] }

/** @param custom partitions that are not built in @returns undefined for an unknown one */
export function partitionNamed(name: string, custom: readonly Partition[]): Partition | undefined {
  const known = [...custom, byHash(), byRange(), byEntity, FILE_NAMES].find((partition) => partition.name === name)
  if (known !== undefined) return known
  if (name.startsWith('column ')) return byColumn(name.slice('column '.length))
  if (name.startsWith('columns ')) return columnGroups(Object.fromEntries(JSON.parse(name.slice('columns '.length))))
  return undefined
}
