export type { AlarmOptions, AlarmTime, GivenUp, PendingAlarm } from '@troupe/strategies/internal'
export type { BackupOptions } from './backup/backup.ts'
export type { EntityName, RestoredEntity } from './backup/entity-restore.ts'
export { exportBackup } from './backup/export.ts'
export { type BackupChunks, type BackupSummary, checkBackup } from './backup/format.ts'
export { type RecoveredKeyspace, type Recovery, type RecoveryOptions, readFolders } from './backup/recovery.ts'
export type { Bucket } from './backup/schedule/bucket.ts'
export type { BackupScheduleOptions } from './backup/schedule/schedule.ts'
export type { DeletionReport } from './dropped/dropped-types.ts'
export { diskReserveBytes } from './embedded/capacity/disk-space.ts'
export type { CompactionReport } from './embedded/host/compaction/compactor.ts'
export type { MergeConflict } from './embedded/replication/multi-writer/machine.ts'
export { counters, lastWriter, type MergeRule, sets, type Written } from './embedded/replication/multi-writer/merge.ts'
export { MultiWriter, type MultiWriterOptions } from './embedded/replication/multi-writer/multi-writer.ts'
export type {
  CopyOptions,
  Replication,
  ReplicationProgress,
  RowsCopyOptions,
} from './embedded/replication/replication.ts'
export type { Ballot, Validator } from './embedded/replication/voting/replica.ts'
export { Voting, type VotingReplicationOptions } from './embedded/replication/voting/voting.ts'
export type { Engine } from './engine/engine.ts'
export { type EngineFault, type MemoryEngine, memoryEngine } from './engine/memory/memory-engine.ts'
export type { Outbox, OutboxJobOptions } from './engine/outbox.ts'
export {
  type ContextAskOptions,
  type Entity,
  type EntityContext,
  type EntityEvents,
  type EntityFollower,
  type EntityOptions,
  type EntityRows,
  type EventOptions,
  entity,
  type NumberedEvent,
  type RowRange,
  type StateOptions,
} from './entities/api/entity.ts'
export { EntityRef } from './entities/api/entity-ref.ts'
export { entitiesOf } from './entities/api/exposure.ts'
export { finishing, type JobContext, job, query } from './entities/api/handlers.ts'
export { Entities, type EntitiesOptions } from './entities/entities.ts'
export type { EntityGate } from './entities/format/gate-protocol.ts'
export type { IndexValue } from './entities/format/sorted-terms.ts'
export type { EntityAskOptions, FollowedRef, Live, LiveObserver, StreamName, StreamRow } from './entities/live/live.ts'
export type { EntityDeadLetter } from './entities/storage/dead-letters.ts'
export type {
  EntityListOptions,
  EntityPage,
  EntityPageOptions,
  ListedEntity,
} from './entities/storage/saved-entities.ts'
export type { IndexRange } from './entities/storage/selection.ts'
export { entities, keyspace } from './join.ts'
export {
  type GetOptions,
  type KeyRange,
  Keyspace,
  type KeyspaceOptions,
  type ListOptions,
  type PutOptions,
  type WatchOptions,
} from './keyspace/keyspace.ts'
export { ByColumn, ByHash, ByRange, ColumnGroups } from './keyspace/strategies.ts'
export type { Watch } from './keyspace/watch/watch.ts'
export type { KeyChange } from './keyspace/watch/watcher.ts'
export type { StoreOptions } from './local/local-data.ts'
export {
  KeyspaceFolderError,
  KeyspaceLimitError,
  type KeyspaceOptionsError,
  KeyspaceUnavailableError,
  RevisionConflictError,
} from './rows/errors.ts'
export type {
  ColumnValue,
  DeleteRequest,
  GetRequest,
  KeyspaceMessages,
  KeyspacePage,
  PageRequest,
  PutRequest,
  Row,
  Versioned,
} from './rows/keyspace-messages.ts'
export type { Listing, Span } from './rows/operations.ts'
export type { Partition } from './rows/partition.ts'
export type { RowStore, RowTables, Table } from './rows/table.ts'
export type { GroupClient, RowsClient } from './shards/group-client.ts'
export type {
  KeyspaceStatus,
  NodeStatus,
  ReleaseStatus,
  SetAsideStatus,
  SlowMove,
  ZoneStatus,
} from './shards/status.ts'
export type { DroppedType, OutboxBacklog } from './shards/views.ts'
export type { RemoveOptions } from './store/removal.ts'
export { type Store, type StoreStatus, store } from './store/store.ts'
