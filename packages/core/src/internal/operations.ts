// Private parts of a running node, for the other packages of Troupe. They may change with any version.

// The system: logs, retries and time limits

export { warnLimited } from '../system/actor-log.ts'
export { checkSystem, mustBeAwaited } from '../system/awaited.ts'
export { Carrier, spawnedActor } from '../system/carrier.ts'
export { copyState } from '../system/inspector.ts'
export { internalsOf } from '../system/internals.ts'
export { hasWithdrawn } from '../system/receptionist.ts'
export { logRetry, type RetryOptions, retry } from '../system/retry.ts'
export { within } from '../system/time-limit.ts'

// Status, readiness and actions on stores

export {
  type CheckResult,
  explainedReadinessOf,
  type ReadinessCheck,
  readinessOf,
  readinessState,
} from '../operations/readiness.ts'
export { isShared, joinOnce } from '../operations/shared-system.ts'
export {
  defects,
  type KeyedActor,
  type SavedActor,
  type StatusPart,
  statusParts,
  statusVerdict,
} from '../operations/status-parts.ts'
export {
  BackupError,
  type GroupActions,
  privateData,
  type StoreActions,
  storeActions,
} from '../operations/store-actions.ts'
