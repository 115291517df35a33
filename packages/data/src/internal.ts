// For the console, the command, the server and workflows: these may change with any version.

export { KeyReusedError, nextTime, ValueHash } from '@troupe/strategies/internal'
export { checkGroupBackup, type GroupBackupSummary, type ReplicaGroupStatus } from '@troupe/strategies/replication'
export { groupIn } from './backup/format.ts'
export { keyFor, undoing } from './engine/undo-ids.ts'
export { PERMIT, type Permit } from './entities/activation/permit.ts'
export { ExposedType, exposedType, problemOf, type View } from './entities/clients/exposed-type.ts'
export {
  type Crashes,
  crashed,
  FORGET_MS,
  holdMs,
  isPoison,
  isSuspect,
  poisonError,
  RESUMED,
} from './entities/crashes/poison.ts'
export { type Restart, restartScheduler, type Work } from './entities/crashes/restart-scheduler.ts'
export { isFinal, unmarked } from './entities/format/outcome.ts'
export type { Interval } from './entities/format/recurrence.ts'
export { REMEMBERED_MS } from './entities/format/region-protocol.ts'
export { AUTOMATIC_PREFIX, areDifferent } from './entities/format/request-ids.ts'
export type { Position, Update } from './entities/live/feeds.ts'
export { Subscription } from './entities/live/subscription.ts'
export type { DeadLetterListing } from './entities/storage/dead-letters.ts'
export { outsideOfShards } from './shards/busy-time.ts'
export { clusterRelease } from './shards/cluster-release.ts'
export { groupNamed } from './shards/group-marks.ts'
export type { ReleaseStatus } from './shards/status.ts'
export { releaseBeside } from './shards/status.ts'
export { isRelease } from './shards/versions.ts'
export type {
  BackupsView,
  DroppedView,
  EntitiesView,
  KeyspaceNode,
  KeyspaceView,
  OutboxView,
  RequestCounts,
  SuspectView,
  WaitingView,
} from './shards/views.ts'
