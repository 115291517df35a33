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
} from './host/disk.ts'
export type { TerminationReason } from './host/errors.ts'
export { ActorFailedError, InvalidOptionError, ReplyError, TroupeError, UnknownOptionError } from './host/errors.ts'
export { realRuntime } from './host/host.ts'
export type { Memory, MemoryUse } from './host/memory.ts'
export { hash32, type Random, SeededRandom } from './host/random.ts'
export type { Cancellable, Clock, DispatchStrategy, Runtime, Scheduler } from './host/runtime.ts'
export type { Signals } from './host/signals.ts'
export type { ActorOptions } from './kernel/actor/actor.ts'
export { actor } from './kernel/actor/actor.ts'
export type { Actor, Context, FindOptions, SpawnArgs, SpawnOptions } from './kernel/actor/context.ts'
export type { DeadLetter, DeadLetterReason } from './kernel/actor/dead-letter.ts'
export { fixedRate } from './kernel/actor/fixed-rate.ts'
export type { FieldLogger, Logger, LogLevel, LogSink } from './kernel/actor/logger.ts'
export type { ChildFailed, Deferred, Forwarded } from './kernel/actor/protocol.ts'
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
} from './kernel/actor/protocol.ts'
export type { AnyRef, Ref } from './kernel/actor/ref.ts'
export type { KeyedTimer } from './kernel/actor/timer.ts'
export type { Terminated } from './kernel/actor/watcher.ts'
export type { UnawaitedAsk } from './kernel/ask/answer.ts'
export { AskError, type AskFailureReason, type AskOptions, type AskOutcome } from './kernel/ask/ask.ts'
export { relayed } from './kernel/ask/ask-failure.ts'
export type { Caller } from './kernel/ask/caller.ts'
export { OfferError, type OfferFailureReason, type OfferOptions } from './kernel/ask/offer.ts'
export { forClients } from './kernel/ask/replied.ts'
export type { LateReply, SubscribeOptions } from './kernel/cell/cell-host.ts'
export type { StopOptions } from './kernel/cell/life.ts'
export { type ActorInfo, type ActorStatus, inspect } from './kernel/diagnostics/inspect.ts'
export type { AskCycle } from './kernel/diagnostics/wait-graph.ts'
export { randomDispatch } from './kernel/dispatch/dispatcher.ts'
export { type BoundedOptions, bounded, type Overflow } from './kernel/mailbox/bounded.ts'
export type { Mailbox, MailboxStrategy, MessageBacking, MessageHead, Pushed } from './kernel/mailbox/mailbox.ts'
export { type PriorityOptions, priority } from './kernel/mailbox/priority.ts'
export {
  alwaysRestart,
  alwaysResume,
  type BackoffOptions,
  oneForAll,
  oneForOne,
  restForOne,
  type SupervisionOptions,
  stopOnFailure,
} from './kernel/supervision/strategies.ts'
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
} from './kernel/supervision/supervision.ts'
export type { Visitor } from './network/clients/admission.ts'
export { type ExposeOptions, type Exposure, exposed } from './network/clients/exposure.ts'
export { askAll, tellAll } from './network/outbound/fan-out.ts'
export { AddressInUseError, DialError, ListenError } from './network/transport/link-errors.ts'
export type { CloseCode, Link, LinkHandlers, LinkRequest, Transport } from './network/transport/transport.ts'
export { type OpenTelemetryApi, traceWith } from './operations/open-telemetry.ts'
export { type CheckResult, type ReadinessCheck, readinessOf } from './operations/readiness.ts'
export { type SharedSystemOptions, sharedSystem } from './operations/shared-system.ts'
export type { ActorSystem, ConnectOptions, Extension } from './system/actor-system.ts'
export type { SystemEvent, SystemEvents } from './system/events.ts'
export { extension } from './system/extensions.ts'
export type { ActorSnapshot, Inspection, InspectOptions, StateLimits } from './system/inspector.ts'
export type { DropReason, HandlingResult, InterceptedMessage, Interceptor } from './system/interceptor.ts'
export type { Member, MemberEvent, MemberEventType, MemberInfo, MemberState } from './system/members.ts'
export type { MessagePassing } from './system/message-hooks.ts'
export type { Peer, PeerEvent, RemoteStats } from './system/peers.ts'
export type { ReadyOptions } from './system/ready.ts'
export type { SystemStats } from './system/reports.ts'
export type { StopPhase, StopTaskFailed } from './system/stop-phases.ts'
export type { CreateSystemOptions } from './system-options.ts'
