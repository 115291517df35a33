// Private parts of core that only one other package needs, by that package. These may change with any version.

// For console

export type { Refusals } from '../actor/ask/overload-log.ts'
export { ContextKey } from '../actor/cell/context-keys.ts'
export { isInternal, type TracedMessage } from '../actor/cell/tracing.ts'
export { type CheckResult, explainedReadinessOf, type ReadinessCheck } from '../system/readiness.ts'
export type { StoreActions } from '../system/store-actions.ts'

// For data

export { causeOfInterruption, failFor, handOn, interruptionOf, refuse } from '../actor/ask/ask-failure.ts'
export { callerIn } from '../actor/ask/caller.ts'
export { type AbandonReason, askIn, type Origin } from '../actor/ask/origin.ts'
export { dueAskOf, inScopeOf, type Overload } from '../actor/ask/overload.ts'
export type { PendingAsk } from '../actor/ask/pending-ask.ts'
export { isHandlers, promiseOf } from '../actor/cell/promise-of.ts'
export { attach, attached } from '../actor/cell/work.ts'
export { ClusterRef } from '../actor/cluster-ref.ts'
export { type Role, withRole } from '../actor/handler-roles.ts'
export type { Watcher } from '../actor/watcher.ts'
export { bootstrapVotes } from '../cluster/membership/bootstrap-votes.ts'
export { Deferrals } from '../cluster/membership/deferrals.ts'
export type { Deferred, MemberChanges, Renewal } from '../cluster/membership/member-table.ts'
export { SharedPayload } from '../codec/encoded.ts'
export { describeHidden } from '../codec/hidden-state.ts'
export { bytesOf, textOf } from '../codec/text.ts'
export { skipItem } from '../codec/well-formed.ts'
export { NameTakenError, NoMessageError } from '../errors.ts'
export type { Relay } from '../remoting/clients/access.ts'
export { RemoteReply } from '../remoting/inbound/answers.ts'
export type { Association } from '../remoting/peers/association.ts'
export { RemoteRef } from '../remoting/peers/remote-ref.ts'
export { mixed } from '../remoting/wire/seal.ts'
export { diskFolders } from '../runtime/disk.ts'
export { asGrace } from '../runtime/grace.ts'
export { ContextValue } from '../runtime/isolation.ts'
export { projectOf } from '../runtime/project.ts'
export { readinessState } from '../system/readiness.ts'
export type { RetryOptions } from '../system/retry.ts'

// For server

export { HAS_STATED_SEEDS, majorityOfSeeds } from '../cluster/membership/options.ts'
export { editDistance } from '../options.ts'
export type { Call } from '../remoting/clients/access.ts'
export { InternalError } from '../remoting/clients/hidden-errors.ts'
export type { AdmittedRequest, Arrival, RequestAdmission } from '../remoting/clients/requests.ts'
export { runContained } from '../runtime/isolation.ts'
export { mustBeAwaited } from '../system/awaited.ts'

// For sim

export { remoteIdOf } from '../actor/ref.ts'
export { memoryDeliveryLog } from '../cluster/delivery/log.ts'
export { type MemoryLease, memoryLease } from '../cluster/split-brain/lease.ts'
export { StaleContextError } from '../errors.ts'

// For strategies

export { builtIn, hosted, urgent, withReads, withRuntimeCheck } from '../actor/actor.ts'
export { REQUEST_ID } from '../actor/ask/ask.ts'
export { hasRunHandler, hasRunNoHandler, relayedByRouter } from '../actor/ask/ask-failure.ts'
export { throughQueue } from '../actor/ask/overload.ts'
export { reportingHeldUp } from '../actor/ask/pending-ask.ts'
export { isDeclined } from '../actor/ask/replied.ts'
export { relay } from '../actor/cell/answering.ts'
export { askTimeoutOf } from '../actor/cell/incarnation.ts'
export { currentAsk, explainTimeout } from '../actor/cell/lateness.ts'
export { LocalRef } from '../actor/cell/local-ref.ts'
export { abortSignalOf } from '../actor/cell/resources.ts'
export {
  type OutputOptions,
  type OutputOwner,
  type OutputPublisher,
  type OutputRequest,
  OWN_OUTPUT,
  type Publisher,
  publisherOf,
} from '../actor/output.ts'
export { isRestarting, overloadOf, queuedFor } from '../actor/queued-for.ts'
export { captureContext, type RequestContext, runAsHandler, runUntraced } from '../actor/request-context.ts'
export {
  asRouter,
  type Backlog,
  currentPayloadOf,
  deadLetter,
  finishBeforeStop,
  rejectTells,
  TrackedTell,
  tryTell,
} from '../actor/routing.ts'
export {
  finishRequests,
  isStopping,
  mayBeDowned,
  retire,
  sleepThroughStop,
  stopsGracefully,
  timeToStopMs,
} from '../actor/stopping.ts'
export { inFrontOf, type SharedQueue, threadingOf, threadLoadOf } from '../actor/threading.ts'
export { classTraitsOf, hasPrivateMembers } from '../codec/hidden-state.ts'
export { Fifo } from '../mailbox/fifo.ts'
export { hasRoomFor, tellAhead } from '../remoting/peers/patience.ts'
export { isNodeDown, whenSilent } from '../remoting/peers/remote-ref.ts'
export { type DueAsk, type EarlierQueue, LATER_WORK } from '../runtime/admission.ts'
export { checkFormat } from '../runtime/disk.ts'
export { RenewedSet } from '../runtime/renewed.ts'
export { resumeAfterWork } from '../supervision/strategies.ts'
export { hasWithdrawn } from '../system/receptionist.ts'

// For testkit

export { checkExtent, checkFileName } from '../runtime/disk.ts'
export { isInGrace } from '../runtime/grace.ts'
export { withoutIsolation } from '../runtime/isolation.ts'

// For transport-ws

export { CertificateError } from '../transport/certificate-refusals.ts'
export { OpenListenerError, RefusedError } from '../transport/link-errors.ts'

// For workflows

export type { WorkSpan } from '../actor/cell/tracing.ts'
export { lostClassIn } from '../codec/lost-class.ts'
export type { Schema } from '../remoting/clients/exposure.ts'
export { refuseWorkOptions } from '../remoting/clients/work-options.ts'

// For examples

export { drawBelow } from '../runtime/random.ts'
