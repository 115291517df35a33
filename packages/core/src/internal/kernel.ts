// Private parts of the actor runtime and its host, for the other packages of Troupe. They may change with any version.

// Actors, handlers and refs

export { builtIn, hosted, neverRefused, urgent, withReads, withRuntimeCheck } from '../kernel/actor/actor.ts'
export { ClusterRef } from '../kernel/actor/cluster-ref.ts'
export { type Handler, handlerOf, query, type Role, roleOf, withRole } from '../kernel/actor/handler-roles.ts'
export {
  type OutputOptions,
  type OutputOwner,
  type OutputPublisher,
  type OutputRequest,
  OWN_OUTPUT,
  type Publisher,
  publisherOf,
} from '../kernel/actor/output.ts'
export { Forwarded } from '../kernel/actor/protocol.ts'
export { queuedFor } from '../kernel/actor/queued-for.ts'
export { ActorRef, nodeOf, remoteIdOf } from '../kernel/actor/ref.ts'
export { captureContext, type RequestContext, runAsHandler, runUntraced } from '../kernel/actor/request-context.ts'
export {
  asRouter,
  type Backlog,
  currentPayloadOf,
  deadLetter,
  encodesAnswer,
  finishBeforeStop,
  isRestarting,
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
export { CARRIES, decoded, pairOf, Undecoded } from '../kernel/actor/undecoded.ts'
export type { Watcher } from '../kernel/actor/watcher.ts'
export { Fifo } from '../kernel/mailbox/fifo.ts'
export { resumeAfterWork } from '../kernel/supervision/strategies.ts'

// Running actors

export { relay, takesUndecoded } from '../kernel/cell/answering.ts'
export { ContextKey } from '../kernel/cell/context-keys.ts'
export { askTimeoutOf } from '../kernel/cell/incarnation.ts'
export { LocalRef } from '../kernel/cell/local-ref.ts'
export { isHandlers, promiseOf } from '../kernel/cell/promise-of.ts'
export { onlyReads } from '../kernel/cell/reads.ts'
export { abortSignalOf, acceptsUndecoded, passageFor } from '../kernel/cell/resources.ts'
export { attach, attached } from '../kernel/cell/work.ts'

// Asks and their failures

export { onAbort } from '../kernel/ask/abort-signals.ts'
export { promiseAnswer } from '../kernel/ask/answer.ts'
export { REQUEST_ID, wrongId } from '../kernel/ask/ask.ts'
export {
  causeOfInterruption,
  failFor,
  handOn,
  hasRunHandler,
  hasRunNoHandler,
  interruptionOf,
  refuse,
  relayedByRouter,
} from '../kernel/ask/ask-failure.ts'
export { Attempt } from '../kernel/ask/attempt.ts'
export { callerIn, tellBy } from '../kernel/ask/caller.ts'
export { type AbandonReason, askIn, loadOf, type Origin } from '../kernel/ask/origin.ts'
export { type AskListener, askWith } from '../kernel/ask/passage.ts'
export { type PendingAsk, reportingHeldUp } from '../kernel/ask/pending-ask.ts'
export { asDeclined, isDeclined, isReplied, markReplied } from '../kernel/ask/replied.ts'

// Overload control and traces

export { currentAsk, explainTimeout } from '../kernel/diagnostics/lateness.ts'
export { isInternal, resumeTrace, type TracedMessage, type WorkSpan } from '../kernel/diagnostics/tracing.ts'
export { Admission, type DueAsk, type EarlierQueue, LATER_WORK } from '../kernel/overload/admission.ts'
export type { AskLoad } from '../kernel/overload/ask-load.ts'
export { overloadOf } from '../kernel/overload/gate.ts'
export { dueAskOf, inScopeOf, type Overload } from '../kernel/overload/overload.ts'
export type { Refusals } from '../kernel/overload/overload-log.ts'

// Time, disks, errors and options

export { backoffMs } from '../host/backoff.ts'
export {
  checkExtent,
  checkFileName,
  checkFormat,
  diskFolders,
  isShortage,
  NewerFormatError,
  Serial,
} from '../host/disk.ts'
export { lostVariables } from '../host/environment.ts'
export {
  assert,
  FrameTooLargeError,
  isOverloaded,
  isRetryable,
  NameTakenError,
  NoHandlersError,
  NoMessageError,
  NotSerializableError,
  read,
  ServiceNotFoundError,
  StaleContextError,
  StashFullError,
  SystemStoppedError,
  textsOf,
  toError,
} from '../host/errors.ts'
export { asGrace, isInGrace } from '../host/grace.ts'
export { ContextValue, runContained, withoutIsolation } from '../host/isolation.ts'
export { checkOptions, defined, editDistance, is, type OptionCheck, requireOptions } from '../host/options.ts'
export { power } from '../host/power.ts'
export { ensurePrivateFolder, fileMode, folderMode } from '../host/private-files.ts'
export { projectOf } from '../host/project.ts'
export { drawBelow } from '../host/random.ts'
export { RenewedMap, RenewedSet, renewed } from '../host/renewed.ts'
export { runDetached } from '../host/runtime.ts'
