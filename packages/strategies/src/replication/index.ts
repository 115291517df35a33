export { query } from '@troupe/core/internal/kernel'
export type { ReplicaGroup } from '../replica-group/front.ts'
export {
  checkGroupBackup,
  type GroupBackupChunks,
  type GroupBackupSummary,
} from '../replica-group/operations/backup-format.ts'
export {
  type GroupActionOptions,
  type ReplicaGroups,
  replicaGroups,
} from '../replica-group/operations/replica-groups.ts'
export type { ReplicaGroupOptions } from '../replica-group/options.ts'
export {
  type Replicated,
  type ReplicatedContext,
  type ReplicatedStatus,
  replicated,
} from '../replica-group/programs/replicated.ts'
export type { VersionedMachine } from '../replica-group/programs/state-machine.ts'
export type { VersionOptions } from '../replica-group/programs/versions.ts'
export { replicaGroup } from '../replica-group/replica-group.ts'
export type { ReplicatedRef } from '../replica-group/replicated-ref.ts'
export type { ReplicaGroupStatus } from '../replica-group/status.ts'
export { diskEntries } from './disk-entries.ts'
export type { Guarantee } from './guarantee.ts'
export type { Entries, EntryStorage } from './kept-entries.ts'
export {
  type QuorumRegisterActorOptions,
  type QuorumRegisterOptions,
  quorumRegister,
  Register,
  RegisterReplica,
  type RegisterReplicaOptions,
  type RegisterStorage,
  registerReplica,
} from './quorum-register.ts'
export type { RegisterEntry, Stamp } from './register-entry.ts'
export type { StateMachine } from './state-machine.ts'
export {
  Asynchronous,
  Majority,
  type MajorityOptions,
  PrimaryBackup,
  type PrimaryBackupOptions,
  type ReplicationOptions,
  type ReplicationStrategy,
  Synchronous,
} from './strategy.ts'
