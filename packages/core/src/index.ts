export type { ActorOptions } from './actor/actor.ts'
export { actor } from './actor/actor.ts'
export type { UnawaitedAsk } from './actor/ask/answer.ts'
export { AskError, type AskFailureReason, type AskOptions, type AskOutcome } from './actor/ask/ask.ts'
export { relayed } from './actor/ask/ask-failure.ts'
export type { Caller } from './actor/ask/caller.ts'
export { OfferError, type OfferFailureReason, type OfferOptions } from './actor/ask/offer.ts'
export { forClients } from './actor/ask/replied.ts'
export type { AskCycle } from './actor/ask/wait-graph.ts'
export type { LateReply, SubscribeOptions } from './actor/cell/cell-host.ts'
export { type ActorInfo, type ActorStatus, inspect } from './actor/cell/inspect.ts'
export type { StopOptions } from './actor/cell/life.ts'
export type { Actor, Context, FindOptions, SpawnArgs, SpawnOptions } from './actor/context.ts'
export type { DeadLetter, DeadLetterReason } from './actor/dead-letter.ts'
export { fixedRate } from './actor/fixed-rate.ts'
export type { FieldLogger, Logger, LogLevel, LogSink } from './actor/logger.ts'
export type { ChildFailed, Deferred, Forwarded } from './actor/protocol.ts'
export {
  type Answer,
  type Handlers,
  type Message,
  type MessageName,
  type NameAccepting,
  type Payload,
  type Protocol,
  type ProtocolShape,
  protocol,
  type Reply,
} from './actor/protocol.ts'
export type { AnyRef, Ref } from './actor/ref.ts'
export type { KeyedTimer } from './actor/timer.ts'
export type { Terminated } from './actor/watcher.ts'
export { type Discovery, type MemorySeeds, memorySeeds, staticSeeds } from './cluster/discovery/discovery.ts'
export type { MembershipOptions, TableMembershipOptions } from './cluster/membership/options.ts'
export type { ClusterLease } from './cluster/split-brain/lease.ts'
export {
  downAll,
  type KeepLeaseHolderOptions,
  keepLeaseHolder,
  keepMajority,
  keepOldest,
  type LeaseTerms,
  type SplitBrainStrategy,
  type SplitDecision,
  type SplitView,
  staticQuorum,
} from './cluster/split-brain/split-brain.ts'
export type { DataCodec } from './codec/cbor.ts'
export { createSystem } from './create-system.ts'
export type { TerminationReason } from './errors.ts'
export { ActorFailedError, InvalidOptionError, ReplyError, TroupeError, UnknownOptionError } from './errors.ts'
export { type BoundedOptions, bounded, type Overflow } from './mailbox/bounded.ts'
export type { Mailbox, MailboxStrategy, MessageBacking, MessageHead, Pushed } from './mailbox/mailbox.ts'
export { type PriorityOptions, priority } from './mailbox/priority.ts'
export type { Visitor } from './remoting/clients/admission.ts'
export { type ExposeOptions, type Exposure, exposed } from './remoting/clients/exposure.ts'
export { askAll, tellAll } from './remoting/outbound/fan-out.ts'
export type { Peer, PeerEvent, RemoteStats } from './remoting/peers/peer.ts'
export {
  type Disk,
  DiskFailedError,
  type DiskFile,
  DiskFullError,
  type DiskLock,
  FileClosedError,
  FileInUseError,
  FileNotFoundError,
  type OpenOptions,
} from './runtime/disk.ts'
export { type DispatchStrategy, randomDispatch } from './runtime/dispatcher.ts'
export { realRuntime } from './runtime/host.ts'
export type { Memory, MemoryUse } from './runtime/memory.ts'
export { hash32, type Random, SeededRandom } from './runtime/random.ts'
export type { Cancellable, Clock, Runtime, Scheduler } from './runtime/runtime.ts'
export type { Signals } from './runtime/signals.ts'
export {
  alwaysRestart,
  alwaysResume,
  type BackoffOptions,
  oneForAll,
  oneForOne,
  restForOne,
  type SupervisionOptions,
  stopOnFailure,
} from './supervision/strategies.ts'
export type {
  Decision,
  Directive,
  Failure,
  RestartPolicy,
  Scope,
  Shutdown,
  Supervision,
  SupervisionEvent,
  Supervisor,
} from './supervision/supervision.ts'
export type { ActorSystem, ConnectOptions, Extension } from './system/actor-system.ts'
export type { SystemEvent, SystemEvents } from './system/events.ts'
export { extension } from './system/extensions.ts'
export type { ActorSnapshot, Inspection, InspectOptions, StateLimits } from './system/inspector.ts'
export type { DropReason, HandlingResult, InterceptedMessage, Interceptor } from './system/interceptor.ts'
export type { Member, MemberEvent, MemberEventType, MemberInfo, MemberState } from './system/members.ts'
export type { MessagePassing } from './system/message-hooks.ts'
export { type OpenTelemetryApi, traceWith } from './system/open-telemetry.ts'
export { type CheckResult, type ReadinessCheck, readinessOf } from './system/readiness.ts'
export type { ReadyOptions } from './system/ready.ts'
export type { SystemStats } from './system/reports.ts'
export { type SharedSystemOptions, sharedSystem } from './system/shared-system.ts'
export type { StopPhase, StopTaskFailed } from './system/stop-phases.ts'
export type { CreateSystemOptions } from './system-options.ts'
export { AddressInUseError, DialError, ListenError } from './transport/link-errors.ts'
export type { CloseCode, Link, LinkHandlers, LinkRequest, Transport } from './transport/transport.ts'
