// For several other packages of Troupe: these may change with any version. A name for one package belongs into hooks/internal.ts.

// Asks and their failures

export { onAbort } from './actor/ask/abort-signals.ts'
export { promiseAnswer } from './actor/ask/answer.ts'
export { Attempt } from './actor/ask/attempt.ts'
export { askingFor, tellBy } from './actor/ask/caller.ts'
export { asDeclined, isReplied, markReplied } from './actor/ask/replied.ts'
export { waitingFor } from './actor/cell/resources.ts'

// Actors, handlers and refs

export { neverRefused } from './actor/actor.ts'
export { onlyReads } from './actor/cell/reads.ts'
export { resumeTrace } from './actor/cell/tracing.ts'
export { type Handler, handlerOf, query, roleOf } from './actor/handler-roles.ts'
export { Forwarded } from './actor/protocol.ts'
export { ActorRef, nodeOf } from './actor/ref.ts'

// Links, peers and clients

export { DataCodec } from './codec/cbor.ts'
export { temporalTypeOf } from './codec/marks.ts'
export { AccessError } from './remoting/clients/access.ts'
export { type Facade, type FacadeRequest, JOB_OPTIONS, type RequestedJob } from './remoting/clients/exposure.ts'
export { WORK_OPTIONS } from './remoting/clients/work-options.ts'
export { clientUid } from './remoting/handshake/proofs.ts'
export { carriedMsOf, lagOf, overdueMs, patiently, withLag } from './remoting/peers/patience.ts'
export { firstUidOf } from './remoting/peers/peer.ts'
export { checksum } from './remoting/wire/seal.ts'
export type { CertificateRefusal } from './transport/certificate-refusals.ts'
export { NotListeningError } from './transport/link-errors.ts'
export { sparingUnused } from './transport/unused-connections.ts'
export { wrapEmit } from './transport/wrap-emit.ts'

// Time, disks and memory

export { wrongId } from './actor/ask/ask.ts'
export { Admission } from './runtime/admission.ts'
export { backoffMs } from './runtime/backoff.ts'
export { isShortage, NewerFormatError, Serial } from './runtime/disk.ts'
export { lostVariables } from './runtime/environment.ts'
export { power } from './runtime/power.ts'
export { ensurePrivateFolder, fileMode, folderMode } from './runtime/private-files.ts'
export { RenewedMap, renewed } from './runtime/renewed.ts'
export { runDetached } from './runtime/runtime.ts'

// The system: logs, retries, status and readiness

export { warnLimited } from './system/actor-log.ts'
export { checkSystem } from './system/awaited.ts'
export { Carrier, spawnedActor } from './system/carrier.ts'
export { copyState } from './system/inspector.ts'
export { internalsOf } from './system/internals.ts'
export { readinessOf } from './system/readiness.ts'
export { logRetry, retry } from './system/retry.ts'
export { isShared, joinOnce } from './system/shared-system.ts'
export {
  defects,
  type KeyedActor,
  type SavedActor,
  type StatusPart,
  statusParts,
  statusVerdict,
} from './system/status-parts.ts'
export { BackupError, type GroupActions, privateData, storeActions } from './system/store-actions.ts'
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
} from './errors.ts'
export { checkOptions, defined, is, type OptionCheck, requireOptions } from './options.ts'
