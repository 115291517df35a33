import { type Disk, InvalidOptionError } from '@troupe/core'
import { checkOptions, is, requireOptions } from '@troupe/core/internal/kernel'
import type { RaftStorage } from '../storage.ts'
import { DiskLog } from './disk-log.ts'
import { DiskStorage } from './disk-storage.ts'
import type { LogNames } from './open-log.ts'

export interface DiskRaftStorageOptions {
  /** Size at which a new file of the log begins. A file is removed when all its entries are compacted. Default 16 MiB. */
  readonly segmentBytes?: number
}

const DEFAULT_SEGMENT_BYTES: number = 16 * 1024 * 1024

/**
 * Keeps the state of a Raft member on a disk, where acknowledged entries survive any crash. Writes that arrive during a sync share
 * the next one. Pass the same storage to an actor that is started again, or close it before you make another. For many groups on
 * one node take {@link sharedRaftLog}.
 *
 * A member needs free space for a copy of its last log file, up to `segmentBytes`. If there is no space for a snapshot, the member
 * keeps running and its log grows.
 *
 * `NAME.log.synced` records how far the log is on disk. If the log is corrupt or truncated before that point, the member stops with
 * `RAFT_STORAGE_DAMAGED`. It drops an invalid end after that point with a warning, and fetches those entries from its peers.
 *
 * After a disk failure, the member reloads its data as soon as the disk works again.
 *
 * @param disk `nodeDisk(folder)` of `@troupe/core/node-disk`, or that of a simulated node
 * @param name of the member on this disk: its files are called `NAME.log.1`, `NAME.snapshot.1` and so on
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function diskRaftStorage(disk: Disk, name: string, options?: DiskRaftStorageOptions): RaftStorage {
  checkOptions('diskRaftStorage', options, { segmentBytes: is.integer(1) })
  const names: LogNames = { log: `${name}.log`, snapshotsOf: () => `${name}.snapshot` }
  const log = new DiskLog(disk, names, options?.segmentBytes ?? DEFAULT_SEGMENT_BYTES)
  // No snapshot lies in the log: earlier versions look for them in files only.
  return new DiskStorage(disk, log, names, '', 0)
}

export interface SharedRaftLogOptions extends DiskRaftStorageOptions {
  /** Names the log on this disk: its files are called `NAME.groups.1`, `NAME.GROUP.snapshot.1` and so on. */
  readonly name: string
}

/** One log for the members of many Raft groups on a node. */
export interface SharedRaftLog {
  /**
   * Returns the storage of the member of `group`, the same for each call.
   *
   * @param group names the group on this disk: letters, digits and `._~-`
   * @throws {InvalidOptionError}
   */
  storage(group: string): RaftStorage
  /** The groups that have data on the disk. */
  groups(): Promise<readonly string[]>
  /**
   * Removes all data of a group that this node no longer has. A member that returns needs a new id.
   *
   * @returns rejects with {@link FileInUseError} until the member has stopped
   */
  drop(group: string): Promise<void>
  /**
   * Keeps the log open and locked from its next use on, even while no member runs. Call it before `groups()` at a start, so that the
   * members do not read the files a second time.
   *
   * @returns a function that lets the log close again
   */
  keepOpen(): () => Promise<void>
  /** The size of the log's last file, which a start needs as free space; 0 while the log is closed. */
  lastFileBytes(): number
}

/**
 * Keeps the Raft members of a node on its disk, in one log, so that the writes of all groups share their syncs. A node with ten or
 * more groups needs it. If a write fails, all groups stop, and start again as soon as the disk works.
 *
 * ```ts
 * const log = sharedRaftLog(nodeDisk(folder), { name: 'shards' })
 * system.spawn(raft(Orders, orders, { id: 'a', members, storage: log.storage('orders') }))
 * ```
 * @param disk `nodeDisk(folder)` of `@troupe/core/node-disk`, or that of a simulated node
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function sharedRaftLog(disk: Disk, options: SharedRaftLogOptions): SharedRaftLog {
  requireOptions('sharedRaftLog', options, { name: isName }, { segmentBytes: is.integer(1) })
  const { name, segmentBytes = DEFAULT_SEGMENT_BYTES } = options
  const names = sharedLogNames(name)
  const log = new DiskLog(disk, names, segmentBytes)
  const { storage, groups, drop } = groupsIn(disk, log, names, '')
  return {
    storage(group) {
      const problem = isName(group)
      if (problem !== null) throw new InvalidOptionError('sharedRaftLog.storage', 'group', problem, group)
      return storage(group)
    },
    groups,
    drop,
    keepOpen: () => log.keepOpen(),
    lastFileBytes: () => log.lastFileBytes,
  }
}

export function sharedLogNames(name: string): LogNames {
  return { log: `${name}.groups`, snapshotsOf: (group) => `${name}.${group}.snapshot` }
}

/** Some groups of a log. */
export type LogGroups = Pick<SharedRaftLog, 'storage' | 'groups' | 'drop'>

/** The groups whose names in the log begin with a prefix, by the rest of their names. */
export function groupsIn(disk: Disk, log: DiskLog, names: LogNames, prefix: string): LogGroups {
  const storages = new Map<string, RaftStorage>()
  return {
    storage(group) {
      return storages.getOrInsertComputed(group, () => new DiskStorage(disk, log, names, prefix + group, SMALL_BYTES))
    },
    async groups() {
      const all = await log.groups()
      return all.filter((group) => group.startsWith(prefix)).map((group) => group.slice(prefix.length))
    },
    drop: (group) => log.drop(prefix + group),
  }
}

/** A state up to this size lies in the log and in memory. Others have files of their own, which take two syncs each. */
const SMALL_BYTES = 16 * 1024

/** Two of them and the rest of a name fit into the 128 characters that a disk allows. */
function isName(value: unknown): string | null {
  return typeof value === 'string' && /^[A-Za-z0-9_~-][A-Za-z0-9._~-]{0,49}$/.test(value)
    ? null
    : '1 to 50 characters of A-Za-z0-9._~- that do not start with a dot'
}
