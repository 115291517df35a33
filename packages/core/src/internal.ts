// For the other packages of Troupe: these may change with any version.

export { hosted, neverRefused, urgent, withReads } from './actor/actor.ts'
export { onAbort } from './actor/ask/abort-signals.ts'
export { promiseAnswer } from './actor/ask/answer.ts'
export {
  causeOfInterruption,
  failFor,
  handOn,
  hasRunNoHandler,
  interruptionOf,
  refuse,
  relayedByRouter,
} from './actor/ask/ask-failure.ts'
export { Attempt } from './actor/ask/attempt.ts'
export { askingFor, callerIn, tellBy } from './actor/ask/caller.ts'
export { type AbandonReason, askIn, type Origin } from './actor/ask/origin.ts'
export { afterWait, dueAskOf, inScopeOf, type Overload } from './actor/ask/overload.ts'
export type { Refusals } from './actor/ask/overload-log.ts'
export { type PendingAsk, reportingHeldUp } from './actor/ask/pending-ask.ts'
export { asDeclined, asReplied, isDeclined, isReplied, markReplied } from './actor/ask/replied.ts'
export { ContextKey } from './actor/cell/context-keys.ts'
export { askTimeoutOf, relay } from './actor/cell/incarnation.ts'
export { currentAsk, explainTimeout } from './actor/cell/lateness.ts'
export { isHandlers, promiseOf } from './actor/cell/promise-of.ts'
export { onlyReads } from './actor/cell/reads.ts'
export { waitingFor } from './actor/cell/resources.ts'
export { isInternal, resumeTrace, type TracedMessage, type WorkSpan } from './actor/cell/tracing.ts'
export { ClusterRef } from './actor/cluster-ref.ts'
export { type Handler, handlerOf, query, type Role, roleOf, withRole } from './actor/handler-roles.ts'
export { Forwarded } from './actor/protocol.ts'
export { isRestarting, overloadOf } from './actor/queued-for.ts'
export { ActorRef, nodeOf, remoteIdOf } from './actor/ref.ts'
export { captureContext, type RequestContext, runAsHandler, runUntraced } from './actor/request-context.ts'
export { defaultsAround, isStopping, mayBeDowned, retire, timeToStopMs } from './actor/stopping.ts'
export { inFrontOf, type SharedQueue, threadingOf, threadLoadOf } from './actor/threading.ts'
export type { Watcher } from './actor/watcher.ts'
export { bootstrapVotes } from './cluster/membership/bootstrap-votes.ts'
export { Deferrals } from './cluster/membership/deferrals.ts'
export type { Deferred, MemberChanges, Renewal } from './cluster/membership/member-table.ts'
export { BY_MAJORITY_OF_SEEDS, HAS_STATED_SEEDS, majorityOfSeeds } from './cluster/membership/options.ts'
export { Cbor } from './codec/cbor.ts'
export { SharedPayload } from './codec/encoded.ts'
export { arrayOf, kindOf, REFUSED, Tagged, viewItem } from './codec/forms.ts'
export { lostClassIn } from './codec/lost-class.ts'
export { MAX_DEPTH } from './codec/well-formed.ts'
export { assert, isOverloaded, isRetryable, read, textsOf, toError } from './errors.ts'
export { defined, editDistance } from './options.ts'
export { AccessError, type Call, type Relay } from './remoting/clients/access.ts'
export {
  type Facade,
  type FacadeRequest,
  JOB_OPTIONS,
  type RequestedJob,
  type Schema,
} from './remoting/clients/exposure.ts'
export { InternalError } from './remoting/clients/hidden-errors.ts'
export type { AdmittedRequest, Arrival, RequestAdmission } from './remoting/clients/requests.ts'
export { refuseWorkOptions, WORK_OPTIONS } from './remoting/clients/work-options.ts'
export { clientUid } from './remoting/handshake/proofs.ts'
export { RemoteReply } from './remoting/inbound/answers.ts'
export type { Association } from './remoting/peers/association.ts'
export { carriedMsOf, hasRoomFor, lagOf, overdueMs, patiently, tellAhead, withLag } from './remoting/peers/patience.ts'
export { firstUidOf } from './remoting/peers/peer.ts'
export { RemoteRef, whenSilent } from './remoting/peers/remote-ref.ts'
export { mixed } from './remoting/wire/seal.ts'
export { Admission, type DueAsk, LATER_WORK } from './runtime/admission.ts'
export { backoffMs } from './runtime/backoff.ts'
export { checkFormat, diskFolders, isShortage } from './runtime/disk.ts'
export { lostVariables } from './runtime/environment.ts'
export { asGrace, isInGrace } from './runtime/grace.ts'
export { runContained, withoutIsolation } from './runtime/isolation.ts'
export { power } from './runtime/power.ts'
export { RenewedMap, RenewedSet, renewed } from './runtime/renewed.ts'
export { runDetached } from './runtime/runtime.ts'
export { logOf, warnLimited } from './system/actor-log.ts'
export { checkSystem, mustBeAwaited } from './system/awaited.ts'
export { Carrier, spawnedActor } from './system/carrier.ts'
export { defaultsReleases, isDefaultsRelease } from './system/defaults.ts'
export { copyState } from './system/inspector.ts'
export { internalsOf } from './system/internals.ts'
export { type CheckResult, type ReadinessCheck, readinessOf, readinessState } from './system/readiness.ts'
export { logRetry, type RetryOptions, retry } from './system/retry.ts'
export { isShared, joinOnce } from './system/shared-system.ts'
export {
  type Defect,
  defects,
  type KeyedActor,
  type SavedActor,
  type StatusPart,
  statusParts,
  statusVerdict,
} from './system/status-parts.ts'
export { BackupError, type GroupActions, privateData, type StoreActions, storeActions } from './system/store-actions.ts'
export { within } from './system/time-limit.ts'
export { CertificateError, type CertificateRefusal } from './transport/certificate-refusals.ts'
export { wrapEmit } from './transport/wrap-emit.ts'
