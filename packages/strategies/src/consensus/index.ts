export {
  type AcceptorEntry,
  type AcceptorStorage,
  PaxosAcceptor,
  type PaxosAcceptorOptions,
  paxosAcceptor,
} from './paxos/acceptor.ts'
export {
  AtomicRegister,
  type NamedChange,
  type NamedChanges,
  type PaxosRegisterActorOptions,
  paxosRegister,
} from './paxos/atomic-register.ts'
export { PaxosRegister, type PaxosRegisterOptions } from './paxos/paxos-register.ts'
export type { Accepted, Ballot, Change, Changed } from './paxos/proposal.ts'
export type { ProposerRuntime } from './paxos/proposer.ts'
export { raftBackup, replayRaft, restoreRaft } from './raft/backup.ts'
export { type RaftClient, type RaftClientOptions, raftClient } from './raft/client-actor.ts'
export type { Configuration, ConfigurationChange, MemberChange } from './raft/core/configuration.ts'
export type { SnapshotId } from './raft/core/message.ts'
export type { Entry, EntryId } from './raft/core/raft-log.ts'
export type { HardState, Persist, PersistToken, Role, Stored } from './raft/core/ready.ts'
export type { RaftEvent } from './raft/events.ts'
export { type RaftGroup, raftGroup } from './raft/group.ts'
export type { MachineFiles, MachineOwner } from './raft/machine-files.ts'
export { type RaftMachine, type RaftOptions, raft, raftGuarantee } from './raft/raft.ts'
export type { MemberReport, RaftGroupStatus, RaftStatus } from './raft/status.ts'
export {
  type DiskRaftStorageOptions,
  diskRaftStorage,
  type SharedRaftLog,
  type SharedRaftLogOptions,
  sharedRaftLog,
} from './raft/storage/disk.ts'
export { memoryRaftStorage } from './raft/storage/memory.ts'
export type { ArchivedEntries, RaftArchive, RaftStorage, StateChunks, StoredSnapshot } from './raft/storage.ts'
export type { ArbiterOptions, GroupView, ViewStore } from './raft/views.ts'
