// For the other packages of Troupe: these may change with any version.

export { hosted, urgent } from './actor/actor.ts'
export { onAbort } from './actor/ask/abort-signals.ts'
export { promiseAnswer } from './actor/ask/answer.ts'
export { failFor, handOn, interruptionOf, refuse } from './actor/ask/ask-failure.ts'
export { Attempt } from './actor/ask/attempt.ts'
export { askingFor, callerIn, tellBy } from './actor/ask/caller.ts'
export type { AbandonReason, Origin } from './actor/ask/origin.ts'
export type { PendingAsk } from './actor/ask/pending-ask.ts'
export { asReplied, isReplied, markReplied } from './actor/ask/replied.ts'
export { isHandlers, promiseOf } from './actor/cell/promise-of.ts'
export { isInternal, type TracedMessage, type WorkSpan } from './actor/cell/tracing.ts'
export { ClusterRef } from './actor/cluster-ref.ts'
export { Forwarded } from './actor/protocol.ts'
export { isRestarting } from './actor/queued-for.ts'
export { ActorRef, nodeOf } from './actor/ref.ts'
export type { Watcher } from './actor/watcher.ts'
export type { MemberChanges, Renewal } from './cluster/membership/member-table.ts'
export { pledges } from './cluster/membership/pledges.ts'
export { SharedPayload } from './codec/encoded.ts'
export { lostClassIn } from './codec/lost-class.ts'
export { isRetryable, read, textsOf, toError } from './errors.ts'
export { defined } from './options.ts'
export { AccessError, type Call, type Relay } from './remoting/clients/access.ts'
export { Channel } from './remoting/clients/channel.ts'
export type { Facade, FacadeRequest, FacadeView, Schema } from './remoting/clients/exposure.ts'
export { InternalError } from './remoting/clients/hidden-errors.ts'
export type { AdmittedRequest, RequestAdmission } from './remoting/clients/requests.ts'
export { clientUid } from './remoting/handshake/proofs.ts'
export { carriedMsOf, hasRoomFor, lagOf, overdueMs, patiently, tellAhead, withLag } from './remoting/peers/patience.ts'
export { firstUidOf } from './remoting/peers/peer.ts'
export { whenSilent } from './remoting/peers/remote-ref.ts'
export { mixed } from './remoting/wire/seal.ts'
export { backoffMs } from './runtime/backoff.ts'
export { checkFormat, diskFolders, isShortage } from './runtime/disk.ts'
export { asGrace, isInGrace } from './runtime/grace.ts'
export { RenewedMap, renewed } from './runtime/renewed.ts'
export { runDetached } from './runtime/runtime.ts'
export { warnLimited } from './system/actor-log.ts'
export { Carrier, spawnedActor } from './system/carrier.ts'
export { copyState } from './system/inspector.ts'
export { internalsOf } from './system/internals.ts'
export {
  type Crashes,
  crashed,
  holdMs,
  isPoison,
  isSuspect,
  poisonError,
  RESUMED,
  type Restart,
  restartScheduler,
  type SuspectView,
} from './system/poison.ts'
export { logRetry, type RetryOptions, retry } from './system/retry.ts'
export { isShared, joinOnce } from './system/shared-system.ts'
export { type KeyedActor, type SavedActor, type StatusPart, statusParts } from './system/status-parts.ts'
export { privateData, type StoreActions, storeActions } from './system/store-actions.ts'
