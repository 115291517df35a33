// For the other packages of Troupe: these may change with any version.

export { DivergedError } from './consensus/raft/core/raft-log.ts'
export { HistoryLostError, RaftStorageDamagedError, ResultsDifferError } from './consensus/raft/errors.ts'
export type { Damage } from './consensus/raft/salvage/damage.ts'
export { historyOf, replayHistory, type SalvagedHistory } from './consensus/raft/salvage/replay.ts'
export { SalvagedLog } from './consensus/raft/salvage/salvaged-log.ts'
export { type SalvagedMember, salvageMember } from './consensus/raft/salvage/salvaged-member.ts'
export type { LogGroups } from './consensus/raft/storage/disk.ts'
export { intactBytesOf } from './consensus/raft/storage/file-record.ts'
export { SectionedRaftLog } from './consensus/raft/storage/sections.ts'
export { SyncedFile } from './consensus/raft/storage/synced-file.ts'
export { chooseDisk, setDefaultDisk } from './durability.ts'
export { LmdbMissingError } from './lmdb-missing.ts'
export { ValueHash } from './replica-group/comparison/value-hash.ts'
export { GroupUnavailableError, KeyReusedError } from './replica-group/errors.ts'
export { type GroupMarks, type GroupStore, groupStore } from './replica-group/listing.ts'
export { offerChunks } from './replica-group/operations/chunks.ts'
export { joinedGroups, operatorOf, runningGroups } from './replica-group/operations/directory.ts'
export type { GroupState } from './replica-group/operations/group-operator.ts'
export { eraseGroup } from './replica-group/replica-storage.ts'
export {
  ARRAY,
  bytesOf,
  DICTIONARY,
  type Flattening,
  flatten,
  isBeyondTree,
  isRepeat,
  kindOf,
  LEAF,
  MAP,
  OBJECT,
  setField,
  tokensOf,
  valueOfTokens,
} from './replica-group/state/graph.ts'
export { QuorumRegister } from './replication/quorum-register.ts'
export { type BuiltInReplication, isBuiltIn } from './replication/strategy.ts'
export {
  ALARM_OPTIONS,
  type AlarmOptions,
  type AlarmTime,
  type AnyAlarmOptions,
  DEFAULT_RETRY,
  dueTime,
  type GivenUp,
  nextTime,
  type PendingAlarm,
  type Repetition,
  type Retry,
  retryOf,
  scheduleProblemOf,
  slotOf,
  timeAfter,
} from './time/alarms.ts'
export { type ClusterClock, clusterClockOf } from './time/cluster-clock.ts'
export { isZone, machineOf, overlapOf, storeZone } from './topology.ts'
