// Private parts of core that only one other package needs, by that package. These may change with any version.

// For console

export { ContextKey } from '../kernel/cell/context-keys.ts'
export { isInternal, type TracedMessage } from '../kernel/diagnostics/tracing.ts'
export type { Refusals } from '../kernel/overload/overload-log.ts'
export { type CheckResult, explainedReadinessOf, type ReadinessCheck } from '../operations/readiness.ts'
export type { StoreActions } from '../operations/store-actions.ts'

// For data

export { bootstrapVotes } from '../cluster/membership/bootstrap-votes.ts'
export { Deferrals } from '../cluster/membership/deferrals.ts'
export type { Deferred, MemberChanges, Renewal } from '../cluster/membership/member-table.ts'
export { SharedPayload } from '../codec/encoded.ts'
export { describeHidden } from '../codec/hidden-state.ts'
export { bytesOf, textOf } from '../codec/text.ts'
export { skipItem } from '../codec/well-formed.ts'
export { diskFolders } from '../host/disk.ts'
export { NameTakenError, NoMessageError } from '../host/errors.ts'
export { asGrace } from '../host/grace.ts'
export { ContextValue } from '../host/isolation.ts'
export { projectOf } from '../host/project.ts'
export { ClusterRef } from '../kernel/actor/cluster-ref.ts'
export { type Role, withRole } from '../kernel/actor/handler-roles.ts'
export type { Watcher } from '../kernel/actor/watcher.ts'
export { causeOfInterruption, failFor, handOn, interruptionOf, refuse } from '../kernel/ask/ask-failure.ts'
export { callerIn } from '../kernel/ask/caller.ts'
export { type AbandonReason, askIn, type Origin } from '../kernel/ask/origin.ts'
export type { PendingAsk } from '../kernel/ask/pending-ask.ts'
export { isHandlers, promiseOf } from '../kernel/cell/promise-of.ts'
export { attach, attached } from '../kernel/cell/work.ts'
export { dueAskOf, inScopeOf, type Overload } from '../kernel/overload/overload.ts'
export type { Relay } from '../network/clients/access.ts'
export { RemoteReply } from '../network/inbound/answers.ts'
export type { Association } from '../network/peers/association.ts'
export { RemoteRef } from '../network/peers/remote-ref.ts'
export { mixed } from '../network/wire/seal.ts'
export { readinessState } from '../operations/readiness.ts'
export type { RetryOptions } from '../system/retry.ts'

// For server

export { HAS_STATED_SEEDS, majorityOfSeeds } from '../cluster/membership/options.ts'
export { runContained } from '../host/isolation.ts'
export { editDistance } from '../host/options.ts'
export type { Call } from '../network/clients/access.ts'
export { InternalError } from '../network/clients/hidden-errors.ts'
export type { AdmittedRequest, Arrival, RequestAdmission } from '../network/clients/requests.ts'
export { mustBeAwaited } from '../system/awaited.ts'

// For sim

export { memoryDeliveryLog } from '../cluster/delivery/log.ts'
export { type MemoryLease, memoryLease } from '../cluster/split-brain/lease.ts'
export { StaleContextError } from '../host/errors.ts'
export { remoteIdOf } from '../kernel/actor/ref.ts'

// For strategies

export { classTraitsOf, hasPrivateMembers } from '../codec/hidden-state.ts'
export { checkFormat } from '../host/disk.ts'
export { RenewedSet } from '../host/renewed.ts'
export { builtIn, hosted, urgent, withReads, withRuntimeCheck } from '../kernel/actor/actor.ts'
export {
  type OutputOptions,
  type OutputOwner,
  type OutputPublisher,
  type OutputRequest,
  OWN_OUTPUT,
  type Publisher,
  publisherOf,
} from '../kernel/actor/output.ts'
export { isRestarting, overloadOf, queuedFor } from '../kernel/actor/queued-for.ts'
export { captureContext, type RequestContext, runAsHandler, runUntraced } from '../kernel/actor/request-context.ts'
export {
  asRouter,
  type Backlog,
  currentPayloadOf,
  deadLetter,
  finishBeforeStop,
  rejectTells,
  TrackedTell,
  tryTell,
} from '../kernel/actor/routing.ts'
export {
  finishRequests,
  isStopping,
  mayBeDowned,
  retire,
  sleepThroughStop,
  stopsGracefully,
  timeToStopMs,
} from '../kernel/actor/stopping.ts'
export { inFrontOf, type SharedQueue, threadingOf, threadLoadOf } from '../kernel/actor/threading.ts'
export { REQUEST_ID } from '../kernel/ask/ask.ts'
export { hasRunHandler, hasRunNoHandler, relayedByRouter } from '../kernel/ask/ask-failure.ts'
export { reportingHeldUp } from '../kernel/ask/pending-ask.ts'
export { isDeclined } from '../kernel/ask/replied.ts'
export { relay } from '../kernel/cell/answering.ts'
export { askTimeoutOf } from '../kernel/cell/incarnation.ts'
export { LocalRef } from '../kernel/cell/local-ref.ts'
export { abortSignalOf } from '../kernel/cell/resources.ts'
export { Fifo } from '../kernel/mailbox/fifo.ts'
export { type DueAsk, type EarlierQueue, LATER_WORK } from '../kernel/overload/admission.ts'
export { currentAsk, explainTimeout } from '../kernel/overload/lateness.ts'
export { throughQueue } from '../kernel/overload/overload.ts'
export { resumeAfterWork } from '../kernel/supervision/strategies.ts'
export { hasRoomFor, tellAhead } from '../network/peers/patience.ts'
export { isNodeDown, whenSilent } from '../network/peers/remote-ref.ts'
export { hasWithdrawn } from '../system/receptionist.ts'

// For testkit

export { checkExtent, checkFileName } from '../host/disk.ts'
export { isInGrace } from '../host/grace.ts'
export { withoutIsolation } from '../host/isolation.ts'

// For transport-ws

export { CertificateError } from '../network/transport/certificate-refusals.ts'
export { OpenListenerError, RefusedError } from '../network/transport/link-errors.ts'

// For workflows

export { lostClassIn } from '../codec/lost-class.ts'
export type { WorkSpan } from '../kernel/diagnostics/tracing.ts'
export type { Schema } from '../network/clients/exposure.ts'
export { refuseWorkOptions } from '../network/clients/work-options.ts'

// For examples

export { drawBelow } from '../host/random.ts'
