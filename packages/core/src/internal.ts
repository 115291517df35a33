// For several other packages of Troupe: these may change with any version. A name for one package belongs into hooks/internal.ts.

// Asks and their failures

export { onAbort } from './kernel/ask/abort-signals.ts'
export { promiseAnswer } from './kernel/ask/answer.ts'
export { Attempt } from './kernel/ask/attempt.ts'
export { askingFor, tellBy } from './kernel/ask/caller.ts'
export { asDeclined, isReplied, markReplied } from './kernel/ask/replied.ts'
export { waitingFor } from './kernel/cell/resources.ts'

// Actors, handlers and refs

export { neverRefused } from './kernel/actor/actor.ts'
export { type Handler, handlerOf, query, roleOf } from './kernel/actor/handler-roles.ts'
export { Forwarded } from './kernel/actor/protocol.ts'
export { ActorRef, nodeOf } from './kernel/actor/ref.ts'
export { onlyReads } from './kernel/cell/reads.ts'
export { resumeTrace } from './kernel/diagnostics/tracing.ts'

// Links, peers and clients

export { DataCodec } from './codec/cbor.ts'
export { temporalTypeOf } from './codec/marks.ts'
export { AccessError } from './network/clients/access.ts'
export { type Facade, type FacadeRequest, JOB_OPTIONS, type RequestedJob } from './network/clients/exposure.ts'
export { WORK_OPTIONS } from './network/clients/work-options.ts'
export { clientUid } from './network/handshake/proofs.ts'
export { carriedMsOf, lagOf, overdueMs, patiently, withLag } from './network/peers/patience.ts'
export { firstUidOf } from './network/peers/peer.ts'
export type { CertificateRefusal } from './network/transport/certificate-refusals.ts'
export { NotListeningError } from './network/transport/link-errors.ts'
export { sparingUnused } from './network/transport/unused-connections.ts'
export { wrapEmit } from './network/transport/wrap-emit.ts'
export { checksum } from './network/wire/seal.ts'

// Time, disks and memory

export { backoffMs } from './host/backoff.ts'
export { isShortage, NewerFormatError, Serial } from './host/disk.ts'
export { lostVariables } from './host/environment.ts'
export { power } from './host/power.ts'
export { ensurePrivateFolder, fileMode, folderMode } from './host/private-files.ts'
export { RenewedMap, renewed } from './host/renewed.ts'
export { runDetached } from './host/runtime.ts'
export { wrongId } from './kernel/ask/ask.ts'
export { Admission } from './kernel/overload/admission.ts'

// The system: logs, retries, status and readiness

export { readinessOf } from './operations/readiness.ts'
export { isShared, joinOnce } from './operations/shared-system.ts'
export {
  defects,
  type KeyedActor,
  type SavedActor,
  type StatusPart,
  statusParts,
  statusVerdict,
} from './operations/status-parts.ts'
export { BackupError, type GroupActions, privateData, storeActions } from './operations/store-actions.ts'
export { warnLimited } from './system/actor-log.ts'
export { checkSystem } from './system/awaited.ts'
export { Carrier, spawnedActor } from './system/carrier.ts'
export { copyState } from './system/inspector.ts'
export { internalsOf } from './system/internals.ts'
export { logRetry, retry } from './system/retry.ts'
export { within } from './system/time-limit.ts'

// Errors and options

export {
  assert,
  FrameTooLargeError,
  isOverloaded,
  isRetryable,
  NoHandlersError,
  NotSerializableError,
  read,
  ServiceNotFoundError,
  StashFullError,
  SystemStoppedError,
  textsOf,
  toError,
} from './host/errors.ts'
export { checkOptions, defined, is, type OptionCheck, requireOptions } from './host/options.ts'
