// For the other packages of Troupe: these may change with any version.

export { DivergedError } from './consensus/raft/core/raft-log.ts'
export { ResultsDifferError } from './consensus/raft/errors.ts'
export type { Damage } from './consensus/raft/salvage/damage.ts'
export { historyOf, replayHistory, type SalvagedHistory } from './consensus/raft/salvage/replay.ts'
export { SalvagedLog } from './consensus/raft/salvage/salvaged-log.ts'
export { type SalvagedMember, salvageMember } from './consensus/raft/salvage/salvaged-member.ts'
export type { LogGroups } from './consensus/raft/storage/disk.ts'
export { intactBytesOf } from './consensus/raft/storage/file-record.ts'
export { SectionedRaftLog } from './consensus/raft/storage/sections.ts'
export { SyncedFile } from './consensus/raft/storage/synced-file.ts'
export { LmdbMissingError } from './lmdb-missing.ts'
export { counterpartOf } from './replication/strategy.ts'
